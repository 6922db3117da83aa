package changes_test

import (
	"bufio"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

var (
	seeds     = flag.Int("seeds", 3, "number of seeds for the incidents and the churn")
	recording = flag.String("recording", "testdata/exporters.txt.zst", "recorded exporters, with at least 240 scrapes")
)

// scene is the data into which an incident is injected.
type scene struct {
	*cluster
	during span
}

// incident changes a scene. cause selects the series that an engineer would want to see.
type incident struct {
	name, cause string
	inject      func(s scene, cause string)
}

func setValue(v float64) func(scene, string) {
	return changeValue(func(_, _ float64) float64 { return v })
}

// changeValue replaces the values of the cause. progress rises from 0 to 1 during the incident.
func changeValue(f func(v, progress float64) float64) func(scene, string) {
	return func(s scene, cause string) {
		for _, x := range s.matching(cause) {
			x.apply(s.during, func(i int, v float64) float64 {
				return f(v, float64(i-s.during.from+1)/float64(s.during.to-s.during.from))
			})
		}
	}
}

func changeRate(f func(perSecond float64) float64) func(scene, string) {
	return func(s scene, cause string) {
		for _, x := range s.matching(cause) {
			x.applyToRate(s.during, f)
		}
	}
}

func endSeries(s scene, cause string) {
	for _, x := range s.matching(cause) {
		x.remove(span{s.during.from, scrapes})
	}
}

func exporterIncidents() []incident {
	return []incident{
		{"new error code", `prometheus_http_requests_total{code="500"}`, func(s scene, _ string) {
			s.counter(`prometheus_http_requests_total{code="500",handler="/api/v1/write",instance="host_0:9100",job="prometheus"}`, 0,
				func(i int) float64 { return s.during.pick(i, 80, math.NaN()) })
		}},
		{"series ends", `node_filesystem_avail_bytes{mountpoint="/"}`, endSeries},
		{"retransmits after a month of uptime", `node_netstat_Tcp_RetransSegs`, func(s scene, cause string) {
			x := s.matching(cause)[0]
			x.apply(span{0, scrapes}, func(_ int, v float64) float64 { return v + 2*30*86400 })
			x.applyToRate(span{0, scrapes}, func(float64) float64 { return float64(20+s.r.IntN(20)) / interval })
			x.applyToRate(s.during, func(rate float64) float64 { return 100 * rate })
		}},
		{"surge among counters that rise by 1", `orders_total`, func(s scene, _ string) {
			s.counter(`orders_total{job="node"}`, 1e6, func(i int) float64 { return s.during.pick(i, 5000, 100) + float64(s.r.IntN(10)) })
			for k := range 20 {
				at := s.during.from + s.r.IntN(10)
				s.gauge(fmt.Sprintf(`rare_%d_total{job="node"}`, k), func(i int) float64 { return span{at, scrapes}.pick(i, 1, 0) })
			}
		}},
		{"disk fills", `node_filesystem_avail_bytes{mountpoint="/"}`, changeValue(func(v, progress float64) float64 { return v * (1 - 0.95*progress) })},
		{"link flaps", `node_network_up{device="eth0"}`, changeValue(func(_, progress float64) float64 { return float64(int(progress*7) % 2) })},
		{"clock is off", `node_timex_offset_seconds`, setValue(1.7)},
		{"goroutines leak", `go_goroutines{job="prometheus"}`, changeValue(func(v, progress float64) float64 { return v + math.Round(300*progress) })},
		{"exporter is gone", `{job="victoria"}`, endSeries},
		{"heartbeat stops", `sync_last_success_timestamp_seconds`, func(s scene, _ string) {
			s.gauge(`sync_last_success_timestamp_seconds{job="node"}`, func(i int) float64 { return float64(secondsAt(min(i, s.during.from) / 2 * 2)) })
		}},
	}
}

func kubernetesIncidents() []incident {
	return []incident{
		{"crash loop", `kube_pod_container_status_restarts_total{pod=~"checkout.*"}`, changeRate(func(float64) float64 { return 1.0 / interval })},
		{"memory leak", `container_memory_working_set_bytes{pod=~"search.*"}`, changeValue(func(v, progress float64) float64 { return v * (1 + 1.5*progress) })},
		{"latency triples", `http_request_duration_seconds_sum{pod=~"catalog.*"}`, changeRate(func(rate float64) float64 { return 3 * rate })},
		{"traffic stops", `http_requests_total{pod=~"checkout.*"}`, changeRate(func(float64) float64 { return 0 })},
		{"throttling", `container_cpu_cfs_throttled_periods_total{pod=~"search.*"}`, changeRate(func(rate float64) float64 { return rate + 3 })},
		{"pods are not ready", `kube_pod_status_ready{pod=~"catalog.*"}`, setValue(0)},
		{"deployment is deleted", `{pod=~"search.*"}`, endSeries},
		{"new version uses more CPU", `container_cpu_usage_seconds_total{pod=~"billing.*"}`, func(s scene, _ string) {
			s.addRollout(s.newDeployment("billing"), 3, s.during.from, 8)
		}},
		{"cardinality explodes", `sessions_active`, func(s scene, _ string) {
			for k := range 300 {
				life := span{s.during.from + k/30, scrapes}
				if k < 5 {
					life.from = 0
				}
				s.gauge(fmt.Sprintf(`sessions_active{job="apps",user="%016x"}`, s.r.Uint64()), func(i int) float64 { return life.pick(i, 1, math.NaN()) })
			}
		}},
		{"queue backs up behind a noisy node", `queue_depth`, func(s scene, _ string) {
			s.gauge(`queue_depth{job="apps"}`, func(i int) float64 { return float64(s.r.IntN(20)) + s.during.pick(i, 100, 0) })
			for k := range 40 {
				s.gauge(fmt.Sprintf(`neighbor_%d{job="neighbor"}`, k), func(i int) float64 { return s.during.pick(i, 900, 100) + s.r.Float64() })
			}
		}},
	}
}

// recorded is a series of the recording, which can have more scrapes than a dataset.
type recorded struct {
	labels labels.Labels
	values []float64
}

func readRecording(t *testing.T) (all []recorded) {
	file, err := os.Open(*recording)
	require.NoError(t, err)
	defer file.Close()
	text, err := zstd.NewReader(file)
	require.NoError(t, err)
	defer text.Close()
	lines := bufio.NewScanner(text)
	for lines.Scan() {
		name, values, _ := strings.Cut(lines.Text(), "\t")
		s := recorded{labels: mustLabels(name)}
		for field := range strings.FieldsSeq(values) {
			v, err := strconv.ParseFloat(strings.Replace(field, "_", "NaN", 1), 64)
			require.NoError(t, err)
			s.values = append(s.values, v)
		}
		all = append(all, s)
	}
	require.NoError(t, lines.Err())
	return all
}

// newScene returns both the recorded exporters and a cluster with churn, so that each incident competes with the
// noise of both. Like a user's, the selected range matches the incident only roughly.
func newScene(r *rand.Rand, exporters []recorded, pods *dataset) (_ scene, selected span) {
	d := &dataset{}
	offset := r.IntN(len(exporters[0].values) - scrapes + 1)
	for _, s := range exporters {
		d.series = append(d.series, &series{s.labels, [scrapes]float64(s.values[offset:])})
	}
	for _, s := range pods.series {
		d.series = append(d.series, new(*s))
	}
	from, length := 140+r.IntN(50), 18+r.IntN(15)
	during := span{from - 3 + r.IntN(length/2), from + length - 3 + r.IntN(10)}
	return scene{&cluster{d, r}, during}, span{from, from + length}
}

//tier:long
func TestIncidentsAreAmongTheFirstFiveRows(t *testing.T) {
	t.Parallel()
	exporters, incidents := readRecording(t), slices.Concat(exporterIncidents(), kubernetesIncidents())
	require.Len(t, incidents, 20)
	for seed := range uint64(*seeds) {
		pods := newCluster(seed)
		found := 0
		for k, incident := range incidents {
			s, selected := newScene(rand.New(rand.NewPCG(seed, uint64(k))), exporters, pods)
			incident.inject(s, incident.cause)
			res := find(t, s.dataset, selected)
			isCause := matcherOf(incident.cause)
			rank := 1 + slices.IndexFunc(res.Data.Changes, func(r row) bool { return isCause(r.Metric) })
			if rank >= 1 && rank <= 5 {
				found++
			} else {
				t.Logf("seed %d missed %q: %v", seed, incident.name, res)
			}
		}
		t.Logf("seed %d: found %d of %d", seed, found, len(incidents))
		if found < 18 {
			t.Fail()
		}
	}
}
