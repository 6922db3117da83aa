package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

// copyFolder copies the folder of a node that is down; the result puts the copy in its place.
func (c *trio) copyFolder(name string) (putBack func()) {
	c.t.Helper()
	at, copied := filepath.Join(c.dir, name), filepath.Join(c.t.TempDir(), name)
	if err := os.CopyFS(copied, os.DirFS(at)); err != nil {
		c.t.Fatal(err)
	}
	return func() {
		if err := errors.Join(os.RemoveAll(at), os.CopyFS(at, os.DirFS(copied))); err != nil {
			c.t.Fatal(err)
		}
	}
}

// checkPutBack puts back the folder of n3 while all nodes are down, of which n1 lacks what the two
// others have acknowledged since.
func (c *trio) checkPutBack(putBack func()) {
	c.t.Helper()
	c.stop("n2")
	c.stop("n3")
	putBack()
	c.start("n3")
	c.start("n1")
	if err := c.write("n1", 200, 1); err == nil {
		c.t.Fatal("an older copy made a majority with a node that lacks what was acknowledged")
	}
	c.start("n2")
	c.await("a write", func() error { return c.write("n3", 300, 10) })
	c.checkAll()
	c.sameHashes()
}

// TestOldCopy: a node whose folder was put back to an earlier copy makes no majority with one that
// lacks what it had acknowledged, before it has heard of that from the third.
func TestOldCopy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, flushed := range []bool{false, true} {
			c := newTrio(t, Options{CommitTimeout: 2 * time.Second})
			c.mustWrite("n1", 0, 10)
			c.checkAll()
			c.stop("n3")
			putBack := c.copyFolder("n3")
			c.start("n3")
			c.checkAll()
			c.stop("n1") // which has met the later start
			c.mustWrite("n2", 100, 10)
			c.checkAll()
			if flushed {
				c.flush("n2")
			}
			c.checkPutBack(putBack)
			for name := range c.peers {
				c.await("readiness", c.nodes[name].node.Ready)
			}
			for name := range c.peers {
				c.stop(name)
			}
		}
	})
}

// TestSnapshotPutBack: so it is with the snapshot of a disk under a node that went on, without a
// start in between: the others know how far its log was.
func TestSnapshotPutBack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		disks := &memDisks{}
		c := newTrioOn(t, Options{CommitTimeout: 2 * time.Second}, disks.of)
		c.mustWrite("n1", 0, 10)
		c.checkAll()
		snapshot := disks.of("n3").(*vfs.MemFS).CrashClone(rand.New(rand.NewPCG(1, 2)), 50)
		c.mustWrite("n1", 50, 10)
		c.checkAll()
		n := c.nodes["n3"].node
		told := n.logRecovery.announceLogEnd(0)
		c.await("n1 to know it", func() error {
			if was := c.nodes["n1"].node.starts.remembered("n3"); was == nil || was.End < told {
				return fmt.Errorf("%+v, want %d", was, told)
			}
			return nil
		})
		c.stop("n1")
		c.mustWrite("n2", 100, 10)
		c.checkPutBack(func() {
			disks.mu.Lock()
			defer disks.mu.Unlock()
			disks.mu.by["n3"] = snapshot
		})
	})
}

// TestOldCopyOfFewer: a copy from before the node got shards knows nothing of the votes that it has
// in their groups, and does not begin as if it had given none.
func TestOldCopyOfFewer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newQuartet(t, Options{}, 10)
		c.await("the fourth node", c.nodes["n4"].node.Ready)
		c.stop("n4")
		putBack := c.copyFolder("n4")
		c.start("n4")
		if _, err := c.nodes["n1"].node.AddNode(t.Context(), "n4", ""); err != nil {
			t.Fatal(err)
		}
		c.planEnds(placement.PlanDone)
		c.mustWrite("n1", 100, 10)
		had := c.nodes["n4"].node.identity.get().Groups
		c.stop("n4")
		putBack()
		c.start("n4")
		c.await("the groups in which it had a vote", func() error {
			if got := c.nodes["n4"].node.identity.get().Groups; !maps.Equal(got, had) {
				return fmt.Errorf("%v, want %v", got, had)
			}
			return c.nodes["n4"].node.Ready()
		})
		c.mustWrite("n4", 200, 10)
		c.checkAll()
		c.sameHashes()
	})
}

// TestLateGreeting: a greeting that comes after what its node has said since on another connection
// makes no older copy of that node's folder. It greets anew, and is answered.
func TestLateGreeting(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		n, other := c.nodes["n1"].node, c.nodes["n2"].node
		late := n.starts.greetingTo("n2")
		said := late.Starts[len(late.Starts)-1]
		c.mustWrite("n1", 0, 10)
		c.await("n2 to know that the log went on", func() error {
			n.logRecovery.announceLogEnd(0)
			if was := other.starts.remembered("n1"); was == nil || was.End <= said.End {
				return fmt.Errorf("%+v, was %+v", was, said)
			}
			return nil
		})
		greetings := 0
		l := rpc.NewLink(&rpc.LinkOptions{
			Network: n.opts.Network, Buffers: &n.buffers, Logger: n.opts.Logger, Addresses: n.addresses.Lookup,
			Greet: func(conn net.Conn, name string) error {
				if greetings++; greetings > 1 {
					late = n.starts.greetingTo(name)
				}
				return n.identity.sendGreeting(conn, n.addr, name, late)
			},
			Gone: func(string) {},
			Warn: func() bool { return false },
		}, "n2", false)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { l.Run(ctx) })
		defer running.Wait()
		defer cancel()
		c.await("an answer", func() error {
			_, err := l.Call(ctx, rpc.KindTerms, 0, nil)
			return err
		})
		if greetings != 2 {
			t.Errorf("%d greetings, want the late one and another", greetings)
		}
	})
}

// TestLateWord: what comes late of a node's log takes nothing back of what is known of it.
func TestLateWord(t *testing.T) {
	log, err := wal.Open("wal", &wal.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	s, err := newStarts(log, "x")
	if err != nil {
		t.Fatal(err)
	}
	for _, said := range []start{{"a", 7}, {"a", 9}, {"a", 8}} {
		if err := s.remember("n2", &lastStart{"y", said}); err != nil {
			t.Fatal(err)
		}
	}
	if was := s.remembered("n2"); was.End != 9 {
		t.Errorf("%+v", was)
	}
	if err := errors.Join(s.remember("n2", &lastStart{"y", start{"b", 3}}), log.Close()); err != nil {
		t.Fatal(err)
	}
	if was := s.remembered("n2"); was.Number != "b" {
		t.Errorf("a later start is not known: %+v", was)
	}
}

// TestLacks: what of the starts that a folder knows makes it an older copy, and what does not.
func TestLacks(t *testing.T) {
	own := []start{{"", 10}, {"a", 20}, {"b", 30}, {"c", 34}}
	for _, x := range []struct {
		name string
		was  start
		old  bool
	}{
		{"the last one", start{"c", 33}, false},
		{"the last one, further", start{"c", 35}, true},
		{"one before, since the others were down", start{"a", 20}, false},
		{"one before, of which the end is missing", start{"b", 31}, true},
		{"a later one", start{"d", 40}, true},
		{"a later one that was as far", start{"d", 12}, true},
		{"one of long ago", start{"z", 10}, false},
		{"none", start{}, false},
	} {
		if got := lacks(own, &x.was); got != x.old {
			t.Errorf("%s: %v", x.name, got)
		}
	}
}

// TestStartsKept: the list stays short, and starts that fell out of it, or that a recovery has done
// with, make no older copy of the folder.
func TestStartsKept(t *testing.T) {
	fs := vfs.NewMem()
	var met []start
	for i := range 3 * startsKept {
		log, err := wal.Open("wal", &wal.Options{FS: fs})
		if err != nil {
			t.Fatal(err)
		}
		s, err := newStarts(log, "x")
		if err != nil {
			t.Fatal(err)
		}
		if i == startsKept {
			later := &lastStart{"x", start{"later", 1 << 40}}
			if !s.learnRemembered("n2", later) {
				t.Error("a later start is not told")
			}
			if err := s.endRecovery(); err != nil || s.learnRemembered("n2", later) {
				t.Error("log recovery would be triggered again", err)
			}
		}
		own := s.known()
		met = append(met, own[len(own)-1])
		for _, was := range met {
			if s.learnRemembered("n2", &lastStart{"x", was}) {
				t.Fatalf("start %d: not its own any more: %+v, %+v", i, was, own)
			}
		}
		if len(own) > startsKept {
			t.Fatalf("%d starts", len(own))
		}
		if !s.learnRemembered("n2", &lastStart{"x", start{"another", log.Batch() + 1}}) || s.learnRemembered("n2", &lastStart{"y", start{"another", log.Batch() + 1}}) {
			t.Fatalf("start %d: a later one is not told, or that of another folder is taken for one", i)
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestOldCopiesOfAll: all nodes are put back to copies that were made one after another. They come
// back by themselves, with all that was acknowledged before the first copy.
func TestOldCopiesOfAll(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		c.checkAll()
		before := map[string]map[int64]uint64{}
		for key, samples := range c.acked {
			before[key] = maps.Clone(samples)
		}
		var putBack []func()
		for i, name := range []string{"n1", "n2", "n3"} {
			c.await("readiness", c.nodes[name].node.Ready)
			c.stop(name)
			putBack = append(putBack, c.copyFolder(name))
			c.start(name)
			c.mustWrite(name, int64(100*(i+1)), 10)
		}
		for name := range c.peers {
			c.stop(name)
		}
		for _, back := range putBack {
			back()
		}
		c.acked = before
		c.startAll()
		c.await("a write", func() error { return c.write("n2", 1000, 10) })
		for name := range c.peers {
			c.await("readiness", c.nodes[name].node.Ready)
		}
		c.checkAll()
		c.sameHashes()
	})
}
