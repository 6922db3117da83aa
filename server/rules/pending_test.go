package rules

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// writeCounter counts the writes to a store, and rejects the series that have the label rejected.
type writeCounter struct {
	store  *querytest.Store
	writes int
}

func (c *writeCounter) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	c.writes++
	var res model.AppendResult
	accepted := model.Batch{T: b.T, V: b.V}
	for i, s := range b.Series {
		if model.KeyLabels(s.Key).Has("rejected") {
			res.Rejected = append(res.Rejected, model.Rejection{Series: i, Err: errors.New("rejected")})
		} else {
			accepted.Series = append(accepted.Series, s)
		}
	}
	_, err := c.store.Append(ctx, &accepted)
	return res, err
}

// countedGroup is a group with its own storage.
type countedGroup struct {
	*group
	*writeCounter
	engine *query.Engine
}

func newCountedGroup(t *testing.T, rules ...string) *countedGroup {
	c := &writeCounter{store: querytest.New()}
	e, err := query.New(c.store, nil)
	require.NoError(t, err)
	file := "groups: [{name: g, rules: [" + strings.Join(rules, ", ") + "]}]"
	specs, err := Parse("f", []byte(file), e.Parser(), Defaults{Interval: time.Minute})
	require.NoError(t, err)

	o := &Options{Query: EngineQuery(e, "test"), Queryable: e.Queryable(), Appender: c, Logger: slog.New(slog.DiscardHandler)}
	o.EnsureDefaults()
	return &countedGroup{group: newGroup(&specs[0], o, nil), writeCounter: c, engine: e}
}

// writesOf evaluates the group, and returns the number of its writes.
func (g *countedGroup) writesOf(ctx context.Context, minute int64) int {
	g.writes = 0
	g.evaluate(ctx, time.Unix(60*minute, 0))
	return g.writes
}

// describe returns the current series, and the errors of the rules.
func (g *countedGroup) describe(t *testing.T, minute int64) (lines []string) {
	res, err := g.engine.Instant(t.Context(), `{__name__=~".+"}`, time.Unix(60*minute, 0), query.QueryOptions{})
	require.NoError(t, err)
	defer res.Close()
	for _, r := range g.rules {
		lines = append(lines, text(r.outcome().err))
	}
	return append(lines, slices.Sorted(strings.SplitSeq(res.Value.String(), "\n"))...)
}

func TestIndependentRulesShareWrites(t *testing.T) {
	const a, b = `{record: a, expr: vector(1)}`, `{record: b, expr: vector(2)}`
	for next, want := range map[string]int{
		`{record: c, expr: vector(1) or other}`:         1,
		`{alert: Quiet, expr: other}`:                   1,
		`{alert: Firing, expr: vector(1)}`:              2,
		`{record: c, expr: a}`:                          2,
		`{record: c, expr: 'count({__name__=~"a|b"})'}`: 2,
		`{record: a, expr: vector(1), labels: {x: y}}`:  2,
		`{alert: A, expr: other, labels: {x: '{{ query "a" }}'}}, {record: c, expr: vector(1)}`: 2,
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newCountedGroup(t, a, b, next)
			g.writesOf(t.Context(), 1)
			require.Equal(t, want, g.writesOf(t.Context(), 2), next)
		})
	}
}

func TestResultsAreStoredBeforeSlowRule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newCountedGroup(t, `{record: a, expr: fast}`, `{record: b, expr: slow}`, `{record: c, expr: fast}`)
		g.o.Budget = budget.New(budget.Options{Bytes: 64 << 20})
		g.o.Query = func(_ context.Context, expr string, _ time.Time) (promql.Vector, error) {
			if expr == "slow" {
				require.Equal(t, 1, g.writes, "the writes before the slow rule")
				time.Sleep(2 * maxPendingTime)
			}
			return promql.Vector{{Metric: labels.EmptyLabels()}}, nil
		}
		for minute := range int64(3) {
			g.writesOf(t.Context(), 1+minute)
			require.Empty(t, g.o.Budget.Status().Reads)
		}
	})
}

// The oracle is the same group with unknown inputs, which stores the results of each rule separately.
//
//tier:long
func TestSharedWritesEqualSeparateOnes(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(list ...string) string { return list[random.IntN(len(list))] }
		var rules []string
		for range 10 {
			metric := pick("a", "b", "c", "d", "ALERTS")
			expr := pick("vector(time())", fmt.Sprintf("vector(time() / 60 %% 3) > %d", random.IntN(2)), "sum("+metric+") + 1", `count({l="1"})`)
			name := pick("record: "+pick("a", "b", "c", "d", "ALERTS"), "record: "+pick("a", "b", "c", "d"), "alert: "+pick("a", "A", "B"))
			label := pick("l: '1'", "l: '1'", "l: '2'", "rejected: 'true'")
			rules = append(rules, fmt.Sprintf("{%s, expr: '%s', labels: {%s}}", name, expr, label))
		}

		synctest.Test(t, func(t *testing.T) {
			shared, separate := newCountedGroup(t, rules...), newCountedGroup(t, rules...)
			for _, r := range separate.rules {
				r.spec.metrics = nil
			}
			for minute := int64(1); minute < 8; minute++ {
				require.LessOrEqual(t, shared.writesOf(t.Context(), minute), separate.writesOf(t.Context(), minute))
				require.Equal(t, separate.describe(t, minute), shared.describe(t, minute), "seed %d, minute %d", seed, minute)
			}
		})
	}
}
