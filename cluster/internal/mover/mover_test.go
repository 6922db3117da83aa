package mover

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace/noop"
	"go.uber.org/goleak"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeCluster has the nodes n1 to n4, and one shard on the first three. Membership changes take effect
// immediately. It implements all dependencies of a Mover except Membership.
type fakeCluster struct {
	Prober // methods that no test reaches
	Peers
	spare NodeReport // of n4
	mu    struct {
		sync.Mutex
		records  map[string]model.Record
		revision uint64
		view     wire.GroupView
		hashes   map[string]uint64 // of the replicas
		phases   []placement.Phase
	}
}

func newFakeCluster(t *testing.T) (*fakeCluster, *Mover) {
	c := &fakeCluster{spare: NodeReport{Responds: true, Running: true}}
	c.mu.records = map[string]model.Record{}
	c.mu.hashes = map[string]uint64{}
	c.mu.view = wire.GroupView{Index: 1, Leader: "n1"}
	replicas := []string{"n1", "n2", "n3"}
	for _, name := range replicas {
		c.mu.view.Servers = append(c.mu.view.Servers, wire.ServerView{ID: wire.ServerID(name, ""), Node: name, Voter: true})
	}
	require.NoError(t, c.Change(func(ch *model.RecordChange) error {
		for _, name := range append(replicas, "n4") {
			require.NoError(t, placement.Put(ch, placement.NodePrefix+name, 0, &placement.NodeRecord{Name: name, State: placement.StateMember}))
		}
		return placement.Put(ch, placement.ShardKey(0), 0, &placement.ShardRecord{Replicas: replicas})
	}))
	return c, New(Options{Map: c, Membership: fakeMembership{c}, Peers: c, Prober: c, Logger: slog.New(slog.DiscardHandler), Tracer: noop.Tracer{},
		OnPhase: func(x *placement.Move) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.mu.phases = append(c.mu.phases, x.Phase)
		}})
}

func (c *fakeCluster) Fresh(context.Context) (*placement.Map, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return placement.Read(slices.SortedFunc(maps.Values(c.mu.records), func(a, b model.Record) int { return cmp.Compare(a.Key, b.Key) }), 1)
}

func (c *fakeCluster) Current() *placement.Map {
	m, _ := c.Fresh(context.Background()) // the records are valid
	return m
}

func (c *fakeCluster) AsLeader(ctx context.Context) (*placement.Map, error) { return c.Fresh(ctx) }
func (*fakeCluster) Draining() bool                                         { return false }
func (*fakeCluster) Term() uint64                                           { return 1 }
func (*fakeCluster) Self() string                                           { return "n2" }

func (c *fakeCluster) Survey(context.Context, []string) *Survey {
	replica := NodeReport{Responds: true, Running: true, Placement: &PlacementReport{SeriesBytes: map[int]int64{0: 100}}}
	return &Survey{Nodes: map[string]NodeReport{"n1": replica, "n4": c.spare}}
}

func (*fakeCluster) IgnoreConflictIf(_ context.Context, err error, _ func(*placement.Map) bool) error {
	return err
}

func (*fakeCluster) Wait(ctx context.Context, _ *uint64, timeout time.Duration) bool {
	time.Sleep(timeout)
	return ctx.Err() == nil
}

func (c *fakeCluster) Change(build func(*model.RecordChange) error) error {
	var ch model.RecordChange
	if err := build(&ch); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.ContainsFunc(ch.Guards, func(g model.Guard) bool { return c.mu.records[g.Key].Rev != g.Rev }) {
		return model.ErrConflict
	}
	c.mu.revision++
	for _, x := range ch.Changes {
		if c.mu.records[x.Key] = (model.Record{Key: x.Key, Value: x.Value, Rev: c.mu.revision}); x.Delete {
			delete(c.mu.records, x.Key)
		}
	}
	return nil
}

func (*fakeCluster) Progress(context.Context, string, ...uint64) ([]peers.Progress, error) {
	return []peers.Progress{{Term: 1}}, nil
}

func (c *fakeCluster) Call(_ context.Context, name string, k rpc.Kind, _ uint64, _ []byte) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k == rpc.KindHashOf {
		return wire.PutUvarints(nil, 7, c.mu.hashes[name]), nil
	}
	return nil, nil
}

// members returns the nodes in the shard's group, with a "?" after each non-voter.
func (c *fakeCluster) members() (names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.mu.view.Servers {
		names = append(names, s.Node+map[bool]string{false: "?"}[s.Voter])
	}
	return names
}

type fakeMembership struct{ *fakeCluster }

func (fakeMembership) CaughtUp(context.Context, string, uint64, *wire.GroupView) bool { return true }

func (c fakeMembership) View(context.Context, uint64) (*wire.GroupView, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.mu.view
	v.Servers = slices.Clone(v.Servers)
	return &v, nil
}

func (c fakeMembership) Change(_ context.Context, _ uint64, ch *wire.GroupChange) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := &c.mu.view
	switch {
	case ch.Prev != 0 && ch.Prev != v.Index:
		return model.ErrUnavailable
	case ch.Voters != nil:
		for i, s := range v.Servers {
			v.Servers[i].Voter = slices.Contains(ch.Voters, s.ID)
		}
	case ch.Add != "":
		v.Servers = append(v.Servers, wire.ServerView{ID: ch.Add, Node: wire.NodeName(ch.Add)})
	case ch.Remove != "":
		v.Servers = slices.DeleteFunc(v.Servers, func(s wire.ServerView) bool { return s.ID == ch.Remove })
	default:
		v.Leader = ch.Transfer
	}
	v.Index++
	return nil
}

// runPlans runs the plan for a minute of virtual time.
func runPlans(t *testing.T, mv *Mover) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	mv.RunPlans(ctx)
}

func TestMoveOfLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, mv := newFakeCluster(t)
		require.NoError(t, mv.MoveShard(t.Context(), 0, "n1", "n4"))
		require.ErrorIs(t, mv.MoveShard(t.Context(), 0, "n2", "n4"), wire.ErrRefused, "a second plan")
		runPlans(t, mv)
		require.Equal(t, []placement.Phase{placement.PhaseAdding, placement.PhaseCatchingUp, placement.PhaseVerifying, placement.PhasePromoting,
			placement.PhaseHandover, placement.PhaseRemoving, placement.PhaseDeleting, placement.PhaseDone}, c.mu.phases)
		require.Equal(t, placement.PlanDone, c.Current().Plan.State)
		require.Equal(t, []string{"n2", "n3", "n4"}, c.Current().Shards[0].Replicas)
		require.Equal(t, []string{"n2", "n3", "n4"}, c.members())
		require.Equal(t, "n4", c.mu.view.Leader)
	})
}

// Only the destination has a memory limit, and it is down when the move is requested.
func TestMoveWaitsForTheMemoryOfItsDestination(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, mv := newFakeCluster(t)
		c.spare = NodeReport{}
		require.NoError(t, mv.MoveShard(t.Context(), 0, "n1", "n4"))
		runPlans(t, mv)
		require.Contains(t, c.Current().Moves[0].Error, "did not respond")

		c.spare = NodeReport{Responds: true, Running: true, FreeSeriesBytes: new(int64(50))}
		runPlans(t, mv)
		require.Contains(t, c.Current().Moves[0].Error, "raise its memory limit")
		require.Equal(t, []string{"n1", "n2", "n3"}, c.members())

		c.spare.FreeSeriesBytes = new(int64(200))
		runPlans(t, mv)
		require.Equal(t, []string{"n2", "n3", "n4"}, c.members())
	})
}

// TestDifferingReplicaGetsNoVote also checks that the blocked move can be cancelled.
func TestDifferingReplicaGetsNoVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, mv := newFakeCluster(t)
		c.mu.hashes["n4"] = 1
		require.NoError(t, mv.MoveShard(t.Context(), 0, "n3", "n4"))
		runPlans(t, mv)
		require.Contains(t, c.Current().Moves[0].Error, "the new replica differs from the leader")
		require.Equal(t, []string{"n1", "n2", "n3", "n4?"}, c.members())

		require.NoError(t, mv.SetPlan(t.Context(), placement.PlanCancelling))
		runPlans(t, mv)
		require.Equal(t, placement.PlanCancelled, c.Current().Plan.State)
		require.Empty(t, c.Current().Shards[0].Learner)
		require.Equal(t, []string{"n1", "n2", "n3"}, c.members())
	})
}

// TestDeposedCoordinator checks that a coordinator with an outdated map does not remove a member that its
// successor has added.
func TestDeposedCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, mv := newFakeCluster(t)
		outdated := c.Current()
		require.NoError(t, mv.MoveShard(t.Context(), 0, "n1", "n4"))
		runPlans(t, mv)
		before, err := mv.Membership.View(t.Context(), 0)
		require.NoError(t, err)

		require.Error(t, (&coordinator{Mover: mv}).removeStrays(t.Context(), outdated), "it found nothing to do")
		removed, err := (&worker{Mover: mv}).ensureRemoved(t.Context(), 0, "n4", before)
		require.False(t, removed)
		require.Error(t, err)
		require.Equal(t, before.Index, c.mu.view.Index)
		require.Equal(t, []string{"n2", "n3", "n4"}, c.members())
	})
}

// TestNewTermForgetsFailures covers a leadership that was lost and regained between two rounds.
func TestNewTermForgetsFailures(t *testing.T) {
	c := &coordinator{Mover: &Mover{}, term: 3, healer: healer{down: map[string]time.Time{"n2": time.Unix(1, 0)}}}
	if c.setTerm(3); len(c.healer.down) != 1 {
		t.Error("the failure was forgotten within the term")
	}
	if c.setTerm(5); len(c.healer.down) != 0 || c.term != 5 {
		t.Errorf("in term %d, these nodes count as down: %v", c.term, c.healer.down)
	}
}

// fakeNetwork reaches every node but one.
type fakeNetwork struct {
	*fakeCluster
	down string
}

func (n *fakeNetwork) Reachable(name string) bool             { return name != n.down }
func (*fakeNetwork) Survey(context.Context, []string) *Survey { return &Survey{} }

func TestHealingStatusOmitsReturnedNode(t *testing.T) {
	c, mv := newFakeCluster(t)
	network := &fakeNetwork{fakeCluster: c, down: "n3"}
	mv.Peers = network
	mv.Prober = network
	mv.HealAfter = time.Hour
	require.NoError(t, (&coordinator{Mover: mv}).automate(t.Context(), c.Current()))
	require.Contains(t, mv.HealingStatus(), "the replicas on n3 are not being rebuilt", "status while n3 is down")

	network.down = ""
	require.Empty(t, mv.HealingStatus(), "status after n3 has returned, before the next survey")
}
