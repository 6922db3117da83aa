package changes_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// line returns a function that moves from one value to another during a span, and is constant outside it.
func line(during span, from, to float64) func(int) float64 {
	return func(i int) float64 {
		progress := float64(i-during.from) / float64(during.to-during.from)
		return from + (to-from)*max(0, min(1, progress))
	}
}

// leak is like line, but starts again after the span.
func leak(during span, from, to float64) func(int) float64 {
	grow := line(during, from, to)
	return func(i int) float64 {
		if i > during.to {
			return grow(i - during.to + during.from)
		}
		return grow(i)
	}
}

func TestRampEnds(t *testing.T) {
	t.Parallel()
	ramp := span{64, 172} // from the start of the baseline to the middle of the selection
	for _, c := range []struct {
		name, end string
		at        func(int) float64
		from, to  float64
	}{
		{"disk_free_bytes", "limit", line(ramp, 50e9, 0), 50e9, 0},
		{"disk_nearly_full_free_bytes", "limit", line(span{64, 200}, 50e9, 0), 50e9, 4.2e9},
		{"disk_used_bytes", "plateau", line(ramp, 50e9, 100e9), 50e9, 100e9},
		{"disk_used_percent", "limit", line(ramp, 95, 100), 95, 100},
		{"heap_bytes", "reversal", leak(ramp, 2e8, 9e8), 2e8, 9e8},
		{"like_a_counter_bytes", "reversal", leak(ramp, 2e8, 9e9), 2.3e8, 9e9},
		{"declared_gauge", "reversal", leak(ramp, 200, 9000), 230, 9000},
		{"memory_free_bytes", "reversal", leak(ramp, 9e9, 5e9), 9e9, 5e9},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := &dataset{metadata: []model.Metadata{{Metric: "declared_gauge", Type: "gauge"}}}
			d.gauge(c.name, c.at)

			got := requireOnly(t, find(t, d, selection()), c.name, "value", c.from, c.to)
			require.Equal(t, c.end, got.RampEnd)
			require.Greater(t, got.Strength, 75.0)
		})
	}
}

// addOrdinaryRamps adds series that rise or fall throughout the data, although nothing is wrong.
func addOrdinaryRamps(d *dataset, r *rand.Rand) {
	all := span{0, scrapes}
	add := func(name string, at func(int) float64) {
		d.gauge(name+`{job="ordinary"}`, at)
		d.metadata = append(d.metadata, model.Metadata{Metric: name, Type: "gauge"})
	}
	noisy := func(noise float64, at func(int) float64) func(int) float64 {
		return func(i int) float64 { return at(i) + noise*r.NormFloat64() }
	}

	expiry, period, phase := 170+r.IntN(70), 8+r.IntN(30), r.IntN(100)
	add("uptime_seconds", func(i int) float64 { return float64(interval * (i + phase)) })
	add("expiry_seconds", func(i int) float64 { return float64(interval * (expiry - i)) })
	add("time_seconds", func(i int) float64 { return float64(secondsAt(i)) })
	add("log_offset", line(all, 0, 1e6*r.Float64()))
	add("slow_used_bytes", noisy(1e7*r.Float64(), line(all, 40e9, 41e9)))
	add("slow_free_bytes", noisy(1e7*r.Float64(), line(all, 60e9, 50e9)))
	add("slow_used_ratio", noisy(0.001*r.Float64(), line(all, 0.4, 0.5)))
	add("new_volume_bytes", noisy(1e7*r.Float64(), line(all, 0, 5e9)))
	add("archive_bytes", func(i int) float64 { return 1e8 * float64((i+phase)/period) })
	add("sawtooth_bytes", func(i int) float64 { return 1e8 + 1e7*float64((i+phase)%period) })
	add("cache_bytes", noisy(1e5, func(i int) float64 { return 1e9 * (1 - math.Exp(-float64(i)/float64(20+phase))) }))
	add("decaying_load", func(i int) float64 { return 8 * math.Exp(-float64(i)/float64(period+10)) })
	add("daily_users", noisy(2, func(i int) float64 { return 1000 + 500*math.Cos(float64(i-130-phase)/150) }))
}

func TestOrdinaryRampsAreNotEndingRamps(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10 * *seeds) {
		r := rand.New(rand.NewPCG(seed, 1))
		d := &dataset{}
		addOrdinaryRamps(d, r)
		from := 140 + r.IntN(50)

		res := find(t, d, span{from, from + 18 + r.IntN(15)})
		require.False(t, slices.ContainsFunc(res.Data.Changes, func(c row) bool { return c.RampEnd != "" }), "seed %d: %v", seed, res)
	}
}

// addTarget adds a copy of a recorded exporter that is scraped from a time on.
func (s scene) addTarget(recordedJob, job, instance string, from int) {
	for _, original := range s.matching(fmt.Sprintf(`{job=%q,instance!~"new.*"}`, recordedJob)) {
		added := &series{labels.NewBuilder(original.labels).Set("job", job).Set("instance", instance).Labels(), original.values}
		added.remove(span{0, from})
		s.series = append(s.series, added)
	}
}

// restart makes the recorded Prometheus server start again, as far as its counters and its start time are concerned.
func (s scene) restart(at int) {
	for _, x := range s.matching(`{job="prometheus",__name__=~".*_(total|count|sum)"}`) {
		before := x.values[at]
		x.apply(span{at, scrapes}, func(_ int, v float64) float64 { return v - before })
	}
	s.matching(`process_start_time_seconds{job="prometheus"}`)[0].apply(span{at, scrapes}, func(int, float64) float64 { return float64(secondsAt(at)) })
}

// rampIncidents have a random start, which is usually long before the selected range, and a random size and noise.
func rampIncidents() []incident {
	// shape replaces the cause with a ramp that ends early in the incident.
	shape := func(of func(s scene, ramp span) func(int) float64, noise float64) func(scene, string) {
		return func(s scene, cause string) {
			at := of(s, span{s.r.IntN(s.during.from - 30), s.during.from + 4})
			amplitude := noise * s.r.Float64()
			s.matching(cause)[0].apply(span{0, scrapes}, func(i int, _ float64) float64 { return at(i) * (1 + amplitude*s.r.NormFloat64()) })
		}
	}
	added := func(inject func(scene, string)) func(scene, string) {
		return func(s scene, cause string) {
			s.gauge(cause, constant(0))
			inject(s, cause)
		}
	}

	return []incident{
		{"disk runs out", `node_filesystem_avail_bytes{mountpoint="/"}`, shape(func(s scene, ramp span) func(int) float64 {
			return line(ramp, 1e9+1e11*s.r.Float64(), 0)
		}, 0.01)},
		{"disk is almost full", `node_filesystem_avail_bytes{mountpoint="/"}`, shape(func(s scene, ramp span) func(int) float64 {
			return line(span{ramp.from, s.during.to + 5}, 1e9+1e11*s.r.Float64(), 0)
		}, 0.01)},
		{"used space reaches the capacity", `volume_used_bytes{job="storage"}`, added(shape(func(s scene, ramp span) func(int) float64 {
			return line(ramp, 5e10*s.r.Float64(), 1e11)
		}, 0.0005))},
		{"leak ends in a restart", `process_resident_memory_bytes{job="prometheus"}`, shape(func(s scene, ramp span) func(int) float64 {
			s.restart(ramp.to + 1)
			return leak(ramp, 1e8, 3e8+1e9*s.r.Float64())
		}, 0.02)},
		{"accelerating log fills a disk", `node_filesystem_avail_bytes{mountpoint="/"}`, shape(func(_ scene, ramp span) func(int) float64 {
			return func(i int) float64 { return 8e10 * (1 - math.Pow(line(ramp, 0, 1)(i), 3)) }
		}, 0.005)},
		{"disk fills in batches and is cleaned", `node_filesystem_avail_bytes{mountpoint="/"}`, shape(func(_ scene, ramp span) func(int) float64 {
			return func(i int) float64 { return span{0, ramp.to + 6}.pick(i, line(ramp, 4e10, 1e9)(i/5*5), 3e10) }
		}, 0)},
		{"disk stops at its reserved blocks", `node_filesystem_free_bytes{mountpoint="/"}`, shape(func(_ scene, ramp span) func(int) float64 {
			return line(ramp, 2e10, 5e9)
		}, 0.001)},
		{"heap leaks between garbage collections", `go_memstats_heap_inuse_bytes{job="prometheus"}`, shape(func(s scene, ramp span) func(int) float64 {
			s.restart(ramp.to + 1)
			return func(i int) float64 { return leak(ramp, 1e8, 1e9)(i) * (1 + 0.07*float64(i%8)) }
		}, 0.02)},
		{"descriptors leak until an outage", `process_open_fds{job="prometheus"}`, func(s scene, cause string) {
			shape(func(s scene, ramp span) func(int) float64 { return leak(ramp, 150, 1024) }, 0.01)(s, cause)
			s.restart(s.during.from + 9)
			for _, x := range s.matching(`{job="prometheus"}`) {
				x.remove(span{s.during.from + 5, s.during.from + 9})
			}
		}},
		{"leaking container is replaced", `container_memory_working_set_bytes{pod=~"search.*"}`, func(s scene, cause string) {
			shape(func(s scene, ramp span) func(int) float64 { return line(ramp, 2e8, 8e8+1e9*s.r.Float64()) }, 0.02)(s, cause)
			old := s.matching(cause)[0]
			old.remove(span{s.during.from + 5, scrapes})
			s.gauge(labels.NewBuilder(old.labels).Set("name", "0123456789abcdef").Labels().String(), constant(2e8)).remove(span{0, s.during.from + 6})
		}},
	}
}

//tier:long
func TestEndingRampsAreAmongTheFirstRows(t *testing.T) {
	t.Parallel()
	exporters := readRecording(t)
	for seed := range uint64(*seeds) {
		pods := newCluster(seed)
		for k, incident := range rampIncidents() {
			s, selected := newScene(rand.New(rand.NewPCG(seed, uint64(100+k))), exporters, pods)
			addOrdinaryRamps(s.dataset, s.r)
			s.addTarget("node", "edge", "new-1", selected.from+s.r.IntN(10))
			s.addTarget("victoria", "victoria", "new-2", selected.from-s.r.IntN(10))
			incident.inject(s, incident.cause)

			res := find(t, s.dataset, selected)
			isCause := matcherOf(incident.cause)
			rank := 1 + slices.IndexFunc(res.Data.Changes, func(r row) bool { return isCause(r.Metric) })
			t.Logf("seed %d, %s: rank %d", seed, incident.name, rank)
			if rank < 1 || rank > 5 {
				t.Errorf("seed %d missed %q: %v", seed, incident.name, res)
			}
		}
	}
}
