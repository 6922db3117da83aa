package cluster

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/wal"
)

// beginMove starts a move of a shard.
func (c *fleet) beginMove(shard int, from, to string) {
	c.t.Helper()
	c.await("the start of the move", func() error { return c.first().MoveShard(c.t.Context(), shard, from, to) })
}

// beginMoveAndStop starts a move, and stops its destination before that has learned of it.
func (c *fleet) beginMoveAndStop(shard int, from, to string) {
	c.t.Helper()
	c.stop(to) // Another node then coordinates the move, which waits for the destination to report its capacity.
	c.beginMove(shard, from, to)
	reported := make(chan struct{})
	isolate := sync.OnceFunc(func() {
		c.net.isolate(to+":1", true)
		close(reported)
	})
	c.setOnPhase(func(*Node, *placement.Move) { isolate() })
	c.restart(to)
	<-reported
	c.stop(to)
	c.net.isolate(to+":1", false)
	c.awaitMap("the learner", func(m *placement.Map) bool { return m.Shards[shard].Learner == to })
}

// moveShard moves a shard, and waits until the plan has ended.
func (c *fleet) moveShard(shard int, from, to string) {
	c.t.Helper()
	c.beginMove(shard, from, to)
	c.awaitMap("the end of the move", func(m *placement.Map) bool { return !m.Plan.Open() })
}

// spareNodes returns the members without a replica of a shard.
func (c *fleet) spareNodes(shard int) []string {
	m := c.first().clusterMap.Current()
	return slices.DeleteFunc(m.Members(placement.StateMember), m.Shards[shard].On)
}

func (c *fleet) awaitReplica(name string, shard uint64) {
	c.t.Helper()
	c.await("a replica on "+name, func() error {
		if c.nodes[name].node.groups.get(shard) == nil {
			return wire.ErrNoReplica
		}
		return nil
	})
}

// TestRecreatedReplicaAbstains moves a replica away from b and back, while x misses both moves. The empty
// replica on b must not elect x, which lacks acknowledged writes.
//
//tier:long
func TestRecreatedReplicaAbstains(t *testing.T) {
	t.Parallel()
	for shard, name := range []string{"original shard", "shard from a split"} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
				if shard > 0 {
					c.requestSplit(2)
					c.awaitShards(2)
					c.checkReplicated()
				}
				replicas := c.first().clusterMap.Current().Shards[shard].Replicas
				x := replicas[0]
				b := replicas[1]
				k := replicas[2]
				d := c.spareNodes(shard)[0]
				c.stop(x)
				c.moveShard(shard, b, d)
				c.writeMore()
				c.beginMoveAndStop(shard, k, b)
				c.stop(k)
				c.stop(d)
				c.restart(x, b)
				c.awaitReplica(b, uint64(shard))
				time.Sleep(5 * time.Second)
				require.False(t, c.nodes[x].node.Leads(shard), "the outdated replica was elected")
				s := c.nodes[b].node.Status(t.Context())
				require.True(t, s.Groups[shard].LacksQuorum(), "%+v", s.Groups[shard])
				p, err := c.nodes[x].node.PlanRecovery(t.Context())
				require.NoError(t, err)
				require.True(t, slices.ContainsFunc(p.Groups, func(g RecoveredGroup) bool { return g.Group == wire.GroupName(uint64(shard)) }), "%+v", p)
				c.restart(k, d)
				c.checkReplicated()
			}, oneShard)
		})
	}
}

// TestLateVoteRequest delivers the permission to vote to a replica that has no entries yet.
func TestLateVoteRequest(t *testing.T) {
	t.Parallel()
	withFleet(t, "----", Options{}, func(t *testing.T, c *fleet) {
		to := c.spareNodes(0)[0]
		n := c.nodes[to].node
		for _, name := range peers.Without(c.names(), to) {
			c.stop(name)
		}
		require.NoError(t, n.reconciler.beginLearning(0))
		require.Error(t, n.reconciler.allowVote(t.Context(), 0))
		require.True(t, n.storage.abstains(0))
	}, oneShard)
}

// TestNoVoteBeforeCatchingUp delivers the permission to vote to a member that is still fetching its blocks.
func TestNoVoteBeforeCatchingUp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{TrailingLogs: 1})
		release := c.holdInstall("n4", "n1")
		n := c.nodes["n4"].node
		require.ErrorContains(t, n.reconciler.allowVote(t.Context(), 0), "has not applied entry")
		require.True(t, n.storage.abstains(0))
		release()
		c.planEnds(placement.PlanDone)
		require.False(t, n.storage.abstains(0))
	})
}

// TestOutdatedVoterElectsNewVoter: x has missed the move that made d a voter, but the two are a quorum.
func TestOutdatedVoterElectsNewVoter(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(_ *testing.T, c *fleet) {
		replicas := c.first().clusterMap.Current().Shards[0].Replicas
		x, b, k, d := replicas[0], replicas[1], replicas[2], c.spareNodes(0)[0]
		c.stop(x)
		c.moveShard(0, b, d)
		c.writeMore()
		c.stop(k)
		time.Sleep(time.Second) // d is not a leader
		c.start(x)
		c.writeMore()
		c.start(k)
		c.checkReplicated()
	}, oneShard)
}

// TestOldSoleVoterDoesNotLead disconnects a new replica whose log ends with an old configuration, in which its
// node was the only voter. It must neither elect itself nor keep raising the term.
func TestOldSoleVoterDoesNotLead(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		replicas := c.first().clusterMap.Current().Shards[0].Replicas
		b, d := replicas[0], c.spareNodes(0)[0]
		c.moveShard(0, replicas[1], "")
		c.moveShard(0, replicas[2], "")
		c.writeMore()
		alone, _ := c.nodes[b].node.groups.get(0).members()
		c.moveShard(0, b, d)
		c.writeMore()

		n := c.nodes[b].node
		c.net.isolate(c.peers[b], true)
		require.NoError(t, n.identity.addGroup(0, learner))
		require.NoError(t, n.replicas.Log().Append([]wal.Entry{{Index: 1, Term: 1, Type: uint8(raft.LogConfiguration), Data: alone.Data}}))
		require.NoError(t, n.runner.startGroup(0, nil, true))
		g := n.groups.get(0)
		require.Len(t, g.voters(), 1)
		require.True(t, g.votes(n.raftID))
		time.Sleep(2 * time.Second)
		term := g.raft.CurrentTerm()
		time.Sleep(5 * time.Second)
		require.False(t, g.leads())
		require.Equal(t, term, g.raft.CurrentTerm())

		c.await("the move back", func() error { return c.nodes[d].node.MoveShard(t.Context(), 0, "", b) })
		c.net.isolate(c.peers[b], false)
		c.awaitMap("the end of the move", func(m *placement.Map) bool { return m.Shards[0].On(b) && !m.Plan.Open() })
		c.rebalance()
	}, oneShard)
}

// TestFloorOutlivesDiscardedLog runs the periodic removal of floors while a replica is being emptied.
func TestFloorOutlivesDiscardedLog(t *testing.T) {
	t.Parallel()
	withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
		n := c.first()
		c.net.isolate(c.peers[n.name], true)
		g := n.groups.get(0)
		require.NoError(t, n.runner.restartGroup(0, func() error {
			end, err := tailOf(n.replicas.Log(), 0, g.machine, nil, 0)
			err = errors.Join(err, n.identity.change(func(s *self) { s.Floors = map[uint64]raftlog.Position{0: end.end} }))
			time.Sleep(3 * balanceEvery)
			if len(n.identity.get().Floors) == 0 {
				return fmt.Errorf("the floor at %+v was removed before the log was discarded", end.end)
			}
			return errors.Join(err, n.storage.emptyReplica(g, end.end))
		}))
		c.net.isolate(c.peers[n.name], false)
		c.checkReplicated()
	}, oneShard)
}
