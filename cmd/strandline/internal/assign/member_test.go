package assign

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const testUnits = 30

// network is a cluster in virtual time. The test chooses its leader.
type network struct {
	t       *testing.T
	members map[string]*Member
	mu      sync.Mutex
	leader  string
	term    uint64
	// faults has "partitioned", "down", "inbound", "slow", "delayed", "draining", "unsynchronized" or "starting".
	faults         map[string]string
	penalties      map[string][kinds]int
	offsets        map[string]time.Duration // of the clocks
	reports        map[string]int           // number of requests for one
	planTime       time.Duration
	leaderRequests int
	largest        int // the size of the largest request or response
}

func offers(version uint64) map[uint64]uint64 {
	all := map[uint64]uint64{}
	for id := range uint64(testUnits) {
		all[id] = version
	}
	return all
}

// simulate runs f with three nodes that have divided their units.
func simulate(t *testing.T, f func(*testing.T, *network)) {
	synctest.Test(t, func(t *testing.T) {
		n := startNetwork(t)
		n.after(settleTime+time.Second, "10 10 10")
		f(t, n)
	})
}

func startNetwork(t *testing.T) *network {
	n := &network{t: t, members: map[string]*Member{}, leader: "n1", term: 1, faults: map[string]string{},
		penalties: map[string][kinds]int{}, offsets: map[string]time.Duration{}, reports: map[string]int{}}
	for _, name := range []string{"n1", "n2", "n3"} {
		n.members[name] = New(Options{Cluster: endpoint{n, name}, Node: name})
		n.members[name].decide = n.decide
		n.work(name).Offer(offers(1), nil)
	}
	var wg sync.WaitGroup
	for name, m := range n.members {
		wg.Go(func() { m.Run(t.Context(), endpoint{n, name}) })
	}
	t.Cleanup(wg.Wait)
	return n
}

// decide makes a decision in n.planTime.
func (n *network) decide(s snapshot) *decision {
	var planTime time.Duration
	n.locked(func() { planTime = n.planTime })
	if planTime > 0 {
		clock.Sleep(n.t.Context(), clock.Real{}, planTime)
	}
	return decide(s)
}

func (n *network) locked(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *network) penalize(name string, targets, rules int) {
	n.locked(func() { n.penalties[name] = [kinds]int{targets, rules} })
}

func (n *network) setClock(name string, offset time.Duration) {
	n.locked(func() { n.offsets[name] = offset })
}

func (n *network) work(name string) *Work { return n.members[name].Work(Targets) }

func (n *network) set(name, fault string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults[name] = fault
}

func (n *network) state(name string) (fault, leader string, term uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.faults[name], n.leader, n.term
}

func (n *network) elect(leader string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.leader, n.term = leader, n.term+1
}

// grants returns the grants of a node by unit.
func (n *network) grants(name string) map[uint64]uint64 {
	grants := map[uint64]uint64{}
	for id := range uint64(testUnits) {
		if g := n.work(name).Grant(id); g != 0 {
			grants[id] = g
		}
	}
	return grants
}

// after lets time pass, and checks how many units each node runs, and that no unit lacks an owner.
func (n *network) after(d time.Duration, want string) {
	n.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	a, b, c := n.grants("n1"), n.grants("n2"), n.grants("n3")
	require.Equal(n.t, want, fmt.Sprint(len(a), len(b), len(c)))
	maps.Copy(a, b)
	maps.Copy(a, c)
	require.Len(n.t, a, testUnits)
}

// endpoint implements Cluster for one node.
type endpoint struct {
	*network
	name string
}

func (e endpoint) MetadataTerm() uint64 {
	if _, leader, term := e.state(e.name); leader == e.name {
		return term
	}
	return 0
}

func (e endpoint) SyncMetadata(context.Context) error {
	if fault, _, _ := e.state(e.name); fault == "partitioned" {
		return model.ErrUnavailable
	}
	return nil
}

func (e endpoint) Penalty(node string, kind Kind) (penalty int) {
	e.locked(func() { penalty = e.penalties[node][kind] })
	return penalty
}

func (e endpoint) offset() (offset time.Duration) {
	e.locked(func() { offset = e.offsets[e.name] })
	return offset
}

func (e endpoint) Now() time.Time { return time.Now().Add(e.offset()) }

func (e endpoint) Synchronized() bool {
	fault, _, _ := e.state(e.name)
	return fault != "unsynchronized" && fault != "starting"
}

func (e endpoint) Starting() bool {
	fault, _, _ := e.state(e.name)
	return fault == "starting"
}

func (e endpoint) Members() map[string]bool {
	draining := map[string]bool{}
	for name := range e.members {
		fault, _, _ := e.state(name)
		draining[name] = fault == "draining"
	}
	return draining
}

// awaitConnection blocks a request during a partition, for at most 5 seconds. It returns when the partition ends,
// because the next request would otherwise depend on whether a timeout precedes a round at the same instant.
func (e endpoint) awaitConnection(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for clock.Sleep(ctx, clock.Real{}, 7*time.Millisecond) {
		from, _, _ := e.state(e.name)
		to, _, _ := e.state(name)
		if from != "partitioned" && to != "partitioned" {
			return
		}
	}
}

func (e endpoint) AskNode(ctx context.Context, name, path, query string) (int, []byte, error) {
	if path == callReport.Path {
		e.locked(func() { e.reports[name]++ })
	}
	from, _, _ := e.state(e.name)
	switch to, _, _ := e.state(name); {
	case name != e.name && (from == "partitioned" || to == "partitioned"):
		e.awaitConnection(ctx, name)
		return 0, nil, model.ErrUnavailable
	case to == "slow": // the connection is closed for silence
		time.Sleep(1500 * time.Millisecond)
		fallthrough
	case to == "down", to == "inbound":
		return 0, nil, model.ErrUnavailable
	case to == "delayed":
		time.Sleep(700 * time.Millisecond)
		defer time.Sleep(700 * time.Millisecond)
	}
	status, body := httpjson.NewCallMux(e.members[name].Calls()).Serve(ctx, path, query)
	e.locked(func() { e.largest = max(e.largest, len(query), len(body)) })
	return status, body, nil
}

func (e endpoint) AskMetadataLeader(ctx context.Context, path, query string) (int, []byte, error) {
	e.locked(func() { e.leaderRequests++ })
	_, leader, _ := e.state(e.name)
	return e.AskNode(ctx, leader, path, query)
}

func firstGrant(grants map[uint64]uint64) (id, grant uint64) {
	id = slices.Min(slices.Collect(maps.Keys(grants)))
	return id, grants[id]
}

func TestElectionInterruptsNothing(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		before := []any{n.grants("n1"), n.grants("n2"), n.grants("n3")}
		n.elect("")
		time.Sleep(3 * time.Second)
		n.elect("n3")
		n.after(time.Minute, "10 10 10")
		require.Equal(t, before, []any{n.grants("n1"), n.grants("n2"), n.grants("n3")})
	})
}

func TestPartitionedNodeStops(t *testing.T) {
	for _, leader := range []string{"n1", "n2"} { // n1 is partitioned as the leader, or as a follower
		simulate(t, func(t *testing.T, n *network) {
			n.elect(leader)
			n.after(time.Second, "10 10 10")
			id, grant := firstGrant(n.grants("n1"))
			n.set("n1", "partitioned")
			if leader == "n1" {
				time.Sleep(time.Second)
				n.elect("n2")
			}
			n.after(5500*time.Millisecond, "10 15 15")
			n.after(minLease-5*time.Second, "0 15 15")
			require.Zero(t, n.work("n1").Epoch())
			_, err := n.work("n1").Confirm(t.Context(), id, grant)
			require.ErrorIs(t, err, model.ErrUnavailable)

			n.set("n1", "")
			n.after(settleTime-time.Second, "0 15 15")
			time.Sleep(5 * time.Second)
			require.GreaterOrEqual(t, len(n.grants("n1")), 9)
			confirmed, err := n.work("n1").Confirm(t.Context(), id, grant)
			require.NoError(t, err)
			require.False(t, confirmed, "the grant was interrupted")
		})
	}
}

func TestReplacedNodeReturnsWithinItsLease(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		n.set("n3", "partitioned")
		n.after(5200*time.Millisecond, "15 15 10")
		n.set("n3", "")
		n.after(2500*time.Millisecond, "15 15 0")
		require.NotZero(t, n.work("n3").Epoch())
	})
}

func TestNodeThatIsDownIsReplacedQuickly(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		before := n.grants("n3")
		for _, fault := range []string{"down", "slow"} {
			n.set("n3", fault)
			time.Sleep(roundInterval)
			n.set("n3", "")
			n.after(3*time.Second, "10 10 10")
			require.Equal(t, before, n.grants("n3"), fault)
		}
		n.set("n3", "down")
		n.after(1100*time.Millisecond, "15 15 10")
	})
}

func TestConfirm(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		id, grant := firstGrant(n.grants("n2"))
		confirm := func(name string) string { return fmt.Sprint(n.work(name).Confirm(t.Context(), id, grant)) }
		require.Equal(t, "true <nil>", confirm("n2"))
		require.Equal(t, "false <nil>", confirm("n3"))

		without := offers(1)
		delete(without, id)
		n.work("n2").Offer(without, nil)
		require.Equal(t, fmt.Sprint(false, errUndecided), confirm("n2"))
		time.Sleep(time.Second)
		require.Equal(t, "false <nil>", confirm("n2"), "the other nodes still have the unit")
		n.work("n1").Offer(without, nil)
		time.Sleep(time.Second)
		require.Equal(t, "true <nil>", confirm("n2"))
		require.Zero(t, n.work("n3").Grant(id))
	})
}

func TestOneNodeHasAnotherConfiguration(t *testing.T) {
	for _, change := range []func(*Member){
		func(m *Member) { m.Work(Targets).Offer(nil, nil) },
		func(m *Member) { m.Work(Targets).Offer(offers(2), nil) },
		func(m *Member) { m.SetSettings(2) },
	} {
		for name, want := range map[string]string{"n1": "0 15 15", "n3": "15 15 0"} {
			simulate(t, func(t *testing.T, n *network) {
				change(n.members[name])
				require.Empty(t, n.grants(name))
				n.after(time.Second, want)
			})
		}
	}
}

func TestLeave(t *testing.T) {
	for name, want := range map[string]string{"n1": "0 15 15", "n3": "15 15 0"} {
		simulate(t, func(t *testing.T, n *network) {
			start := time.Now()
			n.members[name].Leave()
			require.Less(t, time.Since(start), leaveTimeout)
			n.after(0, want)
		})
		simulate(t, func(t *testing.T, n *network) {
			n.set(name, "draining")
			n.after(time.Second, want)
		})
	}
}

func TestDelayedGrantIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(Options{Cluster: endpoint{&network{}, "n1"}})
		m.Work(Targets).Offer(offers(1), nil)
		start := func(r report, version uint64) uint64 {
			m.apply(grant{Token: r.Token, Start: [kinds]map[uint64]uint64{Targets: {0: version}}})
			return m.Work(Targets).Grant(0)
		}
		first, second := m.report(reportQuery{}), m.report(reportQuery{})
		require.Zero(t, start(first, 1))
		time.Sleep(minLease)
		require.Zero(t, start(second, 1))
		require.Zero(t, start(m.report(reportQuery{}), 2), "another version")
		require.NotZero(t, start(m.report(reportQuery{}), 1))
	})
}

func FuzzServe(f *testing.F) {
	f.Add(`7`)
	f.Add(`{"Bases": [[1, 2, 3, 4, 5]], "Costs": true}`)
	f.Add(`[{"Kind": 9, "ID": 1}]`)
	f.Add(`{"Stop": [[1], null, [2]], "Start": [{"1": 1}]}`)
	m := New(Options{Cluster: endpoint{&network{}, "n1"}})
	m.decision.Store(&decision{})
	f.Fuzz(func(t *testing.T, query string) {
		for _, path := range []string{callReport.Path, callGrant.Path, callOwners.Path} {
			httpjson.NewCallMux(m.Calls()).Serve(t.Context(), path, query)
		}
	})
}

func TestSubscriptionsFollowTheLeader(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		n1 := n.members["n1"].Subscriptions()
		n2 := n.members["n2"].Subscriptions()
		elect := func(leader string) {
			<-n1.Changed()
			n.elect(leader)
			time.Sleep(2 * checkInterval)
			require.Len(t, n1.Changed(), 1, "notifications of n1 after the election of %s", leader)
		}
		first := n1.Grant(0)
		require.NotZero(t, first, "grant of the leader")
		require.Zero(t, n2.Grant(0), "grant of a follower")

		elect("n1")
		require.NotContains(t, []uint64{0, first}, n1.Grant(0), "grant in the next term of the same leader")

		elect("n2")
		require.Zero(t, n1.Grant(0), "grant of the deposed leader")
		require.NotZero(t, n2.Grant(0), "grant of the new leader")
	})
}
