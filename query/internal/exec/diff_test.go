package exec_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

var expressions = flag.Int("expressions", 4000, "how many random expressions to compare")

// TestAgainstPrometheus compares random expressions over random data with Prometheus' engine.
//
//tier:long,arm64
func TestAgainstPrometheus(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	const perStore = 200
	all, by := 0, evaluations{}
	for seed := uint64(1); all < *expressions; seed++ {
		r := rand.New(rand.NewPCG(seed, 1))
		c := newComparison(t, randomStore(r), by)
		for range perStore {
			expr := (&expressionist{r: r}).vector(3)
			all++
			c.compare(fmt.Sprintf("seed %d", seed), expr, randomTimes(r))
		}
	}
	t.Logf("%d expressions: %v", all, by)
	if by["columns"] < all {
		t.Error("most expressions had need of Prometheus' engine")
	}
	if by["columns, parts by Prometheus"] < all/10 {
		t.Error("few expressions were left in part to Prometheus' engine")
	}
}

// evaluations counts what evaluated expressions: "columns", "columns, parts by Prometheus", or why
// a whole one was left to Prometheus' engine. It also counts errors, by the start of their text.
type evaluations map[string]int

// comparison evaluates on both engines.
type comparison struct {
	t  *testing.T
	e  *query.Engine
	q  storage.Queryable
	ng *promql.Engine
	by evaluations

	repetitions int // see varies; 0: enough for the rarest change of order

	fallback string // why the last query required the Prometheus engine, as a whole or in part

	ignoreStarts bool // see query.QueryOptions.IgnoreStartTimestamps
}

func newComparison(t *testing.T, s model.Reader, by evaluations) *comparison {
	return &comparison{t: t, e: newEngine(t, s, 50_000_000), q: query.NewQueryable(s), ng: promql.NewEngine(engineOpts(50_000_000)), by: by}
}

func newEngine(t *testing.T, s model.Reader, maxSamples int) *query.Engine {
	e, err := query.New(s, &query.Options{MaxSamples: maxSamples, CacheBytes: 16 << 20,
		ExperimentalFunctions: true, BinopFillModifiers: true, UnquotedUTF8Names: true, PerStepStats: true})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// engineOpts are those of Prometheus' engine that newEngine has too.
func engineOpts(maxSamples int) promql.EngineOpts {
	return promql.EngineOpts{
		MaxSamples: maxSamples, Timeout: time.Minute, LookbackDelta: 5 * time.Minute, EnableAtModifier: true, EnableNegativeOffset: true, EnablePerStepStats: true,
		NoStepSubqueryIntervalFn: func(int64) int64 { return 60_000 },
		Parser:                   parser.NewParser(parser.Options{EnableExperimentalFunctions: true, EnableBinopFillModifiers: true, EnableUnquotedUTF8Names: true}),
	}
}

// times are the steps of a query; instant if step is 0.
type times struct {
	start, end int64
	step       time.Duration
}

// compare evaluates an expression with both engines: once with narrowing and sharing, and once with
// statistics per step, which must equal those of Prometheus. A query that falls back as a whole is not
// compared with itself.
func (c *comparison) compare(where, expr string, at times) {
	c.t.Helper()
	c.compareOnce(where+", optimized", expr, at, false)
	c.compareOnce(where, expr, at, true)
}

func (c *comparison) compareOnce(where, expr string, at times, stats bool) {
	c.t.Helper()
	ctx := context.Background()
	got, gotErr := c.evaluateWith(expr, at, query.QueryOptions{Stats: stats, Trace: true})
	if gotErr == nil {
		defer got.Close()
	}
	if !c.count(got, gotErr) || budget.Exhausted(gotErr) { // the peak depends on how the workers are scheduled
		return
	}
	qry, err := c.query(expr, at)
	if err != nil {
		c.t.Fatalf("%s: %s: %v", where, expr, err)
	}
	defer qry.Close()
	anyOrder := unordered(qry.Statement()) // Exec changes it
	want := qry.Exec(ctx)
	c.checkResult(where, expr, at, got, gotErr, want, anyOrder)
	if !stats { // The second evaluation prepares the query, and the third uses that.
		for _, repetition := range []string{", preparing", ", prepared"} {
			again, err := c.evaluateWith(expr, at, query.QueryOptions{})
			if !budget.Exhausted(err) {
				c.checkResult(where+repetition, expr, at, again, err, want, anyOrder)
			}
			if err == nil {
				again.Close()
			}
		}
	}
	if !stats || gotErr != nil || want.Err != nil {
		return
	}
	if g, w := got.Stats.Samples, qry.Stats().Samples; g.TotalSeries != w.TotalSeries || g.TotalSamples != w.TotalSamples || g.SamplesRead != w.SamplesRead ||
		!slices.Equal(g.TotalSamplesPerStep, w.TotalSamplesPerStep) || !slices.Equal(g.SamplesReadPerStep, w.SamplesReadPerStep) {
		c.t.Errorf("%s: %s %+v: statistics %+v, want %+v", where, expr, at, g, w)
	}
}

// checkResult compares the error, the value and the annotations of a query with those of Prometheus.
func (c *comparison) checkResult(where, expr string, at times, got *query.Result, gotErr error, want *promql.Result, anyOrder bool) {
	c.t.Helper()
	if fmt.Sprint(gotErr) != fmt.Sprint(want.Err) && !c.varies(expr, at, want) {
		c.t.Errorf("%s: %s %+v: error %v, want %v", where, expr, at, gotErr, want.Err)
	}
	if gotErr != nil || want.Err != nil {
		return
	}
	if diff := difference(got.Value, want.Value, anyOrder); diff != "" && !c.varies(expr, at, want) {
		c.t.Errorf("%s: %s %+v: %s\ngot  %.2000v\nwant %.2000v", where, expr, at, diff, got.Value, want.Value)
	}

	// Prometheus lacks this warning. TestDeltasAgreeWithFallback checks it.
	ownNotes := slices.DeleteFunc(notes(got.Result, expr), func(note string) bool { return strings.Contains(note, "each was counted from 0") })
	if g, w := ownNotes, notes(want, expr); !slices.Equal(g, w) {
		c.t.Errorf("%s: %s %+v: notes %q, want %q", where, expr, at, g, w)
	}
}

// evaluate has the engine of package query evaluate an expression.
func (c *comparison) evaluate(expr string, at times) (*query.Result, error) {
	return c.evaluateWith(expr, at, query.QueryOptions{Stats: true, Trace: true})
}

func (c *comparison) evaluateWith(expr string, at times, o query.QueryOptions) (*query.Result, error) {
	o.IgnoreStartTimestamps = c.ignoreStarts
	if at.step == 0 {
		return c.e.Instant(context.Background(), expr, time.UnixMilli(at.start), o)
	}
	return c.e.Range(context.Background(), expr, time.UnixMilli(at.start), time.UnixMilli(at.end), at.step, o)
}

// count notes what evaluated a query; false: Prometheus' engine alone.
func (c *comparison) count(res *query.Result, err error) bool {
	var trace *query.Trace
	var failed *query.Error
	if errors.As(err, &failed) {
		trace = failed.Trace
	} else {
		trace = res.Trace
	}
	c.fallback = partialFallback(trace.Parts)
	for _, p := range trace.Parts {
		if p.Name == "evaluate with the Prometheus engine" {
			c.fallback = p.Note
			c.by[p.Note]++
			return false
		}
	}
	if err != nil {
		kind, _, _ := strings.Cut(err.Error(), " {")
		c.by[kind]++
	}
	for _, saving := range []string{"narrowed: added", "narrowed: skipped", "shared: reused the result", "of another selector"} {
		if hasNote(trace, saving) {
			c.by[saving]++
		}
	}
	if trace.Engine == "columns" {
		c.by["columns"]++
	} else {
		c.by["columns, parts by Prometheus"]++
	}
	return true
}

func hasNote(trace *query.Trace, text string) bool {
	return strings.Contains(trace.Note, text) || slices.ContainsFunc(trace.Parts, func(p *query.Trace) bool { return hasNote(p, text) })
}

func partialFallback(parts []*query.Trace) (why string) {
	for _, p := range parts {
		if p.Engine == "prometheus" {
			return p.Note
		}
		why = cmp.Or(why, partialFallback(p.Parts))
	}
	return why
}

func (c *comparison) query(expr string, at times) (promql.Query, error) {
	var useStarts *bool
	if strings.Contains(expr, "start_timestamp(") && !c.ignoreStarts { // A default Prometheus has no result for it.
		useStarts = new(true)
	}

	o := promql.NewPrometheusQueryOpts(true, 0, useStarts)
	if at.step == 0 {
		return c.ng.NewInstantQuery(context.Background(), c.q, o, expr, time.UnixMilli(at.start))
	}
	return c.ng.NewRangeQuery(context.Background(), c.q, o, expr, time.UnixMilli(at.start), time.UnixMilli(at.end), at.step)
}

// varies reports whether the Prometheus engine returns a different result when the query is repeated.
// It sometimes adds values, and chooses among equal ones, in the iteration order of a map. Two adjacent
// entries of a map of n slots change places in only one of n iterations, so many repetitions are needed.
func (c *comparison) varies(expr string, at times, first *promql.Result) bool {
	value := clone(first.Value)
	for range cmp.Or(c.repetitions, 2000) {
		qry, err := c.query(expr, at)
		if err != nil {
			return false
		}
		res := qry.Exec(context.Background())
		differs := fmt.Sprint(res.Err) != fmt.Sprint(first.Err) || res.Err == nil && difference(res.Value, value, false) != ""
		qry.Close()
		if differs {
			return true
		}
	}
	return false
}

// clone copies a result whose memory is used again after Close.
func clone(v parser.Value) parser.Value {
	m, ok := v.(promql.Matrix)
	if !ok {
		return v
	}
	m = slices.Clone(m)
	for i := range m {
		m[i].Floats, m[i].Histograms = slices.Clone(m[i].Floats), slices.Clone(m[i].Histograms)
		for k, p := range m[i].Histograms {
			m[i].Histograms[k].H = p.H.Copy()
		}
	}
	return m
}

func notes(r *promql.Result, expr string) []string {
	warnings, infos := r.Warnings.AsStrings(expr, 0, 0)
	all := append(warnings, infos...)
	slices.Sort(all)
	return all
}

// unordered tells whether an expression adds up what Prometheus' engine puts in the order of a
// map: the series of a range query that come out of operators, and of functions of vectors.
func unordered(stmt parser.Statement) bool {
	s := stmt.(*parser.EvalStmt)
	found := false
	parser.Inspect(s.Expr, func(n parser.Node, path []parser.Node) error {
		switch n := n.(type) {
		case *parser.BinaryExpr:
		case *parser.AggregateExpr:
			if n.Op != parser.TOPK && n.Op != parser.BOTTOMK && n.Op != parser.COUNT_VALUES {
				return nil
			}
		case *parser.Call:
			if len(n.Args) > 0 && n.Args[0].Type() == parser.ValueTypeMatrix {
				return nil
			}
		default:
			return nil
		}
		for _, up := range path {
			if a, is := up.(*parser.AggregateExpr); is && slices.Contains([]parser.ItemType{parser.SUM, parser.AVG, parser.STDDEV, parser.STDVAR}, a.Op) {
				found = true
			}
		}
		return nil
	})
	return found
}

// difference says where two results differ; "" if nowhere. Any two NaNs are equal, and so are
// values that only rounding tells apart, if rounded.
func difference(got, want parser.Value, rounded bool) string {
	same := func(a, b float64) bool {
		return math.Float64bits(a) == math.Float64bits(b) || math.IsNaN(a) && math.IsNaN(b) ||
			rounded && math.Abs(a-b) <= 1e-9*math.Max(math.Abs(a), math.Abs(b))
	}
	switch want := want.(type) {
	case promql.Scalar:
		if got, ok := got.(promql.Scalar); !ok || got.T != want.T || !same(got.V, want.V) {
			return "scalars differ"
		}
	case promql.Vector:
		got, ok := got.(promql.Vector)
		if !ok || len(got) != len(want) {
			return "vectors of different length"
		}
		byLabels := func(a, b promql.Sample) int { return labels.Compare(a.Metric, b.Metric) }
		got, want = slices.Clone(got), slices.Clone(want)
		slices.SortFunc(got, byLabels)
		slices.SortFunc(want, byLabels)
		for i, w := range want {
			if g := got[i]; !labels.Equal(g.Metric, w.Metric) || g.T != w.T || !same(g.F, w.F) || !sameHistogram(g.H, w.H, same) {
				return fmt.Sprintf("%v (%x), want %v (%x)", g, math.Float64bits(g.F), w, math.Float64bits(w.F))
			}
		}
	case promql.Matrix:
		got, ok := got.(promql.Matrix)
		if !ok || len(got) != len(want) {
			return "matrixes of different length"
		}
		for i, w := range want {
			g := got[i]
			if !labels.Equal(g.Metric, w.Metric) || len(g.Floats) != len(w.Floats) || len(g.Histograms) != len(w.Histograms) {
				return fmt.Sprintf("series %v, want %v", g, w)
			}
			for k, p := range w.Floats {
				if q := g.Floats[k]; q.T != p.T || !same(q.F, p.F) {
					return fmt.Sprintf("%s at %d: %v (%x), want %v (%x)", w.Metric, p.T, q, math.Float64bits(q.F), p, math.Float64bits(p.F))
				}
			}
			for k, p := range w.Histograms {
				if q := g.Histograms[k]; q.T != p.T || !sameHistogram(q.H, p.H, same) {
					return fmt.Sprintf("%s at %d: %#v, want %#v", w.Metric, p.T, q.H, p.H)
				}
			}
		}
	}
	return ""
}

// span is the time that random data takes, in milliseconds.
const span = 3 * 3600_000

func randomTimes(r *rand.Rand) times {
	start := r.Int64N(span)
	if r.IntN(2) == 0 {
		start = start / 15_000 * 15_000 // on the edge of samples
	}
	if r.IntN(3) == 0 {
		return times{start: start}
	}
	step := []time.Duration{time.Second, 15 * time.Second, 17 * time.Second, time.Minute, 10 * time.Minute, 2 * time.Hour}[r.IntN(6)]
	steps := int64(40)
	if r.IntN(10) == 0 {
		steps = 400 // so many that workers divide them
	}
	return times{start: start, end: start + r.Int64N(steps)*step.Milliseconds() + r.Int64N(2)*500, step: step}
}

// randomStore makes series of some metrics with all that data may bring.
func randomStore(r *rand.Rand) model.Reader {
	b := &model.Batch{}
	add := func(name string, ls ...string) {
		key := model.AppendKey(nil, labels.FromStrings(append([]string{"__name__", name}, ls...)...))
		from := len(b.T)
		randomSamples(r, b)
		b.Series = append(b.Series, model.BatchSeries{Key: key, From: from, To: len(b.T)})
	}
	for _, job := range []string{"a", "b"} {
		for i := range 3 {
			instance := fmt.Sprint(i)
			add("up", "job", job, "instance", instance)
			add("gauge", "job", job, "instance", instance)
			add("requests_total", "job", job, "instance", instance, "code", []string{"200", "500"}[r.IntN(2)])
			for _, le := range []string{"0.1", "1", "10", "+Inf"}[r.IntN(2):] {
				add("latency_bucket", "job", job, "instance", instance, "le", le)
			}
		}
		add("info", "job", job, "version", fmt.Sprint(r.IntN(3)))
		for _, name := range []string{"sizes", "sizes", "mixed"} {
			key := model.AppendKey(nil, labels.FromStrings("__name__", name, "job", job, "instance", fmt.Sprint(len(b.Series)%3)))
			from, hfrom := len(b.T), len(b.Hist)
			if name == "mixed" {
				randomSamples(r, b)
			}
			for _, h := range newHistogramSource(r, false).samples(r.Int64N(span/2), span) {
				if _, taken := slices.BinarySearch(b.T[from:], h.T); !taken {
					b.Hist = append(b.Hist, h)
				}
			}
			b.Series = append(b.Series, model.BatchSeries{Key: key, From: from, To: len(b.T), HFrom: hfrom, HTo: len(b.Hist)})
		}
	}
	return newFixed(b)
}

// randomSamples adds the samples of one series: gaps, resets, stale markers, NaN, infinities,
// zeros of both signs, large beside small.
func randomSamples(r *rand.Rand, b *model.Batch) {
	interval := []int64{15_000, 15_000, 30_000, 7_000}[r.IntN(4)]
	jitter, kind, v := r.Int64N(2)*r.Int64N(3000), r.IntN(5), 0.
	for t := r.Int64N(2) * r.Int64N(span/2); t < span; t += interval {
		switch r.IntN(60) {
		case 0:
			t += r.Int64N(20) * interval // a gap
		case 1:
			v = 0 // a reset
		case 2:
			b.T, b.V = append(b.T, t), append(b.V, math.Float64frombits(value.StaleNaN))
			continue
		}
		x := v
		switch kind {
		case 0: // a counter of whole numbers
			v += float64(r.IntN(10))
		case 1:
			v += r.Float64()
		case 2:
			v = r.NormFloat64()
		case 3:
			v = float64(r.IntN(3) - 1)
			if v == 0 && r.IntN(2) == 0 {
				v = math.Copysign(0, -1)
			}
		case 4:
			x = []float64{1, 1e16, -1e16, 0.1, 3}[r.IntN(5)]
			if r.IntN(50) == 0 {
				x = []float64{math.NaN(), math.Inf(1), math.Inf(-1), math.MaxFloat64}[r.IntN(4)]
			}
		}
		at := t
		if jitter > 0 {
			at += r.Int64N(jitter)
		}
		b.T, b.V = append(b.T, at), append(b.V, x)
	}
}

// expressionist writes random expressions that Prometheus parses.
type expressionist struct{ r *rand.Rand }

func (x *expressionist) pick(of ...string) string { return of[x.r.IntN(len(of))] }

func (x *expressionist) selector() string {
	s := x.pick("up", "gauge", "requests_total", "latency_bucket", "info", `{job="a"}`, `{__name__=~"up|gauge"}`)
	if !strings.HasPrefix(s, "{") {
		s += x.pick("", "", "", `{job="a"}`, `{instance=~"0|1"}`, `{job!="a",instance="2"}`, `{job="none"}`)
	}
	return s
}

func (x *expressionist) modifiers() string {
	return x.pick("", "", "", "", "", " offset 1m", " offset -7s", " @ 5000", " @ start()", " @ end() offset 2m")
}

func (x *expressionist) ranged(depth int) string {
	if depth > 0 && x.r.IntN(4) == 0 {
		return "(" + x.vector(depth-1) + ")" + x.pick("[10m:1m]", "[5m:]", "[3m:17s]", "[1h:10m]") + x.pick("", "", "", " offset 1m", " @ 3600")
	}
	return x.selector() + x.pick("[1m]", "[5m]", "[90s]", "[15s]", "[1h]", "[31s]") + x.modifiers()
}

func (x *expressionist) scalar(depth int) string {
	if depth > 0 && x.r.IntN(6) == 0 {
		return x.pick("scalar("+x.vector(depth-1)+")", "time()", "("+x.scalar(depth-1)+x.pick("+", "*", "> bool ")+x.scalar(depth-1)+")")
	}
	return x.pick("0", "1", "2", "0.5", "-3", "1e3", "NaN", "Inf")
}

func (x *expressionist) grouping() string {
	return x.pick("", "", " by (job)", " by (job, le)", " without (instance)", " by (__name__)", " without (job, le)", " by (none)")
}

// histograms is an expression that gives native histograms.
func (x *expressionist) histograms(depth int) string {
	if depth > 0 {
		switch x.r.IntN(3) {
		case 0:
			return x.pick("sum", "avg") + x.grouping() + " (" + x.histograms(depth-1) + ")"
		case 1:
			return "(" + x.histograms(depth-1) + x.pick(" * 2", " + sizes", " and up", ` unless on (job) up{job="a"}`) + ")"
		}
	}
	return x.pick(x.pick("rate", "increase", "last_over_time", "sum_over_time")+"(sizes[5m]"+x.modifiers()+")", "sizes"+x.modifiers(), "sizes", "mixed")
}

// foreign is an expression over native histograms, or one that requires the Prometheus engine.
func (x *expressionist) foreign(depth int) string {
	switch x.r.IntN(8) {
	case 0, 1, 2:
		return x.pick("histogram_quantile(0.9, ", "histogram_count(", "histogram_sum(", "histogram_avg(", "histogram_fraction(0, 2, ", "histogram_stddev(",
			"count"+x.grouping()+" (", "max"+x.grouping()+" (", "absent(", "timestamp(", "abs(", "topk(1, ") + x.histograms(depth-1) + ")"
	case 3:
		return x.pick("count_over_time", "changes", "resets", "present_over_time", "max_over_time", "ts_of_last_over_time") + "(" + x.pick("sizes", "mixed") + "[5m]" + x.modifiers() + ")"
	case 4:
		return x.pick("limitk", "limitk", "limit_ratio") + x.grouping() + " (" + x.pick("1", "0.5", "2") + ", " + x.vector(depth-1) + ")"
	case 5:
		return x.pick("rate", "increase", "delta") + "(" + x.pick("requests_total", "gauge") + "[1m]" + x.pick(" anchored", " smoothed") + x.pick("", " offset 1m", " @ 5000") + ")"
	case 6:
		return "(" + x.vector(depth-1) + " + " + x.pick("", "on (job, instance) ") + x.pick("fill(0) ", "fill_left(1) ", "fill_right(2) ") + x.vector(depth-1) + ")"
	}
	return x.pick("start_timestamp(up)", "(up smoothed)", "timestamp(up @ 5000 offset 1m)", "max_over_time(max_over_time(gauge[5m:1m] @ 5000)[3m:1m])",
		"topk(scalar(up @ 3000), gauge)", "sizes")
}

func (x *expressionist) vector(depth int) string {
	if depth == 0 {
		return x.selector() + x.modifiers()
	}
	if x.r.IntN(16) == 0 {
		return x.foreign(depth)
	}
	switch x.r.IntN(12) {
	case 0, 1, 2:
		fn := x.pick("rate", "rate", "increase", "delta", "irate", "idelta", "sum_over_time", "avg_over_time", "min_over_time", "max_over_time",
			"count_over_time", "last_over_time", "first_over_time", "stddev_over_time", "stdvar_over_time", "present_over_time", "absent_over_time",
			"changes", "resets", "deriv", "mad_over_time", "ts_of_max_over_time", "ts_of_last_over_time")
		return fn + "(" + x.ranged(depth) + ")"
	case 3:
		return x.pick("quantile_over_time("+x.pick("0.9", "0.5", "0", "1", "0.25", "2", x.scalar(depth-1))+", "+x.ranged(depth)+")",
			"predict_linear("+x.ranged(depth)+", "+x.scalar(depth-1)+")")
	case 4, 5:
		return x.pick("sum", "avg", "min", "max", "count", "group", "stddev", "stdvar") + x.grouping() + " (" + x.vector(depth-1) + ")"
	case 6:
		return x.pick("topk"+x.grouping()+" (2, ", "bottomk"+x.grouping()+" (1, ", "quantile"+x.grouping()+" (0.3, ", `count_values`+x.grouping()+` ("v", `,
			"topk"+x.grouping()+" ("+x.scalar(depth-1)+", ") + x.vector(depth-1) + ")"
	case 7:
		return x.pick("abs", "ceil", "sgn", "timestamp", "absent", "sort", "sort_desc", "hour", "round", "-", "exp", "deg", "rad", "days_in_month", "day_of_week") + "(" + x.vector(depth-1) + ")"
	case 8:
		return x.pick("clamp("+x.vector(depth-1)+", "+x.scalar(depth-1)+", "+x.scalar(depth-1)+")", "clamp_min("+x.vector(depth-1)+", 1)",
			"round("+x.vector(depth-1)+", "+x.scalar(depth-1)+")", "histogram_fraction(0.5, "+x.scalar(depth-1)+", "+x.pick("latency_bucket", x.vector(depth-1))+")",
			"histogram_quantile("+x.pick("0.9", "0.5", x.scalar(depth-1))+", "+x.pick("rate(latency_bucket[5m])", "sum by (le) (latency_bucket)", x.vector(depth-1))+")",
			`label_replace(`+x.vector(depth-1)+`, "`+x.pick("dst", "job", "__name__")+`", "$1x", "instance", "(.*)")`,
			`label_join(`+x.vector(depth-1)+`, "dst", "-", "job", "instance")`, "vector("+x.scalar(depth-1)+")")
	case 9:
		op := x.pick("+", "-", "*", "/", "^", "%", "atan2", ">", "== bool ", "<= bool ", "!=")
		if x.r.IntN(2) == 0 {
			return "(" + x.vector(depth-1) + " " + op + " " + x.scalar(depth-1) + ")"
		}
		return "(" + x.scalar(depth-1) + " " + op + " " + x.vector(depth-1) + ")"
	case 10:
		op := x.pick("+", "/", ">", "== bool", "-", "<")
		match := x.pick("", "", " on (job, instance)", " ignoring (le, code)", " on (job) group_left ()", " on (job) group_left (version)",
			" on (job) group_right ()", " ignoring (code, le) group_left ()")
		return "(" + x.vector(depth-1) + " " + op + match + " " + x.vector(depth-1) + ")"
	default:
		return "(" + x.vector(depth-1) + " " + x.pick("and", "or", "unless") + x.pick("", "", " on (job)", " ignoring (instance)") + " " + x.vector(depth-1) + ")"
	}
}

// fixed is a reader of series that never change, each with its samples in order.
type fixed struct {
	model.Reader // empty
	all          []*fixedSeries
}

type fixedSeries struct {
	lbls labels.Labels
	t    []int64
	v    []float64
	hist []model.HistogramSample
}

func newFixed(b *model.Batch) *fixed {
	f := &fixed{Reader: querytest.New()}
	for _, s := range b.Series {
		f.all = append(f.all, &fixedSeries{model.KeyLabels(s.Key), b.T[s.From:s.To], b.V[s.From:s.To], b.Hist[s.HFrom:s.HTo]})
	}
	slices.SortFunc(f.all, func(a, b *fixedSeries) int { return labels.Compare(a.lbls, b.lbls) })
	return f
}

func (*fixed) Metadata(context.Context, string) ([]model.Metadata, error) { return nil, nil }

func (f *fixed) SelectStreams(_ context.Context, reqs []*model.SelectRequest, _ model.StreamOptions) ([]*model.Stream, error) {
	out := make([]*model.Selection, len(reqs))
	for i, req := range reqs {
		out[i] = &model.Selection{}
		for _, s := range f.all {
			if part := s.part(req); len(part.t)+len(part.hist) > 0 && matches(s.lbls, req.Matchers) {
				out[i].Series = append(out[i].Series, model.NewSeries(s.lbls, part.read))
			}
		}
	}
	return model.Streams(out, nil)
}

func matches(ls labels.Labels, ms []*labels.Matcher) bool {
	return !slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return !m.Matches(ls.Get(m.Name)) })
}

func (s *fixedSeries) part(req *model.SelectRequest) *fixedSeries {
	from, _ := slices.BinarySearch(s.t, req.MinT)
	to, _ := slices.BinarySearch(s.t, req.MaxT+1)
	to = max(from, to)
	part := &fixedSeries{lbls: s.lbls, t: s.t[from:to], v: s.v[from:to]}
	for _, h := range s.hist {
		if h.T >= req.MinT && h.T <= req.MaxT {
			part.hist = append(part.hist, h)
		}
	}
	return part
}

func (s *fixedSeries) read(dst *model.Columns) error {
	dst.T, dst.V = append(dst.T, s.t...), append(dst.V, s.v...)
	for _, h := range s.hist {
		if h.H != nil {
			h.H = h.H.Copy()
		} else {
			h.FH = h.FH.Copy()
		}
		dst.Hist = append(dst.Hist, h)
	}
	return nil
}
