package workload

import (
	"fmt"
	"math"
	"time"
)

// reportSeries is the number of series that the scraper adds. They exist even if a scrape fails.
const reportSeries = 2

// targetSeries lists the series of a target, in the order in which scrape returns their values.
func targetSeries() []combination {
	les, _ := bounds()
	mounts := label{"mountpoint", []string{"/", "/data"}}
	eth := label{"device", []string{"eth0"}}
	return combinations([]family{
		{name: "up"},
		{name: "scrape_duration_seconds"},
		{name: "http_requests_total", labels: []label{{"handler", []string{"/api/items", "/api/orders", "/api/login"}}, {"code", []string{"200", "404", "500"}}}},
		{name: "http_request_duration_seconds_bucket", labels: []label{{"le", les}}},
		{name: "http_request_duration_seconds_count"},
		{name: "http_request_duration_seconds_sum"},
		{name: "node_cpu_seconds_total", labels: []label{{"mode", []string{"user", "system", "iowait", "softirq", "steal", "irq", "nice", "idle"}}}},
		{name: "node_network_receive_bytes_total", labels: []label{eth}},
		{name: "node_network_transmit_bytes_total", labels: []label{eth}},
		{name: "node_load1"},
		{name: "node_load5"},
		{name: "node_memory_MemAvailable_bytes"},
		{name: "node_memory_MemTotal_bytes"},
		{name: "process_resident_memory_bytes"},
		{name: "node_filesystem_avail_bytes", labels: []label{mounts}},
		{name: "node_filesystem_size_bytes", labels: []label{mounts}},
		{name: "queue_depth", labels: []label{{"queue", numbered("q", 3)}}},
		{name: "go_goroutines"},
		{name: "process_start_time_seconds"},
		{name: "process_max_fds"},
	})
}

// target simulates a host with an HTTP service whose traffic follows a daily cycle.
type target struct {
	labels, samples  [][]byte // encoded protobuf fields, by series
	interval, offset int64    // milliseconds
	rnd              rng
	shares           []float64 // see bounds
	traffic          float64   // mean number of requests per scrape
	failing          int       // scrapes that will fail before the target is up again
	incident         int       // scrapes for which the error rate remains high
	started          float64   // seconds
	row              []float64

	counters            targetCounters
	load1, load5        float64
	freePages, rssPages float64
	diskPages           [2]float64
}

// targetCounters are reset by a restart.
type targetCounters struct {
	requests [3][3]float64 // by handler and code
	buckets  [12]float64
	latency  float64
	cpuTicks [8]float64
	network  [2]float64
}

const (
	pageBytes   = 4096
	memoryPages = 4 << 20
	diskPages   = 50 << 20
)

func newTarget(n int, interval time.Duration) *target {
	t := &target{interval: interval.Milliseconds(), rnd: rng(n+1) << 32, started: 1.7e9, freePages: memoryPages / 2, diskPages: [2]float64{diskPages / 2, diskPages / 2}}
	t.offset = int64(t.rnd.next() % uint64(t.interval-100))
	t.traffic = (2 + 30*t.rnd.unit()) * interval.Seconds()
	_, t.shares = bounds()
	common := [][2]string{
		{"instance", fmt.Sprintf("host-%05d.example.net:9100", n)}, {"job", "node"}, {"env", "prod"},
		{"region", []string{"eu-west-1", "us-east-1", "ap-south-1"}[n%3]},
	}
	for _, c := range targetSeries() {
		t.labels = append(t.labels, encodeLabels(c, common))
	}
	t.samples = make([][]byte, len(t.labels))
	return t
}

func (t *target) restart(at int64) {
	t.counters, t.started, t.rssPages = targetCounters{}, float64(at/10)/100, 0
}

// scrape advances the target by one interval and returns its values, which are valid until the next call.
func (t *target) scrape(at int64) []float64 {
	duration := round(0.02+0.01*t.rnd.unit(), 1e9)
	if t.failing > 0 {
		t.failing--
		t.row = append(t.row[:0], 0, duration)
		return t.row
	}
	t.row = append(t.row[:0], 1, duration)
	const day = 24 * 3600 * 1000
	busy := 1 + 0.6*math.Sin(2*math.Pi*float64(at%day)/day)
	requests := t.scrapeService(busy)
	t.scrapeHost(busy, requests)
	t.row = append(t.row, t.rnd.poisson(0.05*busy), t.rnd.poisson(3*busy), t.rnd.poisson(120*busy), // queues
		30+t.rnd.poisson(4*busy), t.started, 65536)
	return t.row
}

// scrapeService appends the request counters and the histogram, and returns the number of new requests.
func (t *target) scrapeService(busy float64) (requests float64) {
	c, errorRatio := &t.counters, 0.0005
	if t.incident > 0 {
		t.incident--
		errorRatio = 0.1
	} else if t.rnd.unit() < 1e-5 {
		t.incident = int(t.rnd.next() % 200)
	}
	for h, share := range [...]float64{0.85, 0.14, 0.01} {
		for code, ratio := range [...]float64{0.98 - errorRatio, 0.02, errorRatio} {
			n := t.rnd.poisson(t.traffic * busy * share * ratio)
			c.requests[h][code] += n
			requests += n
		}
		t.row = append(t.row, c.requests[h][:]...)
	}
	var observed, below float64
	for i, share := range t.shares {
		observed += t.rnd.poisson(requests * (share - below))
		c.buckets[i], below = c.buckets[i]+observed, share
	}
	c.latency += observed * (0.08 + 0.04*t.rnd.unit())
	t.row = append(append(t.row, c.buckets[:]...), c.buckets[len(c.buckets)-1], c.latency)
	return requests
}

// scrapeHost appends the metrics of the operating system.
func (t *target) scrapeHost(busy, requests float64) {
	const cores, ticksPerSecond = 4, 100
	c, ticks := &t.counters, float64(t.interval)/1000*ticksPerSecond*cores
	idle := ticks
	for mode, share := range [...]float64{0.25, 0.06, 0.004, 0.003, 0.00005, 0, 0} {
		n := t.rnd.poisson(ticks * busy * share)
		c.cpuTicks[mode] += n
		idle -= n
	}
	c.cpuTicks[len(c.cpuTicks)-1] += idle
	for _, n := range c.cpuTicks {
		t.row = append(t.row, n/ticksPerSecond)
	}
	c.network[0] += math.Floor(requests * (600 + 200*t.rnd.unit()))
	c.network[1] += math.Floor(requests * (4000 + 3000*t.rnd.unit()))
	running := 2.4 * busy * t.rnd.unit()
	t.load1 += 0.4 * (running - t.load1)
	t.load5 += 0.1 * (running - t.load5)
	t.freePages += math.Round(0.002*(memoryPages/2-t.freePages) + 2000*t.rnd.normal())
	if t.rnd.unit() < 0.3 {
		t.rssPages += math.Round(0.05*(50_000-t.rssPages) + 100*t.rnd.normal())
	}
	t.row = append(t.row, c.network[0], c.network[1], round(t.load1, 100), round(t.load5, 100),
		t.freePages*pageBytes, memoryPages*pageBytes, t.rssPages*pageBytes)
	for i, written := range [...]float64{0.5, 400} {
		if t.diskPages[i] -= t.rnd.poisson(written * busy); t.diskPages[i] < diskPages/10 {
			t.diskPages[i] = diskPages / 2 // old files were deleted
		}
		t.row = append(t.row, t.diskPages[i]*pageBytes)
	}
	t.row = append(t.row, diskPages*pageBytes, diskPages*pageBytes)
}

// normal approximates a standard normal variate by the sum of three uniform ones.
func (r *rng) normal() float64 {
	const bits = 21
	const mask = 1<<bits - 1
	x := r.next()
	return 2 * (float64(x&mask+x>>bits&mask+x>>(2*bits)&mask)/(1<<bits) - 1.5)
}

// poisson approximates the number of events in an interval in which mean events are expected.
func (r *rng) poisson(mean float64) float64 {
	if mean < 1 {
		return math.Floor(mean + r.unit())
	}
	return max(0, math.Floor(mean+math.Sqrt(mean)*r.normal()+0.5))
}
