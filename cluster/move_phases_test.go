package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/mover"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// TestFiveAndBack makes five nodes of three and three of five, under load.
//
//tier:long
func TestFiveAndBack(t *testing.T) {
	t.Parallel()
	c := newTrio(t, Options{TrailingLogs: 16})
	c.mustWrite("n1", 0, 200)
	c.flush("n1")
	c.flush("n2")
	c.join("n4", "n1")
	c.join("n5", "n4")
	stop := c.load()
	if _, err := c.nodes["n5"].node.Rebalance(t.Context(), "", "test"); err != nil {
		t.Fatal(err)
	}
	c.planEnds(placement.PlanDone)
	for _, name := range []string{"n4", "n5"} {
		if near, _ := c.nodes[name].node.locateShards(c.nodes[name].node.replicas.Len()); len(near) == 0 {
			t.Errorf("%s got no shard", name)
		}
	}
	c.await("five voters of the metadata", func() error {
		if v := c.nodes["n1"].node.groups.meta().voters(); len(v) != 5 {
			return fmt.Errorf("%v", v)
		}
		return nil
	})
	stop()
	c.sameHashes()
	c.checkAll()
	stop = c.load()
	for _, name := range []string{"n4", "n5"} {
		if _, err := c.nodes["n1"].node.DrainNode(t.Context(), name, ""); err != nil {
			t.Fatal(err)
		}
		c.await("no shard on "+name, func() error {
			m, err := c.nodes["n1"].node.clusterMap.Fresh(t.Context())
			if err == nil && m.Plan.Open() {
				err = fmt.Errorf("%+v %+v", m.Plan, m.Moves)
			}
			return err
		})
	}
	stop()
	for _, name := range []string{"n4", "n5"} {
		if err := c.nodes["n1"].node.RemoveNode(t.Context(), name, false); err != nil {
			t.Fatal(err)
		}
		c.await("three voters of the metadata", func() error {
			v, err := c.nodes["n1"].node.membership.View(t.Context(), wire.MetaGroup)
			if err == nil && slices.ContainsFunc(v.Servers, func(s wire.ServerView) bool { return s.Node == name }) {
				err = fmt.Errorf("%+v", v.Servers)
			}
			return err
		})
		c.stop(name)
	}
	c.mustWrite("n2", 500, 10)
	c.await("members", func() error { return c.members("n1") })
	c.sameHashes()
	c.checkAll()
}

// TestCancelMove cancels a move in each of its phases: it is undone, or, once its source
// has left, ends.
//
//tier:long
func TestCancelMove(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 100)
		c.flush("n1")
		c.join("n4", "n1")
		for _, in := range []placement.Phase{placement.PhaseAdding, placement.PhaseCatchingUp, placement.PhaseVerifying, placement.PhasePromoting, placement.PhaseHandover, placement.PhaseRemoving} {
			var once sync.Once
			c.setOnPhase(func(n *Node, m *placement.Move) {
				if before, err := n.clusterMap.read(); err == nil && before.Moves[0].Phase == in && m.Phase != in {
					once.Do(func() {
						if err := n.SetPlan(context.Background(), placement.PlanCancelling); err != nil {
							t.Errorf("%s: %v", in, err)
						}
					})
				}
			})
			if err := c.nodes["n2"].node.MoveShard(t.Context(), 1, "n1", "n4"); err != nil {
				t.Fatal(err)
			}
			c.planEnds(placement.PlanCancelled)
			want := "n1"
			if in == placement.PhaseRemoving {
				want = "n4"
			}
			m, err := c.nodes["n2"].node.clusterMap.Fresh(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if !m.Shards[1].On(want) || len(m.Shards[1].Replicas) != 3 {
				t.Fatalf("cancelled in %s: shard 1 is %+v, the move %+v", in, m.Shards[1], m.Moves)
			}
			c.await("members", func() error { return c.members("n2") })
			c.mustWrite("n3", 1000, 10)
			c.checkAll()
			c.sameHashes()
		}
	})
}

// TestRemoveTarget: a node that a plan is yet to give something can't be removed before
// the plan is cancelled: its moves would lead nowhere.
func TestRemoveTarget(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.join("n4", "n1")
		var once sync.Once
		c.setOnPhase(func(n *Node, _ *placement.Move) {
			once.Do(func() { // the phase is not noted any more: the move stays planned
				if err := n.SetPlan(context.Background(), placement.PlanPaused); err != nil {
					t.Error(err)
				}
			})
		})
		n1 := c.nodes["n1"].node
		if err := n1.MoveShard(t.Context(), 1, "n2", "n4"); err != nil {
			t.Fatal(err)
		}
		c.await("the pause", func() error {
			m, err := n1.clusterMap.Fresh(t.Context())
			if err == nil && m.Plan.State != placement.PlanPaused {
				err = fmt.Errorf("%+v", m.Plan)
			}
			return err
		})
		if err := n1.RemoveNode(t.Context(), "n4", false); !errors.Is(err, ErrRefused) {
			t.Fatalf("removed a node that a plan leads to: %v", err)
		}
		if err := n1.SetPlan(t.Context(), placement.PlanCancelling); err != nil {
			t.Fatal(err)
		}
		c.planEnds(placement.PlanCancelled)
		if err := n1.RemoveNode(t.Context(), "n4", false); err != nil {
			t.Fatal(err)
		}
	})
}

// TestMoveOutlivesCoordinator stops the node that leads the metadata in each phase of
// a move: the next one carries it on.
//
//tier:long
func TestMoveOutlivesCoordinator(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 100)
		c.flush("n1")
		c.join("n4", "n1")
		from, to := "n1", "n4"
		for _, in := range []placement.Phase{placement.PhaseAdding, placement.PhaseCatchingUp, placement.PhaseVerifying, placement.PhasePromoting, placement.PhaseHandover, placement.PhaseRemoving, placement.PhaseDeleting, placement.PhaseDone} {
			stop := make(chan string, 1)
			var once sync.Once
			c.setOnPhase(func(n *Node, m *placement.Move) {
				if m.Phase == in {
					once.Do(func() {
						stop <- n.name
						<-n.ctx.Done()
					})
				}
			})
			if err := c.nodes["n2"].node.MoveShard(t.Context(), 1, from, to); err != nil {
				t.Fatal(err)
			}
			var name string
			select {
			case name = <-stop:
			case <-time.After(30 * time.Second):
				t.Fatalf("the move never came to %s: %+v", in, c.nodes["n2"].node.clusterMap.Current().Moves)
			}
			c.stop(name)
			var other string
			for other = range c.nodes {
				break
			}
			c.mustWrite(other, 2000, 10)
			c.start(name)
			c.planEnds(placement.PlanDone)
			m, err := c.nodes[other].node.clusterMap.Fresh(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if m.Moves[0].Phase != placement.PhaseDone || m.Shards[1].On(from) || !m.Shards[1].On(to) {
				t.Fatalf("%s: shard 1 is %+v, the move %+v", in, m.Shards[1], m.Moves)
			}
			c.await("members", func() error { return c.members(other) })
			c.checkAll()
			c.sameHashes()
			from, to = to, from
		}
	})
}

// TestOtherPlan: a node whose moves are not those that were looked at is neither drained nor
// marked as one that is to be.
func TestOtherPlan(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		n := c.nodes["n1"].node
		c.await("the map", n.Ready)
		if _, err := n.DrainNode(t.Context(), "n3", "of another day"); !errors.Is(err, ErrRefused) {
			t.Errorf("got %v", err)
		}
		m, err := n.clusterMap.Fresh(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if m.Nodes["n3"].State != placement.StateMember || m.Plan != nil {
			t.Errorf("it is %s, plan %+v", m.Nodes["n3"].State, m.Plan)
		}
		p, err := n.Propose(t.Context(), "n3", true)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := n.DrainNode(t.Context(), "n3", p.ID); err != nil {
			t.Error(err)
		}
		c.planEnds(placement.PlanDone)
	})
}

// TestCancelDuringInstall: a replica that is to go does not first fetch all that it was to hold.
func TestCancelDuringInstall(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{TrailingLogs: 1})
		n := c.nodes["n2"].node
		c.holdInstall("n4", "n1")
		c.await("the cancel", func() error { return n.SetPlan(t.Context(), placement.PlanCancelling) })
		c.planEnds(placement.PlanCancelled)
		c.await("members", func() error { return c.members("n2") })
		c.await("nothing at n4", func() error { return c.hostsOnly("n4") })
		c.checkAll()
	})
}

// TestWriteDuringInstall: a node whose replica of a shard is being made takes writes for the
// shard also when another node leads it since.
func TestWriteDuringInstall(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{TrailingLogs: 1})
		release := c.holdInstall("n4", "n1")
		old, _ := c.leaderOf(0)
		other := map[string]string{"n1": "n2", "n2": "n3", "n3": "n2"}[old]
		c.await("the other leader", func() error {
			if err := c.nodes[other].node.TransferLeader(t.Context(), 0, other); err != nil {
				return err
			}
			if !c.nodes[other].node.groups.get(0).leads() {
				return wire.ErrNotLeader
			}
			return nil
		})
		c.mustWrite("n4", 10_000, 10)
		release()
		c.planEnds(placement.PlanDone)
		c.checkAll()
	})
}

// holdInstall begins to move shard 0 from a node to one that it lets enter, and returns while
// that installs what it can't fetch before release is called.
func (c *trio) holdInstall(to, from string) (release func()) {
	c.t.Helper()
	for i := range int64(8) {
		c.mustWrite(from, 10*i, 10)
	}
	for name := range c.nodes {
		c.flush(name)
	}
	c.join(to, from)
	n := c.nodes[to].node
	for range fetchesAhead {
		n.fetches.slots <- struct{}{}
	}
	release = sync.OnceFunc(func() {
		for range fetchesAhead {
			<-n.fetches.slots
		}
	})
	c.t.Cleanup(release)
	if err := c.nodes[from].node.MoveShard(c.t.Context(), 0, from, to); err != nil {
		c.t.Fatal(err)
	}
	c.await("the install", func() error {
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Millisecond)
		defer cancel()
		o, err := n.replicas.Shard(0).Offer(ctx)
		if err == nil {
			return errors.Join(errors.New("it has not begun"), o.Release())
		}
		return nil
	})
	return release
}

// outdatedMap reads an earlier version of the map, and commits changes to the current one.
type outdatedMap struct {
	mover.Map
	read *placement.Map
}

func (m outdatedMap) Fresh(context.Context) (*placement.Map, error) { return m.read, nil }

// TestPlanBesideRemoval: a plan does not lead to a node that was removed while it was made.
func TestPlanBesideRemoval(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newQuartet(t, Options{}, 10)
		n := c.nodes["n2"].node
		m, err := n.clusterMap.Fresh(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := n.RemoveNode(t.Context(), "n4", false); err != nil {
			t.Fatal(err)
		}
		o := n.moverOptions()
		o.Map = outdatedMap{n.clusterMap, m}
		if err := mover.New(o).MoveShard(t.Context(), 1, "n1", "n4"); !errors.Is(err, ErrRefused) {
			t.Errorf("a plan with a move to a node that was removed: %v", err)
		}
	})
}
