package inputs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
)

// describe returns the metric of a selector, and which of the labels i, j and k are bound.
func describe(matchers []*labels.Matcher, b Binding) string {
	bound := slices.DeleteFunc([]string{"i", "j", "k"}, func(name string) bool { return !b.Has(name) })
	return Selector{Matchers: matchers}.Metric() + ":" + strings.Join(bound, "")
}

func bindingCases() map[string]string {
	return map[string]string{
		`rate(a[5m]) * 2`:                              "a:ijk",
		`sum by (i) (a)`:                               "a:i",
		`max by (i, j) (sum without (j) (a))`:          "a:i",
		`topk by (i) (1, a)`:                           "a:i",
		`count_values by (i) ("j", a)`:                 "a:i",
		`a + b`:                                        "a:ijk b:ijk",
		`topk by (i) (1, a) + on (i) max by (i) (b)`:   "a:i b:i",
		`a * on (i) group_left () max by (i) (b)`:      "a:ijk b:i",
		`max by (i) (a) * on (i) group_right () b`:     "a:i b:ijk",
		`a{k=""} * on () group_left (k) topk(1, b)`:    "a:ij b:",
		`a and ignoring (j) b`:                         "a:ijk b:ik",
		`a unless on (i) b`:                            "a:ijk b:i",
		`a or on (i) b`:                                "a:i b:ijk",
		`a > scalar(max(b))`:                           "a:ijk b:",
		`absent(a{i="0"})`:                             "a:",
		`label_replace(a{i="0"}, "i", "1", "j", ".*")`: "a:jk",
		`max_over_time(sum by (k) (a)[5m:1m])`:         "a:k",
	}
}

func TestBindings(t *testing.T) {
	for expr, want := range bindingCases() {
		var got []string
		for _, s := range Parse(expr) {
			got = append(got, describe(s.Matchers, s.Binding))
		}
		require.Equal(t, want, strings.Join(got, " "), expr)
	}
}

// A result must not change if all series are removed whose bound labels differ from its own.
//
//tier:long
func TestResultDependsOnlyOnBoundSeries(t *testing.T) {
	at := time.Unix(3600, 0)
	evaluate := func(expr string, series map[string]float64) map[string]float64 {
		store := querytest.New()
		batch := &model.Batch{}
		for key, v := range series {
			batch.Add(model.LabelsOf(key), at.Add(-time.Minute), v/2)
			batch.Add(model.LabelsOf(key), at, v)
		}
		_, err := store.Append(t.Context(), batch)
		require.NoError(t, err)
		engine, err := query.New(store, nil)
		require.NoError(t, err)
		res, err := engine.Instant(t.Context(), expr, at, query.QueryOptions{})
		require.NoError(t, err, expr)
		defer res.Close()

		results := map[string]float64{}
		for _, s := range res.Value.(promql.Vector) {
			results[string(model.AppendKey(nil, s.Metric))] = s.F
		}
		return results
	}

	random := rand.New(rand.NewPCG(112, 0))
	checked := 0
	for range 10 {
		all := map[string]float64{}
		for range 16 {
			value := func() string { return []string{"", "0", "1"}[random.IntN(3)] }
			ls := labels.NewBuilder(labels.EmptyLabels()).Set("__name__", []string{"a", "b"}[random.IntN(2)])
			all[string(model.AppendKey(nil, ls.Set("i", value()).Set("j", value()).Set("k", value()).Labels()))] = random.Float64()
		}

		for expr := range bindingCases() {
			for result, want := range evaluate(expr, all) {
				bound := map[string]float64{}
				for key, v := range all {
					series := model.LabelsOf(key)
					isBound := func(s Selector) bool {
						return s.Metric() == series.Get("__name__") && s.Binding.Key(series) == s.Binding.Key(model.LabelsOf(result))
					}
					if slices.ContainsFunc(Parse(expr), isBound) {
						bound[key] = v
					}
				}

				got, ok := evaluate(expr, bound)[result]
				require.True(t, ok, "%s lacks %s", expr, model.LabelsOf(result))
				require.InDelta(t, want, got, 1e-9, "%s: %s", expr, model.LabelsOf(result))
				checked++
			}
		}
	}
	require.Greater(t, checked, 300)
}

func TestTimesOfSelectors(t *testing.T) {
	s := Parse(`max_over_time(rate(a[2m] offset 1h)[10m:] offset 1m)`)[0]
	require.Equal(t, Range{Length: 12 * time.Minute, Cumulative: true}, s.Range)
	require.True(t, Parse(`changes(a[1h])`)[0].Range.Cumulative)
	require.False(t, Parse(`increase(a[1h])`)[0].Range.Cumulative)
	require.Equal(t, 61*time.Minute, s.Offset)
	require.True(t, Parse(`a @ 1`)[0].Fixed)
	require.True(t, Parse(`info(a, {b="c"})`)[2].Filter)
	require.Empty(t, Parse("sum("))
}

func TestResolveFollowsRecordingRules(t *testing.T) {
	at := time.Unix(3600, 0)
	recorders := func(d *Dependency) []Evaluation {
		if (Selector{Matchers: d.Matchers}).Metric() != "r" {
			return nil
		}
		return []Evaluation{{Query: `sum by (i, j) (rate(a[5m]))`, At: d.At.Add(-10 * time.Second), Sets: []string{"j"}, Lag: time.Minute}}
	}

	var got []string
	for _, d := range Resolve(Evaluation{Query: `min_over_time(r[1m]) > 1`, At: at, Lag: time.Second}, recorders) {
		got = append(got, fmt.Sprint(describe(d.Matchers, d.Binding), " ", at.Sub(d.At), " ", d.Range, " ", d.Lag, " ", d.Recorded))
	}
	require.Equal(t, []string{"r:ijk 0s {1m0s false} 1s true", "a:i 10s {6m0s true} 1m1s false"}, got)
}

func TestResolvePassesMatchersToTheInputOfARecordingRule(t *testing.T) {
	recorders := func(d *Dependency) []Evaluation {
		if (Selector{Matchers: d.Matchers}).Metric() != "r" {
			return nil
		}
		return []Evaluation{{Query: `sum by (i, j) (a)`, Sets: []string{"j"}}}
	}
	list := Resolve(Evaluation{Query: `sum(r{i="1",j="2",k="3"})`}, recorders)
	require.Equal(t, `[__name__="a" i="1"]`, fmt.Sprint(list[1].Matchers))
}

func TestResolveEndsInACycle(t *testing.T) {
	recorders := func(d *Dependency) []Evaluation {
		return []Evaluation{{Query: `r offset 1m`, At: d.At}}
	}
	require.Len(t, Resolve(Evaluation{Query: `r`, At: time.Unix(0, 0)}, recorders), 2)
}
