package exec_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

// storeOf returns a series for each description: its labels, a space, and the first and last minute with
// a sample. The value is the position of the series.
func storeOf(t *testing.T, descriptions ...string) model.Reader {
	t.Helper()
	b := &model.Batch{}
	for i, d := range descriptions {
		var metric string
		var first, last int64
		if _, err := fmt.Sscan(d, &metric, &first, &last); err != nil {
			t.Fatal(err)
		}
		ls, err := parser.NewParser(parser.Options{}).ParseMetric(metric)
		if err != nil {
			t.Fatal(err)
		}
		s := model.BatchSeries{Key: model.AppendKey(nil, ls), From: len(b.T)}
		for minute := first; minute <= last; minute++ {
			b.T, b.V = append(b.T, minute*60_000), append(b.V, float64(i))
		}
		s.To = len(b.T)
		b.Series = append(b.Series, s)
	}
	return newFixed(b)
}

// TestFailuresWithoutFallback verifies that the columnar engine reports the same error as Prometheus, or none.
func TestFailuresWithoutFallback(t *testing.T) {
	store := storeOf(t,
		`a{job="x",i="1"} 0 60`, `a{job="x",i="2"} 40 60`, `b{job="x",i="1"} 0 60`,
		`build{job="x",v="1"} 0 50`, `build{job="x",v="2"} 45 60`, `build{job="y",v="1"} 0 20`, `build{job="y",v="2"} 20 60`, `build{job="y",v="3"} 20 60`,
		`early{job="x"} 0 5`, `gap{job="x"} 0 5`, `gap{job="z"} 22 22`,
		`unit_total{job="x"} 0 60`, `unit_total{job="y"} 0 60`, `unit_total{job="y",__unit__="s"} 0 60`,
		`type_total{job="x"} 0 60`, `type_total{job="y",__type__="counter"} 0 60`, `type_total{job="y",__type__="gauge"} 0 60`,
		`typed_total{job="x",__unit__="s"} 0 60`, `typed_total{job="y",__unit__="s"} 0 60`)
	const duplicate, sameLabels = "found duplicate series for the match group ", "vector cannot contain metrics with the same labelset"
	for expr, want := range map[string]string{
		`a * on (job) group_left (v) build`:                          duplicate + `{job="y"} on the right`, // the earlier step, although nothing matches
		`build * on (job) group_right (v) a`:                         duplicate + `{job="y"} on the left`,
		`early * on (job) group_left (v) build`:                      "",
		`gap * on (job) group_left (v) build{job=~"x|y"}`:            duplicate + `{job="y"}`, // narrowing omits the only series at that step
		`a * on (job) b`:                                             "must be explicit",
		`a * on (job) group_left (i) b`:                              "grouping labels must ensure unique matches",
		`{i="1"} + on (__name__) {i="1"}`:                            sameLabels,
		`{i="1"} + on (__name__) group_left () {i="1"}`:              sameLabels,
		`-{i="1"} + (a * on (job) b)`:                                sameLabels, // the left operand comes first
		`-{i="1"} and (a * on (job) b)`:                              sameLabels,
		`(a * on (job) b) * scalar(-{i="1"})`:                        "must be explicit",
		`clamp({i="1"}, 1, 0)`:                                       "",
		`topk(NaN, a)`:                                               "Parameter value is NaN",
		`topk(1e19, a)`:                                              "overflows int64",
		`double_exponential_smoothing(a[5m], 2, 0.5)`:                "invalid smoothing factor",
		`count(a + on (job) fill (0) b) + 1`:                         "must be explicit", // from a subexpression that falls back
		`early / unit_total`:                                         duplicate + `{job="y"}`,
		`early{job="x"} / unit_total`:                                duplicate + `{job="y"}`,
		`early{job="x"} / type_total`:                                duplicate + `{job="y"}`,
		`rate(unit_total[5m]) and on (job) early`:                    sameLabels,
		`rate(unit_total[5m]) * on (job) group_left early{job="x"}`:  sameLabels,
		`rate(typed_total[5m]) * on (job) group_left early{job="x"}`: "",
		`sum(rate(typed_total[5m]))`:                                 "",
	} {
		c, at := newComparison(t, store, evaluations{}), times{end: 3600_000, step: time.Minute}
		c.compare("failure", expr, at)
		res, err := c.evaluateWith(expr, at, query.QueryOptions{Trace: true})
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got the error %v, want %q", expr, err, want)
		}
		if !c.count(res, err) {
			t.Errorf("%s fell back as a whole: %s", expr, c.fallback)
		}
	}
}

// TestFallbackHasItsOwnTree evaluates an operand that the Prometheus engine changes, once for the memory
// check of count_values and once for the result.
func TestFallbackHasItsOwnTree(t *testing.T) {
	b := &model.Batch{T: []int64{0}, V: []float64{200}}
	for pod := range 5 {
		ls, _ := parser.NewParser(parser.Options{}).ParseMetric(fmt.Sprintf(`status{cluster="c",job="j",pod="%d"}`, pod))
		b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, ls), To: 1})
	}
	c := newComparison(t, newFixed(b), evaluations{})
	const counts = `count_values("n", count_values by (cluster, job, pod) ("code", status))`
	for _, expr := range []string{counts + "[2m:1m]", counts + "[2m:1s]", "1 * last_over_time(" + counts + "[2m:1s] offset -1s)"} {
		res, err := c.evaluate(expr, times{start: 120_000})
		if err != nil {
			t.Fatal(err)
		}
		if got := res.Value.String(); !strings.HasPrefix(strings.ReplaceAll(got, "\n", " "), `{n="1"} => 5 @`) {
			t.Errorf("%s: got %.60s, want five groups with one series each", expr, got)
		}
		res.Close()
	}
}
