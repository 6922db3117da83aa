package rules

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

// testCluster has managers that share the storage of a process. The test assigns their groups.
type testCluster struct {
	p     *process
	nodes []*testNode
	mu    sync.Mutex
	owner map[uint64]int
	last  uint64 // grant
}

// testNode implements Cluster.
type testNode struct {
	topology.SoleLease

	c              *testCluster
	name, dir      string
	api            *API
	changed        chan struct{}
	offers, grants map[uint64]uint64
	down           bool
	requests       int           // calls of AskPeers
	delay          time.Duration // of each
	reg            *prometheus.Registry
	unleased       atomic.Bool
	doubtful       atomic.Bool          // a later owner of its groups may exist
	isolated       atomic.Bool          // from the other nodes, but it still has its lease and its grants
	offset         atomic.Int64         // of its clock
	cut            bool                 // from Alertmanager
	queue          []alertmanager.Alert // while it is cut
	role           testRole
	pausableClock
}

// testRole is the role of a node's side in a standby pair. The zero value is the primary.
type testRole struct{ standby atomic.Bool }

func (r *testRole) CheckWrite() error            { return nil }
func (r *testRole) Active() bool                 { return !r.standby.Load() }
func (r *testRole) WatchActive() <-chan struct{} { return nil }

// setStandby demotes or promotes the cluster.
func (c *testCluster) setStandby(standby bool) {
	for _, n := range c.nodes {
		n.role.standby.Store(standby)
		n.api.m.rearrange()
	}
	synctest.Wait()
}

func (n *testNode) Now() time.Time { return time.Now().Add(time.Duration(n.offset.Load())) }

func (n *testNode) Send(list []alertmanager.Alert) {
	n.c.mu.Lock()
	cut := n.cut
	if cut {
		n.queue = append(n.queue, list...)
	}
	n.c.mu.Unlock()
	if !cut {
		n.c.p.Send(list)
	}
}

// setCut disconnects the node from Alertmanager, or delivers the part of its queue that was not withdrawn.
func (n *testNode) setCut(cut bool) {
	n.c.mu.Lock()
	queue := n.queue
	n.cut, n.queue = cut, nil
	n.c.mu.Unlock()
	n.c.p.Send(slices.DeleteFunc(queue, func(a alertmanager.Alert) bool { return a.Source != nil && a.Source.Withdrawn() }))
}

func inCluster(t *testing.T, file string, f func(*process, *testCluster)) {
	inBubble(t, func(p *process) { p.runCluster(file, f) })
}

func (p *process) runCluster(file string, f func(*process, *testCluster)) {
	c := &testCluster{p: p, owner: map[uint64]int{}}
	for range 3 {
		n := &testNode{c: c, changed: make(chan struct{}, 1), grants: map[uint64]uint64{}}
		n.name = fmt.Sprint("n", len(c.nodes))
		n.dir = p.t.TempDir()
		n.start()
		defer func() { n.api.m.Close() }()
		c.nodes = append(c.nodes, n)
		n.set(file)
	}
	f(p, c)
}

// start starts the manager of a node, with an empty registry.
func (n *testNode) start() {
	p := n.c.p
	n.reg = prometheus.NewRegistry()
	o := *p.m.o
	o.Node = topologytest.Node{Name: n.name, Lease: n, Role: &n.role, OnSync: n.sync}
	o.Registerer = nil
	o.Clock = n
	o.Notifier = n
	o.Outages = &Outages{Tolerance: o.Outages.Tolerance, Grace: o.Outages.Grace}
	o.StateDir = n.dir
	o.Gatherer = n.reg
	o.Target = labels.FromStrings("instance", n.name)
	m, err := p.newManager(&o)
	require.NoError(p.t, err)
	p.watchOutages(m)
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.api = NewAPI(m, p.engine.Parser(), nil)
	n.down = false
}

func (n *testNode) sync(ctx context.Context, f topology.Freshness) error {
	if n.isolated.Load() {
		return model.ErrUnavailable
	}
	return n.c.p.sync(ctx, f)
}

func (n *testNode) Epoch() uint64 {
	if n.unleased.Load() {
		return 0
	}
	return 1
}

func (n *testNode) Fence(uint64) (after int64, exclusive bool) {
	return 0, !n.isolated.Load() && !n.doubtful.Load()
}

func (n *testNode) set(file string) {
	groups, err := Parse("f.yml", []byte(file), n.c.p.engine.Parser(), Defaults{Interval: 10 * time.Second})
	require.NoError(n.c.p.t, err)
	n.api.m.Set(groups)
	synctest.Wait()
}

// assign grants a group to a node, or removes it from the cluster if that is -1.
func (c *testCluster) assign(name string, owner int) {
	c.assignUnit((&GroupSpec{Name: name}).unit(), owner)
}

func (c *testCluster) assignUnit(id uint64, owner int) {
	c.mu.Lock()
	c.last, c.owner[id] = c.last+1, owner
	for i, n := range c.nodes {
		if n.isolated.Load() {
			continue
		}
		if delete(n.grants, id); i == owner {
			n.grants[id] = c.last
		}
	}
	c.mu.Unlock()
	for _, n := range slices.Backward(c.nodes) {
		n.changed <- struct{}{}
	}
	synctest.Wait()
}

func (n *testNode) fail() {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.down = true
}

func (n *testNode) Offer(versions map[uint64]uint64, _ map[uint64]topology.Source) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	maps.DeleteFunc(n.grants, func(id, _ uint64) bool { return versions[id] != n.offers[id] })
	n.offers = versions
}

func (n *testNode) Grant(id uint64) uint64 {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return n.grants[id]
}

func (n *testNode) Changed() <-chan struct{} { return n.changed }

func (n *testNode) Confirm(_ context.Context, id, _ uint64) (bool, error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return n.c.owner[id] < 0, nil
}

func (n *testNode) AskPeers(_ context.Context, path, query string) (bodies [][]byte, failed []string) {
	n.c.mu.Lock()
	n.requests++
	delay := n.delay
	n.c.mu.Unlock()
	time.Sleep(delay)
	for i, peer := range n.c.nodes {
		n.c.mu.Lock()
		down := peer.down
		n.c.mu.Unlock()
		if down {
			failed = append(failed, fmt.Sprint("n", i))
		} else if peer != n {
			_, body := httpjson.NewCallMux(peer.api.Calls()).Serve(context.Background(), path, query)
			bodies = append(bodies, body)
		}
	}
	return bodies, failed
}

const handoverRules = `groups:
- name: g
  rules:
  - {record: failing, expr: up == 0}
  - {alert: Down, expr: up == 0, for: 1m, keep_firing_for: 40s}
  - {alert: NotANumber, expr: (up == 0) / 0}
`

// TestHandoverIsInvisible moves a group every few seconds, in every state of its alerts. The samples and
// notifications must be exactly those of a group that stays on one node, except that each new owner repeats the latter.
func TestHandoverIsInvisible(t *testing.T) {
	run := func(disturb func(c *testCluster, step int)) (samples, sent []string) {
		inCluster(t, handoverRules, func(p *process, c *testCluster) {
			c.assign("g", 0)
			for step := range 60 {
				ups := []string{"a=0", "b=1"}
				if step >= 25 {
					ups = []string{"a=1", "b=0"}
				}
				p.until(time.Duration(step+1)*6*time.Second, ups...)
				disturb(c, step)
			}
			samples = dump(p.t, p.engine.Queryable())
			for _, s := range p.sent() {
				if !slices.Contains(sent, s) {
					sent = append(sent, s)
				} else if strings.HasPrefix(s, "firing") {
					require.NotContains(p.t, sent, strings.Replace(s, "firing", "resolved", 1), "it fires again")
				}
			}
		})
		return samples, sent
	}
	wantSamples, wantSent := run(func(*testCluster, int) {})
	require.Contains(t, strings.Join(wantSent, ","), "resolved a")
	for name, disturb := range map[string]func(*testCluster, int){
		"rebalancing":   func(c *testCluster, step int) { c.assign("g", step%3) },
		"the same node": func(c *testCluster, _ int) { c.assign("g", 0) },
		"the owner loads another file": func(c *testCluster, step int) {
			c.nodes[step%3].set([]string{"groups: []", "groups: [{name: g, rules: [{record: other, expr: up}]}]"}[step%2])
			c.assign("g", (step+1)%3)
			c.nodes[step%3].set(handoverRules)
		},
	} {
		samples, sent := run(disturb)
		require.Equal(t, wantSamples, samples, name)
		require.Equal(t, wantSent, sent, name)
	}
}

// TestFailbackIgnoresStateFromBeforeTheDemotion covers a former primary whose alert was wrong, because it was partitioned.
func TestFailbackIgnoresStateFromBeforeTheDemotion(t *testing.T) {
	for name, nextOwner := range map[string]int{"same node": 0, "other node": 1} {
		inCluster(t, handoverRules, func(p *process, c *testCluster) {
			c.assign("g", 0)
			p.until(2*time.Minute, "a=0")
			require.Contains(t, strings.Join(p.sent(), ","), "firing a", name)

			c.setStandby(true)
			c.assign("g", nextOwner)
			// The other side has no such alert, and its record replaces that of this side.
			deletion := model.Change{Key: c.nodes[0].api.m.wantedGroups()[0].checkpointKey(), Delete: true}
			require.NoError(t, p.store.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{deletion}}))
			p.until(2*time.Minute+25*time.Second, "a=1")

			c.setStandby(false)
			p.until(4*time.Minute, "a=1")
			require.Empty(t, p.sent(), name)
		})
	}
}

// TestNewGroupWritesAlertsFromItsFirstEvaluation covers new groups that look like restarted ones. Their
// samples must be those of a group that a reload adds.
func TestNewGroupWritesAlertsFromItsFirstEvaluation(t *testing.T) {
	const file = "groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 11m}, {alert: Now, expr: up == 0}]}]"
	samples := func(p *process, add func()) []string {
		p.until(time.Minute, "a=0")
		add()
		p.until(15*time.Minute, "a=0")
		return dump(p.t, p.engine.Queryable())
	}
	standalone := func(late bool) (list []string) {
		inBubble(t, func(p *process) {
			p.set("groups: [{name: other, rules: [{record: x, expr: missing}]}]")
			groups, err := Parse("f.yml", []byte(file), p.engine.Parser(), Defaults{Interval: 10 * time.Second})
			require.NoError(p.t, err)
			groups[0].Late = late
			list = samples(p, func() { p.m.Set(groups) })
		})
		return list
	}
	want := standalone(false)
	require.Contains(t, strings.Join(want, "\n"), `alertname="Down", alertstate="firing"`)
	require.Equal(t, want, standalone(true))
	inBubble(t, func(p *process) { // the server's first group
		require.Equal(p.t, want, samples(p, func() { p.set(file) }))
	})
	inCluster(t, file, func(p *process, c *testCluster) {
		require.Equal(p.t, want, samples(p, func() { c.assign("g", 0) }))
	})
}

func TestPendingAlertSurvivesFailureOfOwner(t *testing.T) {
	inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 5m}]}]", func(p *process, c *testCluster) {
		c.assign("g", 0)
		p.until(3*time.Minute, "a=0")
		c.nodes[0].fail()
		c.assign("g", 1)
		p.until(5*time.Minute-time.Second, "a=0")
		require.Empty(p.t, p.sent())
		p.until(5*time.Minute+11*time.Second, "a=0")
		require.Len(p.t, p.sent(), 1)
		_, values := p.series(forStateMetric)
		require.NotContains(p.t, values, "stale")
	})
}

func TestFiringAlertsSurviveFailureOfOwner(t *testing.T) {
	inCluster(t, `groups:
- name: g
  rules:
  - {alert: Down, expr: up == 0, for: 20s, labels: {severity: warning}}
  - {alert: Down, expr: up == 2, labels: {severity: critical}}
  - {alert: Kept, expr: up == 3, for: 20s, keep_firing_for: 5m}
`, func(p *process, c *testCluster) {
		c.assign("g", 0)
		p.until(time.Minute, "a=0", "b=3")
		p.until(2*time.Minute, "a=0", "b=1")
		sent := func() []string { return slices.Compact(slices.Sorted(slices.Values(p.sent()))) }
		firing := sent()
		require.Len(p.t, firing, 2)
		c.nodes[0].fail()
		c.assign("g", 1)
		p.until(5*time.Minute, "a=0", "b=1")
		require.Equal(p.t, firing, sent())
		p.until(8*time.Minute, "a=0", "b=1")
		require.Contains(p.t, sent(), strings.Replace(firing[1], "firing", "resolved", 1))
	})
}

// Group h has an alert of the same name, which must not get a marker.
func TestAlertThatEndsDuringFailureOfOwnerIsMarkedStale(t *testing.T) {
	inCluster(t, `groups:
- {name: g, rules: [{alert: Down, expr: up == 0, for: 20s}]}
- {name: h, rules: [{alert: Down, expr: up == 2}]}
`, func(p *process, c *testCluster) {
		c.assign("g", 0)
		c.assign("h", 2)
		markers := func() (series []string) {
			for _, s := range dump(p.t, p.engine.Queryable()) {
				if strings.HasSuffix(s, fmt.Sprintf(" %x", math.Float64bits(staleNaN))) && !strings.Contains(s, `"pending"`) {
					series = append(series, s[:strings.LastIndex(s, "} ")])
				}
			}
			return series
		}
		p.until(2*time.Minute, "ends=0", "continues=0", "other=2")
		require.Empty(p.t, markers())
		c.nodes[0].fail()
		p.until(2*time.Minute+20*time.Second, "ends=1", "continues=0", "other=2")
		c.assign("g", 1)
		p.until(4*time.Minute, "ends=1", "continues=0", "other=2")
		require.Len(p.t, markers(), 2, "ALERTS and ALERTS_FOR_STATE")
		for _, s := range markers() {
			require.Contains(p.t, s, `"ends"`)
		}
	})
}

func TestAlertOfGroupWithTheSameSlotsIsNotMarkedStale(t *testing.T) {
	slotOf := func(name string) int64 { return Slot("f.yml", name, 10*time.Second, time.Unix(100, 0)).UnixMilli() }
	twin := "h"
	for i := 0; slotOf(twin) != slotOf("g"); i++ {
		twin = fmt.Sprint("h", i)
	}
	inCluster(t, fmt.Sprintf(`groups:
- {name: g, rules: [{alert: Down, expr: up == 0}]}
- {name: %s, rules: [{alert: Down, expr: up == 2}]}
`, twin), func(p *process, c *testCluster) {
		c.assign("g", 0)
		c.assign(twin, 2)
		p.until(2*time.Minute, "continues=0", "other=2")
		c.nodes[0].fail()
		p.until(2*time.Minute+20*time.Second, "continues=0", "other=2")
		c.assign(twin, -1) // so that it cannot overwrite a marker
		c.assign("g", 1)
		p.until(2*time.Minute+35*time.Second, "continues=0", "other=2")
		for _, s := range dump(p.t, p.engine.Queryable()) {
			isMarker := strings.HasSuffix(s, fmt.Sprintf(" %x", math.Float64bits(staleNaN)))
			require.False(p.t, isMarker, "stale marker: %s", s)
		}
	})
}

// The sent alerts of a group do not fit in one record.
func TestAlertStormDoesNotDisplaceOtherAlerts(t *testing.T) {
	inCluster(t, fmt.Sprintf(`groups:
- name: g
  rules:
  - {alert: Storm, expr: up == 0, keep_firing_for: 10m, annotations: {description: %s}}
  - {alert: Other, expr: up == 3}
`, strings.Repeat("x", 3000)), func(p *process, c *testCluster) {
		var storm []string
		for i := range 100 {
			storm = append(storm, fmt.Sprintf("a%d=0", i))
		}
		c.assign("g", 0)
		p.until(30*time.Second, append(storm, "kept=0", "other=3")...)
		p.until(time.Minute, append(storm, "kept=1", "other=3")...)
		sent := func() []string {
			return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(p.sent()))), func(s string) bool { return strings.HasPrefix(s, "firing a") })
		}
		firing := sent()
		require.Len(p.t, firing, 2)
		c.nodes[0].fail()
		c.assign("g", 1)
		p.until(3*time.Minute, append(storm, "kept=1", "other=3")...)
		require.Equal(p.t, firing, sent())
	})
}

// The failure of a node can leave a shard without a quorum. The group moves again during that time.
func TestAlertsSurviveFailedEvaluationsAfterFailureOfOwner(t *testing.T) {
	for _, outage := range []time.Duration{35 * time.Second, 3 * time.Minute} { // shorter and longer than takeoverTime
		inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 1m}]}]", func(p *process, c *testCluster) {
			c.assign("g", 0)
			p.until(2*time.Minute, "a=0")
			firing := p.sent()
			require.Len(p.t, firing, 1)
			p.failing.Store(true)
			c.nodes[0].fail()
			c.assign("g", 1)
			p.until(2*time.Minute+outage-time.Second, "a=0")
			c.assign("g", 2)
			p.failing.Store(false)
			p.until(10*time.Minute, "a=0")
			require.Equal(p.t, firing, slices.Compact(p.sent()), outage)
			_, values := p.series(forStateMetric)
			require.Len(p.t, slices.Compact(values), 1, "the start time has changed")
		})
	}
}

// With the default intervals, Alertmanager resolves an alert that is not sent for four minutes.
func TestAlertDoesNotExpireAfterFailureOfOwner(t *testing.T) {
	for _, failure := range []time.Duration{10 * time.Minute, 11 * time.Minute} { // it is sent at every other evaluation
		inCluster(t, "groups: [{name: g, interval: 1m, rules: [{alert: Down, expr: up == 0, for: 5m}]}]", func(p *process, c *testCluster) {
			c.assign("g", 0)
			p.until(failure, "a=0")
			c.nodes[0].fail()
			c.assign("g", 1)
			for at := failure; at < 20*time.Minute; at += time.Minute {
				p.until(at, "a=0")
				reports, _ := c.nodes[1].api.reports(pathAlerts, &filter{}, "")
				require.Equal(p.t, "firing", reports[0].Alerts[0].State, at)
				require.Greater(p.t, time.Until(p.mu.last.EndsAt), 2*time.Minute, at)
			}
			require.Len(p.t, slices.Compact(p.sent()), 1)
			_, values := p.series(forStateMetric)
			require.Len(p.t, values, 19, "one for each evaluation")
			require.Len(p.t, slices.Compact(values), 1)
		})
	}
}

// The only state that remains is that of the owner before the failed one.
func TestOwnerFailsSoonAfterHandover(t *testing.T) {
	inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 5m}]}]", func(p *process, c *testCluster) {
		c.assign("g", 0)
		p.until(time.Minute, "a=1")
		c.assign("g", 1)
		p.until(90*time.Second, "a=0")
		c.nodes[1].fail()
		c.assign("g", 2)
		p.until(3*time.Minute, "a=0")
		_, values := p.series(forStateMetric)
		require.Len(p.t, slices.Compact(values), 1, "the start time has changed")
	})
}

// A group returns from a node that has resolved an alert and is now unreachable, at each second of an interval.
func TestReturningGroupDoesNotRepeatAResolvedAlert(t *testing.T) {
	for stay := time.Second; stay <= 20*time.Second; stay += time.Second {
		inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: up == 0}]}]", func(p *process, c *testCluster) {
			c.assign("g", 0)
			p.until(time.Minute, "a=0")
			c.assign("g", 1)
			p.until(time.Minute+stay, "a=1")
			c.nodes[1].fail()
			c.assign("g", 0)
			p.until(3*time.Minute, "a=1")

			sent := slices.Compact(p.sent())
			require.Len(p.t, sent, 2, "after %v", stay)
			require.Contains(p.t, sent[1], "resolved a")
		})
	}
}

// The state of the owner before the failed one lacks an alert that only keep_firing_for keeps firing.
func TestOwnerFailsSoonAfterHandoverAndNotification(t *testing.T) {
	inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: up == 0, keep_firing_for: 5m}]}]", func(p *process, c *testCluster) {
		c.assign("g", 0)
		p.until(time.Minute, "a=1")
		c.assign("g", 1)
		p.until(75*time.Second, "a=0")
		p.until(90*time.Second, "a=1")
		firing := p.sent()
		require.Len(p.t, firing, 1)
		c.nodes[1].fail()
		c.assign("g", 2)
		p.until(4*time.Minute, "a=1")
		require.Equal(p.t, firing, slices.Compact(p.sent()))
	})
}

func TestOnlyRemovedGroupIsMarkedStale(t *testing.T) {
	inCluster(t, handoverRules, func(p *process, c *testCluster) {
		markers := func() int {
			_, values := p.series("failing")
			return strings.Count(fmt.Sprint(values), "stale")
		}
		c.assign("g", 0)
		p.until(time.Minute, "a=0")
		c.assign("g", len(c.nodes)) // a node that does not evaluate it
		p.until(2*time.Minute, "a=0")
		require.Zero(p.t, markers())
		c.assign("g", 1)
		p.until(3*time.Minute, "a=0")
		c.assign("g", -1) // the other nodes have removed it
		p.until(4*time.Minute, "a=0")
		require.Equal(p.t, 1, markers())
	})
}

func TestAPIMergesNodes(t *testing.T) {
	file := "groups:\n"
	for _, name := range []string{"a", "b", "c"} {
		file += fmt.Sprintf("- {name: %s, rules: [{alert: %[1]s, expr: vector(1)}]}\n", name)
	}
	inCluster(t, file, func(p *process, c *testCluster) {
		var token string
		get := func(node int, uri string) (summary []string) {
			var rc fasthttp.RequestCtx
			rc.Request.SetRequestURI(uri)
			require.True(p.t, routingtest.Serve(&rc, c.nodes[node].api))
			var res struct {
				Warnings []string
				Data     struct {
					GroupNextToken string
					Groups         []struct {
						Rules []struct{ Name, State string }
					}
					Alerts   []struct{ Labels struct{ Alertname string } }
					Excluded *alertCounts
				}
			}
			require.NoError(p.t, json.Unmarshal(rc.Response.Body(), &res))
			if res.Data.Excluded != nil {
				summary = append(summary, fmt.Sprintf("%+v", *res.Data.Excluded))
			}
			for _, g := range res.Data.Groups {
				summary = append(summary, g.Rules[0].Name+" "+g.Rules[0].State)
			}
			for _, a := range res.Data.Alerts {
				summary = append(summary, a.Labels.Alertname)
			}
			token = res.Data.GroupNextToken
			return append(summary, res.Warnings...)
		}
		c.nodes[2].set("groups: []")
		c.assign("a", 1)
		c.assign("b", 0)
		c.assign("c", 0)
		p.until(time.Minute)
		c.assign("c", 1)
		for node := range c.nodes {
			require.Equal(p.t, []string{"a", "b", "c"}, get(node, "/api/v1/alerts"))
			require.Equal(p.t, []string{"{Firing:3 Pending:0}"}, get(node, "/api/v1/alerts?exclude_alerts=true"))
			require.Equal(p.t, []string{"b firing"}, get(node, "/api/v1/rules?rule_name[]=b"))
			require.Equal(p.t, []string{"a firing", "b firing"}, get(node, "/api/v1/rules?group_limit=2"))
			require.Equal(p.t, []string{"c firing"}, get(node, "/api/v1/rules?group_limit=2&group_next_token="+token))
		}
		c.nodes[0].fail()
		require.Equal(p.t, []string{"a firing", "b firing", "c firing", "node n0 did not report its rule groups, so their state is missing",
			`no reachable node evaluates some rule groups, such as "b", so their state is missing; retry in a few seconds`}, get(1, "/api/v1/rules"))
	})
}

func TestEqualRequestsShareTheirWork(t *testing.T) {
	inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: up == 0}]}]", func(p *process, c *testCluster) {
		c.assign("g", 0)
		p.until(time.Minute, "a=0", "b=0")
		c.nodes[1].delay = time.Second
		var wg sync.WaitGroup
		for range 10 {
			for _, r := range []struct {
				uri, scope string
				alerts     int
			}{{"alerts", "", 2}, {"alerts", `{instance="a"}`, 1}, {"alerts", `{instance="c"}`, 0}, {"rules", "", 2}, {"rules?exclude_alerts=true", "", 0}} {
				wg.Go(func() {
					var rc fasthttp.RequestCtx
					rc.Request.SetRequestURI("/api/v1/" + r.uri)
					if r.scope != "" {
						s, err := scope.Parse([]string{r.scope})
						assert.NoError(p.t, err)
						rc.SetUserValue(scope.Key{}, s)
					}
					routingtest.Serve(&rc, c.nodes[1].api)
					assert.Equal(p.t, r.alerts, strings.Count(string(rc.Response.Body()), `"activeAt"`), r)
				})
			}
		}
		wg.Wait()
		require.Equal(p.t, 5, c.nodes[1].requests)
	})
}
