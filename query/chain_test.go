package query_test

import (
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

// Each join of m+m+...+m analyzes its operands, and must not repeat that for the whole chain below it.
func TestChainOfJoinsAllocatesLinearly(t *testing.T) {
	at := time.Unix(100, 0)
	store := querytest.New()
	var b model.Batch
	b.Add(labels.FromStrings("__name__", "m"), at, 1)
	_, err := store.Append(t.Context(), &b)
	require.NoError(t, err)
	engine, err := query.New(store, nil)
	require.NoError(t, err)

	allocationsPerTerm := func(terms int) float64 {
		expr := strings.Repeat("m+", terms-1) + "m"
		return testing.AllocsPerRun(1, func() {
			res, err := engine.Instant(t.Context(), expr, at, query.QueryOptions{})
			require.NoError(t, err)
			defer res.Close()
			require.EqualValues(t, terms, res.Value.(promql.Vector)[0].F)
		}) / float64(terms)
	}
	require.Less(t, allocationsPerTerm(400), 1.5*allocationsPerTerm(100))
}
