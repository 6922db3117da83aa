package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline-db/strandline/cluster/placement"
)

// TestFormWithout: two nodes form a cluster without a third once both have agreed to it, and not
// before. The third enters when it comes, and gets its replicas.
func TestFormWithout(t *testing.T) {
	t.Parallel()
	c := emptyTrio(t, Options{}, nil)
	without := func(names ...string) { c.without = map[string][]string{"n1": names, "n2": names} }
	tries := func(name, want string) {
		t.Helper()
		ctx, cancel := context.WithCancel(context.Background())
		c.ctx, c.opts.OnWait = ctx, func(why string) {
			if strings.Contains(why, want) {
				cancel()
			}
		}
		if m, err := c.open(name); !errors.Is(err, context.Canceled) {
			t.Fatalf("%s has not waited for %q: %v, %v", name, want, m, err)
		}
		c.ctx, c.opts.OnWait = context.Background(), nil
	}
	tries("n1", "n2")
	without("n2", "n3")
	if _, err := c.open("n1"); err == nil || !strings.Contains(err.Error(), "more than half") {
		t.Fatal(err)
	}
	without("n3")
	tries("n1", "n2") // alone it can do nothing, but it has agreed
	without()
	if _, err := c.open("n1"); !errors.Is(err, ErrIdentity) || !strings.Contains(err.Error(), "without n3") {
		t.Fatal(err)
	}
	without("n3")
	var both sync.WaitGroup
	for _, name := range []string{"n1", "n2"} {
		both.Go(func() {
			m, err := c.open(name)
			if err != nil {
				t.Error(name, err)
				return
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.nodes[name] = m
		})
	}
	both.Wait()
	if t.Failed() {
		return
	}
	c.mustWrite("n2", 0, 10)
	without()
	c.start("n3")
	c.await("the third with all that it should have", func() error {
		for name, m := range c.nodes {
			if err := m.node.Ready(); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		if r := c.nodes["n1"].node.clusterMap.current().Shards[0].Replicas; len(r) != placement.Replication {
			return fmt.Errorf("shard 0 is on %q", r)
		}
		return nil
	})
	c.stop("n1")
	c.mustWrite("n3", 20, 10)
	c.checkAll()
}

// TestEmptyMajorityWaits: two nodes that have lost their folders, and reach each other but not the
// third, form no second cluster.
func TestEmptyMajorityWaits(t *testing.T) {
	t.Parallel()
	c := newTrio(t, Options{})
	c.net.isolate(c.peers["n1"], true)
	for _, name := range []string{"n2", "n3"} {
		c.stop(name)
		c.loseFolder(name)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var rounds atomic.Int64 // in which one has heard the other
	c.ctx, c.opts.OnWait = ctx, func(why string) {
		if strings.Contains(why, "for n1") && !strings.Contains(why, ", n2") && !strings.Contains(why, ", n3") && rounds.Add(1) == 2 {
			cancel()
		}
	}
	for _, o := range []*opening{c.opening("n2"), c.opening("n3")} {
		if err := <-o.ended; !errors.Is(err, context.Canceled) {
			t.Errorf("%s has not waited for n1: %v", o.name, err)
		}
	}
}

// TestNeverTwoClusters: nodes that start in any order, with lists that leave out this or that node,
// with links cut and folders lost before anything was written, never form two clusters that take
// writes.
func TestNeverTwoClusters(t *testing.T) {
	t.Parallel()
	var formed atomic.Int64
	t.Run("seeds", func(t *testing.T) {
		for seed := range uint64(8) {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				t.Parallel()
				formed.Add(formInDisorder(t, rand.New(rand.NewPCG(seed, 9))))
			})
		}
	})
	if n := formed.Load(); n == 0 {
		t.Error("no cluster has formed with any seed")
	}
}

// formInDisorder returns 1 if a cluster took writes at last.
func formInDisorder(t *testing.T, rng *rand.Rand) (formed int64) {
	c := emptyTrio(t, Options{CommitTimeout: time.Second}, nil)
	for round := range 4 {
		ctx, cancel := context.WithTimeout(context.Background(), 1500*time.Millisecond)
		c.ctx = ctx
		c.without = map[string][]string{}
		var start []string
		cut := []string{"n1", "n2", "n3"}[rng.IntN(3)]
		c.net.isolate(c.peers[cut], rng.IntN(2) == 0)
		for _, name := range []string{"n1", "n2", "n3"} {
			if c.nodes[name] != nil {
				continue
			}
			start = append(start, name)
			if other := []string{"n1", "n2", "n3"}[rng.IntN(3)]; other != name && rng.IntN(3) > 0 {
				c.without[name] = []string{other}
			}
		}
		var wg sync.WaitGroup
		for _, name := range start {
			wait := time.Duration(rng.IntN(200)) * time.Millisecond
			wg.Go(func() {
				time.Sleep(wait)
				m, err := c.open(name)
				if err != nil {
					return
				}
				c.mu.Lock()
				defer c.mu.Unlock()
				c.nodes[name] = m
			})
		}
		wg.Wait()
		cancel()
		c.net.isolate(c.peers[cut], false)
		taking := map[string][]string{}
		for name, m := range c.nodes {
			if c.writeAt(m, int64(round)*100, 1) == nil {
				id := m.node.identity.get().Cluster
				taking[id] = append(taking[id], name)
			}
		}
		if len(taking) > 1 {
			t.Fatalf("round %d: clusters that take writes: %v", round, taking)
		}
		formed = int64(len(taking))
		if len(taking) == 0 && rng.IntN(3) == 0 { // nothing was acknowledged
			name := []string{"n1", "n2", "n3"}[rng.IntN(3)]
			c.stop(name)
			if err := os.RemoveAll(filepath.Join(c.dir, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	return formed
}
