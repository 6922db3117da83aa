package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

// restoreFleet is a stopped cluster of five nodes, with the backups of a standalone server.
type restoreFleet struct {
	*trio
	disks   memDisks
	backups *vfs.MemFS // has /backups/old and /backups/new
	store   *objstoretest.Mem
	old     time.Time // a point before the last write
	waiting sync.Map  // the last reason for which each node has waited
}

// newRestoreFleet backs up 8 shards that result from splits, with flushed and unflushed samples and a record.
func newRestoreFleet(t *testing.T) *restoreFleet {
	c := &restoreFleet{backups: vfs.NewMem(), store: objstoretest.NewMem(time.Now)}
	c.trio = emptyTrio(t, Options{}, c.disks.of)
	c.peers["n4"], c.peers["n5"] = "n4:1", "n5:1"
	c.adjust = func(o *Options) {
		o.Peers = maps.Clone(c.peers)
		o.OnWait = func(why string) {
			if why != "" {
				c.waiting.Store(o.Name, why)
			}
		}
	}
	db, err := engine.Open("/original", &engine.Options{FS: c.backups, Shards: 4, Retention: -1, SegmentBytes: 64 << 10,
		Objects: engine.ObjectOptions{Store: c.store, BackupKeep: time.Hour}})
	require.NoError(t, err)
	write := func(from int64, backup string) {
		require.NoError(t, c.writeAt(&member{db: db}, from, 50))
		time.Sleep(time.Second)
		require.NoError(t, db.SyncObjects(t.Context()))
		_, err := db.Backup(t.Context(), backup, &engine.BackupOptions{Dir: "/backups"})
		require.NoError(t, err)
	}
	write(0, "unsplit")
	require.NoError(t, db.Split(t.Context(), 8))
	time.Sleep(time.Minute)
	require.Equal(t, 8, db.SplitStatus().Shards)
	require.NoError(t, db.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{{Key: "user/a", Value: []byte("b")}}}))
	write(50, "old")
	c.old = time.Now()
	time.Sleep(time.Second)
	write(100, "new")
	require.NoError(t, db.Close())
	return c
}

func (c *restoreFleet) dirOf(name string) string { return path.Join(c.dir, name) }

func (c *restoreFleet) nodeOf(fsys vfs.FS, name string) engine.RestoreNode {
	node, err := NewRestoreNode(fsys, c.dirOf(name), name, c.peers)
	require.NoError(c.t, err)
	return node
}

// copyTree copies a directory between file systems.
func copyTree(t testing.TB, from, to vfs.FS, dir string) {
	require.NoError(t, to.MkdirAll(dir))
	names, err := from.List(dir)
	require.NoError(t, err)
	for _, name := range names {
		name = path.Join(dir, name)
		info, err := from.Stat(name)
		require.NoError(t, err)
		if info.IsDir() {
			copyTree(t, from, to, name)
			continue
		}
		b, err := vfs.ReadFile(from, name)
		require.NoError(t, err)
		require.NoError(t, vfs.WriteFile(to, name, b))
	}
}

func (c *restoreFleet) fromDirectory(name, backup string) {
	disk := c.disks.of(name)
	copyTree(c.t, c.backups, disk, "/backups")
	_, err := engine.RestoreForNode(c.t.Context(), disk, "/backups/"+backup, c.dirOf(name), c.nodeOf(disk, name))
	require.NoError(c.t, err)
}

func (c *restoreFleet) fromBucket(name string, at time.Time) *engine.RestoredPoint {
	disk := c.disks.of(name)
	p, err := engine.RestoreFromObjects(c.t.Context(), c.store, c.dirOf(name), &engine.ObjectRestoreOptions{FS: disk, Time: at, Node: c.nodeOf(disk, name)})
	require.NoError(c.t, err)
	return p
}

func (c *restoreFleet) empty(name string) {
	require.NoError(c.t, vfs.RemoveAll(c.disks.of(name), c.dirOf(name)))
}

// requireComplete checks the replication, the samples and the record of the running cluster.
func (c *restoreFleet) requireComplete() {
	c.t.Helper()
	for _, m := range c.nodes {
		c.await("readiness", m.node.Ready)
		require.Len(c.t, m.db.Records("user/"), 1)
	}
	c.await("the members", func() error { return c.members("n1") })
	c.checkAll()
	c.mustWrite("n2", 1000, 5)
	c.sameHashes()
	c.checkAll()
	for _, s := range c.nodes["n1"].node.clusterMap.Current().Shards {
		require.Len(c.t, s.Replicas, placement.Replication)
	}
}

// requireNoCluster starts all nodes, and checks that each waits for a reason that contains a text.
func (c *restoreFleet) requireNoCluster(text string) {
	c.t.Helper()
	var starts []*opening
	for name := range c.peers {
		starts = append(starts, c.opening(name))
	}
	time.Sleep(10 * time.Second)
	reasons := map[string]any{}
	for name := range c.peers {
		reasons[name], _ = c.waiting.Load(name)
	}
	for _, o := range starts {
		require.ErrorIs(c.t, <-o.ended, context.DeadlineExceeded, o.name)
		require.Contains(c.t, reasons[o.name], text, o.name)
	}
}

func TestAbsentShards(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newRestoreFleet(t)
		absent, err := AbsentShards(c.backups, "/original", 8)
		require.NoError(t, err)
		require.Empty(t, absent)
		check := func() {
			for name := range c.peers {
				absent, err := AbsentShards(c.disks.of(name), c.dirOf(name), 8)
				require.NoError(t, err)
				require.ElementsMatch(t, []int{0, 1, 2, 3, 4, 5, 6, 7}, slices.Concat(absent, c.nodeOf(c.disks.of(name), name).Shards(8)), name)
			}
		}
		for name := range c.peers {
			c.fromDirectory(name, "new")
		}
		check()
		c.startAll()
		c.requireComplete()
		check()
	})
}

//tier:long
func TestRestoreIntoCluster(t *testing.T) {
	for source, restore := range map[string]func(*restoreFleet, string){
		"directory": func(c *restoreFleet, name string) { c.fromDirectory(name, "new") },
		"bucket":    func(c *restoreFleet, name string) { c.fromBucket(name, time.Time{}) },
	} {
		t.Run(source, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newRestoreFleet(t)
				replicas := 0
				for name := range c.peers {
					restore(c, name)
					dirs, err := c.disks.of(name).List(path.Join(c.dirOf(name), "shards"))
					require.NoError(t, err)
					replicas += len(dirs)
				}
				require.Equal(t, 8*placement.Replication, replicas)
				c.startAll()
				c.requireComplete()
				for name, m := range c.nodes {
					require.Equal(t, identityVersion, m.node.identity.get().Version, "an earlier release can open the directory")
					require.Equal(t, engine.LevelFloor, m.node.clusterMap.Current().Level.Level)
					for i := range 8 {
						require.False(t, m.node.replicas.Shard(i).Manifest().Installed, "%s has fetched shard %d", name, i)
					}
				}

				for name := range c.peers {
					c.stop(name)
				}
				c.startAll()
				c.stop("n3")
				c.empty("n3")
				restore(c, "n3")
				_, err := c.open("n3")
				require.ErrorContains(t, err, "already belongs to cluster")
				c.empty("n3")
				c.start("n3")
				c.requireComplete()
			})
		})
	}
}

func TestRestoreDownloadsOnlyOwnShards(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newRestoreFleet(t)
		all, err := engine.RestoreFromObjects(t.Context(), c.store, "/all", &engine.ObjectRestoreOptions{FS: vfs.NewMem()})
		require.NoError(t, err)
		var sum int64
		for name := range c.peers {
			sum += c.fromBucket(name, time.Time{}).Downloaded
		}
		require.Less(t, sum, all.Downloaded*int64(len(c.peers)))
	})
}

// After each mistake on n3, no node bootstraps, and correcting n3 alone is sufficient.
//
//tier:long
func TestRestoreMistakesPreventBootstrap(t *testing.T) {
	for name, test := range map[string]struct {
		mistake func(*restoreFleet)
		want    string
	}{
		"empty directory": {func(*restoreFleet) {}, "was not restored"},
		"earlier time":    {func(c *restoreFleet) { c.fromBucket("n3", c.old) }, "was restored from store"},
		"other backup":    {func(c *restoreFleet) { c.fromDirectory("n3", "old") }, "was restored from backup old"},
		"other shard contents": {func(c *restoreFleet) {
			disk := c.disks.of("n3")
			_, err := engine.RestoreFromObjects(c.t.Context(), c.store, c.dirOf("n3"), &engine.ObjectRestoreOptions{FS: disk, Node: lacksBlock{c.nodeOf(disk, "n3")}})
			require.NoError(c.t, err)
		}, "have restored different data for shard"},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newRestoreFleet(t)
				for _, name := range []string{"n1", "n2", "n4", "n5"} {
					c.fromBucket(name, time.Time{})
				}
				test.mistake(c)
				c.requireNoCluster(test.want)
				c.empty("n3")
				c.fromBucket("n3", time.Time{})
				c.startAll()
				c.requireComplete()
			})
		})
	}
}

// lacksBlock is a node whose restore has omitted data of its first shard.
type lacksBlock struct{ engine.RestoreNode }

func (n lacksBlock) Finish(p *engine.RestoredPart) error {
	first := slices.Min(slices.Collect(maps.Keys(p.Shards)))
	p.Shards[first] = engine.RestoredShard{Index: p.Shards[first].Index, Missing: "a block"}
	return n.RestoreNode.Finish(p)
}

func TestRestoreWithOtherPeers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newRestoreFleet(t)
		for _, name := range []string{"n1", "n2", "n4", "n5"} {
			c.fromDirectory(name, "new")
		}
		delete(c.peers, "n5")
		c.fromDirectory("n3", "new")
		four := maps.Clone(c.peers)
		c.peers["n5"] = "n5:1"
		_, err := c.open("n3")
		require.ErrorContains(t, err, "list exactly these nodes in cluster-peers")
		adjust := c.adjust
		c.adjust = func(o *Options) {
			if adjust(o); o.Name == "n3" {
				o.Peers = four
			}
		}
		c.requireNoCluster("for the nodes n1, n2, n3, n4, n5")
	})
}

func TestRestoredNodeRejectsLostData(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newRestoreFleet(t)
		shard := c.nodeOf(nil, "n1").Shards(8)[0]
		for _, lost := range []string{fmt.Sprintf("shards/%03d", shard), "meta.json"} {
			c.empty("n1")
			c.fromDirectory("n1", "new")
			require.NoError(t, vfs.RemoveAll(c.disks.of("n1"), path.Join(c.dirOf("n1"), lost)))
			_, err := c.open("n1")
			require.ErrorContains(t, err, "is missing or has changed", lost)
		}
	})
}

// failAfter returns a file system that fails from its nth modification on, and reports whether it has.
func failAfter(disk vfs.FS, n int64) (_ vfs.FS, failed func() bool) {
	var count atomic.Int64
	return vfs.NewFault(disk, func(op vfs.Op) error {
		reads := slices.Contains([]vfs.OpKind{vfs.OpOpen, vfs.OpList, vfs.OpStat, vfs.OpRead, vfs.OpFree, vfs.OpLock}, op.Kind)
		if !reads && count.Add(1) > n {
			return errors.New("power cut")
		}
		return nil
	}), func() bool { return count.Load() > n }
}

// After a power cut at any step, a directory with some of the shards cannot be opened as a standalone one, and the
// restore can be repeated.
//
//tier:long
func TestInterruptedRestoreIntoCluster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newRestoreFleet(t)
		dir := c.dirOf("n1")
		for source, restore := range map[string]func(vfs.FS) error{
			"directory": func(disk vfs.FS) error {
				_, err := engine.RestoreForNode(t.Context(), disk, "/backups/new", dir, c.nodeOf(disk, "n1"))
				return err
			},
			"bucket": func(disk vfs.FS) error {
				_, err := engine.RestoreFromObjects(t.Context(), c.store, dir, &engine.ObjectRestoreOptions{FS: disk, Node: c.nodeOf(disk, "n1")})
				return err
			},
		} {
			for n := int64(0); ; n++ {
				random := rand.New(rand.NewPCG(uint64(n), 1))
				disk := c.backups.CrashClone(random, 100)
				faulty, failed := failAfter(disk, n)
				if err := restore(faulty); !failed() {
					require.NoError(t, err)
					break
				}
				disk = disk.CrashClone(random, 50)
				names, _ := disk.List(dir)
				if slices.Contains(names, "RESTORING") || !slices.Contains(names, "shards") {
					require.NoError(t, restore(disk), "%s, step %d", source, n)
				}
				owned, err := OwnsFolder(disk, dir)
				require.NoError(t, err)
				require.True(t, owned, "%s, step %d: %v", source, n, names)
			}
		}
	})
}

// The disk of one node fails at each step of its first start.
func TestInterruptedBootstrapOfRestoredNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newRestoreFleet(t)
		c.engine = func(_ string, o *engine.Options) { o.OnFailure = func(error) {} }
		var faulty vfs.FS
		c.disk = func(name string) vfs.FS {
			if name == "n1" {
				return faulty
			}
			return c.disks.of(name)
		}
		var others []*opening
		for name := range c.peers {
			if c.fromDirectory(name, "new"); name != "n1" {
				others = append(others, c.opening(name))
			}
		}
		for n := int64(0); c.nodes["n1"] == nil; n++ {
			var failed func() bool
			faulty, failed = failAfter(c.disks.of("n1"), n)
			if m, err := c.open("n1"); err == nil {
				_ = m.db.Close() // its disk may have failed since
				faulty = c.disks.of("n1")
				c.start("n1")
			} else {
				require.True(t, failed(), "step %d: %v", n, err)
			}
		}
		for _, o := range others {
			c.opened(o)
		}
		c.requireComplete()
	})
}

func (c *trio) blockBytes(name string) int64 {
	tiers := c.nodes[name].db.Stats().BlockBytes
	return tiers[0] + tiers[1] + tiers[2]
}

// Each node is within retention-bytes, but a node with all shards is not.
//
//tier:long
func TestRestoredClusterKeepsHistory(t *testing.T) {
	withFleet(t, "------", Options{}, func(t *testing.T, c *fleet) {
		c.mustWrite("n1", 1000, 2000)
		for name := range c.nodes {
			c.flush(name)
		}
		time.Sleep(5 * time.Minute) // for compaction
		var limit int64
		for name := range c.nodes {
			limit = max(limit, c.blockBytes(name))
		}
		setLimit := func(bytes int64) {
			for _, m := range c.nodes {
				require.NoError(t, m.db.SetRetention(t.Context(), engine.RetentionSettings{Retention: -1, Bytes: bytes}))
			}
			c.awaitPolicy(func(s engine.RetentionSettings) bool { return s.Bytes == bytes })
			c.upkeep()
		}
		setLimit(limit)
		c.checkAll()
		_, err := c.backup("n1", "b")
		require.NoError(t, err)
		c.commits.stop()
		disk := c.memDisk("n1")
		for name := range c.peers {
			c.stop(name)
			require.NoError(t, vfs.RemoveAll(c.memDisk(name), path.Join(c.dir, name)))
		}
		_, err = engine.Restore(t.Context(), disk, path.Join(c.dir, "backups/b"), path.Join(c.dir, "n1"))
		require.NoError(t, err)

		suspended := func() bool {
			return strings.Contains(fmt.Sprint(c.nodes["n1"].db.RetentionWarnings()), "is suspended")
		}
		c.growAlone()
		require.Greater(t, c.blockBytes("n1"), limit+1)
		for _, name := range []string{"n2", "n3", "n4", "n5", "n6"} {
			c.start(name)
		}
		time.Sleep(5 * time.Minute)
		c.checkAll()
		require.True(t, suspended())

		setLimit(limit + 1)
		time.Sleep(5 * time.Minute)
		c.checkAll()
		require.True(t, suspended(), "a larger limit that is still exceeded")

		setLimit(limit)
		c.checkAll()
		require.True(t, suspended(), "the original limit again")

		setLimit(1)
		c.checkAll()
		require.True(t, suspended(), "a lower limit")

		c.confirmRetention("n1")
		time.Sleep(5 * time.Minute)
		require.False(t, c.holds(0, math.MaxInt64))
	})
}

// The other nodes of the old cluster would have enforced the limit for the shards that they led.
//
//tier:long
func TestRecoveredClusterKeepsHistory(t *testing.T) {
	withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
		c.flush("n1")
		limit := c.blockBytes("n1")
		for _, m := range c.nodes {
			require.NoError(t, m.db.SetRetention(t.Context(), engine.RetentionSettings{Retention: -1, Bytes: 2 * limit}))
		}
		c.awaitPolicy(func(s engine.RetentionSettings) bool { return s.Bytes == 2*limit })
		c.mustWrite("n1", 1000, 20_000) // the recovery flushes these samples
		c.checkAll()
		for name := range c.peers {
			c.stop(name)
		}
		c.commits.stop()
		require.NoError(t, Recover(t.Context(), path.Join(c.dir, "n1"), engine.Options{FS: c.memDisk("n1"), SegmentBytes: 64 << 10}, func(*Survivor) bool { return true }))
		c.alone = true
		c.start("n1")
		time.Sleep(5 * time.Minute)
		c.checkAll()
		require.Contains(t, fmt.Sprint(c.nodes["n1"].db.RetentionWarnings()), "is suspended")

		db := c.nodes["n1"].db
		require.NoError(t, db.SetRetention(t.Context(), engine.RetentionSettings{Retention: -1, Bytes: 1 << 30}))
		c.upkeep()
		require.Empty(t, db.Records("retention/size-limit-suspended"), "the limit applies again once the blocks fit")
	})
}
