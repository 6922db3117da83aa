package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestGrow: the folder of a single node becomes the first of three; the others get all
// that it holds.
func TestGrow(t *testing.T) {
	t.Parallel()
	for _, flush := range []bool{true, false} {
		t.Run(fmt.Sprint(flush), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := emptyTrio(t, Options{}, nil)
				c.single(flush)
				c.startAll()
				c.joined("n2")
				c.joined("n3")
				c.mustWrite("n2", 5000, 10)
				c.checkAll()
				c.equalHashes()
				c.stop("n1") // the others are a majority, and have everything
				c.mustWrite("n3", 6000, 10)
				c.checkAll()
				c.start("n1")
				c.checkAll()
			})
		})
	}
}

func TestGrowFromRecordsWithoutSamples(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		db, err := engine.Open(filepath.Join(c.dir, "n1"), &engine.Options{Shards: 4, Retention: -1, FS: vfs.NewFault(vfs.OS{}, nil), SegmentBytes: 1 << 20})
		require.NoError(t, err)
		require.NoError(t, db.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{{Key: "user/rule", Value: []byte("a")}}}))
		require.NoError(t, db.Close())

		c.startAll()
		for _, name := range []string{"n1", "n2", "n3"} {
			c.joined(name)
			require.Len(t, c.nodes[name].db.Records("user/rule"), 1, name)
		}
		c.mustWrite("n2", 5000, 10)
		c.checkAll()
	})
}

// TestGrowWithoutTheFirst: while the node is away whose folder the cluster began with, one that
// has not come yet is let in by those that have.
func TestGrowWithoutTheFirst(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.single(true)
		c.growWithoutThird()
		c.join("n4", "n1")
		for _, name := range []string{"n2", "n4"} {
			c.await("three that vote for the metadata", func() error {
				if !c.nodes[name].node.voting(wire.MetaGroup) {
					return errors.New("not " + name)
				}
				return nil
			})
		}
		c.joined("n2")
		c.stop("n1")
		c.start("n3")
		c.await("n3 in the map", func() error {
			if x := c.nodes["n4"].node.clusterMap.Current().Nodes["n3"]; x.State != placement.StateMember {
				return fmt.Errorf("it is %+v", x)
			}
			return nil
		})
		c.start("n1") // without it the shards have no majority
		c.await("n3 with all its replicas", c.nodes["n3"].node.Ready)
		c.mustWrite("n3", 5000, 10)
		c.checkAll()
	})
}

// TestGrowBeside: of two folders with the data of single nodes, as after a restore on each
// host, one begins a cluster. The other does not begin one beside it, nor when it is told to
// enter: it is empty that a node comes into a cluster.
func TestGrowBeside(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.single(true)
		if err := os.CopyFS(filepath.Join(c.dir, "n2"), os.DirFS(filepath.Join(c.dir, "n1"))); err != nil {
			t.Fatal(err)
		}
		c.growAlone()
		refused := func(want string) {
			t.Helper()
			m, err := c.open("n2")
			if err == nil {
				err = errors.Join(errors.New("it started"), m.db.Close())
			}
			if !errors.Is(err, ErrIdentity) || !strings.Contains(err.Error(), want) {
				t.Fatalf("got %v, want %q", err, want)
			}
		}
		refused("node n1 already belongs to cluster " + c.nodes["n1"].node.identity.get().Cluster)
		c.joining["n2"] = c.peers["n1"]
		refused("empty the directory first")
		delete(c.joining, "n2")
		if err := os.RemoveAll(filepath.Join(c.dir, "n2")); err != nil {
			t.Fatal(err)
		}
		c.start("n2")
		c.start("n3")
		c.joined("n2")
		c.joined("n3")
		c.mustWrite("n2", 5000, 10)
		c.checkAll()
	})
}

// growWithoutThird bootstraps a cluster from the standalone data of n1 while n3 is unavailable.
func (c *trio) growWithoutThird() {
	c.t.Helper()
	c.opts.Without = []string{"n3"}
	c.startTogether("n1", "n2")
	c.opts.Without = nil
}

// growAlone starts n1 as if its peers had reported that they are new, and had stopped before they joined.
func (c *trio) growAlone() {
	c.t.Helper()
	configure := c.engine
	defer func() { c.engine = configure }()
	c.engine = func(name string, eo *engine.Options) {
		if configure != nil {
			configure(name, eo)
		}
		start := eo.Replicate
		eo.Replicate = func(r *engine.Replicas) (engine.Committer, error) {
			o := Options{Name: name, Dir: filepath.Join(c.dir, name), FS: eo.FS}
			o.EnsureDefaults()
			st, err := openStorage(c.ctx, &o, r)
			if err != nil {
				return nil, err
			}
			if err := st.adoptStandaloneData(); err != nil {
				return nil, err
			}
			return start(r)
		}
	}
	c.start("n1")
}

// A reinstalled host has run in standalone mode, and starts as a node while it cannot reach its cluster.
func TestStandaloneDataWaitsForPeers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.stop("n1")
		c.loseFolder("n1")
		c.single(false)
		c.net.isolate(c.peers["n1"], true)
		var reasons []string
		c.opts.OnWait = func(reason string) {
			reasons = append(reasons, reason)
			if len(reasons) == 2 {
				c.net.isolate(c.peers["n1"], false)
			}
		}
		m, err := c.open("n1")
		if err == nil {
			require.NoError(t, m.db.Close())
		}
		require.ErrorContains(t, err, "already belongs to cluster")
		require.Regexp(t, "waiting for n2.*, n3.*cluster-without", reasons[0])

		c.opts.OnWait = nil
		c.single(false)
		c.acked = map[string]map[int64]uint64{}
	})
}

// A script starts each node of a conversion after the previous one has reported its wait.
func TestConversionReportsWait(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.single(true)
		waiting := map[string]*atomic.Bool{"n1": {}, "n2": {}}
		c.adjust = func(o *Options) {
			o.OnConversionWait = func(now bool) {
				if flag := waiting[o.Name]; flag != nil {
					flag.Store(now)
				} else if now {
					t.Error("the last node has reported a wait")
				}
			}
		}
		var started sync.WaitGroup
		started.Go(func() { c.startTogether("n1") })
		time.Sleep(conversionGrace / 2)
		require.False(t, waiting["n1"].Load(), "nodes that start together report no wait")
		time.Sleep(conversionGrace)
		require.True(t, waiting["n1"].Load())

		started.Go(func() { c.startTogether("n2") })
		time.Sleep(3 * aloneEvery)
		require.True(t, waiting["n1"].Load())
		require.True(t, waiting["n2"].Load())

		c.startTogether("n3")
		started.Wait()
		require.False(t, waiting["n1"].Load())
		require.False(t, waiting["n2"].Load())
		c.joined("n2")
		c.joined("n3")
		c.checkAll()
	})
}

func TestConversionNoticeExpires(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := &Node{name: "n2"}
		n.noteConversion([]byte(`{"awaited":["n3"]}`))
		require.True(t, n.awaitsConversion())
		time.Sleep(time.Minute)
		require.False(t, n.awaitsConversion(), "the node with the standalone data has stopped")
	})
}

// A node that has bootstrapped alone, as earlier versions did without waiting, stops when it reaches the cluster of its
// peers. It does not start again, and joins with an empty data directory.
func TestGrowUnseen(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.stop("n1")
		c.loseFolder("n1")
		c.single(false)
		stopped := make(chan error, 1)
		c.engine = func(_ string, o *engine.Options) { o.OnFailure = func(err error) { stopped <- err } }
		c.net.isolate(c.peers["n1"], true)
		c.growAlone()
		c.mustWrite("n1", 1000, 1)
		c.net.isolate(c.peers["n1"], false)
		theirs := "belongs to cluster " + c.nodes["n2"].node.identity.get().Cluster
		select {
		case err := <-stopped:
			if !errors.Is(err, ErrIdentity) || !strings.Contains(err.Error(), theirs) {
				t.Fatalf("it stopped with %v", err)
			}
		case <-time.After(time.Minute):
			t.Fatal("it goes on beside the cluster")
		}
		if err := c.write("n1", 2000, 1); !errors.Is(err, model.ErrFailed) {
			t.Errorf("a write after that: %v", err)
		}
		c.stop("n1")
		c.engine = nil
		if _, err := c.open("n1"); !errors.Is(err, ErrIdentity) || !strings.Contains(err.Error(), theirs) {
			t.Fatalf("a second start: %v", err)
		}

		c.alone = true // what it has taken is still there
		c.start("n1")
		c.check("n1")
		c.stop("n1")

		c.alone, c.acked = false, map[string]map[int64]uint64{}
		c.loseFolder("n1")
		c.start("n1")
		c.joined("n1")
		c.mustWrite("n1", 3000, 10)
		c.checkAll()
	})
}

// TestGrownStays: once a second node has entered, a third that is of another cluster keeps none from starting.
func TestGrownStays(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.single(true)
		c.growWithoutThird()
		c.await("that the first knows of the second", func() error {
			if c.nodes["n1"].node.identity.get().Alone {
				return errors.New("it is alone")
			}
			return nil
		})
		c.alone = true
		c.start("n3")
		c.alone = false
		c.stop("n1")
		c.start("n1")
		c.mustWrite("n1", 5000, 10)
		c.check("n1")
	})
}

// TestGrowCrash: the growing breaks off at each of its steps; the folder still serves as
// a single node's, and the next attempt succeeds.
//
//tier:long
func TestGrowCrash(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for fail := uint64(1); ; fail += 7 {
			c := emptyTrio(t, Options{}, nil)
			c.single(true)
			grown := c.growUntil(fail)
			c.acked = map[string]map[int64]uint64{}
			if !grown {
				c.single(false) // as a single node
			}
			c.growAlone()
			c.mustWrite("n1", 9000, 1)
			c.check("n1")
			c.stop("n1")
			if grown {
				return
			}
		}
	})
}

// growUntil starts n1 on a disk that fails at some operation after the log is open, and
// returns whether it started nevertheless.
func (c *trio) growUntil(n uint64) bool {
	opened, ops := false, uint64(0)
	fsys := vfs.NewFault(vfs.OS{}, func(op vfs.Op) error {
		if changes := op.Kind == vfs.OpSync || op.Kind == vfs.OpRename || op.Kind == vfs.OpCreate || op.Kind == vfs.OpWrite; !opened || !changes {
			return nil
		}
		if ops++; ops >= n {
			return os.ErrPermission
		}
		return nil
	})
	o := c.opts
	o.Name, o.Listen, o.Peers, o.Dir = "n1", c.peers["n1"], c.peers, filepath.Join(c.dir, "n1")
	o.Network, o.Heartbeat, o.FS = memHost{c.net, c.peers["n1"]}, 100*time.Millisecond, fsys
	settled := false
	_, err := engine.Open(o.Dir, &engine.Options{Shards: 4, Retention: -1, FS: fsys, SegmentBytes: 1 << 20,
		Replicate: func(r *engine.Replicas) (engine.Committer, error) {
			opened = true
			o.EnsureDefaults()
			x, err := openStorage(context.Background(), &o, r)
			if err != nil {
				return nil, err
			}
			if err = x.adoptStandaloneData(); err == nil {
				err = x.grow(context.Background())
			}
			settled = err == nil
			opened = false
			return nil, fmt.Errorf("stopped here: %w", model.ErrClosed)
		}})
	if err == nil {
		c.t.Fatal("opened")
	}
	return settled
}
