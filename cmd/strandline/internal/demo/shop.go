package demo

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	week = 7 * 24 * time.Hour
	// interval is the time between samples. files/dashboards/shop.yml repeats it.
	interval = 5 * time.Second
	// startLead is the time from the start of a counter to its first sample.
	startLead = interval - time.Second

	usualErrorRatio    = 0.0004
	incidentErrorRatio = 0.25
	maxDBConnections   = 100
	maxLockedRows      = 48_000
	gib                = 1 << 30
)

// shop generates the samples of the demo in time order. It is not safe for concurrent use.
type shop struct {
	registry
	start  time.Time // of the demo; its time zone is that of the customers
	next   time.Time // of the next sample
	random *rand.Rand

	demand        drift
	services      []*service
	sales         *sales
	hosts         []*host
	dbConnections *series
	lockedRows    []*series // by index in batchJobs
}

// conditions are what affects all series at one time.
type conditions struct {
	time    time.Time
	load    float64 // about 1 on average
	release int     // see releaseAt
	incident
}

// newShop returns a shop whose first sample is history before start.
func newShop(start time.Time, history time.Duration) *shop {
	s := &shop{start: start, next: start.Add(-history), random: rand.New(rand.NewPCG(1, 2))}

	s.addService("storefront", 120, 0.04, 0)
	s.addService("search", 70, 0.11, 0)
	s.addService("cart", 45, 0.03, 0)
	s.addService("checkout", 30, 0.16, 1)

	s.sales = newSales(&s.registry, s.next.Add(-startLead))

	s.addHost("web-1", 0.36, 5.2, 21)
	s.addHost("web-2", 0.31, 4.6, 18)
	s.addHost("search-1", 0.22, 9.5, 46)
	s.addHost("db-1", 0.45, 12.4, 63)

	s.dbConnections = s.add("db_connections_in_use", "job", "database", "instance", "db-1")
	for _, job := range batchJobs() {
		s.lockedRows = append(s.lockedRows, s.add("db_rows_locked", "job", "database", "instance", "db-1", "table", "orders", "locked_by", job))
	}
	return s
}

// metadata describes the metrics of the shop.
func metadata() []model.Metadata {
	return []model.Metadata{
		{Metric: "http_requests_total", Type: "counter", Help: "Total number of HTTP requests by service and status code."},
		{Metric: "http_request_duration_seconds", Type: "histogram", Help: "Duration of HTTP requests by service."},
		{Metric: "shop_active_users", Type: "gauge", Help: "Number of users who are browsing the shop."},
		{Metric: "shop_orders_total", Type: "counter", Help: "Total number of completed orders."},
		{Metric: "shop_revenue_dollars_total", Type: "counter", Help: "Total value of completed orders in US dollars."},
		{Metric: "shop_ledger_orders_total", Type: "counter", Help: "Total number of orders in the ledger of the shop, which a redeploy does not reset."},
		{Metric: "shop_ledger_revenue_dollars_total", Type: "counter", Help: "Total value of the orders in the ledger of the shop in US dollars."},
		{Metric: "host_cpu_usage_ratio", Type: "gauge", Help: "Fraction of the CPU time of a host that is in use."},
		{Metric: "host_memory_used_bytes", Type: "gauge", Help: "Memory in use on a host."},
		{Metric: "host_disk_usage_ratio", Type: "gauge", Help: "Fraction of the disk space of a host that is in use."},
		{Metric: "up", Type: "gauge", Help: "Whether a host is reachable: 1 if it is, and 0 otherwise."},
		{Metric: "db_connections_in_use", Type: "gauge", Help: "Number of database connections in use, out of 100."},
		{Metric: "db_rows_locked", Type: "gauge", Help: "Number of rows that a batch job has locked. Checkouts wait for these locks."},
	}
}

// generate replaces the contents of b with the next samples of each series, up to limit of them and not after end. It
// reports whether there are any.
func (s *shop) generate(b *model.Batch, end time.Time, limit int) bool {
	b.Reset()
	if s.next.After(end) {
		return false
	}

	for step := 0; step < limit && !s.next.After(end); step++ {
		t := s.next
		s.advance()
		s.collect(t)
	}
	s.flush(b)
	return true
}

// skipUntil discards the samples up to end.
func (s *shop) skipUntil(end time.Time) {
	for !s.next.After(end) {
		s.advance()
	}
	s.discard()
}

// advance sets all series to their values at the time of the next sample.
func (s *shop) advance() {
	elapsed := s.next.Sub(s.start)
	c := conditions{
		time:     s.next,
		load:     usualLoad(s.next) * s.demand.next(s.random, 0.025),
		release:  releaseAt(elapsed),
		incident: incidentAt(elapsed),
	}
	s.next = s.next.Add(interval)

	for _, service := range s.services {
		service.advance(s.random, c)
	}
	s.sales.advance(s.random, c)
	for _, host := range s.hosts {
		host.advance(s.random, c)
	}
	s.advanceDatabase(c)
}

// usualLoad peaks in the evening and at the weekend.
func usualLoad(t time.Time) float64 {
	const eveningHour, saturdayEvening = 18, 6.75

	hour, minute, second := t.Clock()
	hours := float64(hour) + float64(minute)/60 + float64(second)/3600
	days := float64(t.Weekday()) + hours/24

	daily := 1 + 0.4*math.Cos(2*math.Pi*(hours-eveningHour)/24) + 0.1*math.Cos(4*math.Pi*(hours-10)/24)
	weekly := 1 + 0.15*math.Cos(2*math.Pi*(days-saturdayEvening)/7)
	return daily * weekly
}

func (s *shop) advanceDatabase(c conditions) {
	usual := events(s.random, 24*c.load)
	s.dbConnections.value = math.Round(usual + c.severity*(maxDBConnections-usual))

	for job, locked := range s.lockedRows {
		locked.value = 0
		if c.job == job {
			locked.value = events(s.random, c.locks*maxLockedRows)
		}
	}
}

// service is an HTTP service.
type service struct {
	rate    float64 // requests per second at a load of 1
	latency float64 // median, in seconds
	impact  float64 // of an incident, from 0 to 1

	traffic, speed    drift
	succeeded, failed *series
	durations         *histogram
}

func (s *shop) addService(name string, rate, latency, impact float64) {
	started := s.next.Add(-startLead)
	s.services = append(s.services, &service{
		rate: rate, latency: latency, impact: impact,
		succeeded: s.addCounter(started, "http_requests_total", "job", "shop", "service", name, "code", "200"),
		failed:    s.addCounter(started, "http_requests_total", "job", "shop", "service", name, "code", "500"),
		durations: s.addHistogram(started, "http_request_duration_seconds", "job", "shop", "service", name),
	})
}

func (s *service) advance(random *rand.Rand, c conditions) {
	const (
		lockWait      = 1.1 // seconds
		exemplarEvery = 10 * time.Minute
	)
	severity := s.impact * c.severity

	requests := events(random, s.rate*interval.Seconds()*c.load*s.traffic.next(random, 0.02))
	failures := min(requests, events(random, requests*(usualErrorRatio+severity*incidentErrorRatio)))
	s.succeeded.value += requests - failures
	s.failed.value += failures

	median := (s.latency*(0.8+0.2*c.load) + severity*lockWait) * s.speed.next(random, 0.04)
	s.durations.observe(random, requests, median)

	if random.Int64N(int64(exemplarEvery/interval)) == 0 {
		slow := roundTo(median*(2+2*random.Float64()), 1000)
		s.durations.addExemplar(c.time.UnixMilli(), slow, fmt.Sprintf("%016x", random.Uint64()))
	}
}

// host is a machine.
type host struct {
	// The usage at a load of 1.
	cpuRatio, memoryGiB, diskPercent float64

	activity, cache   drift
	cpu, memory, disk *series
}

func (s *shop) addHost(name string, cpuRatio, memoryGiB, diskPercent float64) {
	s.hosts = append(s.hosts, &host{
		cpuRatio: cpuRatio, memoryGiB: memoryGiB, diskPercent: diskPercent,
		cpu:    s.add("host_cpu_usage_ratio", "job", "hosts", "instance", name),
		memory: s.add("host_memory_used_bytes", "job", "hosts", "instance", name),
		disk:   s.add("host_disk_usage_ratio", "job", "hosts", "instance", name),
	})

	up := s.add("up", "job", "hosts", "instance", name)
	up.value = 1
}

func (h *host) advance(random *rand.Rand, c conditions) {
	const logPercentPerHour = 0.2 // The logs are rotated at midnight.

	h.cpu.value = roundTo(min(1, h.cpuRatio*c.load*h.activity.next(random, 0.05)), 1000)
	h.memory.value = gib * roundTo(h.memoryGiB*(0.9+0.1*c.load)*h.cache.next(random, 0.005), 1024)

	hour, minute, _ := c.time.Clock()
	logPercent := logPercentPerHour * (float64(hour) + float64(minute)/60)
	h.disk.value = roundTo((h.diskPercent+logPercent)/100, 10_000)
}
