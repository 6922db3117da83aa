package cluster

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// TestChangeOfMembersSeen: a change that was meant for members that are others by now is
// refused.
func TestChangeOfMembersSeen(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		lead, follower := c.leaderOf(0)
		leader, n := c.nodes[lead].node, c.nodes[follower].node
		v, err := leader.membership.View(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		if v.Index == 0 {
			t.Fatal("the leader does not say at which entry the members are those")
		}
		if err := leader.membership.Change(t.Context(), 0, demotion(v, n.raftID)); err != nil {
			t.Fatal(err)
		}
		if err := leader.membership.Change(t.Context(), 0, &wire.GroupChange{Remove: n.raftID, Prev: v.Index}); err == nil {
			t.Error("a change was made that was meant for members of before")
		}
	})
}

// TestMembersTellCommitted: a leader tells of no change of its members that is in its log alone:
// who is to go would delete what it holds, and be a member still if the next leader overrules that.
func TestMembersTellCommitted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		lead, follower := c.leaderOf(0)
		leader, gone := c.nodes[lead].node, c.nodes[follower].node
		disk := make(chan struct{})
		for _, m := range c.nodes {
			if m.node != leader {
				m.hang.Store(&disk)
			}
		}
		changed := make(chan error, 1)
		go func() { changed <- leader.membership.Change(t.Context(), 0, &wire.GroupChange{Remove: gone.raftID}) }()
		c.await("the change in the leader's log", func() error {
			for _, x := range leader.groups.get(0).store.History.Configurations() {
				if !slices.ContainsFunc(x.Servers(), func(s raft.Server) bool { return s.ID == gone.raftID }) {
					return nil
				}
			}
			return errors.New("not yet")
		})
		v, err := gone.membership.View(t.Context(), 0)
		if err == nil && v.Find(gone.raftID) == nil {
			t.Error("the leader tells of a change that no other log has")
		}
		for _, m := range c.nodes {
			m.hang.Store(nil)
		}
		close(disk)
		<-changed // it has failed if there is another leader by now, and is asked for again
		c.await("the change", func() error {
			v, err := gone.membership.View(t.Context(), 0)
			if err == nil && v.Find(gone.raftID) != nil {
				err = errors.Join(wire.ErrBehind, gone.membership.Change(t.Context(), 0, &wire.GroupChange{Remove: gone.raftID}))
			}
			return err
		})
	})
}

// TestRemovedByMistake: a replica that was taken out of its group although it is to lie where it
// lies gets its vote back.
func TestRemovedByMistake(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		for _, id := range []uint64{0, wire.MetaGroup} {
			var n *Node
			c.await("the removal from "+wire.GroupName(id), func() error {
				lead, follower := c.leaderOf(id)
				n = c.nodes[follower].node
				if _, err := n.clusterMap.Fresh(t.Context()); err != nil {
					return err
				}
				return c.nodes[lead].node.membership.Change(t.Context(), id, &wire.GroupChange{Remove: n.raftID})
			})
			c.await("the vote in "+wire.GroupName(id), func() error {
				v, err := n.membership.View(t.Context(), id)
				if err == nil && !v.Votes(n.raftID) {
					g := n.groups.get(id)
					err = fmt.Errorf("%s is a %v with leader %q, and the group is %+v", n.name, g.raft.State(), g.leader(), v)
				}
				return err
			})
		}
		c.mustWrite("n1", 100, 10)
		c.checkAll()
		c.sameHashes()
	})
}

// TestTwoRemovedByMistake removes two nodes from the metadata group. Each must find the leader, although the other
// cannot answer and comes first in the list of nodes.
func TestTwoRemovedByMistake(t *testing.T) {
	t.Parallel()
	withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
		id, n := wire.MetaGroup, c.nodes["n3"].node
		c.await("n3 as the only member", func() error {
			v, err := n.membership.View(t.Context(), id)
			if err != nil || len(v.Servers) == 1 {
				return err
			}
			change := wire.GroupChange{Transfer: "n3"}
			if v.Leader == "n3" {
				change = wire.GroupChange{Remove: v.Servers[0].ID}
			}
			return errors.Join(wire.ErrBehind, n.membership.Change(t.Context(), id, &change))
		})
		c.await("three voters", func() error {
			if voters := n.leaders.Voters(id); len(voters) != 3 {
				return fmt.Errorf("the voters are %v", voters)
			}
			return nil
		})
	})
}

// TestRemovalOverruled: a move does not end while its source is a member, also when it has left
// before.
func TestRemovalOverruled(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newQuartet(t, Options{}, 10)
		from := c.nodes["n1"].node.raftID
		var once sync.Once
		c.setOnPhase(func(n *Node, m *placement.Move) {
			if m.Phase == placement.PhaseDeleting {
				once.Do(func() {
					if err := n.membership.Change(n.ctx, 1, &wire.GroupChange{Add: from}); err != nil {
						t.Error(err)
					}
				})
			}
		})
		if err := c.nodes["n2"].node.MoveShard(t.Context(), 1, "n1", "n4"); err != nil {
			t.Fatal(err)
		}
		c.planEnds(placement.PlanDone)
		c.await("members", func() error {
			v, err := c.nodes["n2"].node.membership.View(t.Context(), 1)
			if err == nil && v.Find(from) != nil {
				t.Fatalf("the move is done, and its source is a member: %+v", v.Servers)
			}
			return err
		})
		c.checkAll()
		c.sameHashes()
	})
}

// TestRemovedStaysOut: a node that was removed while it follows the metadata without a vote does
// not take itself in again.
func TestRemovedStaysOut(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newQuartet(t, Options{}, 10)
		n4 := c.nodes["n4"].node
		c.await("the fourth node", n4.Ready)
		n := c.nodes["n1"].node
		if err := n.RemoveNode(t.Context(), "n4", false); err != nil {
			t.Fatal(err)
		}
		c.await("word of the removal", func() error {
			v, err := n.membership.View(t.Context(), wire.MetaGroup)
			if err == nil && (v.Find(n4.raftID) != nil || !n4.registrar.wasRemoved() || n4.groups.meta().has(n4.raftID)) {
				err = errors.New("none")
			}
			return err
		})
		n4.reconciler.reconcile()
		v, err := n.membership.View(t.Context(), wire.MetaGroup)
		if err != nil {
			t.Fatal(err)
		}
		if v.Find(n4.raftID) != nil {
			t.Error("a removed node has had itself taken in again")
		}
	})
}

// demotion returns the change that takes the vote of one member.
func demotion(v *wire.GroupView, id raft.ServerID) *wire.GroupChange {
	c := &wire.GroupChange{Prev: v.Index}
	for _, s := range v.Servers {
		if s.Voter && s.ID != id {
			c.Voters = append(c.Voters, s.ID)
		}
	}
	return c
}
