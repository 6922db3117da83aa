package exec_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

// TestChurnAgainstPrometheus compares random joins over short, overlapping and returning series.
//
//tier:long
func TestChurnAgainstPrometheus(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	all, by := 0, evaluations{}
	for seed := uint64(1); all < *expressions; seed++ {
		r := rand.New(rand.NewPCG(seed, 2))
		c := newComparison(t, churnStore(r), by)
		for range 100 {
			all++
			c.compare(fmt.Sprintf("seed %d", seed), (&joinGenerator{expressionist{r}, nil}).query(), churnTimes(r))
		}
	}
	t.Logf("%d expressions: %v", all, by)
	for _, kind := range []string{"narrowed: added", "narrowed: skipped", "shared: reused the result", "of another selector",
		"found duplicate series for the match group", "vector cannot contain metrics with the same labelset",
		"multiple matches for labels: many-to-one matching must be explicit (group_left/group_right)",
		"multiple matches for labels: grouping labels must ensure unique matches"} {
		if by[kind] < all/200 {
			t.Errorf("only %d evaluations with %q", by[kind], kind)
		}
	}
}

func churnTimes(r *rand.Rand) times {
	if r.IntN(2) == 0 {
		return randomTimes(r)
	}
	return times{start: r.Int64N(60_000), end: span, step: time.Duration(1+r.IntN(7)) * time.Minute}
}

// churnStore has pods that live for minutes. Some return, move to another node, or have two owners.
func churnStore(r *rand.Rand) model.Reader {
	b := &model.Batch{}
	for i := range 10 {
		pod := []string{"namespace", fmt.Sprint("ns", r.IntN(3)), "pod", fmt.Sprint("pod", i)}
		start := r.Int64N(span*3/4) - span/8
		end := start + 1 + r.Int64N(span/2)
		lives := [][2]int64{{start, end}}
		if r.IntN(4) == 0 {
			lives = append(lives, [2]int64{end + r.Int64N(span/4) + 2, span})
		}
		add := func(name string, lives [][2]int64, ls ...string) {
			addChurned(r, b, labels.FromStrings(append(append([]string{"__name__", name}, pod...), ls...)...), lives)
		}
		for c := range 1 + r.IntN(2) {
			add("cpu_total", lives, "container", fmt.Sprint("c", c))
			add("memory", lives, "container", fmt.Sprint("c", c))
		}
		add("sizes", lives)
		add("info", lives[:1], "node", fmt.Sprint("n", r.IntN(2)))
		add("info", lives[1:], "node", "n2")
		if add("owner", lives, "owner", fmt.Sprint("o", r.IntN(3))); r.IntN(20) == 0 {
			add("owner", lives[:1], "owner", "second")
		}
	}
	if r.IntN(4) == 0 { // it may differ from another series only in the reserved label
		ls := labels.NewBuilder(model.KeyLabels(b.Series[r.IntN(len(b.Series))].Key)).Set([]string{"__type__", "__unit__"}[r.IntN(2)], "x")
		addChurned(r, b, ls.Labels(), [][2]int64{{r.Int64N(span / 2), span}})
	}
	return newFixed(b)
}

// addChurned adds a series with samples in each of the time ranges, which may end with a stale marker.
func addChurned(r *rand.Rand, b *model.Batch, ls labels.Labels, lives [][2]int64) {
	s := model.BatchSeries{Key: model.AppendKey(nil, ls), From: len(b.T), HFrom: len(b.Hist)}
	name, v := ls.Get("__name__"), 1.0
	for _, life := range lives {
		if name == "sizes" {
			b.Hist = append(b.Hist, newHistogramSource(r, false).samples(max(0, life[0]), life[1])...)
			continue
		}
		for t := life[0]; t < life[1]; t += 30_000 {
			switch name {
			case "cpu_total":
				v += r.Float64()
			case "memory":
				v = float64(r.IntN(5))
			}
			b.T, b.V = append(b.T, t), append(b.V, v)
		}
		if r.IntN(2) == 0 {
			b.T, b.V = append(b.T, life[1]), append(b.V, math.Float64frombits(value.StaleNaN))
		}
	}
	s.To, s.HTo = len(b.T), len(b.Hist)
	b.Series = append(b.Series, s)
}

// joinGenerator writes queries for churnStore.
type joinGenerator struct {
	expressionist
	operands []string // that the query already contains
}

func (x *joinGenerator) query() string {
	q := x.join(2)
	return x.pick(q, q, "sum by (namespace) ("+q+")", "count by (node) ("+q+")", "topk(2, "+q+")", "max_over_time(("+q+")[20m:3m])")
}

func (x *joinGenerator) join(depth int) string {
	matching := x.pick("", "on (namespace, pod)", "on (namespace, pod)", "on (pod)", "on (namespace)", "on ()", "on (__name__, pod)",
		"ignoring (container, node, owner)")
	op := x.pick("*", "/", "-", ">", "== bool", "and", "or", "unless")
	if matching != "" && !strings.Contains("and or unless", op) {
		matching += x.pick("", " group_left ()", " group_left (node)", " group_left (owner, container)", " group_right ()", " group_right (node)")
	}
	return "(" + x.operand(depth) + " " + op + " " + matching + " " + x.operand(depth) + ")"
}

func (x *joinGenerator) operand(depth int) (q string) {
	if len(x.operands) > 0 && x.r.IntN(6) == 0 {
		return x.pick(x.operands...)
	}
	defer func() { x.operands = append(x.operands, q) }()
	if depth == 0 || x.r.IntN(3) == 0 {
		matchers := x.pick("", "", `{namespace="ns0"}`, `{namespace=~"ns1|ns2"}`, `{pod="pod3"}`, `{pod!="pod1"}`, `{node="n0"}`, `{container="c1"}`)
		return x.pick("memory"+matchers, "info"+matchers, "owner"+matchers, "rate(cpu_total"+matchers+"[5m])", "rate(cpu_total"+matchers+"[5m])",
			x.pick("rate(memory"+matchers+"[2m])", "rate(sizes"+matchers+"[5m])", "sizes"+matchers, "info"+matchers+" @ 4000",
				`{__name__=~"info|owner"}`, `last_over_time({pod="pod2", __name__!="sizes"}[1m])`))
	}
	by := x.pick(" by (namespace, pod)", " by (namespace, pod)", " by (pod)", " by (namespace, pod, node)", " without (container)", " by (namespace)")
	switch x.r.IntN(8) {
	case 0, 1, 2:
		return x.pick("sum", "sum", "max", "avg", "count", "stddev") + by + " (" + x.operand(depth-1) + ")"
	case 3:
		return x.pick("topk"+by+" (1, ", "bottomk"+by+" (2, ", "quantile"+by+" (0.5, ", "count_values"+by+` ("pod", `) + x.operand(depth-1) + ")"
	case 4:
		return "label_replace(" + x.operand(depth-1) + x.pick(`, "node", "$1", "owner", "(.+)")`, `, "pod", "pod3", "pod", "pod[45]")`,
			`, "container", "", "", "")`, `, "namespace", "ns0", "namespace", "ns1")`)
	case 5:
		inner := x.operand(depth - 1)
		return x.pick("("+inner+" > 1)", "(2 * "+inner+")", "abs("+inner+")", "clamp_max("+inner+", time())", "round("+inner+")", "absent("+inner+")")
	}
	return x.join(depth - 1)
}

// podStore has n pods in ten namespaces, one after another, each with ten samples per series.
func podStore(n int) model.Reader {
	b := &model.Batch{}
	for i := range n {
		for _, name := range []string{"memory", "info"} {
			ls := labels.FromStrings("__name__", name, "namespace", fmt.Sprint("ns", i%10), "pod", fmt.Sprint(i))
			s := model.BatchSeries{Key: model.AppendKey(nil, ls), From: len(b.T)}
			for k := range 10 {
				b.T, b.V = append(b.T, int64(i*10+k)*60_000), append(b.V, 1)
			}
			s.To = len(b.T)
			b.Series = append(b.Series, s)
		}
	}
	return newFixed(b)
}

// TestSampleLimitWithChurn verifies that only steps with values count, and that no limit causes a fallback.
func TestSampleLimitWithChurn(t *testing.T) {
	const pods, points = 500, 500 * 14 // with the lookback
	store, at := podStore(pods), times{end: pods * 10 * 60_000, step: time.Minute}
	for expr, held := range map[string]int{
		`sum(memory * on (pod) group_left () info)`: 2 * points,
		`sum(memory and on (pod) info)`:             points,
		`sum(memory unless on (pod) info > 1)`:      points,
		`sum(memory or on (pod) info)`:              points,
		`count(sum by (pod) (memory))`:              2 * points,
		`count(topk by (pod) (1, memory))`:          2 * points,
	} {
		for _, limit := range []int{held, 5500} {
			c := &comparison{t: t, e: newEngine(t, store, limit), by: evaluations{}}
			res, err := c.evaluateWith(expr, at, query.QueryOptions{Trace: true})
			_, tooMany := errors.AsType[promql.ErrTooManySamples](err)
			if wantErr := limit < held && held > points; tooMany != wantErr || !tooMany && err != nil {
				t.Fatalf("%s with a limit of %d: %v", expr, limit, err)
			}
			if !c.count(res, err) {
				t.Errorf("%s with a limit of %d fell back: %s", expr, limit, c.fallback)
			}
		}
	}
}

// TestSavedWork verifies the number of samples that narrowing and sharing leave to read.
func TestSavedWork(t *testing.T) {
	const all, namespace = 100 * 14, 10 * 14
	c := newComparison(t, podStore(100), evaluations{})
	for expr, want := range map[string]int64{
		`memory * on (namespace, pod) info{namespace="ns1"}`:              2 * namespace,
		`memory{namespace="ns1"} * on (namespace, pod) info`:              2 * namespace,
		`sum by (pod) (memory) / sum by (pod) (info{namespace="ns1"})`:    2 * namespace,
		`memory{namespace="ns1"} unless on (pod) info`:                    2 * namespace,
		`memory unless on (pod) info{namespace="ns1"}`:                    all + namespace,
		`memory{namespace="ns1"} or on (pod) info`:                        all + namespace,
		`sum(memory{namespace="ns1"}) / sum(memory)`:                      all,
		`max(memory offset 0s) / (max(memory offset 0s) + count(memory))`: all,
	} {
		res, err := c.evaluateWith(expr, times{end: 1010 * 60_000, step: time.Minute}, query.QueryOptions{Trace: true})
		if err != nil {
			t.Fatal(err)
		}
		if got := samplesIn(res.Trace.Parts); got != want {
			t.Errorf("%s read %d samples, want %d", expr, got, want)
		}
	}
}

func samplesIn(parts []*query.Trace) (n int64) {
	for _, p := range parts {
		n += p.Samples + samplesIn(p.Parts)
	}
	return n
}

// TestNarrowingKeepsDeduplication verifies that a matcher on the replica label applies to one side only.
func TestNarrowingKeepsDeduplication(t *testing.T) {
	b := &model.Batch{T: []int64{0}, V: []float64{1}}
	for _, name := range []string{"a", "b"} {
		for _, replica := range []string{"0", "1"} {
			b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", name, "replica", replica)), To: 1})
		}
	}
	c := newComparison(t, query.NewPairReader(newFixed(b), "replica"), evaluations{})
	for _, expr := range []string{`a{replica="0"} * b`, `a * b{replica="0"}`, `a{replica="0"} unless b`, `a and on (replica) b{replica=~"0|1"}`} {
		c.compare("HA pair", expr, times{})
	}
}
