package query_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	scrapeMs = 30_000
	weekEnd  = deltaEpoch + 7*dayMs
)

// counterStore is a database for the week that ends at weekEnd.
type counterStore struct {
	tb    testing.TB
	db    *engine.DB
	clock timerlessClock
}

// counterSample is a scraped value. start is 0 if the target declares none.
type counterSample struct {
	t, start int64
	v        float64
}

func newCounterStore(tb testing.TB) *counterStore {
	s := &counterStore{tb: tb}
	s.clock.ms.Store(weekEnd)

	var err error
	s.db, err = engine.Open("data", &engine.Options{FS: vfs.NewMem(), Clock: &s.clock, Shards: 1, Retention: -1, MinFreeBytes: -1})
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, s.db.Close()) })
	return s
}

// write appends the samples in [from, to). The metric "latency" gets native histograms.
func (s *counterStore) write(ls labels.Labels, samples []counterSample, from, to int64) {
	b := &model.Batch{}
	for _, x := range samples {
		start := temporality.Record(temporality.Cumulative, x.t, x.start)
		switch {
		case x.t < from || x.t >= to:
		case ls.Get("__name__") == "latency" && !value.IsStaleNaN(x.v):
			h := &histogram.Histogram{Count: uint64(x.v), Sum: x.v, PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []int64{int64(x.v)}}
			b.Hist = append(b.Hist, model.HistogramSample{T: x.t, ST: start, H: h})
		default:
			b.T = append(b.T, x.t)
			b.V = append(b.V, x.v)
			b.ST = append(b.ST, start)
		}
	}
	if len(b.T)+len(b.Hist) == 0 {
		return
	}

	b.Series = []model.BatchSeries{{Key: model.AppendKey(nil, ls), To: len(b.T), HTo: len(b.Hist)}}
	res, err := s.db.Append(s.tb.Context(), b)
	require.NoError(s.tb, err)
	require.NoError(s.tb, res.Err())
}

// compact moves all samples to blocks with rollups.
func (s *counterStore) compact() {
	require.NoError(s.tb, s.db.Flush(s.tb.Context()))
	require.NoError(s.tb, s.db.Maintain(s.tb.Context()))
}

func (s *counterStore) downsample() {
	require.NoError(s.tb, s.db.SetRetentionRules(s.tb.Context(), []model.RetentionRule{{DownsampleAfter: 24 * time.Hour}}))
	require.NoError(s.tb, s.db.ConfirmRetention(s.tb.Context()))
	require.NoError(s.tb, s.db.Maintain(s.tb.Context()))
}

func (s *counterStore) engine(o *query.Options) *query.Engine {
	e, err := query.New(query.NewPairReader(s.db, replicaLabel), o)
	require.NoError(s.tb, err)
	return e
}

// randomCounter returns a week of a counter that restarts after a mean number of scrapes, often without a decrease. Its
// first process may be older than the week, and it may declare starts only after an upgrade.
func randomCounter(r *rand.Rand, lifetime int) (samples []counterSample) {
	t := deltaEpoch + 7000 + r.Int64N(2)*r.Int64N(4*dayMs)
	start := t - pick[int64](r, 5000, 200_000, 90*dayMs)
	upgrade := deltaEpoch + r.Int64N(3)/2*r.Int64N(7*dayMs)
	end := weekEnd - r.Int64N(3)/2*r.Int64N(2*dayMs)

	for v := float64(r.IntN(5)); t < end; t += scrapeMs {
		if r.IntN(lifetime) == 0 {
			if r.IntN(2) == 0 {
				samples = append(samples, counterSample{t: t, v: math.Float64frombits(value.StaleNaN)})
				t += scrapeMs * (1 + r.Int64N(200))
			}
			start = t - 1 - r.Int64N(scrapeMs)
			v = pick(r, 0, 1, v, v+1)
		}

		v += float64(r.IntN(3))
		x := counterSample{t: t, v: v}
		if t >= upgrade {
			x.start = start
		}
		samples = append(samples, x)
	}
	return samples
}

// TestStartsOnEveryPath compares the columnar engine, which uses statistics, rollups and summaries, with the Prometheus engine,
// which reads every sample and its start timestamp.
//
//tier:long
func TestStartsOnEveryPath(t *testing.T) {
	for seed := range uint64(3) {
		r := rand.New(rand.NewPCG(seed, 3))
		s := newCounterStore(t)
		var all [][]counterSample
		for _, lifetime := range []int{1e9, 1e9, 1e9, 10_000, 10_000, 3000, 3000, 500} {
			all = append(all, randomCounter(r, lifetime))
		}

		write := func(from, to int64) {
			for i, samples := range all {
				id := fmt.Sprint(i)
				s.write(labels.FromStrings("__name__", "events_total", "i", id), samples, from, to)
				if i%3 == 0 {
					s.write(labels.FromStrings("__name__", "latency", "i", id), samples, from, to)
				}
				if i%2 == 0 { // the senders overlap for a day
					s.write(labels.FromStrings("__name__", "paired_total", "i", id, replicaLabel, "a"), samples, from, min(to, deltaEpoch+4*dayMs))
					s.write(labels.FromStrings("__name__", "paired_total", "i", id, replicaLabel, "b"), samples, max(from, deltaEpoch+3*dayMs), to)
				}
			}
		}

		write(deltaEpoch, weekEnd-dayMs/4)
		compareWithPrometheusEngine(t, r, s)

		s.compact()
		write(weekEnd-dayMs/4, weekEnd)
		for metric, samples := range compareWithPrometheusEngine(t, r, s) {
			require.NotZero(t, samples, "samples of %s that were not decoded", metric)
		}

		s.downsample()
		compareWithPrometheusEngine(t, r, s)
	}
}

// compareWithPrometheusEngine evaluates random queries, and returns the number of samples per metric that were not decoded.
func compareWithPrometheusEngine(t *testing.T, r *rand.Rand, s *counterStore) map[string]int64 {
	columnar, reference := s.engine(nil), s.engine(&query.Options{DelayedNameRemoval: true})
	notDecoded := map[string]int64{}
	for range 40 {
		metric := pick(r, "events_total", "events_total", "paired_total", "latency")
		expr := fmt.Sprintf("%s(%s[%s])", pick(r, "increase", "increase", "rate", "irate", "resets"), metric, pick(r, "5m", "1h", "61m", "1d", "3d"))
		step := pick(r, 0, 0, time.Hour, 6*time.Hour, 24*time.Hour, 47*time.Minute)
		end := time.UnixMilli(weekEnd - r.Int64N(2)*r.Int64N(72)*60*minuteMs)
		evaluate := func(e *query.Engine) (*query.Result, error) {
			if step == 0 {
				return e.Instant(t.Context(), expr, end, query.QueryOptions{Trace: true})
			}
			return e.Range(t.Context(), expr, end.Add(-144*time.Hour), end, step, query.QueryOptions{Trace: true})
		}

		want, err := evaluate(reference)
		require.NoError(t, err)
		for range 3 { // a repeated window uses summaries
			got, err := evaluate(columnar)
			require.NoError(t, err)
			require.Equal(t, want.Value.String(), got.Value.String(), "%s at %v with a step of %v", expr, end, step)
			require.NotContains(t, fmt.Sprint(got.Warnings, want.Warnings), "overlaps", expr)
			notDecoded[metric] += undecoded(got.Trace)
			got.Close()
		}
		want.Close()
	}
	return notDecoded
}

// instantValues returns the values of an instant query by the value of a label, and its annotations.
func instantValues(t *testing.T, e *query.Engine, expr string, at int64, label string) (map[string]float64, string) {
	t.Helper()
	res, err := e.Instant(t.Context(), expr, time.UnixMilli(at), query.QueryOptions{})
	require.NoError(t, err)
	defer res.Close()

	values := map[string]float64{}
	for _, x := range res.Value.(promql.Vector) {
		values[x.Metric.Get(label)] = x.F
	}
	return values, fmt.Sprint(res.Warnings.AsErrors())
}

// TestWrongStarts checks the increase of a counter with the values 1000 to 1090 in a window, whose true increase is 100.
func TestWrongStarts(t *testing.T) {
	const (
		end  = weekEnd - 30*minuteMs
		from = end - 10*scrapeMs
	)
	for name, c := range map[string]struct {
		start   func(t int64) int64
		want    float64
		warning string
	}{
		"far in the past":          {start: func(int64) int64 { return 1 }, want: 100},
		"at the window's start":    {start: func(int64) int64 { return from }, want: 100},
		"in the future":            {start: func(int64) int64 { return weekEnd + dayMs }, want: 100},
		"equal to the timestamp":   {start: func(t int64) int64 { return t }, want: 100},
		"declared after upgrade":   {start: func(t int64) int64 { return (t - from) / (6 * scrapeMs) * deltaEpoch }, want: 100},
		"drifting in the past":     {start: func(t int64) int64 { return t - dayMs }, want: 100, warning: "overlaps"},
		"inside the window":        {start: func(int64) int64 { return from + 1 }, want: 1090},
		"restarts at every sample": {start: func(t int64) int64 { return t - 1 }, want: 10450, warning: "counted from 0"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newCounterStore(t)
			var samples []counterSample
			for i := range int64(10) {
				at := from + (i+1)*scrapeMs
				samples = append(samples, counterSample{t: at, start: c.start(at), v: float64(1000 + 10*i)})
			}
			s.write(labels.FromStrings("__name__", "x_total"), samples, from, math.MaxInt64)

			for range 2 {
				for _, o := range []*query.Options{nil, {DelayedNameRemoval: true}} {
					got, notes := instantValues(t, s.engine(o), "increase(x_total[5m])", end, "")
					require.InDelta(t, c.want, got[""], 1e-9)
					require.Equal(t, c.warning != "", notes != "[]", "annotations %s, fallback %v", notes, o != nil)
					require.Contains(t, notes, c.warning)
				}
				s.compact()
			}
		})
	}
}

// TestFragmentsUseStarts checks that other nodes use start timestamps, and ignore them on request. So must the cache.
func TestFragmentsUseStarts(t *testing.T) {
	s := newCounterStore(t)
	for i := range 6 {
		samples := []counterSample{{t: weekEnd - scrapeMs, start: weekEnd - 2*scrapeMs, v: 1}, {t: weekEnd, start: weekEnd - 2*scrapeMs, v: 1}}
		s.write(labels.FromStrings("__name__", "x_total", "i", fmt.Sprint(i)), samples, deltaEpoch, math.MaxInt64)
	}

	e, nodes := spreadEngine(t, s.db, 3, &query.Options{CacheBytes: 1 << 20})
	for range 3 {
		for ignore, want := range map[bool]float64{false: 6, true: 0} {
			end := time.UnixMilli(weekEnd)
			res, err := e.Range(t.Context(), "sum(increase(x_total[5m]))", end, end.Add(time.Second), time.Minute, query.QueryOptions{IgnoreStartTimestamps: ignore})
			require.NoError(t, err)
			require.Equal(t, want, res.Value.(promql.Matrix)[0].Floats[0].F, "ignoring start timestamps: %v", ignore)
			res.Close()
		}
	}
	require.NotZero(t, nodes.asked.Load(), "fragments")
}

// scrapeEvents stores a counter of a process that appears at its first event, as with a new label value in client_golang.
// It returns the number of events, and the time of the first scrape that has one, or 0.
func (s *counterStore) scrapeEvents(r *rand.Rand, ls labels.Labels, from, to int64, perDay float64) (events float64, collected int64) {
	var samples []counterSample
	next := func() int64 { return 1 + int64(r.ExpFloat64()*float64(dayMs)/perDay) }
	start := from + next()
	event := start

	for t := from + 1 + r.Int64N(scrapeMs); ; t += scrapeMs {
		for ; event < min(t, to); event += next() {
			events++
		}
		if t >= to {
			break
		}
		if events > 0 {
			samples = append(samples, counterSample{t: t, start: start, v: events})
		}
	}
	if len(samples) == 0 {
		return events, 0
	}

	s.write(ls, append(samples, counterSample{t: to, v: math.Float64frombits(value.StaleNaN)}), from, math.MaxInt64)
	return events, samples[0].t
}

// TestWeekEqualsLedger simulates a week of a shop with three instances and four deploys per day.
//
//tier:long
func TestWeekEqualsLedger(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 3))
	s := newCounterStore(t)
	orders, requests, firstErrors := map[string]float64{}, map[string]float64{}, map[string]int64{}
	for deploy := int64(deltaEpoch); deploy < weekEnd; deploy += dayMs / 4 {
		for replica := range 3 {
			instance := fmt.Sprint(deploy, "-", replica)
			scrape := func(metric, label, value string, perDay float64) (float64, int64) {
				return s.scrapeEvents(r, labels.FromStrings("__name__", metric, "instance", instance, label, value), deploy, deploy+dayMs/4, perDay)
			}

			for i, perDay := range []float64{3.3, 10, 50, 1000} {
				country := fmt.Sprint(i)
				n, _ := scrape("orders_total", "country", country, perDay)
				orders[country] += n
			}
			served, _ := scrape("requests_total", "code", "200", 14_000)
			failed, collected := scrape("requests_total", "code", "500", 6)
			requests["200"] += served
			requests["500"] += failed
			if collected != 0 {
				firstErrors[instance] = collected
			}
		}
	}

	check := func(t *testing.T) {
		e := s.engine(nil)
		got, _ := instantValues(t, e, "sum by (country) (increase(orders_total[7d]))", weekEnd, "country")
		for country, want := range orders {
			require.InDelta(t, want, got[country], max(1, want/100), "orders in %s", country)
		}

		// This is the expression of an SLO of 99.9%.
		got, _ = instantValues(t, e, `1 - (1 - sum(rate(requests_total{code="200"}[7d])) / sum(rate(requests_total[7d]))) / 0.001`, weekEnd, "")
		require.InDelta(t, 1-requests["500"]/(requests["200"]+requests["500"])/0.001, got[""], 0.01, "remaining error budget")
		t.Logf("orders %v, requests %v, remaining budget %.4f", orders, requests, got[""])

		for instance, collected := range firstErrors {
			evaluation := (collected/minuteMs + 1) * minuteMs
			firing, _ := instantValues(t, e, `increase(requests_total{code="500"}[5m]) > 0`, evaluation, "instance")
			require.Contains(t, firing, instance, "alerts after the first error")
		}
	}
	t.Run("head", check)
	s.compact()
	t.Run("rollups", check)
	s.downsample()
	t.Run("downsampled", check)
}

// BenchmarkStarts compares counters with a start timestamp, which is before the range, with the same counters without one.
func BenchmarkStarts(b *testing.B) {
	const headMs = 90 * minuteMs
	s := newCounterStore(b)
	write := func(metric string, series int, from, to int64) {
		for i := range series {
			for name, start := range map[string]int64{"without": 0, "with": deltaEpoch - dayMs - int64(i)} {
				var samples []counterSample
				for t := from + int64(i); t < to; t += scrapeMs {
					n := (t - deltaEpoch) / scrapeMs
					samples = append(samples, counterSample{t: t, start: start, v: float64(7*n + n*n%5)})
				}
				s.write(labels.FromStrings("__name__", metric+"_"+name+"_total", "i", fmt.Sprint(i)), samples, from, to)
			}
		}
	}
	write("long", 50, deltaEpoch, weekEnd-headMs)
	write("wide", 500, weekEnd-dayMs/4, weekEnd-headMs)
	s.compact()
	write("long", 50, weekEnd-headMs, weekEnd)
	write("wide", 500, weekEnd-headMs, weekEnd)

	e, err := query.New(s.db, nil)
	require.NoError(b, err)

	end := time.UnixMilli(weekEnd)
	for _, c := range []struct {
		name, expr string
		span, step time.Duration
	}{
		{"instant", "sum(rate(wide_%s_total[5m]))", 0, 0},
		{"dashboard", "sum(rate(wide_%s_total[2m]))", time.Hour, 30 * time.Second},
		{"dashboard with blocks", "sum(rate(wide_%s_total[2m]))", 6 * time.Hour, time.Minute},
		{"rollups", "sum(rate(long_%s_total[1h]))", 7 * 24 * time.Hour, time.Hour},
		{"long window", "sum(increase(long_%s_total[6d]))", 0, 0},
	} {
		for _, starts := range []string{"without", "with"} {
			b.Run(c.name+"/"+starts, func(b *testing.B) {
				expr := fmt.Sprintf(c.expr, starts)
				for b.Loop() {
					var res *query.Result
					var err error
					if c.step == 0 {
						res, err = e.Instant(b.Context(), expr, end, query.QueryOptions{})
					} else {
						res, err = e.Range(b.Context(), expr, end.Add(-c.span), end, c.step, query.QueryOptions{})
					}
					if err != nil {
						b.Fatal(err)
					}
					res.Close()
				}
			})
		}
	}
}
