package cluster

import (
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

// ackedNow returns a copy of the acknowledged samples.
func (c *trio) ackedNow() map[string]map[int64]uint64 {
	acked := map[string]map[int64]uint64{}
	for key, samples := range c.acked {
		acked[key] = maps.Clone(samples)
	}
	return acked
}

// requireRestored checks that a restored directory has the samples, and removes them from the map.
func requireRestored(t testing.TB, fsys vfs.FS, dir string, samples map[string]map[int64]uint64) {
	t.Helper()
	db, err := engine.Open(dir, &engine.Options{FS: fsys, Retention: -1, SegmentBytes: 64 << 10})
	require.NoError(t, err)
	defer db.Close()
	require.Empty(t, db.Records(placement.Prefix))
	require.NoError(t, takeFound(db, samples))
	for key, missing := range samples {
		require.Empty(t, missing, "missing samples of %s", key)
	}
}

// No backup fails during a split, also on nodes that copy shards from others.
func TestBackupDuringSplit(t *testing.T) {
	withFleet(t, "abcab", Options{}, func(t *testing.T, c *fleet) {
		require.NoError(t, c.nodes["n2"].db.Split(t.Context(), fleetShards+4))
		counts := map[int]bool{}
		for i := 0; !counts[fleetShards+4]; i++ {
			require.Less(t, i, 100)
			c.writeMore()
			acked, node, name := c.ackedNow(), c.names()[i%5], fmt.Sprint(i)
			n, disk := c.nodes[node].node, c.memDisk(node)
			holds := func(shard int) error {
				time.Sleep(5 * time.Millisecond) // so that splits overtake the backup
				return n.Holds(shard)
			}
			b, err := c.nodes[node].db.Backup(t.Context(), name, &engine.BackupOptions{Dir: "/backups", Sync: n.SyncAll, Holds: holds, Elsewhere: n.CopyElsewhere})
			require.NoError(t, err)
			counts[b.Shards] = true
			_, err = engine.VerifyBackup(t.Context(), disk, "/backups/"+name, func(path string, err error) { t.Errorf("%s: %v", path, err) })
			require.NoError(t, err)
			_, err = engine.Restore(t.Context(), disk, "/backups/"+name, "/restored"+name)
			require.NoError(t, err)
			requireRestored(t, disk, "/restored"+name, acked)
		}
		require.Greater(t, len(counts), 1)
	})
}

// Five nodes ship different shards, and one of them is down for a part of the splits.
//
//tier:long
func TestContinuousBackupDuringSplit(t *testing.T) {
	withFleet(t, "abcab", Options{}, func(t *testing.T, c *fleet) {
		store, defaults := objstoretest.NewMem(time.Now), c.engine
		c.engine = func(name string, o *engine.Options) {
			defaults(name, o)
			o.Objects = engine.ObjectOptions{Store: store, BackupKeep: time.Hour}
		}
		for _, name := range c.names() {
			c.stop(name)
			c.start(name)
		}
		sync := func() {
			for _, name := range c.names() {
				c.await("the backup of "+name, func() error { return c.nodes[name].db.SyncObjects(t.Context()) })
			}
		}
		c.checkReplicated()
		sync()
		sync()
		id, points := c.nodes["n1"].db.ObjectStatus().Store, map[time.Time]map[string]map[int64]uint64{}
		require.NoError(t, c.nodes["n2"].db.Split(t.Context(), 2*fleetShards+1))
		for i := 0; i <= 2 || c.first().replicas.Len() < 2*fleetShards+1; i++ {
			require.Less(t, i, 200)
			if c.writeMore(); i == 2 {
				c.stop("n5")
			}
			points[time.Now().Add(time.Millisecond)] = c.ackedNow()
			time.Sleep(500 * time.Millisecond)
			for _, name := range c.names() {
				require.True(t, c.nodes[name].db.ObjectStatus().Restorable, name)
			}
		}
		c.start("n5")
		c.checkReplicated()
		sync()
		sync()
		points[time.Time{}] = c.ackedNow()
		for at, acked := range points {
			fsys := vfs.NewMem()
			_, err := engine.RestoreFromObjects(t.Context(), store, "restored", &engine.ObjectRestoreOptions{FS: fsys, StoreID: id, Time: at})
			require.NoError(t, err)
			requireRestored(t, fsys, "restored", acked)
		}
		_, err := engine.VerifyObjectBackup(t.Context(), store, "temp", &engine.ObjectRestoreOptions{FS: vfs.NewMem()}, func(key string, err error) { t.Errorf("%s: %v", key, err) })
		require.NoError(t, err)
	})
}

// One replica has not replaced its blocks with the object when the shard is split, and another misses the split.
func TestTierAfterSplit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTierTrio(t, Options{})
		var leader, pending string
		c.await("the first object", func() error {
			leader, pending = c.leaderOf(0)
			c.flush(leader)
			if err := c.nodes[leader].db.MaintainTier(t.Context()); err != nil || c.nodes[leader].db.Stats().Tier.Blocks == 0 {
				return errors.Join(err, errors.New("no block is in the tier"))
			}
			return nil
		})
		first := c.nodes[leader].node.replicas.Shard(0).Manifest()
		shared, down := first.Objects()[0].Key, peers.Without(peers.Without([]string{"n1", "n2", "n3"}, leader), pending)[0]
		c.stop(down)
		require.NoError(t, c.nodes[leader].db.Split(t.Context(), 2))
		users := func() (shards map[int]int, _ error) {
			uses, err := c.nodes[leader].node.Peers().ObjectUses(t.Context())
			shards = map[int]int{}
			for _, use := range uses {
				if len(use.Keys) > 0 && use.Keys[0] == shared {
					shards[use.Shard]++
				}
			}
			return shards, err
		}
		awaitUsers := func(want map[int]int) {
			c.await("the users of the object", func() error {
				if got, err := users(); err != nil || !maps.Equal(got, want) {
					return errors.Join(err, fmt.Errorf("the object has %v replicas by shard", got))
				}
				return nil
			})
		}
		c.await("the split", func() error { return c.nodes[pending].node.SyncAll(t.Context()) })
		c.start(down)
		awaitUsers(map[int]int{0: 3, 1: 3})
		c.sameHashes()

		c.await("objects of their own", func() error {
			err := c.maintain()
			for name, m := range c.nodes {
				if err = errors.Join(err, m.db.Maintain(t.Context())); m.db.SplitStatus().SharedBytes > 0 {
					err = errors.Join(err, fmt.Errorf("%s shares blocks", name))
				}
			}
			return err
		})
		c.awaitTier(2, 2, "n1", "n2", "n3")
		awaitUsers(nil)
		c.sameHashes()
		c.checkAll()
	})
}
