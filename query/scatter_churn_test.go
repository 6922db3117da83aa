package query_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

const churnMinutes = 40

// lifetime is a period in which a series is scraped, in milliseconds.
type lifetime struct {
	from, to int64
	stale    bool // a stale marker ends it; otherwise the series stays visible for the lookback
}

// addSeries adds a series that has a sample every 15 seconds of its lifetimes. A nil f adds histograms.
func addSeries(b *model.Batch, lives []lifetime, f func(at int64) float64, ls ...string) {
	s := model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings(ls...).WithoutEmpty()), From: len(b.T), HFrom: len(b.Hist)}
	for _, life := range lives {
		for at := life.from; at < life.to; at += 15_000 {
			if f != nil {
				b.T, b.V = append(b.T, at), append(b.V, f(at))
				continue
			}
			b.Hist = append(b.Hist, model.HistogramSample{T: at, H: &histogram.Histogram{Count: uint64(1 + at/1000), Sum: float64(at),
				PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []int64{1 + at/1000}}})
		}
		if life.stale && f != nil {
			b.T, b.V = append(b.T, life.to), append(b.V, math.Float64frombits(value.StaleNaN))
		}
	}
	s.To, s.HTo = len(b.T), len(b.Hist)
	b.Series = append(b.Series, s)
}

// churn returns the metrics of short-lived pods, some of which return on another node. Values are often equal.
func churn(r *rand.Rand, replica string) *model.Batch {
	b := &model.Batch{}
	one := func(int64) float64 { return 1 }
	tied := func(int64) float64 { return pick(r, 0, 0, 1, 1, 2, 2, 3, 4, 5, -1, math.NaN(), math.Inf(1)) }
	for i := range 24 {
		first := lifetime{from: r.Int64N(churnMinutes*60_000) - 5*60_000, stale: r.IntN(3) > 0}
		first.from = max(first.from, 0)
		first.to = first.from + 15_000 + r.Int64N(12*60_000)
		lives := []lifetime{first}
		if r.IntN(3) == 0 {
			from := first.to + 1 + r.Int64N(20*60_000)
			lives = append(lives, lifetime{from, from + 15_000 + r.Int64N(6*60_000), r.IntN(2) == 0})
		}
		add := func(lives []lifetime, f func(int64) float64, name string, more ...string) {
			addSeries(b, lives, f, append(more, "__name__", name, "ns", fmt.Sprint("n", i%3), "pod", fmt.Sprint("p", i), "replica", replica)...)
		}
		for _, c := range []string{"app", "init", "proxy"} {
			slope := float64(r.IntN(3))
			add(lives, tied, "mem", "container", c, "Zone", pick(r, "", "a", "b"))
			add(lives, func(at int64) float64 { return slope * float64(at/1000) }, "cpu_total", "container", c, "node", fmt.Sprint("old", r.IntN(3)))
			add(lives, nil, "latency", "container", c)
		}
		for k, life := range lives {
			add([]lifetime{life}, one, "pod_info", "uid", fmt.Sprint(k), "node", pick(r, "x", "y", "z", ""))
			add([]lifetime{life}, tied, "moved", "node", fmt.Sprint("old", k))
		}
		if add(lives, tied, "limit"); i%4 > 0 {
			add(lives, one, "owner", "workload", fmt.Sprint("w", i%5))
		}
	}
	for i := range 3 {
		addSeries(b, []lifetime{{int64(i) * 300_000, churnMinutes * 60_000, false}}, tied, "__name__", "quota", "ns", fmt.Sprint("n", i), "replica", replica)
	}
	return b
}

// churnJoin returns a join of an expression with a small side. Some are invalid for some data.
func churnJoin(r *rand.Rand, large string) string {
	small := pick(r, "pod_info", "pod_info", "owner", "owner", `owner{ns="n1"}`, "limit", "(limit > 1)", "max by (ns, pod, node) (pod_info)",
		"topk by (ns, pod) (1, pod_info)", "last_over_time(owner[2m] offset 1m)", `label_replace(owner, "node", "$1", "workload", "(.*)")`,
		"owner @ 900", "nothing", "(owner * on (pod) limit)", "rate(limit[2m])", `latency{container="app"}`)
	on := pick(r, "on (ns, pod)", "on (ns, pod)", "on (pod)", "ignoring (container, Zone, node, uid, workload)")
	switch r.IntN(10) {
	case 0:
		small, on = pick(r, "quota", "sum by (ns) (owner)", "owner"), "on (ns)"
	case 1:
		small, on = pick(r, "vector(2)", "(vector(time() % 120) < 60)", "count(owner)", "quota"), "on ()"
	}
	op := pick(r, "*", "*", "*", "+", "-", "/", ">", "<= bool", "!=")
	include := pick(r, "()", "(node)", "(node)", "(workload)", "(node, workload)", "(Zone)", "(container)", "(__name__)")
	switch r.IntN(12) {
	case 0, 1, 2:
		return fmt.Sprintf("(%s %s %s %s)", large, pick(r, "and", "unless", "and", "unless", "or"), on, small)
	case 3, 4:
		return fmt.Sprintf("(%s %s %s group_right %s %s)", small, op, on, include, large)
	case 5:
		return fmt.Sprintf("(%s %s %s %s)", large, op, pick(r, on, on, ""), pick(r, small, `owner{ns="n1"}`))
	case 6:
		include += pick(r, "", "", " fill (0)", " fill_left (1)", " fill_right (1)")
	}
	return fmt.Sprintf("(%s %s %s group_left %s %s)", large, op, on, include, small)
}

// churnQuery returns a query, and which of its operations the nodes should evaluate.
func churnQuery(r *rand.Rand) (expr, kind string) {
	expr = pick(r, "mem", "mem", "mem", "-mem", "mem offset 2m", "mem @ 700", "rate(cpu_total[1m])", "irate(cpu_total[2m])", "rate(mem[1m])",
		"max_over_time(mem[3m:1m])", "moved", "limit", `cpu_total{container="app"}`, "latency", "rate(latency[2m])", `{__name__=~"mem|limit"}`)
	for range pick(r, 0, 1, 1, 1, 2) {
		expr, kind = pick(r, "", "", "", "", "abs")+churnJoin(r, expr)+pick(r, "", "", "", " > 0", " * 2"), "join"
		expr = "(" + expr + ")"
	}
	by := pick(r, "", " by (node)", " by (ns)", " by (ns, pod)", " by (workload, container)", " without (container, Zone)", " without (pod)", " by (__name__)")
	if r.IntN(5) < 2 {
		expr, kind = fmt.Sprintf("%s%s (%s, %s)", pick(r, "topk", "bottomk"), by, pick(r, "1", "2", "3", "(4)", "5.5", "7", "100", "0", "time() % 3"), expr), "topk "+kind
	} else {
		expr, kind = fmt.Sprintf("%s%s (%s)", pick(r, "sum", "sum", "avg", "min", "max", "count", "group"), by, expr), "aggregate "+kind
	}
	return fmt.Sprintf(pick(r, "%s", "%s", "%s", "%s", "count by (ns) (%s)", "-%s", "%s or quota", "timestamp(%s)"), expr), strings.TrimSpace(kind)
}

// pushedDown returns the trace of the first aggregation that the nodes were requested to evaluate, or nil.
func pushedDown(trace *query.Trace) *query.Trace {
	i := slices.IndexFunc(trace.Parts, func(p *query.Trace) bool { return p.Name == "push down aggregations" })
	if i < 0 || len(trace.Parts[i].Parts) == 0 {
		return nil
	}
	return trace.Parts[i].Parts[0]
}

// cachingSpread is a spread that supports the query cache.
type cachingSpread struct{ *spread }

func (s cachingSpread) Changes(ctx context.Context, req *model.ChangesRequest) *model.Changes {
	return s.Reader.Changes(ctx, req)
}

// TestScatterChurn compares push-down with a standalone server for short-lived series, topk with ties, and
// joins. Unlike TestScatterDifferential, it requires that topk keeps the same series among equal ones.
//
//tier:long
func TestScatterChurn(t *testing.T) {
	eachSeed(t, func(t *testing.T, r *rand.Rand) {
		total, pushed, hits := map[string]int{}, map[string]int{}, int64(0)
		for _, replicas := range [][]string{{""}, {""}, {"a", "b"}} {
			whole, far := churnEngines(t, r, replicas)
			for range 300 {
				expr, kind := churnQuery(r)
				a := &asking{whole: whole, far: far, expr: expr, start: time.UnixMilli(r.Int64N(churnMinutes * 60_000))}
				a.step = pick(r, 0, 0, 20*time.Second, time.Minute, 137*time.Second)
				a.end = a.start.Add(time.Duration(r.IntN(40)) * a.step)
				trace, err := a.compareStrictly(t, len(replicas) == 1)
				if t.Failed() {
					return
				}
				if err != nil {
					kind = "error"
				} else if p := pushedDown(trace); p != nil && p.Note == "" && p.SeriesOut > 0 && strings.Contains(kind, "join") == (len(p.Parts) > 0) {
					pushed[kind]++
				}
				total[kind]++
			}
			hits += far.CacheStats().Hits
		}
		t.Logf("pushed down with a result: %v of %v; %d cached steps", pushed, total, hits)
		for _, kind := range []string{"aggregate", "topk", "aggregate join", "topk join"} {
			if pushed[kind] < total[kind]/8 {
				t.Errorf("too few queries of the kind %q were pushed down", kind)
			}
		}
		if total["error"] < 30 || hits == 0 {
			t.Error("too few queries failed, or the cache was not used")
		}
	})
}

func churnEngines(t *testing.T, r *rand.Rand, replicas []string) (whole, far *query.Engine) {
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Shards: 2, Retention: -1, MinFreeBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	seed := r.Uint64()
	for i, replica := range replicas {
		b := churn(rand.New(rand.NewPCG(seed, 0)), replica)
		b.Series = slices.DeleteFunc(b.Series, func(model.BatchSeries) bool { return i > 0 && r.IntN(4) == 0 })
		if res, err := db.Append(t.Context(), b); err != nil || len(res.Rejected) > 0 {
			t.Fatal(res, err)
		}
	}
	s := &spread{Reader: db, nodes: 2 + r.IntN(4), label: "replica"}
	far = newEngine(t, query.NewPairReader(cachingSpread{s}, "replica"), &query.Options{BinopFillModifiers: true, CacheBytes: 64 << 20})
	s.work = far.Fragment
	return newEngine(t, query.NewPairReader(db, "replica"), &query.Options{BinopFillModifiers: true}), far
}

// compareStrictly compares errors, values, order and annotations, and optionally the number of samples. For
// a range query it then compares a later range, which can use the cache. It returns the first trace.
func (a asking) compareStrictly(t *testing.T, samples bool) (trace *query.Trace, err error) {
	t.Helper()
	a.o.Trace = true
	for turn := 0; turn == 0 || turn == 1 && a.step > 0; turn++ {
		got, gerr := a.run(a.far)
		want, werr := a.run(a.whole)
		if failureOf(gerr) != failureOf(werr) {
			t.Errorf("%v\nerror %v, want %v", &a, gerr, werr)
		}
		if gerr != nil || werr != nil {
			return nil, errors.Join(gerr, werr)
		}
		x, y := matrixOf(got), matrixOf(want)
		// In a range query, the Prometheus engine takes the order of series, and so ties, from a Go map.
		random := a.step > 0 && want.Trace.Engine == "prometheus" && (strings.Contains(a.expr, "topk") || strings.Contains(a.expr, "bottomk"))
		if anyZero(a.expr, a.step == 0) {
			unsign(x)
			unsign(y)
		}
		if !random && !sameMatrix(x, y, exact(a.expr)) {
			t.Errorf("%v\ngot  %v\nwant %v", &a, x, y)
		}
		if p, q := notes(a.expr, got), notes(a.expr, want); p != q {
			t.Errorf("%v\nannotations %s, want %s", &a, p, q)
		}
		if trace == nil {
			trace = got.Trace
			p, q := got.Stats.Samples, want.Stats.Samples
			counted := samples && a.step == 0 && !strings.Contains(a.expr, "latency") && !savesReads(want.Trace)
			if counted && (p.TotalSamples != q.TotalSamples || p.SamplesRead != q.SamplesRead || p.TotalSeries != q.TotalSeries) {
				t.Errorf("%v\nstatistics %+v, want %+v", &a, p, q)
			}
		}
		got.Close()
		want.Close()
		a.start, a.end = a.start.Add(3*a.step), a.end.Add(3*a.step)
	}
	return trace, nil
}

// podStore has 1000 pods that live for 10 of 1000 minutes each, with two containers and an info series.
func podStore(t *testing.T) *querytest.Store {
	b, store := &model.Batch{}, querytest.New()
	for i := range int64(1000) {
		life, pod := []lifetime{{i * 60_000, (i + 10) * 60_000, true}}, fmt.Sprint(i)
		for _, c := range []string{"a", "b"} {
			addSeries(b, life, func(at int64) float64 { return float64(at + i) }, "__name__", "mem", "pod", pod, "container", c)
		}
		addSeries(b, life, func(int64) float64 { return 1 }, "__name__", "info", "pod", pod, "node", fmt.Sprint(i%7))
	}
	if _, err := store.Append(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	return store
}

// TestScatterSparse checks that responses and limits count only the steps that have values.
func TestScatterSparse(t *testing.T) {
	store := podStore(t)
	far, s := spreadEngine(t, store, 3, &query.Options{MaxSamples: 1_500_000})
	var size atomic.Int64
	s.work = func(ctx context.Context, r model.Reader, request []byte) ([]byte, error) {
		b, err := far.Fragment(ctx, r, request)
		size.Add(int64(len(b)))
		return b, err
	}
	a := &asking{whole: newEngine(t, store, nil), far: far, expr: "sum by (pod, container) (mem)", start: time.Unix(0, 0), end: time.Unix(60_000, 0), step: time.Minute}
	a.o.Trace = true
	res, err := a.run(far)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Close()
	if p := pushedDown(res.Trace); p.Note != "" || p.SeriesOut != 2000 || size.Load() > 2000*300 {
		t.Errorf("%d groups in %d bytes: %s", p.SeriesOut, size.Load(), p.Note)
	}
	a.compare(t)
}

// TestScatterJoinDecisions checks when a join reads raw samples, and that the trace shows why.
//
//tier:long
func TestScatterJoinDecisions(t *testing.T) {
	store := podStore(t)
	far, _ := spreadEngine(t, store, 3, nil)
	a := &asking{whole: newEngine(t, store, nil), far: far, start: time.Unix(0, 0), end: time.Unix(60_000, 0), step: 10 * time.Minute}
	for expr, why := range map[string]string{
		`sum by (node) (mem * on (pod) group_left (node) info)`:                                                    "",
		`topk(3, mem unless on (pod) info{node="1"})`:                                                              "",
		`sum(mem{pod="1"} * on (pod) group_left (node) info)`:                                                      "no small side: it matches 2 series with 1000",
		`sum(mem * on (pod) group_left (container) max by (pod) (info{pod="none"}))`:                               "differ only in labels",
		`sum(mem * on (pod) group_left (x) label_replace(info, "x", "$0", "", "") > 0)`:                            "",
		`sum(mem * on (pod) group_left (x) label_replace(info, "x", "` + strings.Repeat("x", 2000) + `", "", ""))`: "is larger than",
	} {
		a.expr = expr
		trace, err := a.compareStrictly(t, false)
		if err != nil {
			t.Fatal(err)
		}
		if p := pushedDown(trace); !strings.Contains(p.Note, why) || (p.Note == "") != (why == "") {
			t.Errorf("%.80s: the note is %q, want %q", expr, p.Note, why)
		}
	}
}

// TestScatterJoinAcrossNodes checks the errors that two series on different nodes cause together.
func TestScatterJoinAcrossNodes(t *testing.T) {
	for i := range 12 { // most of these pairs are on different nodes
		b, store := &model.Batch{}, querytest.New()
		life, one := []lifetime{{0, 60_000, false}}, func(int64) float64 { return 1 }
		addSeries(b, life, one, "__name__", "mem", "pod", "p", "node", fmt.Sprint("a", i))
		addSeries(b, life, one, "__name__", "mem", "pod", "p", "node", pick(rand.New(rand.NewPCG(uint64(i), 0)), "", "b"))
		addSeries(b, life, one, "__name__", "info", "pod", "p", "node", "c")
		if _, err := store.Append(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		far, _ := spreadEngine(t, store, 4, nil)
		for _, join := range []string{"* on (pod) group_left (node)", "> on (pod) group_left (node)", "* on (pod)", "* ignoring (node)"} {
			_, err := far.Instant(t.Context(), "sum(mem "+join+" info)", time.Unix(30, 0), query.QueryOptions{})
			if err == nil || !strings.Contains(err.Error(), "multiple matches for labels") {
				t.Errorf("%s: %v", join, err)
			}
		}
	}
}
