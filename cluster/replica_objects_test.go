package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// backedUpTrio is a cluster with continuous backup, whose intervals follow a manual clock.
type backedUpTrio struct {
	*trio
	clock *clock.Manual
	store *objstoretest.Mem
}

// newBackedUpTrio starts no node. The node without has no object store, like one of an earlier version.
func newBackedUpTrio(t *testing.T, without string) *backedUpTrio {
	c := &backedUpTrio{trio: emptyTrio(t, Options{TrailingLogs: 1}, nil), clock: clock.NewManual(time.Now())}
	c.store = objstoretest.NewMem(c.clock.Now)
	c.engine = func(name string, o *engine.Options) {
		if o.Clock, o.FlushInterval = c.clock, 1000*time.Hour; name != without {
			o.Objects = engine.ObjectOptions{Store: c.store, BackupKeep: 1000 * time.Hour}
		}
	}
	return c
}

// advanceUntil advances the clock in steps until ok succeeds.
func (c *backedUpTrio) advanceUntil(what string, step time.Duration, ok func() error) {
	c.t.Helper()
	c.await(what, func() error {
		err := ok()
		if err != nil {
			c.clock.Advance(step)
		}
		return err
	})
}

// catchUp waits until the nodes report a current backup, and checks it.
func (c *backedUpTrio) catchUp(step time.Duration, names ...string) (store string) {
	c.t.Helper()
	for _, name := range names {
		c.check(name)
	}
	c.clock.Advance(time.Second)
	c.advanceUntil("a current backup", step, func() error {
		for _, name := range names {
			st := c.nodes[name].db.ObjectStatus()
			if store = st.Store; !st.Restorable || st.RecoveryPointAge > 0 {
				return fmt.Errorf("%s: %+v", name, st)
			}
		}
		return nil
	})
	c.checkRestore(store, time.Time{})
	return store
}

// checkRestore checks that a restore to a time, or to the latest point, has all acknowledged writes.
func (c *backedUpTrio) checkRestore(store string, at time.Time) {
	c.t.Helper()
	fsys := vfs.NewMem()
	_, err := engine.RestoreFromObjects(c.t.Context(), c.store.Clone(), "restored", &engine.ObjectRestoreOptions{FS: fsys, StoreID: store, Time: at})
	require.NoError(c.t, err)
	requireRestored(c.t, fsys, "restored", c.ackedNow())
}

// heal ends a node's partition and waits until it has caught up.
func (c *backedUpTrio) heal(name string) {
	c.t.Helper()
	c.net.isolate(c.peers[name], false)
	c.await("the end of the partition", func() error { return c.nodes[name].node.SyncAll(c.t.Context()) })
}

func TestClusterUploadsEachShardOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newBackedUpTrio(t, "n3")
		c.startAll()
		c.mustWrite("n3", 0, 20)
		c.markShards()
		for name := range c.nodes {
			c.flush(name)
		}
		store := c.catchUp(time.Second, "n1", "n2")
		files := c.store.Objects(store + "/files/")
		require.Len(t, c.store.Objects(store+"/state/"), 4)
		require.Len(t, files, 2*len(c.blocksOf("n1")), "one replica's blocks, each with its shard's series table")

		for shard := range 4 {
			c.await("a leadership transfer", func() error { return c.nodes["n1"].node.TransferLeader(t.Context(), shard, "n3") })
		}
		c.mustWrite("n3", 20, 5)
		c.markShards()
		c.catchUp(5*time.Second, "n1", "n2")
		require.Equal(t, files, c.store.Objects(store+"/files/"))

		// A node ships all of its shards when it stops, because the last one has no quorum.
		c.mustWrite("n3", 25, 5)
		c.check("n2")
		c.stop("n2")
		c.checkRestore(store, time.Time{})
	})
}

//tier:long
func TestPartitionDuringUpload(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newBackedUpTrio(t, "")
		c.startAll()
		c.mustWrite("n1", 0, 20)
		for name := range c.nodes {
			c.flush(name)
		}
		// n1 takes every role, and is partitioned while it uploads its first file.
		var once sync.Once
		uploading, resume := make(chan struct{}), make(chan struct{})
		c.store.Inject(func(ctx context.Context, r objstoretest.Request) objstoretest.Fault {
			if r.Method == objstoretest.Put && strings.Contains(r.Key, "/files/") {
				once.Do(func() { close(uploading); <-resume })
			}
			return objstoretest.Fault{}
		})
		synced := make(chan error, 1)
		go func() { synced <- c.nodes["n1"].db.SyncObjects(t.Context()) }()
		<-uploading
		c.net.isolate(c.peers["n1"], true)
		close(resume)
		require.ErrorIs(t, <-synced, model.ErrUnavailable)
		store := c.nodes["n1"].db.ObjectStatus().Store
		require.Empty(t, c.store.Objects(store+"/state/"), "a partitioned node published a state")

		c.mustWrite("n2", 20, 5)
		c.catchUp(time.Minute, "n2", "n3")

		// The flush truncates the logs of the others before they take over from a partitioned shipper.
		c.heal("n1")
		c.await("n1 as the shipper", func() error { return c.nodes["n1"].db.SyncObjects(t.Context()) })
		c.net.isolate(c.peers["n1"], true)
		for i := range int64(3) {
			c.mustWrite("n2", 25+i, 1)
		}
		c.flush("n2")
		c.flush("n3")
		require.Equal(t, store, c.catchUp(5*time.Second, "n2", "n3"))
		require.Zero(t, c.nodes["n2"].db.ObjectStatus().Gaps+c.nodes["n3"].db.ObjectStatus().Gaps)
		c.heal("n1")
		require.Equal(t, store, c.catchUp(time.Second, "n1", "n2", "n3"))
	})
}

// The uploader of all shards is down. Its blocks are uploaded again early only if the backup is not restorable.
//
//tier:long
func TestUploaderTakeover(t *testing.T) {
	for name, lost := range map[string]bool{"intact": false, "states lost": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { testUploaderTakeover(t, lost) })
		})
	}
}

func testUploaderTakeover(t *testing.T, lost bool) {
	c := newBackedUpTrio(t, "")
	c.startAll()
	c.mustWrite("n1", 0, 20)
	c.markShards()
	for name := range c.nodes {
		c.flush(name)
	}
	c.await("n1 as the uploader", func() error { return c.nodes["n1"].db.SyncObjects(t.Context()) })
	store := c.catchUp(time.Second, "n1", "n2", "n3")
	c.stop("n1")
	states := c.store.Objects(store + "/state/")
	for _, o := range states {
		if lost {
			require.NoError(t, c.store.Delete(t.Context(), o.Key))
		}
	}
	for range 2 * 16 {
		c.clock.Advance(30 * time.Second)
		time.Sleep(time.Second)
	}
	require.True(t, c.nodes["n2"].db.ObjectStatus().Restorable, "%+v", c.nodes["n2"].db.ObjectStatus())
	c.checkRestore(store, time.Time{})
	if !lost {
		require.Equal(t, states, c.store.Objects(store+"/state/"))
	}
}

// The uploader of a shard loses its replica before it has uploaded it. Another node must take over long before
// the uploader would count as absent.
//
//tier:long
func TestShardMovesBeforeItsFirstUpload(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newBackedUpTrio(t, "")
		c.store.Inject(func(_ context.Context, r objstoretest.Request) objstoretest.Fault {
			if r.Method == objstoretest.Put && strings.Contains(r.Key, "/state/") {
				return objstoretest.Fault{Err: errors.New("states are rejected")}
			}
			return objstoretest.Fault{}
		})
		c.startAll()
		c.join("n4", "n1")
		c.mustWrite("n1", 0, 20)
		c.await("n1 as the uploader", func() error {
			if err := c.nodes["n1"].db.SyncObjects(t.Context()); !strings.Contains(fmt.Sprint(err), "states are rejected") {
				return fmt.Errorf("no state was uploaded: %v", err)
			}
			return nil
		})
		c.await("a move", func() error { return c.nodes["n1"].node.MoveShard(t.Context(), 0, "n1", "n4") })
		c.planEnds(placement.PlanDone)
		c.store.Inject(nil)
		for range 12 {
			c.clock.Advance(15 * time.Second)
			time.Sleep(time.Second)
		}
		status := c.nodes["n2"].db.ObjectStatus()
		require.True(t, status.Restorable, "%+v", status)
	})
}

// With four nodes, no node holds all shards. An idle shard must not limit the times that can be restored.
func TestIdleShardOnAnotherNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newBackedUpTrio(t, "")
		c.startAll()
		c.join("n4", "n1")
		c.mustWrite("n1", 0, 5)
		c.check("n1")
		idle := slices.IndexFunc([]int{0, 1, 2, 3}, func(i int) bool { return c.nodes["n1"].node.replicas.Shard(i).Stats().LocalBytes() == 0 })
		require.NotEqual(t, -1, idle, "the test needs a shard without series")
		c.await("a move", func() error { return c.nodes["n1"].node.MoveShard(t.Context(), idle, "n1", "n4") })
		c.planEnds(placement.PlanDone)
		c.catchUp(5*time.Second, "n1", "n2")
		c.await("n1 as the shipper of its shards", func() error { return c.nodes["n1"].db.SyncObjects(t.Context()) })

		c.clock.Advance(time.Second)
		c.mustWrite("n1", 5, 5)
		c.checkAll() // Each replica notes its own times.
		at, store := c.clock.Now().Add(time.Millisecond), c.nodes["n1"].db.ObjectStatus().Store
		c.clock.Advance(time.Second)
		require.NoError(t, c.nodes["n1"].db.SyncObjects(t.Context()))
		c.advanceUntil("a range that includes the write", 2*time.Second, func() error {
			backups, err := engine.ListObjectBackups(t.Context(), c.store, store)
			if err == nil && !slices.ContainsFunc(backups[0].Ranges, func(r engine.TimeRange) bool { return r.To.After(at) }) {
				err = fmt.Errorf("the ranges are %v", backups[0].Ranges)
			}
			return err
		})
		c.checkRestore(store, at)
	})
}

func TestStoreIDAfterGrowthAndRecovery(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newBackedUpTrio(t, "")
		o := &engine.Options{Shards: 4, Retention: -1, FS: vfs.NewFault(vfs.OS{}, nil), SegmentBytes: 1 << 20}
		c.engine("n1", o)
		db, err := engine.Open(filepath.Join(c.dir, "n1"), o)
		require.NoError(t, err)
		require.NoError(t, errors.Join(c.writeAt(&member{db: db}, 0, 20), db.SyncObjects(t.Context()), db.Close()))
		store := db.ObjectStatus().Store

		c.growAlone()
		c.mustWrite("n1", 20, 5)
		require.Equal(t, store, c.catchUp(5*time.Second, "n1"))
		c.start("n2")
		c.start("n3")
		c.joined("n2")
		c.joined("n3")
		c.mustWrite("n2", 25, 5)
		require.Equal(t, store, c.catchUp(5*time.Second, "n1", "n2"))

		for name := range c.peers {
			c.stop(name)
		}
		before := c.store.Objects(store)
		_, err = c.recover("n1", vfs.OS{}, true)
		require.NoError(t, err)
		c.start("n1")
		c.mustWrite("n1", 30, 5)
		require.NotEqual(t, store, c.catchUp(5*time.Second, "n1"))
		require.Equal(t, before, c.store.Objects(store))
	})
}
