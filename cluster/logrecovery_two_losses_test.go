package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/strandline-db/strandline/wal/vfs"
)

// TestLogRecoveryAfterRemoval: a recovering node does not wait for a voter that was taken out of the
// groups, which it has forgotten itself.
func TestLogRecoveryAfterRemoval(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 20)
		c.flush("n2")
		c.mustWrite("n1", 20, 20)
		c.stop("n3")
		c.takeOut("n3", "n1")
		c.mustWrite("n1", 40, 20)
		c.stop("n2")
		c.loseLog("n2")
		c.start("n2")
		c.mustWrite("n2", 60, 20)
		c.checkAll()
		if n := c.nodes["n2"].db.Stats().Log.Damaged; n != 1 {
			t.Errorf("the loss of the log was counted %d times", n)
		}
		c.loseFolder("n3")
		c.start("n3")
		c.joined("n3")
		c.mustWrite("n3", 80, 20)
		c.checkAll()
	})
}

// TestLogRecoveryAfterNewDirectory: a recovering node asks the new directory of a node and not the one that
// was lost, and does not go on without it: the two may have been the majority.
func TestLogRecoveryAfterNewDirectory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{CommitTimeout: 2 * time.Second})
		said := c.waits()
		c.mustWrite("n1", 0, 20)
		c.flush("n2")
		was := string(c.nodes["n3"].node.raftID)
		c.stop("n3")
		c.loseFolder("n3")
		c.start("n3")
		c.joined("n3")
		c.mustWrite("n3", 20, 20)
		c.checkAll()
		again := string(c.nodes["n3"].node.raftID)
		c.stop("n1") // it lacks what follows
		c.mustWrite("n3", 40, 20)
		c.stop("n3")
		c.stop("n2")
		c.loseLog("n2")
		c.start("n1")
		n2 := c.opening("n2")
		if why := <-said; !strings.Contains(why, again) || strings.Contains(why, was) {
			t.Errorf("n2 waits otherwise than for %s: %s", again, why)
		}
		if err := c.write("n1", 500, 1); err == nil {
			t.Fatal("n1 and n2 made a majority without what n2 lost")
		}
		c.start("n3")
		c.opened(n2)
		c.mustWrite("n2", 60, 20)
		c.checkAll()
	})
}

// TestTwoLosses: of three nodes one lost its folder and another its log: nothing tells what the
// two had acknowledged. The recovering node says for whom it waits and what to do, and so does the
// third of it; the folder of either becomes a new cluster.
//
//tier:long
func TestTwoLosses(t *testing.T) {
	t.Parallel()
	for _, furthest := range []string{"n1", "n2"} {
		t.Run(furthest, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newTrio(t, Options{CommitTimeout: 2 * time.Second})
				said := c.waits()
				c.mustWrite("n1", 0, 50)
				c.checkAll()
				c.flush("n2")
				was := string(c.nodes["n3"].node.raftID)
				c.stop("n3")
				c.stop("n2")
				c.loseFolder("n3")
				c.loseLog("n2")
				ctx, cancel := context.WithCancel(context.Background())
				c.ctx = ctx
				n2, n3 := c.opening("n2"), c.opening("n3")
				for want := was + " (n3 is running with a different data directory)"; ; {
					why := <-said
					if !strings.Contains(why, "strandline cluster recover") || !strings.Contains(why, "shard 0") {
						t.Fatalf("n2 does not say what to do: %s", why)
					}
					if strings.Contains(why, want) { // n3 may come later
						break
					}
				}
				c.await("word of it at n1", func() error {
					s := c.nodes["n1"].node.Status(t.Context())
					for _, x := range s.Nodes {
						if x.Name == "n2" && strings.Contains(x.Waits, "strandline cluster recover") {
							return nil
						}
					}
					return errors.New("none")
				})
				cancel()
				if err := errors.Join(<-n2.ended, <-n3.ended); err == nil {
					t.Fatal("n2 or n3 started")
				}
				c.stop("n1")
				found, err := c.recover(furthest, vfs.OS{}, true)
				if err != nil {
					t.Fatal(err)
				}
				if incomplete := found.Doubt != ""; incomplete != (furthest == "n2") {
					t.Errorf("reported WAL loss of %s: %q", furthest, found.Doubt)
				}
				for _, name := range []string{"n1", "n2", "n3"} {
					if name != furthest {
						c.loseFolder(name)
					}
				}
				c.ctx = context.Background()
				c.start(furthest)
				for _, name := range []string{"n1", "n2", "n3"} {
					if name != furthest {
						c.start(name)
					}
				}
				c.joined("n1")
				c.joined("n2")
				c.joined("n3")
				c.mustWrite("n3", 100, 10)
				c.checkAll()
				c.equalHashes()
			})
		})
	}
}
