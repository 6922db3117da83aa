package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// TestReadyVotes: a node is not ready while it lacks a vote that it should have, however good
// its data is.
func TestReadyVotes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		n := c.nodes["n3"].node
		for _, id := range []uint64{1, wire.MetaGroup} {
			c.await("readiness", n.Ready)
			c.await("the end of the vote", func() error {
				v, err := n.membership.View(t.Context(), id)
				if err != nil {
					return err
				}
				if v.Leader == n.name {
					return errors.Join(wire.ErrBehind, n.membership.Change(t.Context(), id, &wire.GroupChange{Transfer: "*"}))
				}
				return n.membership.Change(t.Context(), id, demotion(v, n.raftID))
			})
			c.await("the vote", func() error {
				before, err := n.voting(id), n.Ready()
				if err == nil && !before && !n.voting(id) {
					t.Fatalf("ready without a vote of %s", wire.GroupName(id))
				}
				if !before {
					return errors.New("none yet")
				}
				return err
			})
		}
	})
}

// TestFourthNode: a node enters, holds nothing, serves all; gets a shard by a move, and
// the one that gave it away has nothing left of it and serves it as well.
func TestFourthNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 50)
		c.flush("n1")
		c.mustWrite("n2", 50, 10)
		c.join("n4", "n2")
		if near, _ := c.nodes["n4"].node.locateShards(c.nodes["n4"].node.replicas.Len()); len(near) > 0 {
			t.Fatalf("the new node holds %v", near)
		}
		c.mustWrite("n4", 60, 10)
		c.checkAll()
		if err := c.nodes["n4"].node.MoveShard(t.Context(), 2, "n1", "n4"); err != nil {
			t.Fatal(err)
		}
		c.mustWrite("n4", 70, 10)
		c.planEnds(placement.PlanDone)
		c.checkAll()
		c.sameHashes()
		if near, _ := c.nodes["n4"].node.locateShards(c.nodes["n4"].node.replicas.Len()); !slices.Equal(near, []int{2}) {
			t.Errorf("the new node holds %v", near)
		}
		c.await("the files' end", func() error {
			if s := c.nodes["n1"].node.identity.get().Groups[2]; s != "" {
				return fmt.Errorf("n1 has a replica of state %s", s)
			}
			return nil
		})
		for _, name := range []string{"n4", "n1"} {
			c.stop(name)
			c.mustWrite("n2", 80, 10)
			c.start(name)
			c.mustWrite(name, 90, 10)
		}
		c.checkAll()
		c.sameHashes()
	})
}

// TestLostFolderAfterMove: a node that has lost its folder becomes a member again of what lies
// on it now, not of what it held when the cluster formed, as the past of the map has it.
func TestLostFolderAfterMove(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newQuartet(t, Options{}, 10)
		if err := c.nodes["n1"].node.MoveShard(t.Context(), 2, "n3", "n4"); err != nil {
			t.Fatal(err)
		}
		c.planEnds(placement.PlanDone)
		c.await("the shard off n3", func() error { return c.hostsOnly("n3", 0, 1, 3) })
		left := c.nodes["n3"].node.raftID
		c.stop("n3")
		if err := os.RemoveAll(filepath.Join(c.dir, "n3")); err != nil {
			t.Fatal(err)
		}
		c.start("n3")
		n3 := c.nodes["n3"].node
		c.await("the shards that lie there", func() error {
			for _, i := range []int{0, 1, 3} {
				if !n3.shards.Holds(i) || !n3.groups.get(uint64(i)).votes(n3.raftID) {
					return fmt.Errorf("shard %d is not whole", i)
				}
			}
			return nil
		})
		c.await("word of the shard's leader", func() error {
			v, err := n3.membership.View(t.Context(), 2)
			if err == nil && v.Find(n3.raftID) != nil {
				t.Errorf("n3 is a member of shard 2: %+v", v)
			}
			return err
		})
		c.await("nothing of the shard at n3", func() error { return c.hostsOnly("n3", 0, 1, 3) })
		c.mustWrite("n3", 10, 10)
		c.checkAll()
		c.sameHashes()
		c.await("the refusal of a vote for one that is no member any more", func() error {
			err := n3.membership.Change(t.Context(), 0, &wire.GroupChange{Promote: left})
			if err == nil {
				t.Fatal("it has a vote")
			} else if errors.Is(err, wire.ErrBehind) {
				return nil
			}
			return err
		})
	})
}

// TestNoVoteWhileLeaving: a replica that asks whether it is to go takes no vote meanwhile: it
// would go with what it had acknowledged, and come back empty under the same id.
func TestNoVoteWhileLeaving(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, old, release := withHeldLeader(t) // who can't tell of the members before its first entry
		_, name := c.leaderOf(0)
		n := c.nodes[name].node
		var over atomic.Bool
		asked := make(chan error, 1)
		go func() {
			var err error
			for ; !over.Load(); time.Sleep(time.Millisecond) {
				if err = n.reconciler.leaveIfGone(0); err == nil {
					break
				}
			}
			asked <- err
		}()
		c.await("the vote to be refused", func() error {
			if err := n.reconciler.allowVote(t.Context(), 0); !errors.Is(err, wire.ErrNoReplica) {
				return fmt.Errorf("it was taken: %v", err)
			}
			return nil
		})
		over.Store(true)
		release()
		if err := <-asked; err == nil {
			t.Fatal("a member has left")
		}
		if err := n.reconciler.allowVote(t.Context(), 0); err != nil {
			t.Error(err)
		}
		c.start(old)
		c.mustWrite(name, 10, 10)
		c.checkAll()
	})
}

// TestAnnounceWithoutVote: a member without a vote is told of commits as the voters are, not
// only by Raft after its CommitTimeout: linearizable reads there and moves wait for it.
func TestAnnounceWithoutVote(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.join("n4", "n1")
		c.await("the fourth node", c.nodes["n4"].node.Ready)
		c.await("an announcement to it", func() error {
			for _, m := range c.nodes {
				if g := m.node.groups.meta(); g.leads() && g.has(c.nodes["n4"].node.raftID) {
					index := g.raft.CommitIndex() + 1000 // which Raft has not sent
					require.False(t, g.trans.Announced("n4", index))
					g.announceTo(raftlog.Position{Term: g.raft.CurrentTerm(), Index: index}, "n4")
					if !g.trans.Announced("n4", index) {
						return errors.New("there is none")
					}
					return nil
				}
			}
			return errors.New("no leader has it as a member")
		})
	})
}
