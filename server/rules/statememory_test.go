package rules

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/admission"
	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/server/rules/internal/statepool"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

func TestStateIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		var generation atomic.Int64
		// An expression starts with the number of its series, which change with the generation.
		m, err := New(&Options{StateBytes: limit, Appender: appendFunc(func() {}), Queryable: storage.QueryableFunc(func(int64, int64) (storage.Querier, error) {
			return storage.NoopQuerier(), nil
		}), Query: func(_ context.Context, expr string, _ time.Time) (v promql.Vector, _ error) {
			n, err := strconv.Atoi(strings.Fields(expr)[0])
			for i := range n {
				v = append(v, promql.Sample{Metric: labels.FromStrings("id", fmt.Sprint(generation.Load(), "-", i))})
			}
			return v, err
		}})
		require.NoError(t, err)
		defer m.Close()
		var groups []GroupSpec
		// add runs a group for two intervals, and returns its first rule.
		add := func(file string, untrusted bool, rules ...Spec) *rule {
			groups = append(groups, GroupSpec{Name: fmt.Sprint(len(groups)), File: file, Interval: time.Minute, Rules: rules, untrusted: untrusted})
			m.Set(groups)
			time.Sleep(2 * time.Minute)
			synctest.Wait()
			return m.mu.groups[groups[len(groups)-1].Key()].rules[0]
		}
		removeAll := func() {
			groups = nil
			m.Set(nil)
			time.Sleep(3 * time.Minute)
			synctest.Wait()
			require.Zero(t, m.StateBytes())
		}
		alert := func(expr string) Spec { return Spec{Name: "A", Alerting: true, Query: expr} }

		require.NoError(t, add("file", false, alert("2000")).outcome().err)
		removeAll()
		require.ErrorIs(t, add("a/x", true, Spec{Name: "r", Query: "5000"}).outcome().err, errStateMemory)
		require.Len(t, add("a/x", true, Spec{Name: "r", Query: "1000"}).wrote.Labels(), 1000)
		require.Greater(t, m.StateBytes(), int64(100_000))
		require.ErrorIs(t, add("a/x", true, alert("10 #"+strings.Repeat("x", 100<<10))).outcome().err, errStateMemory, "each notification has the expression")
		removeAll()

		large := add("a/x", true, alert("2000"))
		firing := large.alerts.Active()
		require.ErrorIs(t, large.outcome().err, errStateMemory)
		require.InDelta(t, 500, len(firing), 100)
		add("a/x", true, alert("2000"), alert("2000"), alert("2000"))
		require.NoError(t, add("a/x", true, alert("10")).outcome().err, "large rules leave space for small ones")
		add("a/x", true, alert("60"), alert("60"), alert("60"), alert("60"), alert("60"), alert("60"))
		require.ErrorIs(t, add("a/x", true, alert("10")).outcome().err, errStateMemory)
		require.NoError(t, add("b/x", true, alert("10")).outcome().err, "an owner leaves space for the others")
		require.Less(t, m.StateBytes(), int64(limit))
		for uri, status := range map[string]int{"alerts": 422, "rules": 422, "rules?exclude_alerts=true": 200} {
			ctx, read := budget.New(budget.Options{Bytes: limit / 2}).Hold(t.Context(), budget.Request{})
			var rc fasthttp.RequestCtx
			rc.Request.SetRequestURI("/api/v1/" + uri)
			admission.Attach(ctx, &rc)
			routingtest.Serve(&rc, NewAPI(m, parser.NewParser(parser.Options{}), nil))
			require.Equal(t, status, rc.Response.StatusCode(), uri)
			read.Close()
		}
		require.Len(t, large.alerts.Active(), len(firing))
		require.Equal(t, firing[0].ActiveAt, large.alerts.Active()[0].ActiveAt, "existing alerts continue")
		removeAll()

		churn := add("a/x", true, alert("400"))
		generation.Add(1)
		time.Sleep(2 * time.Minute)
		require.ErrorIs(t, churn.outcome().err, errStateMemory, "resolved alerts are charged")
		time.Sleep(15*time.Minute + 2*time.Minute)
		require.NoError(t, churn.outcome().err)
		require.Len(t, churn.alerts.Active(), 400)
	})
}

const testStateBytes = 1 << 20

// limitedNode runs untrusted groups with a limit of testStateBytes. An expression starts with the number of its series.
type limitedNode struct {
	*process
	cluster *testCluster // nil: standalone
}

func withLimitedNode(t *testing.T, clustered bool, f func(*limitedNode)) {
	inBubble(t, func(p *process) {
		n, o := &limitedNode{process: p}, *p.m.o
		o.StateBytes = testStateBytes
		o.Node = topologytest.Node{OnSync: p.sync}
		o.Registerer = nil
		o.Query = func(_ context.Context, expr string, _ time.Time) (v promql.Vector, _ error) {
			count, err := strconv.Atoi(strings.Fields(expr)[0])
			for i := range count {
				v = append(v, promql.Sample{Metric: labels.FromStrings("instance", fmt.Sprintf("%04d", i))})
			}
			return v, err
		}
		if clustered {
			n.cluster = &testCluster{p: p, owner: map[uint64]int{}}
			n.cluster.nodes = []*testNode{{c: n.cluster, changed: make(chan struct{}, 1), grants: map[uint64]uint64{}}}
			o.Node = topologytest.Node{Name: "n0", Lease: n.cluster.nodes[0], OnSync: p.sync}
		}
		n.reopen(&o)
		f(n)
	})
}

func (n *limitedNode) reopen(o *Options) {
	require.NoError(n.t, n.m.Close())
	var err error
	n.m, err = New(o)
	require.NoError(n.t, err)
}

// run replaces the groups, waits, and returns the first rule of each.
func (n *limitedNode) run(d time.Duration, groups ...GroupSpec) (first []*rule) {
	n.m.Set(groups)
	synctest.Wait()
	for _, g := range groups {
		if n.cluster != nil {
			n.cluster.assign(g.Name, 0)
		}
	}
	time.Sleep(d)
	synctest.Wait()
	for _, g := range groups {
		first = append(first, n.m.mu.groups[g.Key()].rules[0])
	}
	return first
}

func (n *limitedNode) charged() int64 { return n.m.StateBytes() }

// alertGroup returns a group with one alerting rule. The name is also its owner.
func alertGroup(name, expr string) GroupSpec {
	return GroupSpec{Name: name, File: name + "/x", Interval: time.Second, Rules: []Spec{{Name: name, Alerting: true, Query: expr}}, untrusted: true}
}

func TestClusterChargesStateOnceUntilItIsDiscarded(t *testing.T) {
	withLimitedNode(t, true, func(n *limitedNode) {
		g := alertGroup("a", "300")
		g.Interval = 10 * time.Second
		n.run(time.Minute, g)
		want := n.charged()
		for g.Limit = 1000; g.Limit < 1005; g.Limit++ {
			n.run(g.Interval, g)
			require.Equal(n.t, want, n.charged(), "after an edit")
		}
		n.run(3 * g.Interval)
		require.NotNil(n.t, n.m.releasedState(g.Key()))
		require.Equal(n.t, want, n.charged(), "while another node can fetch the state")
		n.run(time.Minute)
		require.Nil(n.t, n.m.releasedState(g.Key()))
		require.Zero(n.t, n.charged())
	})
}

func TestSmallRulesFitAfterLargeOnesHaveArrived(t *testing.T) {
	withLimitedNode(t, false, func(n *limitedNode) {
		for range 3 { // as from a node that has stopped
			n.m.pool.NewCharge(fair.Of("a", "")).Set(testStateBytes / 2)
		}
		rules := n.run(2*time.Second, alertGroup("b", "10"), alertGroup("c", "1000"))
		require.Len(n.t, rules[0].alerts.Active(), 10)
		require.LessOrEqual(n.t, rules[1].charge.Bytes(), int64(statepool.SmallState))
	})
}

//tier:long
func TestLongerExpressionIsNotCopiedToExistingAlerts(t *testing.T) {
	withLimitedNode(t, false, func(n *limitedNode) {
		n.run(2*time.Second, alertGroup("a", "300"))
		r := n.run(2*time.Minute, alertGroup("a", "300 #"+strings.Repeat("x", 10_000)))[0]
		require.Len(n.t, r.alerts.Active(), 300)
		require.Less(n.t, n.charged(), int64(testStateBytes/2))
		require.Contains(n.t, n.mu.last.GeneratorURL, "expr=ALERTS%7Balertname%3D%22a%22%7D&")
		n.run(2*time.Minute, alertGroup("a", "300 + 1"))
		require.Contains(n.t, n.mu.last.GeneratorURL, "expr=300+%2B+1&")
		require.Equal(n.t, "namespace a", n.mu.last.Owner)
	})
}

func TestSeriesWithoutAlertsAreCharged(t *testing.T) {
	exceeded, renamed := alertGroup("a", "300"), alertGroup("a", "0")
	exceeded.Limit = 1
	renamed.Interval, renamed.Rules[0].Name = 24*time.Hour, "b"
	for _, next := range []GroupSpec{exceeded, renamed} {
		withLimitedNode(t, false, func(n *limitedNode) {
			n.run(5*time.Second, alertGroup("a", "300"))
			require.Empty(n.t, n.run(2*time.Second, next)[0].alerts.All())
			require.Greater(n.t, n.charged(), int64(600*100))
			n.run(49 * time.Hour)
			require.Zero(n.t, n.charged())
		})
	}
}

func TestTemplatesThatExpandToNothingAreCharged(t *testing.T) {
	withLimitedNode(t, false, func(n *limitedNode) {
		g := alertGroup("a", "300")
		g.Rules[0].Labels = labels.FromStrings("x", "{{/* "+strings.Repeat("x", 10_000)+" */}}")
		require.ErrorIs(n.t, n.run(5*time.Second, g)[0].outcome().err, errStateMemory)
		require.LessOrEqual(n.t, n.charged(), int64(testStateBytes/2))
	})
}

func TestRestartAtTheLimitResolvesNoAlert(t *testing.T) {
	withLimitedNode(t, false, func(n *limitedNode) {
		g := alertGroup("a", "2000")
		before := n.run(5*time.Second, g)[0].alerts.Active()
		n.reopen(n.m.o)
		n.m.pool.NewCharge(fair.Of("b", "")).Set(testStateBytes / 2) // another rule was faster
		after := n.run(10*time.Second, g)[0].alerts.Active()
		require.NotContains(n.t, strings.Join(n.sent(), ","), "resolved")
		require.Len(n.t, after, len(before))
	})
}

func TestListingDoesNotFailWithAnotherRequest(t *testing.T) {
	withLimitedNode(t, false, func(n *limitedNode) {
		n.run(2*time.Second, alertGroup("a", "300"))
		a, b := NewAPI(n.m, n.engine.Parser(), nil), budget.New(budget.Options{Bytes: testStateBytes})
		_, other := b.Hold(n.t.Context(), budget.Request{Client: "first"})
		defer other.Close()
		require.NoError(n.t, other.Reserve(testStateBytes/2))
		statuses := make(chan string, 2)
		for _, client := range []string{"first", "second"} { // only the first is at its limit
			go func() {
				ctx, read := b.Hold(n.t.Context(), budget.Request{Client: client})
				defer read.Close()
				var rc fasthttp.RequestCtx
				rc.Request.SetRequestURI("/api/v1/alerts")
				admission.Attach(ctx, &rc)
				routingtest.Serve(&rc, a)
				statuses <- fmt.Sprint(client, " ", rc.Response.StatusCode())
			}()
			synctest.Wait()
		}
		require.ElementsMatch(n.t, []string{"first 503", "second 200"}, []string{<-statuses, <-statuses})
	})
}
