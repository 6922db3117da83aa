package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/mover"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
)

// TestZoneFailure bootstraps with all initial metadata voters in two zones. The cluster must spread voters and
// replicas without an operator, survive the loss of a zone, and not try to heal it.
//
//tier:long
func TestZoneFailure(t *testing.T) {
	t.Parallel()
	withFleet(t, "aaabbcc", Options{HealAfter: time.Second}, func(t *testing.T, c *fleet) {
		c.awaitStatus("no warnings", func(s *Status) bool { return len(s.ZoneWarnings) == 0 && len(c.voterZones()) == 5 })
		m := c.first().clusterMap.Current()
		for _, name := range c.names() {
			n := c.nodes[name].node
			p := n.reads.NewRead(Wanted{})
			_, remote := n.locateShards(n.replicas.Len())
			c.await("reads within the zone", func() error {
				byNode, orphans := p.Assign(remote)
				for from := range byNode {
					if c.zones[from] != c.zones[name] || len(orphans) > 0 {
						return fmt.Errorf("%s reads from %v", name, byNode)
					}
				}
				return nil
			})
		}
		for _, name := range []string{"n1", "n2", "n3"} {
			c.stop(name)
		}
		c.writeMore()
		c.awaitHealing("all of zone a is down")
		c.checkAll()
		if plan := c.first().clusterMap.Current().Plan; plan.ID != m.Plan.ID || plan.Why != mover.WhyInitial {
			t.Errorf("plan %+v", plan)
		}
	})
}

//tier:long
func TestHealing(t *testing.T) {
	t.Parallel()
	withFleet(t, "------", Options{HealAfter: time.Second, HealRate: 1 << 20}, func(t *testing.T, c *fleet) {
		initial := c.first().clusterMap.Current()
		unchanged := func(when string) {
			t.Helper()
			time.Sleep(mover.SurveyEvery + mover.CoordinateEvery)
			if plan := c.first().clusterMap.Current().Plan; plan.ID != initial.Plan.ID {
				t.Fatalf("%s: plan %+v", when, plan)
			}
		}
		held := c.first().clusterMap.Current().Replicas("n5")
		c.stop("n5")
		c.awaitHealing("the replicas on n5 will be rebuilt on other nodes in")
		if got := c.gauge("strandline_cluster_shards_under_replicated"); got != float64(5*held) {
			t.Errorf("five nodes report %v under-replicated shards in total, want %d each", got, held)
		}
		if err := c.first().PauseHealing(t.Context(), true); err != nil {
			t.Fatal(err)
		}
		unchanged("healing is paused")
		c.awaitHealing("on n5 are not being rebuilt because healing is paused")

		resumeWith := func(spare int64) {
			c.await("pausing", func() error { return c.first().PauseHealing(t.Context(), true) })
			for name := range c.nodes {
				c.memDisk(name).SetFree(uint64(1<<20 + spare))
			}
			c.await("the disk checks", func() error {
				if slices.ContainsFunc(c.names(), func(name string) bool { return c.nodes[name].node.replicas.Disk().SpareBytes != spare }) {
					return wire.ErrBehind
				}
				return nil
			})
			c.await("resuming", func() error { return c.first().PauseHealing(t.Context(), false) })
		}
		resumeWith(0)
		c.awaitHealing("no other node can receive them")
		resumeWith(1 << 40)
		m := c.awaitMap("healing", func(m *placement.Map) bool { return m.Replicas("n5") == 0 && !m.Plan.Open() })
		if len(m.Moves) != held {
			t.Errorf("%d moves for %d replicas", len(m.Moves), held)
		}
		c.checkReplicated()
		c.await("another metadata voter", func() error {
			if voters := c.first().leaders.Voters(wire.MetaGroup); len(voters) != 5 || slices.Contains(voters, "n5") {
				return fmt.Errorf("%v", voters)
			}
			return nil
		})
		c.checkVacantMember("n5")
		c.start("n5")
		c.await("the outdated replicas are deleted", func() error { return c.hostsOnly("n5") })
		c.checkAll()
	})
}

// TestHealingWithoutQuorum stops two nodes of one copyset and has the other shards healed.
//
//tier:long
func TestHealingWithoutQuorum(t *testing.T) {
	t.Parallel()
	withFleet(t, "------", Options{HealAfter: time.Second}, func(t *testing.T, c *fleet) {
		m := c.first().clusterMap.Current()
		lost := m.Shards[0].Replicas[:2]
		blocked := withoutQuorum(m, lost...)
		require.Len(t, blocked, fleetShards/2, "a new cluster has two copysets")
		moved := 0
		for shard := range m.Shards { // each of the two nodes gets a replica of a shard of the other set
			if !slices.Contains(blocked, shard) && moved < len(lost) {
				require.NoError(t, c.first().MoveShard(t.Context(), shard, m.Shards[shard].Replicas[0], lost[moved]))
				c.planEnds(placement.PlanDone)
				moved++
			}
		}
		c.stop(lost[0])
		c.stop(lost[1])
		c.awaitMap("healing", func(m *placement.Map) bool {
			return m.Replicas(lost[0]) == len(blocked) && m.Replicas(lost[1]) == len(blocked) && !m.Plan.Open()
		})
		c.awaitStatus("the other shards", func(s *Status) bool { return slices.Equal(s.UnderReplicated, blocked) })
		c.awaitHealing("their shards have no quorum")
		c.start(lost[0])
		c.awaitMap("healing of the remaining shards", func(m *placement.Map) bool { return m.Replicas(lost[1]) == 0 && !m.Plan.Open() })
		c.checkReplicated()
	})
}

// checkVacantMember checks that a healed node does not block garbage collection, and that the operations that it
// does block name the remedy.
func (c *fleet) checkVacantMember(name string) {
	c.t.Helper()
	n, ctx, remedy := c.first(), c.t.Context(), "run `strandline cluster remove "+name+"`"
	c.awaitHealing(remedy)
	if uses, err := n.Peers().ObjectUses(ctx); err != nil || len(uses) != 3*fleetShards {
		c.t.Errorf("%d replicas reported their objects; error: %v", len(uses), err)
	}
	if _, err := n.Rebalance(ctx, "", "test"); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), remedy) {
		c.t.Errorf("rebalance: got error %v", err)
	}
	if err := n.whyNotLevel(name, engine.LevelNewest); err == nil || !strings.Contains(err.Error(), remedy) {
		c.t.Errorf("feature level: got error %v", err)
	}
}

// TestNodeReturnsDuringHealing checks that the node keeps the replicas that have not moved yet.
//
//tier:long
func TestNodeReturnsDuringHealing(t *testing.T) {
	t.Parallel()
	withFleet(t, "----", Options{HealAfter: time.Second}, func(t *testing.T, c *fleet) {
		held, release := c.first().clusterMap.Current().Replicas("n4"), make(chan struct{})
		c.setOnPhase(func(n *Node, x *placement.Move) {
			if x.Phase == placement.PhaseVerifying {
				select {
				case <-release:
				case <-n.ctx.Done():
				}
			}
		})
		c.stop("n4")
		c.awaitMap("healing", func(m *placement.Map) bool { return m.Plan.Open() })
		c.start("n4")
		c.awaitMap("the cancellation", func(m *placement.Map) bool { return m.Plan.State == placement.PlanCancelling })
		close(release)
		c.planEnds(placement.PlanCancelled)
		c.checkReplicated()
		if got := c.first().clusterMap.Current().Replicas("n4"); got != held {
			t.Errorf("n4 has %d replicas, want %d", got, held)
		}
	})
}

// TestAutoAdd also checks that moves to different nodes overlap, and that a node receives one copy at a time.
//
//tier:long
func TestAutoAdd(t *testing.T) {
	t.Parallel()
	withFleet(t, "abc", Options{AutoAdd: true}, func(t *testing.T, c *fleet) {
		var mu sync.Mutex
		most := 0
		c.setOnPhase(func(n *Node, _ *placement.Move) {
			receiving := map[string]bool{}
			for _, x := range n.clusterMap.Current().Moves {
				if x.Phase == placement.PhaseAdding || x.Phase == placement.PhaseCatchingUp {
					if receiving[x.To] {
						t.Errorf("%s receives two replicas concurrently", x.To)
					}
					receiving[x.To] = true
				}
			}
			mu.Lock()
			defer mu.Unlock()
			most = max(most, len(receiving))
		})
		if err := c.first().PauseHealing(t.Context(), true); err != nil {
			t.Fatal(err)
		}
		c.zones["n4"], c.zones["n5"], c.opts.Weight = "a", "b", 300
		c.join("n4", "n1")
		c.opts.Weight = 0
		c.join("n5", "n1")
		c.await("resuming", func() error { return c.first().PauseHealing(t.Context(), false) })
		m := c.awaitMap("the rebalance", func(m *placement.Map) bool { return m.Plan != nil && !m.Plan.Open() })
		var got []int
		for _, name := range c.names() {
			got = append(got, m.Replicas(name))
		}
		mu.Lock()
		if want := []int{2, 4, 8, 6, 4}; !slices.Equal(got, want) || len(m.Moves) != 10 || most != 2 {
			t.Errorf("replicas %v, want %v; %d moves, at most %d concurrently", got, want, len(m.Moves), most)
		}
		mu.Unlock()
		c.checkReplicated()
	})
}

// TestBlockedMoves removes two of five nodes by force. The shards that still have a quorum must be
// re-replicated, and the rest of the plan can be cancelled.
//
//tier:long
func TestBlockedMoves(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		before := c.first().clusterMap.Current()
		lost := before.Shards[0].Replicas[:2]
		blocked := withoutQuorum(before, lost...)
		if len(blocked) == 0 || len(blocked) == fleetShards {
			t.Fatalf("shards without a quorum: %v", blocked)
		}
		c.stop(lost[0])
		c.stop(lost[1])
		for _, name := range lost {
			c.await("the removal", func() error { return c.first().RemoveNode(t.Context(), name, true) })
		}
		c.await("replicas_incomplete", func() error {
			if got, want := c.gauge("strandline_cluster_replicas_incomplete"), before.Replicas(lost[0])+before.Replicas(lost[1]); got != float64(want) {
				return fmt.Errorf("got %v, want %d", got, want)
			}
			return nil
		})
		if _, err := c.first().Rebalance(t.Context(), "", "test"); err != nil {
			t.Fatal(err)
		}
		c.awaitStatus("the other shards", func(s *Status) bool { return slices.Equal(s.UnderReplicated, blocked) })
		c.await("the cancellation", func() error { return c.first().SetPlan(t.Context(), placement.PlanCancelling) })
		c.planEnds(placement.PlanCancelled)
	})
}

// TestRemovedNodeDoesNotServeItsReplicas restarts a node that was removed while it was down.
func TestRemovedNodeDoesNotServeItsReplicas(t *testing.T) {
	t.Parallel()
	withFleet(t, "----", Options{}, func(t *testing.T, c *fleet) {
		c.stop("n4")
		c.await("the removal", func() error { return c.first().RemoveNode(t.Context(), "n4", true) })
		c.await("the members", func() error { return c.members("n1") })
		c.start("n4")
		n := c.nodes["n4"].node
		if err := n.AwaitRemoval(t.Context()); err != nil {
			t.Fatal(err)
		}
		if here, _ := n.locateShards(n.replicas.Len()); len(here) > 0 || n.Ready() == nil {
			t.Errorf("it serves shards %v; ready: %v", here, n.Ready())
		}
		require.EqualError(t, n.Ready(), "this node was removed from the cluster")
		require.NoError(t, n.Retire(t.Context()))
		c.stop("n4")
		_, err := c.open("n4")
		require.ErrorIs(t, err, ErrIdentity)
		require.ErrorContains(t, err, "was removed by")
	})
}

// A removed node must not exit while the quorum of the metadata group still depends on it.
func TestRemovedLeadersRetire(t *testing.T) {
	t.Parallel()
	withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
		for len(c.nodes) > 1 {
			leader, err := c.first().leaders.find(t.Context(), wire.MetaGroup)
			require.NoError(t, err)
			n := c.nodes[leader.name].node
			_, err = n.DrainNode(t.Context(), n.name, "")
			require.NoError(t, err)
			c.await("the removal", func() error { return n.RemoveNode(t.Context(), n.name, false) })
			require.NoError(t, n.AwaitRemoval(t.Context()))
			require.NoError(t, n.Retire(t.Context()))
			c.stop(n.name)
			c.awaitMap("the end of the plan", func(m *placement.Map) bool { return !m.Plan.Open() })
			c.writeMore()
		}
	})
}

// Every node reports the shard that blocks a split, not only the one with the surviving replica.
func TestStatusWithoutQuorum(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		for _, name := range c.first().clusterMap.Current().Shards[0].Replicas[:2] {
			c.stop(name)
		}
		c.requestSplit(2 * fleetShards)
		for _, m := range c.nodes {
			c.await("the reason", func() error {
				if s := m.node.Status(t.Context()); !strings.Contains(s.Split.Error, "shard 0 has no leader, because it has no quorum") || s.Groups[len(s.Groups)-1].LacksQuorum() {
					return fmt.Errorf("%+v, %+v", s.Split, s.Groups)
				}
				return nil
			})
		}
	})
}

func TestStatusForgetsRemovedNode(t *testing.T) {
	t.Parallel()
	withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
		c.join("n4", "n1")
		c.await("n4", c.nodes["n4"].node.Ready)
		c.stop("n4")
		c.awaitHealing("still a member")
		require.NoError(t, c.first().RemoveNode(t.Context(), "n4", false))
		time.Sleep(mover.CoordinateEvery)
		require.Empty(t, c.first().Status(t.Context()).Healing)
	})
}

func TestFullDiskReadiness(t *testing.T) {
	t.Parallel()
	withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
		c.memDisk("n1").SetFree(900 << 10)
		c.await("not ready", func() error {
			if err := c.first().Ready(); err == nil || !strings.Contains(err.Error(), "below min-free-bytes") {
				return errors.Join(wire.ErrBehind, err)
			}
			return c.nodes["n2"].node.Ready()
		})
		nodes := c.nodes["n2"].node.Status(t.Context()).Nodes
		require.Equal(t, []bool{true, false}, []bool{nodes[0].DiskFull, nodes[1].DiskFull})
		c.memDisk("n2").SetFree(900 << 10)
		c.memDisk("n3").SetFree(900 << 10)
		c.await("ready when all disks are full", c.first().Ready)
	})
}

// The heal rate also applies to the Raft log. The blocks of this test fit into the limiter's burst.
//
//tier:long
func TestHealRateLimitsLogReplay(t *testing.T) {
	t.Parallel()
	withFleet(t, "----", Options{HealAfter: time.Second, HealRate: 1}, func(t *testing.T, c *fleet) {
		c.writeMore()
		c.stop("n4")
		c.awaitMap("healing", func(m *placement.Map) bool { _, ok := mover.HealingNode(m); return ok })
		time.Sleep(10 * time.Second)
		require.True(t, c.first().clusterMap.Current().Plan.Open())
		c.writeMore()
	})
}

func TestLeadersWaitForMoves(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var a moveActivity
		m := &placement.Map{Plan: &placement.Plan{State: placement.PlanRunning}, Moves: []placement.Move{{Rev: 1}}}
		require.True(t, a.recent(m))
		time.Sleep(balanceDelay)
		m.Moves[0] = placement.Move{Rev: 2, Error: "no quorum"}
		require.False(t, a.recent(m), "a blocked plan")
		m.Moves[0] = placement.Move{Rev: 3}
		require.True(t, a.recent(m))
		m.Plan.State = placement.PlanDone
		require.False(t, a.recent(m))
	})
}
