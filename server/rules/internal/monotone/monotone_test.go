package monotone

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/stretchr/testify/require"
)

func parse(t *testing.T, text string) parser.Expr {
	t.Helper()
	expr, err := parser.NewParser(parser.Options{EnableBinopFillModifiers: true}).ParseExpr(text)
	require.NoError(t, err, text)
	return expr
}

func TestHolds(t *testing.T) {
	for text, want := range map[string]bool{
		`up == 0`:                                 true,
		`time() - last_success > 3600`:            true,
		`free / size < 0.1 and readonly == 0`:     true,
		`predict_linear(free[1h], 3600) < 0`:      true,
		`a > 1 or b < 2`:                          true,
		`a * on (job) group_left (team) b > 1`:    true,
		`count by (job) (up == 0) > 2`:            true,
		`sum(rate(errors_total[5m])) * 60 > 1`:    true,
		`min by (job) (free) < 10`:                true,
		`a > 1 unless on () hour() < 6`:           true,
		`absent(up)`:                              false,
		`count(up) < 3`:                           false,
		`count(up) == 3`:                          false,
		`sum(temperature) > 100`:                  false,
		`avg(a) > 1`:                              false,
		`max(a) < 1`:                              false,
		`a > 1 unless maintenance`:                false,
		`a > 1 or on () b > 1`:                    false,
		`(a or vector(0)) == 0`:                   false,
		`a + fill (0) b < 1`:                      false,
		`a > scalar(b)`:                           false,
		`topk(1, a)`:                              false,
		`histogram_quantile(0.9, a_bucket) > 1`:   false,
		`sum(rate(a[5m])) / sum(rate(b[5m])) > 1`: false,
		`count_over_time(group(a)[5m:]) < 3`:      false,
	} {
		require.Equal(t, want, Holds(parse(t, text)), text)
	}
}

// generator returns random expressions, with and without the property.
type generator struct{ *rand.Rand }

func (g generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g generator) scalar(depth int) string {
	if depth > 0 && g.IntN(8) == 0 {
		return "scalar(" + g.vector(depth-1) + ")"
	}
	return g.pick("0", "1", "2", "3", "0.02", "-1", "Inf", "NaN")
}

func (g generator) vector(depth int) string {
	if depth == 0 {
		return g.pick("a", "b", `a{i="0"}`, "rate(c[5m])", "increase(c[5m])", "delta(a[5m])", "changes(b[5m])", "vector(1)", "absent_over_time(a[1m])")
	}
	inner := g.vector(g.IntN(depth))
	operator := g.pick("+", "-", "*", "/", ">", ">", ">=", "<", "<", "<=", "==", "!=", "> bool", "< bool")
	matching := g.pick("", "", "on (job)", "ignoring (i)", "on ()")
	switch g.IntN(9) {
	case 0, 1:
		return g.pick("sum", "count", "min", "max", "group", "avg") + g.pick("", " by (job)", " without (job)") + " (" + inner + ")"
	case 2, 3:
		return fmt.Sprintf("(%s) %s %s", g.vector(depth-1), operator, g.scalar(depth-1))
	case 4:
		return fmt.Sprintf("%s %s (%s)", g.scalar(depth-1), operator, inner)
	case 5:
		matching = g.pick(matching, matching, "on (job) group_left ()", "on (job) group_right ()", "fill (0)")
		return fmt.Sprintf("(%s) %s %s (%s)", inner, operator, matching, g.vector(depth-1))
	case 6, 7:
		return fmt.Sprintf("(%s) %s %s (%s)", inner, g.pick("and", "or", "unless"), matching, g.vector(depth-1))
	}
	return fmt.Sprintf(g.pick("abs(%s)", "-(%s)", "absent(%s)", "topk(1, %s)", "clamp_max(%s, 2)", "timestamp(%s)", "count_over_time((%s)[5m:1m])",
		`label_replace(%s, "job", "$1", "i", "(.*)")`), inner)
}

// series returns the gauges a and b, which have any sign and gaps, and the counter c.
func (g generator) series() (all []storage.Series) {
	for _, name := range []string{"a", "b", "c"} {
		for n := range 6 {
			var samples []promql.FPoint
			counter := 0.0
			for minute := range int64(6) {
				counter += float64(g.IntN(3))
				value := []float64{-2, 0, 1, 2, 3, 4, math.NaN()}[g.IntN(7)]
				if name == "c" {
					value = counter
				}
				if g.IntN(5) > 0 {
					samples = append(samples, promql.FPoint{T: minute * 60_000, F: value})
				}
			}
			if g.IntN(5) > 0 {
				ls := labels.FromStrings("__name__", name, "job", fmt.Sprint(n/3), "i", fmt.Sprint(n%3))
				all = append(all, promql.NewStorageSeries(promql.Series{Metric: ls, Floats: samples}))
			}
		}
	}
	return all
}

// seriesSet implements storage.SeriesSet.
type seriesSet struct {
	series []storage.Series
	next   int
}

func (s *seriesSet) Next() bool {
	s.next++
	return s.next <= len(s.series)
}

func (s *seriesSet) At() storage.Series                { return s.series[s.next-1] }
func (s *seriesSet) Err() error                        { return nil }
func (s *seriesSet) Warnings() annotations.Annotations { return nil }

// alerts returns the label sets that Prometheus' engine computes from the series, without their metric names.
func alerts(t *testing.T, engine *promql.Engine, text string, series []storage.Series) ([]string, error) {
	querier := &storage.MockQuerier{SelectMockFunction: func(_ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
		return &seriesSet{series: slices.DeleteFunc(slices.Clone(series), func(s storage.Series) bool {
			return !labels.Selector(matchers).Matches(s.Labels())
		})}
	}}
	q, err := engine.NewInstantQuery(context.Background(), &storage.MockQueryable{MockQuerier: querier}, nil, text, time.Unix(300, 0))
	require.NoError(t, err, text)
	defer q.Close()
	vector, err := q.Exec(t.Context()).Vector()
	var list []string
	for _, s := range vector {
		list = append(list, labels.NewBuilder(s.Metric).Del("__name__").Labels().String())
	}
	return list, err
}

// TestSubsetsRaiseNoFalseAlerts evaluates random expressions on random subsets of the series.
//
//tier:long
func TestSubsetsRaiseNoFalseAlerts(t *testing.T) {
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 1e6, Timeout: time.Hour, Parser: parser.NewParser(parser.Options{EnableBinopFillModifiers: true})})
	firing, falseAlerts := 0, 0 // of accepted and of rejected expressions
	for seed := range uint64(10_000) {
		g := generator{rand.New(rand.NewPCG(seed, 1))}
		text, all := g.vector(1+g.IntN(3)), g.series()
		holds := Holds(parse(t, text))
		want, err := alerts(t, engine, text, all)
		if err != nil { // such as duplicate series in a join
			continue
		}
		for range 4 {
			got, err := alerts(t, engine, text, slices.DeleteFunc(slices.Clone(all), func(storage.Series) bool { return g.IntN(3) == 0 }))
			switch {
			case err != nil:
			case holds:
				require.Subset(t, want, got, "seed %d: %s", seed, text)
				firing += len(got)
			case slices.ContainsFunc(got, func(alert string) bool { return !slices.Contains(want, alert) }):
				falseAlerts++
			}
		}
	}
	require.Greater(t, firing, 10_000)
	require.Greater(t, falseAlerts, 500, "the test must be able to detect false alerts")
}
