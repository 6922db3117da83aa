package query_test

import (
	"context"
	"runtime"
	"strconv"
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

// chain joins n copies of a term, in which # stands for the number of the copy.
func chain(n int, term, operator string) string {
	terms := make([]string, n)
	for i := range terms {
		terms[i] = strings.ReplaceAll(term, "#", strconv.Itoa(i))
	}
	return strings.Join(terms, operator)
}

func nested(n int, before, after string) string {
	return strings.Repeat(before, n) + "m" + strings.Repeat(after, n)
}

// allocatedBy returns the number and the size of the allocations of f.
func allocatedBy(f func()) (objects, bytes float64) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return float64(after.Mallocs - before.Mallocs), float64(after.TotalAlloc - before.TotalAlloc)
}

func engineWithOneSeries(t *testing.T, at time.Time) *query.Engine {
	store := querytest.New()
	var b model.Batch
	b.Add(labels.FromStrings("__name__", "m"), at, 1)
	_, err := store.Append(t.Context(), &b)
	require.NoError(t, err)
	engine, err := query.New(store, nil)
	require.NoError(t, err)
	return engine
}

// No part of a long expression may repeat work for all other parts.
//
//tier:long
func TestLongExpressionsAllocateLinearly(t *testing.T) {
	at := time.Unix(100, 0)
	for name, expression := range map[string]func(n int) string{
		"joins":        func(n int) string { return chain(n, "m", "+") },
		"or":           func(n int) string { return chain(n, `m{a="#"}`, " or ") },
		"aggregations": func(n int) string { return chain(n, `sum(m{a!="#"})`, "+") },
		"functions":    func(n int) string { return nested(n, "abs(", ")") },
		"nested sums":  func(n int) string { return nested(n, "sum by (a) (", ")") },
		"matchers":     func(n int) string { return "m{" + chain(n, `a#="x"`, ",") + "} + m{" + chain(n, `b#="x"`, ",") + "}" },
	} {
		allocatedPerTerm := func(n int) (objects, bytes float64) {
			engine := engineWithOneSeries(t, at)
			objects, bytes = allocatedBy(func() {
				res, err := engine.Instant(t.Context(), expression(n), at, query.QueryOptions{})
				require.NoError(t, err, name)
				res.Close()
			})
			return objects / float64(n), bytes / float64(n)
		}
		fewObjects, fewBytes := allocatedPerTerm(150)
		objects, bytes := allocatedPerTerm(1200)
		require.Less(t, objects, 2*fewObjects, name)
		require.Less(t, bytes, 2*fewBytes, name)
	}
}

func TestLongChainOfJoins(t *testing.T) {
	at := time.Unix(100, 0)
	res, err := engineWithOneSeries(t, at).Instant(t.Context(), chain(400, "m", "+"), at, query.QueryOptions{})
	require.NoError(t, err)
	defer res.Close()
	require.EqualValues(t, 400, res.Value.(promql.Vector)[0].F)
}

func TestCanceledQueryIsNotParsed(t *testing.T) {
	at := time.Unix(100, 0)
	engine := engineWithOneSeries(t, at)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	const terms = 2000
	expr := chain(terms, "m", "+")
	objects, _ := allocatedBy(func() {
		_, err := engine.Instant(ctx, expr, at, query.QueryOptions{})
		require.Equal(t, query.Canceled, query.KindOf(err))
	})
	require.Less(t, objects, float64(terms))
}
