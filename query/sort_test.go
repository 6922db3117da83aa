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
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
)

// The order must also be the same for ties, NaN, missing labels and numbers with leading zeros.
func TestSortFunctionsEqualPrometheus(t *testing.T) {
	at := time.Unix(100, 0)
	for seed, size := range []int{0, 1, 7, 13, 60, 300} {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		texts := []string{"", "1", "01", "2", "10", "a", "a1", "a01", "a1b", "a10"}
		values := []float64{math.NaN(), math.Inf(1), -1, 0, 1, 2}
		var b model.Batch
		for i := range size {
			ls := labels.FromStrings("__name__", "m", "a", texts[random.IntN(len(texts))], "b", texts[random.IntN(len(texts))], "i", fmt.Sprint(i))
			b.Add(ls.WithoutEmpty(), at, values[random.IntN(len(values))])
		}
		store := querytest.New()
		_, err := store.Append(t.Context(), &b)
		require.NoError(t, err)
		engine, err := query.New(store, &query.Options{ExperimentalFunctions: true})
		require.NoError(t, err)

		evaluate := func(expr string) promql.Vector {
			res, err := engine.Instant(t.Context(), expr, at, query.QueryOptions{})
			require.NoError(t, err, expr)
			defer res.Close()
			return slices.Clone(res.Value.(promql.Vector))
		}
		for _, text := range []string{`sort(m)`, `sort_desc(-m)`, `sort_by_label(m, "a")`, `sort_by_label_desc(m, "b", "a")`,
			`sort_by_label(sort(m))`, `sort_by_label(-m, "__name__", "i")`, `sort_by_label_desc(m > 0 or m, "i")`} {
			expr, err := engine.Parser().ParseExpr(text)
			require.NoError(t, err)
			call := expr.(*parser.Call)
			want, _ := promql.FunctionCalls[call.Func.Name]([]promql.Vector{evaluate(call.Args[0].String())}, nil, call.Args, nil)
			for range 3 { // A repeated query is prepared.
				require.Equal(t, want.String(), evaluate(text).String(), "%s of %d series", text, size)
			}
		}
	}
}
