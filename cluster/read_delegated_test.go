package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// delegatingTrio is a cluster of three nodes whose engines delegate queries to each other.
type delegatingTrio struct {
	*trio
	engines map[string]*query.Engine
}

// newDelegatingTrio starts the cluster. The node called old runs the previous release.
func newDelegatingTrio(t *testing.T, old string) *delegatingTrio {
	c := &delegatingTrio{trio: emptyTrio(t, Options{}, nil), engines: map[string]*query.Engine{}}
	c.old = old
	c.startAll()
	c.mustWrite("n1", 0, 60)
	for name := range c.nodes {
		c.startEngine(name, query.Options{})
	}
	time.Sleep(5 * time.Second)
	return c
}

func (c *delegatingTrio) startEngine(name string, o query.Options) {
	o.CacheBytes = 64 << 20
	n := c.nodes[name].node
	e, err := query.New(n.Reader(), &o)
	require.NoError(c.t, err)
	n.ServeQueries(e.EvaluateDelegated)
	c.engines[name] = e
}

// run returns the result and the annotations of a query over the first minute, or its error.
func (c *delegatingTrio) run(ctx context.Context, name, expr string, step time.Duration, o query.QueryOptions) string {
	ctx, _, err := c.nodes[name].node.Sync(ctx, Wanted{Level: Linearizable})
	require.NoError(c.t, err)
	var res *query.Result
	if step == 0 {
		res, err = c.engines[name].Instant(ctx, expr, time.Unix(60, 0), o)
	} else {
		res, err = c.engines[name].Range(ctx, expr, time.Unix(0, 0), time.Unix(60, 0), step, o)
	}
	if err != nil {
		return err.Error()
	}
	defer res.Close()
	warnings, infos := query.Notes(expr, res.Warnings, 0)
	return fmt.Sprint(res.Value, res.Truncated, warnings, infos)
}

// check compares a query that may be delegated with a local evaluation.
func (c *delegatingTrio) check(ctx context.Context, name, expr string, step time.Duration, o query.QueryOptions) {
	c.t.Helper()
	o.Delegate = true
	got := c.run(ctx, name, expr, step, o)
	o.NoCache = true
	require.Equal(c.t, c.run(ctx, name, expr, step, o), got, "%s on %s", expr, name)
}

func (c *delegatingTrio) delegated() (succeeded, failed int64) {
	for _, e := range c.engines {
		s, f := e.Delegated()
		succeeded += s
		failed += f
	}
	return succeeded, failed
}

// homeOfSum returns the home of sum(m) and another node, which has evaluated the query once.
func (c *delegatingTrio) homeOfSum() (home, other string) {
	for name, e := range c.engines {
		for range 2 {
			c.check(c.ctx, name, `sum(m)`, 0, query.QueryOptions{})
		}
		if succeeded, _ := e.Delegated(); succeeded == 0 {
			home = name
		} else {
			other = name
		}
	}
	return home, other
}

func TestDelegatedQueries(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newDelegatingTrio(t, "")
		scoped := scope.With(t.Context(), scope.New([]*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "s", "[1-3]")}))
		cases := 0
		for _, expr := range []string{`m`, `sum(rate(m[20s]))`, `sort_desc(m)`, `scalar(sum(m))`, `none`, `quantile(2, m)`} {
			for _, ctx := range []context.Context{t.Context(), scoped} {
				for i, step := range []time.Duration{0, 5 * time.Second} {
					cases++
					for round := range 4 { // the first is local, and the last finds the result of the third
						for name := range c.nodes {
							c.check(ctx, name, expr, step, query.QueryOptions{Limit: 2 * (round % 2), Lookback: time.Duration(i*min(round, 2)) * time.Millisecond})
						}
					}
				}
			}
		}
		succeeded, failed := c.delegated()
		require.EqualValues(t, cases*3*2, succeeded, "two nodes delegate each repetition")
		require.Zero(t, failed)
		c.noWork()
	})
}

// delegatingFleet is a querytest.System of three nodes, which receive its queries in turn.
type delegatingFleet struct {
	*repeatFleet
	engines  []*query.Engine // in the order of names
	requests atomic.Int64
}

// Reshape splits a shard, because there is no node to move one to.
func (c *delegatingFleet) Reshape() {
	c.split(c.reader.replicas.Len() + 1)
	// A home can reject a query during the split, and is then avoided for longer than the rest of the test takes.
	time.Sleep(time.Minute)
}

func (c *delegatingFleet) Evaluate(ctx context.Context, q querytest.Query, use func(*promql.Result)) {
	i := c.requests.Add(1) % 3
	retryUnavailable(use, func() (*query.Result, error) {
		ctx, _, err := c.nodes[c.names()[i]].node.Sync(ctx, Wanted{Level: Linearizable})
		if err != nil {
			return nil, err
		}
		if q.Step == 0 {
			return c.engines[i].Instant(ctx, q.Expr, q.End, query.QueryOptions{Delegate: true})
		}
		return c.engines[i].Range(ctx, q.Expr, q.Start, q.End, q.Step, query.QueryOptions{Delegate: true})
	})
}

// TestDelegatedDifferential compares delegated rules and panels with Prometheus' engine while series change and shards split.
func TestDelegatedDifferential(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	clock := querytest.NewDataClock(rng)
	withFleet(t, "---", Options{}, func(t *testing.T, f *fleet) {
		c := &delegatingFleet{repeatFleet: newRepeatFleet(f, rng)}
		for _, name := range f.names() {
			n := f.nodes[name].node
			e, err := query.New(onlyDelegating{n.Reader().(delegatingReader)}, &query.Options{CacheBytes: 64 << 20})
			require.NoError(t, err)
			n.ServeQueries(e.EvaluateDelegated)
			c.engines = append(c.engines, e)
		}
		querytest.Repeat(t, rng, c, querytest.RepeatOptions{Clock: clock, Pods: 9, Cycles: 1})
		var delegated int64 // Which node avoids which home depends on the scheduler, so only the total is stable.
		for _, e := range c.engines {
			succeeded, _ := e.Delegated()
			delegated += succeeded
		}
		require.Greater(t, delegated, c.requests.Load()/5)
	}, func(o *engine.Options) {
		o.Clock = clock
		o.Shards = 3
	})
}

type delegatingReader interface {
	clusterReader
	model.Scatterer
	Home(context.Context, uint64) string
	Delegate(context.Context, string, []byte) ([]byte, error)
}

// onlyDelegating delegates queries, but never pushes down sums, which would change their last bits during a split.
type onlyDelegating struct{ delegatingReader }

func (onlyDelegating) Elsewhere() bool { return false }

// TestDelegatedQuerySeesLocalWrites checks that a stale read is never older on the home than on the node that received it.
func TestDelegatedQuerySeesLocalWrites(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newDelegatingTrio(t, "")
		for i := range 30 {
			name := fmt.Sprint("n", 1+i%3)
			b := &model.Batch{}
			b.Add(labels.FromStrings("__name__", "w", "i", fmt.Sprint(i)), time.Unix(60, 0), 1)
			written, err := c.nodes[name].db.Append(t.Context(), b)
			require.NoError(t, err)
			ctx, _, err := c.nodes[name].node.Sync(t.Context(), Wanted{Level: Stale, Applied: written.Applied})
			require.NoError(t, err)
			res, err := c.engines[name].Instant(ctx, `w`, time.Unix(60, 0), query.QueryOptions{Delegate: true})
			require.NoError(t, err)
			require.Contains(t, res.String(), fmt.Sprintf(`i="%d"`, i))
			res.Close()
		}
		succeeded, _ := c.delegated()
		require.EqualValues(t, 18, succeeded)
	})
}

type samplesMeter struct{ atomic.Int64 }

func (m *samplesMeter) Queried(samples int64) { m.Store(samples) }

func TestDelegatedQueryHasAllowance(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newDelegatingTrio(t, "")
		_, other := c.homeOfSum()
		var local, remote samplesMeter
		c.run(query.Allowance{Samples: 1 << 20, Meter: &local}.Context(t.Context()), other, `sum(m)`, 0, query.QueryOptions{})
		c.run(query.Allowance{Samples: 1 << 20, Meter: &remote}.Context(t.Context()), other, `sum(m)`, 0, query.QueryOptions{Delegate: true})
		require.Positive(t, local.Load())
		require.Equal(t, local.Load(), remote.Load())
		got := c.run(query.Allowance{Samples: 1, Setting: "quota"}.Context(t.Context()), other, `sum(m)`, 0, query.QueryOptions{Delegate: true})
		require.Contains(t, got, "quota")
	})
}

// TestSickHome checks that a node falls back to a local evaluation, and then stops trying.
func TestSickHome(t *testing.T) {
	for name, breakHome := range map[string]func(c *delegatingTrio, home string){
		"hangs": func(c *delegatingTrio, home string) {
			c.nodes[home].node.ServeQueries(func(ctx context.Context, _ []byte) ([]byte, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			})
		},
		"fails": func(c *delegatingTrio, home string) {
			c.nodes[home].node.ServeQueries(func(context.Context, []byte) ([]byte, error) { return nil, errors.New("for the test") })
		},
		"other settings": func(c *delegatingTrio, home string) { c.startEngine(home, query.Options{SubqueryStep: time.Second}) },
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newDelegatingTrio(t, "")
				home, other := c.homeOfSum()
				breakHome(c, home)
				for range 3 {
					c.check(t.Context(), other, `sum(m)`, 0, query.QueryOptions{Timeout: 5 * time.Second})
				}
				_, failed := c.delegated()
				require.EqualValues(t, 1, failed)
				c.noWork()
			})
		})
	}
}

func TestNoDelegationToPreviousRelease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newDelegatingTrio(t, "n3")
		for i := range 40 {
			c.check(t.Context(), "n1", fmt.Sprint("sum(m) + ", i/2), 0, query.QueryOptions{})
		}
		succeeded, _ := c.delegated()
		require.Positive(t, succeeded)
		columns, _ := c.engines["n3"].Evaluated()
		require.Zero(t, columns)
	})
}
