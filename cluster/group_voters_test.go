package cluster

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// zoneMove returns a move of shard 0 within zone a of an "aabc" fleet.
func (c *fleet) zoneMove() (from, to string) {
	if c.first().clusterMap.Current().Shards[0].On("n1") {
		return "n1", "n2"
	}
	return "n2", "n1"
}

// checkBriefWindows checks that each configuration with four voters is followed by one with three or five in the
// very next entry, and returns their number. In the metadata group, other goroutines may append map changes in
// between, so there it must only be the next configuration and have the same term.
func (c *fleet) checkBriefWindows(group uint64) (windows int) {
	c.t.Helper()
	c.writeMore()
	require.NoError(c.t, c.first().PauseHealing(c.t.Context(), false))
	cs := c.commits.configurations(group)
	for i, x := range cs {
		if len(x.voters) == 4 {
			windows++
			require.Less(c.t, i+1, len(cs), "%s: %v", wire.GroupName(group), cs)
			next := cs[i+1]
			adjacent := next.index == x.index+1 || group == wire.MetaGroup && next.term == x.term
			require.True(c.t, adjacent && len(next.voters) != 4, "%s: %v", wire.GroupName(group), cs)
		}
	}
	return windows
}

// countVoterChanges is like checkBriefWindows, but also counts the changes that pass through two voters. A leaving
// voter is demoted first if it lags, as it can right after it has transferred its leadership.
func (c *fleet) countVoterChanges(group uint64) int {
	c.t.Helper()
	changes, cs := c.checkBriefWindows(group), c.commits.configurations(group)
	for i, x := range cs[:len(cs)-1] {
		if len(x.voters) == 2 && len(cs[i+1].voters) == 3 && cs[i+1].term == x.term {
			changes++
		}
	}
	return changes
}

// TestZoneFailsDuringMove stops all of zone a at the start of each phase of a move within that zone.
//
//tier:long
func TestZoneFailsDuringMove(t *testing.T) {
	t.Parallel()
	for _, phase := range []placement.Phase{placement.PhaseCatchingUp, placement.PhasePromoting, placement.PhaseHandover, placement.PhaseRemoving, placement.PhaseDeleting} {
		t.Run(string(phase), func(t *testing.T) {
			withFleet(t, "aabc", Options{}, func(t *testing.T, c *fleet) {
				reached := make(chan struct{})
				fail := sync.OnceFunc(func() {
					c.net.isolate("n1:1", true)
					c.net.isolate("n2:1", true)
					close(reached)
				})
				c.setOnPhase(func(_ *Node, x *placement.Move) {
					if x.Phase == phase {
						fail()
					}
				})
				from, to := c.zoneMove()
				c.beginMove(0, from, to)
				<-reached
				c.stop("n1")
				c.stop("n2")
				c.writeMore()
				c.net.isolate("n1:1", false)
				c.net.isolate("n2:1", false)
				c.restart("n1", "n2")
				c.checkReplicated()
				require.True(t, c.first().clusterMap.Current().Shards[0].On(to))
				// If the source has not returned when the move continues, it is demoted first, as in healing.
				windows, cs := c.checkBriefWindows(0), c.commits.configurations(0)
				demotedFirst := slices.ContainsFunc(cs, func(x configurationEntry) bool { return len(x.voters) == 2 && !slices.Contains(x.voters, from) })
				require.True(t, windows > 0 || demotedFirst, "%v", cs)
			}, oneShard)
		})
	}
}

// TestMoveWithinZoneWaitsForMembers: the destination gets no vote while the replica in another zone is down.
func TestMoveWithinZoneWaitsForMembers(t *testing.T) {
	t.Parallel()
	withFleet(t, "aabc", Options{}, func(t *testing.T, c *fleet) {
		from, to := c.zoneMove()
		c.stop("n4")
		c.beginMove(0, from, to)
		c.awaitMap("the reason", func(m *placement.Map) bool {
			return strings.Contains(m.Moves[0].Error, "the quorum would briefly depend on zone a while n4 is down")
		})
		v := c.view(from, 0)
		require.True(t, v.VotesOn(from) && !v.VotesOn(to), "%+v", v)
		c.start("n4")
		c.checkReplicated()
		require.True(t, c.view(from, 0).VotesOn(to))
	}, oneShard)
}

// TestHealingNeverHasFourVoters: a source that is down loses its vote first.
func TestHealingNeverHasFourVoters(t *testing.T) {
	t.Parallel()
	withFleet(t, "aabc", Options{HealAfter: time.Second}, func(t *testing.T, c *fleet) {
		from, _ := c.zoneMove()
		before := c.checkBriefWindows(0)
		c.stop(from)
		c.awaitMap("healing", func(m *placement.Map) bool { return m.Replicas(from) == 0 })
		c.checkReplicated()
		require.Equal(t, before, c.checkBriefWindows(0))
	}, oneShard)
}

// pauseAfterVoteChange starts a move within zone a, and pauses it when the destination has taken over the vote.
func (c *fleet) pauseAfterVoteChange() (from, to string) {
	var once sync.Once
	c.setOnPhase(func(n *Node, x *placement.Move) {
		if x.Phase == placement.PhaseRemoving {
			once.Do(func() { require.NoError(c.t, n.SetPlan(c.t.Context(), placement.PlanPaused)) })
		}
	})
	from, to = c.zoneMove()
	c.beginMove(0, from, to)
	c.awaitMap("the pause", func(m *placement.Map) bool { return m.Plan.State == placement.PlanPaused })
	return from, to
}

// TestCancelWhileMemberIsDown: a cancellation ends with the healthy one of source and destination.
func TestCancelWhileMemberIsDown(t *testing.T) {
	t.Parallel()
	for _, down := range []string{"other", "source", "destination"} {
		t.Run(down, func(t *testing.T) {
			withFleet(t, "aabc", Options{}, func(t *testing.T, c *fleet) {
				from, to := c.pauseAfterVoteChange()
				name := map[string]string{"other": "n4", "source": from, "destination": to}[down]
				c.stop(name)
				c.await("the cancellation", func() error { return c.first().SetPlan(t.Context(), placement.PlanCancelling) })
				m := c.awaitMap("the end of the plan", func(m *placement.Map) bool { return !m.Plan.Open() })
				require.ElementsMatch(t, []string{map[bool]string{true: from, false: to}[name == to], "n3", "n4"}, m.Shards[0].Replicas)
				c.start(name)
				c.checkReplicated()
			}, oneShard)
		})
	}
}

// TestMoveSkipsLaggingSuccessor: the source leads, and the first other voter is too far behind to take over.
func TestMoveSkipsLaggingSuccessor(t *testing.T) {
	t.Parallel()
	withFleet(t, "----", Options{}, func(_ *testing.T, c *fleet) {
		adjust, names := c.adjust, c.names()
		c.adjust = func(o *Options) { adjust(o); o.TrailingLogs = 1024 }
		for _, name := range names {
			c.stop(name)
		}
		c.restart(names...)
		c.settle()
		v := c.view("n1", 0)
		first := slices.IndexFunc(v.Servers, func(s wire.ServerView) bool { return s.Node != v.Leader })
		hang := make(chan struct{})
		defer close(hang)
		c.commits.holdApplies(v.Servers[first].Node, 0, hang)
		for range 2 * nearEntries {
			c.await("a write", func() error { return c.write(v.Leader, c.next.Add(3), 1) })
		}
		to := c.spareNodes(0)[0]
		c.beginMove(0, v.Leader, to)
		c.awaitMap("the move", func(m *placement.Map) bool { return m.Shards[0].On(to) && !m.Plan.Open() })
	}, oneShard)
}

// TestCancelReturnsVote cancels a move after the destination has taken over the vote.
func TestCancelReturnsVote(t *testing.T) {
	t.Parallel()
	withFleet(t, "aabc", Options{}, func(t *testing.T, c *fleet) {
		before := c.countVoterChanges(0)
		from, to := c.pauseAfterVoteChange()
		time.Sleep(2 * reconcileEvery)
		v := c.view(from, 0)
		require.True(t, v.VotesOn(to) && !v.VotesOn(from), "%+v", v)
		require.NoError(t, c.nodes[from].node.Ready())
		require.NoError(t, c.first().SetPlan(t.Context(), placement.PlanCancelling))
		c.checkReplicated()
		require.True(t, c.view(from, 0).VotesOn(from))
		require.Equal(t, before+2, c.countVoterChanges(0))
	}, oneShard)
}

// TestMetadataVotersChangeInPairs replaces a voter of the metadata group, and then adds two.
func TestMetadataVotersChangeInPairs(t *testing.T) {
	t.Parallel()
	withFleet(t, "abca", Options{}, func(t *testing.T, c *fleet) {
		c.await("the drain", func() error { _, err := c.first().DrainNode(t.Context(), "n1", ""); return err })
		c.awaitStatus("another voter", func(s *Status) bool {
			return !s.Plan.Open() && !slices.Contains(c.first().leaders.Voters(wire.MetaGroup), "n1")
		})
		c.zones["n5"], c.zones["n6"] = "b", "c"
		c.join("n5", "n2")
		c.join("n6", "n2")
		c.awaitStatus("five voters", func(*Status) bool { return c.voterZones() == "abbcc" })
		require.Equal(t, 2, c.countVoterChanges(wire.MetaGroup), "%v", c.commits.configurations(wire.MetaGroup))
	}, oneShard)
}

// A leadership transfer between the two changes would leave the group with four voters until the request is repeated.
func TestTransferWaitsForBothVoterChanges(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		g := c.nodes[c.first().leaders.localName(wire.MetaGroup)].node.groups.meta()
		followers := slices.DeleteFunc(g.voters(), func(s raft.Server) bool { return s.ID == g.node.raftID })
		require.Len(t, followers, 4)

		// The first change cannot be committed while the disks of the followers hang.
		hang := make(chan struct{})
		release := sync.OnceFunc(func() { close(hang) })
		defer release()
		for _, s := range followers {
			c.nodes[string(s.Address)].hang.Store(&hang)
		}
		changed := make(chan error, 1)
		change := &wire.GroupChange{Voters: []raft.ServerID{g.node.raftID, followers[0].ID, followers[1].ID}}
		go func() { changed <- g.changeVoters(t.Context(), change) }()
		require.Eventually(t, func() bool { return len(g.voters()) == 4 }, time.Second, time.Millisecond)

		// The transfer fails if the balancer's precedes it, so the test checks the term instead.
		term := g.raft.CurrentTerm()
		var transfers sync.WaitGroup
		transfers.Go(func() { _ = g.transfer(followers[0]) })
		synctest.Wait()
		release()
		transfers.Wait()

		require.NoError(t, <-changed)
		require.Eventually(t, func() bool { return g.raft.CurrentTerm() > term }, time.Second, time.Millisecond)
	}, oneShard)
}

func TestJoinWithoutTopologyDoesNotInheritZone(t *testing.T) {
	t.Parallel()
	withFleet(t, "abca", Options{}, func(t *testing.T, c *fleet) {
		name := c.spareNodes(0)[0]
		c.stop(name)
		c.await("the removal", func() error { return c.first().RemoveNode(t.Context(), name, true) })
		c.awaitMap("the removal", func(m *placement.Map) bool { return m.Nodes[name].State == placement.StateRemoved })
		c.await("the join", func() error {
			_, err := c.first().answerEnter(t.Context(), []byte(`{"name": "`+name+`", "incarnation": "1", "address": "new:1", "shards": 1, "protocol": 3, "level": 12}`))
			return err
		})
		m := c.awaitMap("the new member", func(m *placement.Map) bool { return m.Nodes[name].Incarnation == "1" })
		require.Empty(t, m.Topology[name].Zone)
	}, oneShard)
}

// TestJoinRecordsZone admits a node that never starts, and so cannot record its zone afterwards.
func TestJoinRecordsZone(t *testing.T) {
	t.Parallel()
	withFleet(t, "abca", Options{}, func(t *testing.T, c *fleet) {
		c.await("the join", func() error {
			_, err := c.first().answerEnter(t.Context(), []byte(`{"name": "n5", "incarnation": "1", "address": "n5:1", "shards": 1, "protocol": 3, "level": 12, "topology": {"zone": "b"}}`))
			return err
		})
		m := c.awaitMap("the new member", func(m *placement.Map) bool { return m.Nodes["n5"].Rev != 0 })
		require.Equal(t, "b", m.Zone("n5"))
	}, oneShard)
}

// TestStatusNamesDownZone: a quorum that returns with a zone is not reported as lost.
func TestStatusNamesDownZone(t *testing.T) {
	t.Parallel()
	withFleet(t, "aabc", Options{}, func(t *testing.T, c *fleet) {
		_, to := c.zoneMove()
		c.moveShard(0, "", to)
		c.stop("n1")
		c.stop("n2")
		c.awaitStatus("zone a", func(s *Status) bool { return s.Groups[0].LacksQuorum() && s.DownZone == "a" })
		c.stop("n4")
		c.awaitStatus("two zones", func(s *Status) bool { return s.Groups[0].LacksQuorum() && s.DownZone == "" })
		c.restart("n1", "n2", "n4")
		c.awaitStatus("no zone", func(s *Status) bool { return !s.Groups[0].LacksQuorum() && s.DownZone == "" })
	}, oneShard)
}

// TestStatusOfReplacedDirectories: two members of a shard return under their names with empty directories.
func TestStatusOfReplacedDirectories(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		c.sameHashes()
		replicas := c.first().clusterMap.Current().Shards[0].Replicas
		for _, name := range replicas[1:] {
			c.stop(name)
			c.disks.mu.by[name] = nil
		}
		for _, name := range replicas[1:] {
			c.join(name, replicas[0])
			c.awaitReplica(name, 0)
		}
		time.Sleep(time.Second)
		for name, m := range c.nodes {
			s := m.node.Status(t.Context())
			require.True(t, s.Groups[0].LacksQuorum(), "%s: %+v", name, s.Groups[0])
			require.Equal(t, []int{0}, s.UnderReplicated)
			for _, x := range s.Groups[0].Members {
				require.Equal(t, x.Address != replicas[0], strings.Contains(x.Note, "different data directory"), "%+v", x)
			}
		}
		c.recoverQuorum(replicas[0])
		c.checkReplicated()
	}, oneShard)
}
