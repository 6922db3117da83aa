package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/mover"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestTargetLosesFolder has a move's target lose its folder in each phase in which it is to be
// a member: the move begins anew with its next one, and its source stays until that one is
// what it was.
//
//tier:long
func TestTargetLosesFolder(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 100)
		c.flush("n1")
		c.join("n4", "n1")
		for _, in := range []placement.Phase{placement.PhaseCatchingUp, placement.PhaseVerifying, placement.PhasePromoting, placement.PhaseHandover} {
			came, lost := make(chan struct{}), make(chan struct{})
			var once sync.Once
			c.setOnPhase(func(n *Node, m *placement.Move) {
				if m.Phase == in {
					once.Do(func() {
						close(came)
						select {
						case <-lost:
						case <-n.ctx.Done():
						}
					})
				}
			})
			if err := c.nodes["n2"].node.MoveShard(t.Context(), 1, "n1", "n4"); err != nil {
				t.Fatal(err)
			}
			select {
			case <-came:
			case <-time.After(30 * time.Second):
				t.Fatalf("the move never came to %s: %+v", in, c.nodes["n2"].node.clusterMap.Current().Moves)
			}
			c.stop("n4")
			if err := os.RemoveAll(filepath.Join(c.dir, "n4")); err != nil {
				t.Fatal(err)
			}
			c.start("n4")
			c.await("the new folder", func() error {
				n4 := c.nodes["n4"].node
				if _, _, same := n4.registrar.registration(c.nodes["n2"].node.clusterMap.Current()); !same {
					return errors.New("the map has the old one")
				}
				return nil
			})
			c.setOnPhase(func(_ *Node, m *placement.Move) {
				if m.Phase == placement.PhaseRemoving && m.To == "n4" && !c.nodes["n4"].node.groups.get(1).votes(c.nodes["n4"].node.raftID) {
					t.Errorf("lost in %s: the source leaves before the new folder has a vote", in)
				}
			})
			close(lost)
			c.planEnds(placement.PlanDone)
			c.await("members", func() error { return c.members("n2") })
			c.mustWrite("n3", 1000, 10)
			c.checkAll()
			c.sameHashes()
			if err := c.nodes["n2"].node.MoveShard(t.Context(), 1, "n4", "n1"); err != nil {
				t.Fatal(err)
			}
			c.planEnds(placement.PlanDone)
		}
	})
}

// TestMarkLost: a replica that does not know of a mark any more, or could not hash at it,
// is compared at another.
func TestMarkLost(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 100)
		n := c.nodes["n2"].node
		co := &mover.Verifier{Peers: n.peers}
		verify := func() error {
			m, err := n.clusterMap.Fresh(t.Context())
			if err != nil {
				return err
			}
			v, err := n.membership.View(t.Context(), 1)
			if err != nil {
				return err
			}
			m.Plan = &placement.Plan{ID: "test"}
			return co.Verify(t.Context(), m, &placement.Move{Shard: 1, To: "n3", Phase: placement.PhaseVerifying}, v)
		}
		c.await("equal hashes", verify)
		marks := &c.nodes["n3"].node.groups.get(1).marks
		for _, lose := range []func(){
			func() { marks.mu.kept = nil }, // as by a restart behind it
			func() { marks.mu.kept[len(marks.mu.kept)-1].err = fmt.Errorf("a damaged block") },
		} {
			marks.mu.Lock()
			lose()
			marks.mu.Unlock()
			c.await("equal hashes at another mark", verify)
		}
	})
}

func TestVerificationWaitsForAPostponedHash(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 100)
		n := c.nodes["n1"].node
		m, err := n.clusterMap.Fresh(t.Context())
		require.NoError(t, err)
		m.Plan = &placement.Plan{ID: "test"}
		view, err := n.membership.View(t.Context(), 1)
		require.NoError(t, err)
		target := "n3"
		if view.Leader == target {
			target = "n2"
		}
		verifier := &mover.Verifier{Peers: n.peers}
		verify := func() error {
			return verifier.Verify(t.Context(), m, &placement.Move{Shard: 1, To: target, Phase: placement.PhaseVerifying}, view)
		}

		fsys := vfs.NewMem()
		require.NoError(t, vfs.WriteFile(fsys, "jobs", []byte(`[{"kind":"hash","shard":1,"crashes":2}]`)))
		jobs := c.nodes[target].db.Jobs()
		stop := jobs.TrackCrashes(fsys, "jobs")
		for range 8 {
			require.Error(t, verify())
			time.Sleep(100 * time.Millisecond)
		}
		require.ErrorContains(t, verify(), "postponed")
		require.EqualValues(t, 1, c.nodes[view.Leader].db.Jobs().Totals(budget.JobHash).Completed, "hashes on the leader")

		stop()
		t.Cleanup(jobs.TrackCrashes(fsys, "jobs"))
		c.await("equal hashes after the postponement", verify)
	})
}

func TestElectionsDoNotMultiplySlowHashes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 100)
		leader, target := c.leaderOf(1)
		n := c.nodes[target].node
		view, err := n.membership.View(t.Context(), 1)
		require.NoError(t, err)
		jobs := c.nodes[target].db.Jobs()
		ctx, freeSlot := context.WithCancel(t.Context())
		defer freeSlot()
		go func() {
			_ = jobs.Run(ctx, budget.JobReplicaComparison, 0, func(ctx context.Context) error {
				<-ctx.Done()
				return nil
			})
		}()
		var verifier *mover.Verifier
		verify := func() error {
			time.Sleep(100 * time.Millisecond)
			return verifier.Verify(t.Context(), &placement.Map{Plan: &placement.Plan{ID: "test"}}, &placement.Move{Shard: 1, To: target}, view)
		}
		for range 3 { // coordinators
			verifier = &mover.Verifier{Peers: n.peers}
			for range 3 {
				view.Term++
				require.ErrorContains(t, verify(), "waiting for the hash")
			}
		}
		freeSlot()
		c.await("equal hashes", verify)
		require.EqualValues(t, 1, jobs.Totals(budget.JobHash).Completed)
		require.EqualValues(t, 2, jobs.Totals(budget.JobHash).Canceled, "the hashes of earlier coordinators")

		c.stop(leader)
		c.await("equal hashes with another leader", func() error {
			view, err = n.membership.View(t.Context(), 1)
			if err != nil {
				return err
			}
			return verify()
		})
	})
}
