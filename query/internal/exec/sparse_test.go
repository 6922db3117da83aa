package exec_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/shard/model"
)

// noiseStore has n series named x with random integers, at the given interval in minutes.
func noiseStore(n int, minutes, interval int64) model.Reader {
	r, b := rand.New(rand.NewPCG(1, 2)), &model.Batch{}
	for i := range n {
		s := model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", "x", "pod", fmt.Sprintf("%03d", i))), From: len(b.T)}
		for t := int64(0); t <= minutes; t += interval {
			b.T, b.V = append(b.T, t*60_000), append(b.V, float64(r.IntN(1e6)))
		}
		s.To = len(b.T)
		b.Series = append(b.Series, s)
	}
	return newFixed(b)
}

// checkWithLimit compares the result under a sample limit with that of Prometheus, and returns the
// reason for a fallback.
func checkWithLimit(t *testing.T, store model.Reader, limit int, expr string, at times) string {
	t.Helper()
	c := newComparison(t, store, evaluations{})
	c.e = newEngine(t, store, limit)
	got, err := c.evaluateWith(expr, at, query.QueryOptions{Trace: true})
	if err != nil {
		t.Fatalf("%s: %v", expr, err)
	}
	want, err := c.query(expr, at)
	if err != nil {
		t.Fatal(err)
	}
	if diff := difference(got.Value, want.Exec(t.Context()).Value, false); diff != "" {
		t.Errorf("%s: %s", expr, diff)
	}
	c.count(got, nil)
	return c.fallback
}

func TestSparseSeriesDoNotFailTheSampleLimit(t *testing.T) {
	store, at := noiseStore(50, 2000, 500), times{end: 2000 * 60_000, step: time.Minute}
	for _, expr := range []string{"sum by (pod) (x)", "x / x", "topk by (pod) (1, x)", "quantile by (pod) (0.5, x)", "abs(sort(x))", "x or x"} {
		if why := checkWithLimit(t, store, 10_000, expr, at); !strings.Contains(why, "sparse series") {
			t.Errorf("%s: the reason for the fallback is %q", expr, why)
		}
	}
}

// A sort inside the query would hold its input, and exceed the limit as in the previous test.
func TestTopLevelSortOfRangeQueryHoldsNoInput(t *testing.T) {
	store, at := noiseStore(50, 2000, 500), times{end: 2000 * 60_000, step: time.Minute}
	for _, expr := range []string{"sort(x)", "(sort_desc(x))"} {
		if why := checkWithLimit(t, store, 10_000, expr, at); why != "" {
			t.Errorf("%s fell back: %s", expr, why)
		}
		newComparison(t, store, evaluations{}).compare("", expr, at) // also compares the annotations
	}
}

// TestJoinWithAlternatingSeries has a "one" side whose series take turns throughout the range.
func TestJoinWithAlternatingSeries(t *testing.T) {
	store, at := noiseStore(50, 500, 1), times{end: 500 * 60_000, step: time.Minute}
	for _, expr := range []string{"x / on () group_left () topk(1, x)", "bottomk(1, x) - on () group_right () x"} {
		if why := checkWithLimit(t, store, 60_000, expr, at); why != "" {
			t.Errorf("%s fell back: %s", expr, why)
		}
	}
	// Each series has 50 results here, which take several batches.
	expr := `sum by (top) (x * on () group_left (top) label_replace(topk(1, x), "top", "$1", "pod", "(.*)"))`
	if why := checkWithLimit(t, store, 60_000, expr, at); why != "" {
		t.Errorf("%s fell back: %s", expr, why)
	}
}

func TestSimilarAggregationsAreNotShared(t *testing.T) {
	c := newComparison(t, noiseStore(2, 60, 1), evaluations{})
	for _, pair := range [][2]string{
		{"x * 1001ms", "x * 1s"}, {"count_over_time(x[50m:1001ms])", "count_over_time(x[50m:1s])"}, {"(x + x) * 3", "x + x * 3"},
		{"x offset 1m", "x"}, {"x @ 60", "x @ 120"}, {"rate(x[5m])", "rate(x[6m])"}, {"x > bool 5", "x > 5"}, {"-x", "+x"}, {"topk(1, x)", "topk(2, x)"},
		{`x{pod="000"}`, `x{pod="001"}`}, {"x / 0", "x / -0"}, {"sqrt(x)", "ln(x)"},
	} {
		c.compare("", fmt.Sprintf("sum(%s) - sum(%s)", pair[0], pair[1]), times{start: 55 * 60_000, end: 60 * 60_000, step: time.Minute})
	}
}

func TestCostOfNestedAggregationsIsLinear(t *testing.T) {
	const depth = 300
	expr, err := parser.NewParser(parser.Options{}).ParseExpr(strings.Repeat("sum(", depth) + "vector(7)" + strings.Repeat(")", depth))
	if err != nil {
		t.Fatal(err)
	}
	q := &exec.Query{Stmt: &parser.EvalStmt{Expr: expr, Start: time.Unix(0, 0), End: time.Unix(0, 0)}}
	allocations := testing.AllocsPerRun(1, func() {
		if res, err := exec.Run(t.Context(), q); err != nil || res.Value.(promql.Vector)[0].F != 7 {
			t.Fatal(res, err)
		}
	})
	if allocations > 100*depth {
		t.Errorf("%v allocations for %d aggregations", allocations, depth)
	}
}
