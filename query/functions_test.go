package query_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/internal/functions"
)

// callOf returns a call of a function whose vector and range arguments are a selector.
func callOf(signature *parser.Function, selector, window string) string {
	arguments := map[parser.ValueType]string{
		parser.ValueTypeVector: selector,
		parser.ValueTypeMatrix: selector + "[" + window + "]",
		parser.ValueTypeScalar: "0.5",
		parser.ValueTypeString: `"l"`,
	}
	var args []string
	for _, kind := range signature.ArgTypes {
		args = append(args, arguments[kind])
	}
	return fmt.Sprintf("%s(%s)", signature.Name, strings.Join(args, ", "))
}

// TestFunctionTraits compares the table of functions with the results of the Prometheus engine.
func TestFunctionTraits(t *testing.T) {
	data := promqltest.LoadedStorage(t, `
load 1m
  f{i="1"} 1+3x10
  f{i="2"} 50-2x10
  h{i="1"} {{sum:1 count:1 buckets:[1]}}+{{sum:2 count:1 buckets:[1]}}x10
  h{i="2"} {{sum:5 count:2 buckets:[2]}}+{{sum:3 count:2 buckets:[2]}}x10
`)
	reference := promql.NewEngine(promql.EngineOpts{MaxSamples: 1000, Timeout: time.Hour, Parser: query.NewParser(&query.Options{ExperimentalFunctions: true})})
	evaluate := func(signature *parser.Function, selector string) promql.Vector {
		q, err := reference.NewInstantQuery(t.Context(), data, nil, callOf(signature, selector, "5m"), time.Unix(600, 0))
		require.NoError(t, err)
		vector, err := q.Exec(t.Context()).Vector()
		require.NoError(t, err, q)
		return vector
	}
	for name, signature := range parser.Functions {
		f, hasRange := functions.Of(name), slices.Contains(signature.ArgTypes, parser.ValueTypeMatrix)
		if hasRange {
			named := slices.ContainsFunc(evaluate(signature, "f"), func(s promql.Sample) bool { return s.Metric.Has("__name__") })
			require.Equal(t, named, f.Has(functions.KeepsName), "KeepsName of %s", name)
		}
		if hasRange || f.Has(functions.PerSeries) {
			histograms := slices.ContainsFunc(evaluate(signature, "h"), func(s promql.Sample) bool { return s.H != nil })
			require.Equal(t, histograms, f.Has(functions.ReturnsHistograms), "ReturnsHistograms of %s", name)
		}
		if f.Has(functions.Elementwise) {
			require.Empty(t, evaluate(signature, "h"), "Elementwise of %s", name)
		}
		if f.Has(functions.OneSeries) {
			require.LessOrEqual(t, len(evaluate(signature, "f")), 1, "OneSeries of %s", name)
		}
		for _, metric := range []string{"f", "h"} {
			if f.Has(functions.PerSeries) {
				separately := append(evaluate(signature, metric+`{i="1"}`), evaluate(signature, metric+`{i="2"}`)...)
				together := evaluate(signature, metric)
				require.ElementsMatch(t, strings.Split(separately.String(), "\n"), strings.Split(together.String(), "\n"), "PerSeries of %s", name)
			}
		}
	}
}

// TestEveryFunctionOnStoredData compares each range function with Prometheus on compacted blocks. Unlike the storage of the other
// differential tests, they omit the samples that a function does not need, so this test checks Need and IgnoresValues.
//
//tier:long
func TestEveryFunctionOnStoredData(t *testing.T) {
	const step = 2 * hourMs
	h := newHistory(t, rand.New(rand.NewPCG(*firstSeed, 2)), engine.Options{})
	e := h.queryEngine(h.dbs[0], 0)
	reference := h.reference(e)
	for name, signature := range parser.Functions {
		if !slices.Contains(signature.ArgTypes, parser.ValueTypeMatrix) {
			continue
		}
		var rolledUp int64
		for _, metric := range []string{"steady_total", "steady_gauge", "native"} {
			q := h.alignedQuery(callOf(signature, metric, "6h"), step, 0)
			q.start = q.end - 50*step
			_, n := totalCounts(checkExact(t, name, e, q, reference.want(t, q)))
			rolledUp += n
		}
		if functions.Of(name).Need != 0 {
			require.Positive(t, rolledUp, "%s has a Need, but read no rollups", name)
		}
	}
}
