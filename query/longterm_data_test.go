package query_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query/internal/churntest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// Durations in milliseconds.
const (
	secondMs int64 = 1000
	minuteMs       = 60 * secondMs
	hourMs         = 60 * minuteMs
	dayMs          = 24 * hourMs
)

const replicaLabel = "__replica__"

// rawSample is a float, or a native histogram with that count.
type rawSample struct {
	t         int64
	v         float64
	histogram bool
}

func (s rawSample) toHistogram() *histogram.Histogram {
	n := int64(s.v)
	return &histogram.Histogram{Schema: 1, Count: uint64(3*n + 2), Sum: s.v / 7,
		PositiveSpans: []histogram.Span{{Length: 2}}, PositiveBuckets: []int64{n + 1, n}}
}

// between returns the index range of the samples from minT to maxT, inclusive.
func between(samples []rawSample, minT, maxT int64) (from, to int) {
	byTime := func(s rawSample, t int64) int { return cmp.Compare(s.t, t) }
	from, _ = slices.BinarySearchFunc(samples, minT, byTime)
	to, _ = slices.BinarySearchFunc(samples, maxT+1, byTime)
	return from, to
}

// rawSeries is the model of one stored series.
type rawSeries struct {
	labels  labels.Labels
	scraped []rawSample // all samples, including those that have not been written yet
	stored  []rawSample
}

// upsert stores sorted samples, replacing those with the same timestamps.
func (s *rawSeries) upsert(samples []rawSample) {
	from, to := between(s.stored, samples[0].t, samples[len(samples)-1].t)
	merged := slices.Concat(samples, s.stored[from:to])
	slices.SortStableFunc(merged, func(a, b rawSample) int { return cmp.Compare(a.t, b.t) })
	s.stored = slices.Replace(s.stored, from, to, slices.CompactFunc(merged, func(a, b rawSample) bool { return a.t == b.t })...)
}

// valueKind determines how the values of a series change.
type valueKind int

const (
	integerCounter valueKind = iota
	floatCounter
	integerGauge
	decimalGauge
	mostlyOne   // like up
	signedZeros // the minimum and maximum depend on the order
	hugeIntegers
	histogramCounter
	mixedCounter // alternates between floats and histograms
)

// scraper generates a series as a sequence of periods, each of which is regular or has one fault.
type scraper struct {
	r        *rand.Rand
	kind     valueKind
	interval int64
	jitter   int64
	faults   bool
	v        float64
	samples  []rawSample
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

func (s *scraper) scrape(from, to int64) []rawSample {
	r := s.r
	// Offsets 0 and 1 put samples on and next to the edges of aligned windows.
	t := from - from%s.interval + pick(r, 0, 1, s.interval-1, r.Int64N(s.interval), r.Int64N(s.interval))
	for t < to {
		t = s.period(t, min(to, t+r.Int64N(4*dayMs)), s.next)
		end := t + pick(r, minuteMs, 7*minuteMs, 40*minuteMs, 5*hourMs)
		if r.IntN(2) == 0 { // start the fault close to a round time
			t = s.period(t, min(to, t-t%hourMs+hourMs-r.Int64N(3)*s.interval), s.next)
			end += hourMs * r.Int64N(2)
		}
		if s.faults {
			t = s.fault(t, min(to, end))
		} else if r.IntN(3) == 0 && s.kind <= floatCounter {
			s.v = 0
		}
	}
	return s.samples
}

// period adds the scrapes from t to before end, and returns the time of the next one.
func (s *scraper) period(t, end int64, next func() float64) int64 {
	isHistogram := s.kind == histogramCounter || s.kind == mixedCounter && s.r.IntN(4) == 0
	for ; t < end; t += s.interval {
		v := next()
		s.samples = append(s.samples, rawSample{t + s.r.Int64N(s.jitter+1), v, isHistogram && v >= 0 && v < 1e15 && !math.Signbit(v)})
	}
	return t
}

func (s *scraper) fault(t, end int64) int64 {
	r, stale := s.r, math.Float64frombits(value.StaleNaN)
	sometimes := func(n int, v func() float64) func() float64 {
		return func() float64 {
			if r.IntN(n) == 0 {
				return v()
			}
			return s.next()
		}
	}
	reset := func() float64 { s.v = float64(r.IntN(3)); return s.v }
	skip := func(t, end int64) int64 { return t + max(0, end-t)/s.interval*s.interval }
	switch r.IntN(11) {
	case 0: // a restart
		reset()
	case 1: // a crash loop
		return s.period(t, end, sometimes(1+r.IntN(20), reset))
	case 2: // a gap
		return skip(t, end+dayMs*int64(r.IntN(6)/5))
	case 3: // the target is down, and restarts
		t = s.period(t, min(end, t+1), func() float64 { reset(); return stale })
		return skip(t, end)
	case 4: // flapping
		return s.period(t, end, sometimes(1+r.IntN(5), func() float64 { return stale }))
	case 5:
		return s.period(t, end, sometimes(1+r.IntN(30), func() float64 {
			return pick(r, math.NaN(), math.Inf(1), math.Inf(-1), math.Copysign(0, -1), 1e308, -1e308, 0.1)
		}))
	case 6:
		v := pick(r, s.v, math.NaN(), math.Inf(1), math.Copysign(0, -1))
		return s.period(t, end, func() float64 { return v })
	case 7: // a burst of scrapes
		interval := s.interval
		s.interval = 2 * secondMs
		t, s.interval = s.period(t, min(end, t+20*minuteMs), s.next), interval
	case 8: // the scraper restarts with another offset
		return t + r.Int64N(s.interval)
	case 9: // a NaN hides a reset
		return s.period(t, end, sometimes(1+r.IntN(100), func() float64 { reset(); return math.NaN() }))
	case 10: // a slow decline
		return s.period(t, end, func() float64 { s.v = max(0, s.v-float64(r.IntN(20)/19)); return s.v })
	}
	return t
}

func (s *scraper) next() float64 {
	switch r := s.r; s.kind {
	case integerCounter, histogramCounter, mixedCounter:
		s.v += float64(r.IntN(50))
	case floatCounter:
		s.v += r.Float64() * 3
	case integerGauge:
		s.v += float64(r.IntN(21) - 10)
	case decimalGauge:
		s.v = math.Round(r.NormFloat64()*1e4) / 100
	case mostlyOne:
		s.v = min(1, float64(r.IntN(300)))
	case signedZeros:
		s.v = math.Copysign(0, r.Float64()-0.5)
	case hugeIntegers:
		s.v = float64(r.Int64N(1<<52) - 1<<50)
	}
	return s.v
}

// scrapeAll returns series of all kinds. Those named steady_* have no faults other than resets, and
// those named ha_* come from an HA pair.
func scrapeAll(r *rand.Rand, from, to int64) (all []*rawSeries) {
	add := func(name string, kind valueKind, interval int64, faults bool, replicas ...string) {
		id := fmt.Sprint(len(all))
		for _, replica := range replicas {
			s := scraper{r: r, kind: kind, interval: interval * secondMs, jitter: pick[int64](r, 0, 3, 900), faults: faults}
			ls := labels.NewBuilder(labels.FromStrings("__name__", name, "id", id)).Set(replicaLabel, replica).Labels()
			all = append(all, &rawSeries{labels: ls, scraped: s.scrape(from, to)})
		}
	}
	slow := func() int64 { return pick[int64](r, 60, 60, 77, 120, 300) }
	add("steady_total", integerCounter, 30, false, "")
	add("steady_gauge", integerGauge, 60, false, "")
	add("steady_up", mostlyOne, 60, false, "")
	add("ha_steady_total", integerCounter, 60, false, "a", "b")
	add("ha_requests_total", floatCounter, 120, true, "a", "b")
	add("ha_gauge", integerGauge, 120, true, "a", "b")
	add("requests_total", integerCounter, pick[int64](r, 15, 30), true, "")
	add("requests_total", integerCounter, slow(), true, "")
	add("seconds_total", floatCounter, 60, true, "")
	add("seconds_total", floatCounter, slow(), true, "")
	add("sparse_total", integerCounter, pick[int64](r, 600, 1800, 2700, 3600), true, "")
	add("queue", integerGauge, slow(), true, "")
	add("queue", hugeIntegers, slow(), true, "")
	add("load", decimalGauge, slow(), true, "")
	add("up", mostlyOne, 60, true, "")
	add("zero", signedZeros, 300, true, "")
	add("native", histogramCounter, 600, true, "")
	add("mixed_total", mixedCounter, 600, true, "")
	return all
}

// newRawStorage returns the stored samples, with each HA pair merged into one series.
func newRawStorage(all []*rawSeries, dedupedTo int64) (st churntest.Storage) {
	for i := 0; i < len(all); i++ {
		samples := all[i].stored
		if all[i].labels.Has(replicaLabel) {
			samples = mergePair(dedupedTo, all[i], all[i+1])
			i++
		}
		s := promql.Series{Metric: labels.NewBuilder(all[i].labels).Del(replicaLabel).Labels()}
		for _, x := range samples {
			if x.histogram {
				s.Histograms = append(s.Histograms, promql.HPoint{T: x.t, H: x.toHistogram().ToFloat(nil)})
			} else {
				s.Floats = append(s.Floats, promql.FPoint{T: x.t, F: x.v})
			}
		}
		st = append(st, s)
	}
	slices.SortFunc(st, func(a, b promql.Series) int { return labels.Compare(a.Metric, b.Metric) })
	return st
}

// mergePair returns what a query reads of an HA pair that is deduplicated on disk before a time.
func mergePair(dedupedTo int64, replicas ...*rawSeries) (samples []rawSample) {
	var parts []*model.Columns
	for _, s := range replicas {
		c := &model.Columns{}
		for _, x := range s.stored {
			c.T, c.V = append(c.T, x.t), append(c.V, x.v)
		}
		parts = append(parts, c)
	}

	var kept, recent model.Columns
	new(pair.Chooser).Merge(&kept, parts)
	new(pair.Chooser).MergeRange(&recent, parts, dedupedTo, math.MaxInt64)

	for i, t := range kept.T {
		if t < dedupedTo {
			samples = append(samples, rawSample{t: t, v: kept.V[i]})
		}
	}
	for i, t := range recent.T {
		samples = append(samples, rawSample{t: t, v: recent.V[i]})
	}
	return samples
}
