package query_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/internal/churntest"
)

// rangeQuery is an instant query at end if step is 0. Times are in milliseconds.
type rangeQuery struct {
	expr             string
	start, end, step int64
}

// randomSteps returns steps that are usually aligned as Grafana aligns them in some time zone.
func (h *history) randomSteps() (q rangeQuery) {
	r := h.r
	q.end = pick(r, h.end, h.end+hourMs, h.start+r.Int64N(h.end-h.start), h.end-r.Int64N(35*dayMs))
	q.step = pick[int64](r, 10, 20, 30, 30, 60, 60, 120, 180, 360, 720, 1440) * minuteMs
	zone := pick[int64](r, 0, 0, 60, 120, -300, -480, 540, 780, 330, 345) * minuteMs
	switch r.IntN(8) {
	case 0:
		q.step = 1 + r.Int64N(6*hourMs)
	case 1: // a round step at an arbitrary time
	case 2: // next to a round time
		q.end += pick(r, 1, -1, -15*secondMs, -minuteMs) - q.end%q.step
	default:
		q.end -= (q.end + zone) % q.step
	}
	q.start = q.end - q.step*min(r.Int64N(pick[int64](r, 10, 100, 500)), (q.end-h.start)/q.step+2)
	return q
}

func (h *history) randomQuery() rangeQuery {
	r, q := h.r, h.randomSteps()
	selector := pick(r, "requests_total", "requests_total", "seconds_total", "seconds_total", "sparse_total", "queue", "queue", "load", "up", "zero",
		"native", "mixed_total", "steady_total", "ha_requests_total", "ha_gauge", `{__name__=~"ha_gauge|up"}`)
	modifier := pick(r, "", "", "", "", "", " offset 1h", " offset 7d", " offset 5m", " offset 1234567ms", " offset -30m", " @ end()")
	width := pick(r, q.step+15*secondMs, q.step+30*secondMs, q.step+minuteMs, q.step, q.step, 5*minuteMs, 5*minuteMs, minuteMs,
		hourMs, 6*hourMs, dayMs, 7*dayMs, 30*dayMs, 1+r.Int64N(3*hourMs))
	function := pick(r, "rate(", "rate(", "rate(", "increase(", "increase(", "irate(", "delta(", "resets(", "min_over_time(", "max_over_time(",
		"count_over_time(", "last_over_time(", "sum_over_time(", "avg_over_time(",
		pick(r, "idelta(", "changes(", "present_over_time(", "absent_over_time(", "deriv("),
		pick(r, "stddev_over_time(", "quantile_over_time(0.9, ", "first_over_time(", "ts_of_max_over_time(", "ts_of_last_over_time("))
	q.expr = fmt.Sprintf("%s%s[%dms]%s)", function, selector, width, modifier)
	switch r.IntN(16) {
	case 0, 1:
		q.expr, width = selector+modifier, 0
	case 2:
		q.expr, width = "timestamp("+selector+modifier+")", 0
	case 3:
		q.expr = pick(r, "sum", "max", "count") + "(" + q.expr + ")"
	case 4:
		if width < dayMs {
			q.expr = fmt.Sprintf("%s(%s[1d:%s])", pick(r, "max_over_time", "avg_over_time"), pick(r, q.expr, selector), pick(r, "30m", "1h", "37m"))
		}
	case 5, 6:
		q.start, q.step = q.end, 0
	}
	if width > 0 { // Prometheus takes time for every sample of every window
		q.start = max(q.start, q.end-q.step*(150*dayMs/width))
	}
	return q
}

// reference evaluates queries with Prometheus' engine on the model's samples.
type reference struct {
	engine  *promql.Engine
	storage churntest.Storage
}

func (h *history) reference(e *query.Engine) reference {
	return reference{promql.NewEngine(promql.EngineOpts{MaxSamples: math.MaxInt32, Timeout: time.Hour, LookbackDelta: 5 * time.Minute,
		EnableAtModifier: true, EnableNegativeOffset: true, Parser: e.Parser()}), newRawStorage(h.series, h.dedupedTo)}
}

// want returns the correct result of a query.
func (ref reference) want(t *testing.T, q rangeQuery) promql.Matrix {
	t.Helper()
	m, _ := ref.evaluate(t, q)
	return m
}

func (ref reference) prepare(t *testing.T, q rangeQuery) (qry promql.Query) {
	t.Helper()
	var err error
	if q.step == 0 {
		qry, err = ref.engine.NewInstantQuery(t.Context(), ref.storage, nil, q.expr, time.UnixMilli(q.end))
	} else {
		qry, err = ref.engine.NewRangeQuery(t.Context(), ref.storage, nil, q.expr, time.UnixMilli(q.start), time.UnixMilli(q.end), time.Duration(q.step)*time.Millisecond)
	}
	if err != nil {
		t.Fatalf("%+v: %v", q, err)
	}
	return qry
}

func (ref reference) evaluate(t *testing.T, q rangeQuery) (_ promql.Matrix, samplesRead int64) {
	t.Helper()
	qry := ref.prepare(t, q)
	res := qry.Exec(t.Context()) // not closed, so that the result stays valid
	if res.Err != nil {
		t.Fatalf("%+v: Prometheus: %v", q, res.Err)
	}
	return sortedMatrix(&query.Result{Result: res}), qry.Stats().Samples.SamplesRead
}

func sortedMatrix(res *query.Result) promql.Matrix {
	m := slices.Clone(matrixOf(res))
	slices.SortFunc(m, func(a, b promql.Series) int { return labels.Compare(a.Metric, b.Metric) })
	return m
}

func (q rangeQuery) runTraced(t *testing.T, e *query.Engine) (*query.Result, error) {
	o := query.QueryOptions{Trace: true}
	if q.step == 0 {
		return e.Instant(t.Context(), q.expr, time.UnixMilli(q.end), o)
	}
	return e.Range(t.Context(), q.expr, time.UnixMilli(q.start), time.UnixMilli(q.end), time.Duration(q.step)*time.Millisecond, o)
}

// checkExact reports an error unless e returns want bit for bit. It returns the query's trace.
func checkExact(t *testing.T, what string, e *query.Engine, q rangeQuery, want promql.Matrix) *query.Trace {
	t.Helper()
	res, err := q.runTraced(t, e)
	if err != nil {
		t.Fatalf("%s: %+v: %v", what, q, err)
	}
	defer res.Close()
	if got := sortedMatrix(res); !sameMatrix(got, want, true) {
		t.Errorf("%s: %+v: %s", what, q, firstDifference(got, want))
	}
	return res.Trace
}

func firstDifference(got, want promql.Matrix) string {
	for i := range min(len(got), len(want)) {
		g, w := got[i], want[i]
		if !labels.Equal(g.Metric, w.Metric) {
			return fmt.Sprintf("got series %v, want %v", g.Metric, w.Metric)
		}
		for k := range min(len(g.Floats), len(w.Floats)) {
			if a, b := g.Floats[k], w.Floats[k]; a.T != b.T || !sameValue(a.F, b.F, true) {
				return fmt.Sprintf("%v: got %v, want %v", w.Metric, a, b)
			}
		}
		if !sameMatrix(got[i:i+1], want[i:i+1], true) {
			return fmt.Sprintf("%v: got %d floats and %d histograms, want %d and %d (or histograms differ)", w.Metric, len(g.Floats), len(g.Histograms), len(w.Floats), len(w.Histograms))
		}
	}
	return fmt.Sprintf("got %d series, want %d", len(got), len(want))
}

func (h *history) queryEngine(db *engine.DB, cacheBytes int64) *query.Engine {
	e, err := query.New(query.NewPairReader(db, replicaLabel), &query.Options{ExperimentalFunctions: true, CacheBytes: cacheBytes})
	h.must(err)
	return e
}

// TestMonthsAgainstPrometheus compares random queries over months of faulty data with Prometheus'
// engine, bit for bit, with and without rollups. With even seeds, HA pairs are deduplicated on disk.
//
//tier:long
func TestMonthsAgainstPrometheus(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			options := engine.Options{}
			if seed%2 == 0 {
				options.PairLabel = replicaLabel
			}
			withoutRollups := options
			withoutRollups.DisableRollups = true
			h := newHistory(t, rand.New(rand.NewPCG(seed, 0)), options, withoutRollups)
			stats := h.dbs[0].Stats()
			if slices.Contains(stats.BlockBytes[:], 0) || stats.HeadSamples == 0 || (stats.Unchosen > 0) != (options.PairLabel != "") {
				t.Fatalf("the tiers have %v bytes, the head has %d samples, and deduplication dropped %d", stats.BlockBytes, stats.HeadSamples, stats.Unchosen)
			}
			h.compareWhileChanging()
		})
	}
}

// compareWhileChanging runs queries in each state that late samples and deletes go through.
func (h *history) compareWhileChanging() {
	const queriesPerState = 100
	plain, cached, raw := h.queryEngine(h.dbs[0], 0), h.queryEngine(h.dbs[0], 64<<20), h.queryEngine(h.dbs[1], 0)
	var earlier []rangeQuery
	points, fromRollups := 0, 0
	for _, state := range []struct {
		name  string
		enter func()
	}{{"compacted", func() {}}, {"changed", h.disturb}, {"flushed", h.flush}, {"compacted again", h.maintain}} {
		state.enter()
		ref := h.reference(plain)
		for i := range queriesPerState {
			q := h.randomQuery()
			if i%5 == 4 { // refresh a dashboard, so that the cache has some of its steps
				q = pick(h.r, earlier...)
				shift := q.step * (h.r.Int64N(7) - 3)
				q.start, q.end = q.start+shift, q.end+shift
			}
			earlier = append(earlier, q)
			want, samplesRead := ref.evaluate(h.t, q)
			points += want.TotalSamples()
			trace := checkExact(h.t, state.name, plain, q, want)
			if trace.Samples != samplesRead {
				h.t.Errorf("%s: %+v: the statistics report %d samples, want %d", state.name, q, trace.Samples, samplesRead)
			}
			if _, rolledUp := totalCounts(trace); rolledUp > 0 {
				fromRollups++
			}
			if _, rolledUp := totalCounts(checkExact(h.t, state.name+", without rollups", raw, q, want)); rolledUp > 0 {
				h.t.Errorf("%+v: rollups were used although they are disabled", q)
			}
			checkExact(h.t, state.name+", with the cache", cached, q, want)
		}
	}
	if points < 10*len(earlier) || fromRollups < len(earlier)/10 {
		h.t.Errorf("%d queries returned only %d points, and only %d used rollups", len(earlier), points, fromRollups)
	}
}
