package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/engine/internal/splitter"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

// restoreLatest restores the latest point of a bucket that may be behind. Each series must be as it was at
// some time between the two that the restore reports.
func (h *history) restoreLatest(store objstore.Store) *RestoredPoint {
	h.t.Helper()
	fsys := vfs.NewMem()
	p, err := RestoreFromObjects(h.t.Context(), store, "restored", &ObjectRestoreOptions{FS: fsys})
	h.must(err)
	for i := range p.Indexes { // before Open, which would repeat a missing split
		m, err := shard.ReadManifest(fsys, "restored/"+datadir.ShardPath(i))
		h.must(err)
		require.Equal(h.t, h.db.set.LayoutOf(len(p.Indexes)).LastSplit(i), m.Partition.LastSplit())
	}
	db, err := Open("restored", memOptions(fsys))
	h.must(err)
	defer db.Close()
	require.Equal(h.t, p.Time.UnixMilli(), restoredTable.Get(db, restoredKey).Value)
	got, err := contentsOf(db)
	h.must(err)
	// A point is recorded half a second after its change.
	possible := slices.DeleteFunc(slices.Clone(h.points), func(x pastPoint) bool { return x.at.After(p.Newest.Add(500 * time.Millisecond)) })
	for len(possible) > 1 && !possible[1].at.After(p.Time.Add(500*time.Millisecond)) {
		possible = possible[1:]
	}
	for s := range 5 {
		name := fmt.Sprintf(`{__name__="m", s="%d"}`, s)
		require.True(h.t, slices.ContainsFunc(possible, func(x pastPoint) bool { return maps.Equal(x.samples[name], got.samples[name]) }),
			"%s has %d samples after a restore from %s to %s", name, len(got.samples[name]), p.Time, p.Newest)
	}
	return p
}

// splitHistory returns a history whose first point is in the bucket, and whose work splits shards.
func splitHistory(t *testing.T, seed uint64) *history {
	h := newHistory(t, seed, ObjectOptions{BackupKeep: 24 * time.Hour})
	h.maxShards = 9
	h.sync()
	return h
}

// After every upload, the bucket must be restorable, and its latest point must not be earlier than before.
//
//tier:long
func TestRestoreAfterEveryUploadOfSplits(t *testing.T) {
	for seed := range *histories {
		h := splitHistory(t, seed)
		var stores []*objstoretest.Mem
		h.store.Inject(func(_ context.Context, r objstoretest.Request) objstoretest.Fault {
			if key, _ := bucket.ParseKey(r.Key); r.Method == objstoretest.Put && (key.Kind == bucket.KindLog || key.Kind == bucket.KindState) {
				stores = append(stores, h.store.Clone())
			}
			return objstoretest.Fault{}
		})
		for range 3 {
			h.split()
			st := h.db.ObjectStatus()
			require.True(t, st.Restorable)
			require.Equal(t, 500*time.Millisecond, st.RecoveryPointAge)
			h.work(6)
		}
		h.store.Inject(nil)
		var reached time.Time
		for _, store := range append(stores, h.store) {
			p := h.restoreLatest(store)
			require.False(t, p.Time.Before(reached), "seed %d: %s follows %s", seed, p.Time, reached)
			require.Len(t, p.Backup.Ranges, 1)
			reached = p.Time
		}
		require.WithinDuration(t, h.clock.Now(), reached, 0)
		require.Zero(t, h.db.ObjectStatus().Gaps)
	}
}

// withLaggingShards returns a copy of the bucket in which the uploads of each shard end at a random time, as
// when different nodes make them. A shard has none unless its split was uploaded.
func (h *history) withLaggingShards() *objstoretest.Mem {
	store, l := h.store.Clone(), h.db.set.Layout()
	read := func(name string) (bucket.Key, []byte) {
		key, _ := bucket.ParseKey(name)
		b, err := objstore.ReadAll(h.t.Context(), store, name, bucket.MaxBytes)
		h.must(err)
		return key, b
	}
	ends := make([]int64, l.Shards)
	for i := range ends {
		ends[i] = h.points[1+h.rng.IntN(len(h.points)-1)].at.UnixMilli()
	}
	splits := map[int]bool{} // by the resulting number of shards
	uploaded := func(key bucket.Key, shard int) bool {
		return key.Time <= ends[shard] && (shard < l.Base || splits[shard+1])
	}
	for _, name := range h.keys(bucket.KindLog) {
		key, b := read(name)
		s, err := bucket.DecodeSegment(key, b)
		h.must(err)
		s.Sections = slices.DeleteFunc(s.Sections, func(c bucket.Section) bool { return !uploaded(key, c.Shard) })
		var data [][][]byte
		for _, c := range s.Sections {
			data = append(data, [][]byte{b[c.Offset : c.Offset+c.Size]})
			h.must(s.Entries(c, b[c.Offset:c.Offset+c.Size], func(e bucket.Entry) error {
				if !shard.IsSplit(e.Data) {
					return nil
				}
				p, err := shard.ParseSplit(e.Data)
				splits[p.LastSplit()] = true
				return err
			}))
		}
		b, err = s.Encode(data...)
		h.must(err)
		h.put(store, name, string(b))
	}
	for _, name := range h.keys(bucket.KindState) {
		if key, _ := read(name); !uploaded(key, key.Shard) {
			h.must(store.Delete(h.t.Context(), name))
		}
	}
	return store
}

func TestRestoreOfSplitsWithLaggingShards(t *testing.T) {
	for seed := range *histories {
		h := splitHistory(t, seed)
		for range 3 {
			h.work(6)
			h.split()
		}
		h.work(6)
		counts := map[int]bool{}
		for range 15 {
			counts[len(h.restoreLatest(h.withLaggingShards()).Indexes)] = true
		}
		require.Greater(t, len(counts), 1)
	}
}

// A restore to a time before the first split has the original shards, and a new shard does not upload the
// blocks that it shares.
func TestContinuousBackupSharesBlocksOfSplit(t *testing.T) {
	h := splitHistory(t, 1)
	for range 10 {
		h.write()
	}
	h.must(h.db.Flush(t.Context()))
	h.sync()
	before := h.points[len(h.points)-1]
	h.change(func() error { return splitTo(h.db, 4) })
	h.sync()
	for _, i := range []int{2, 3} {
		files := h.store.Objects(bucket.ShardPrefix(h.db.replicator.Owner.StoreID(), bucket.KindFile, i))
		require.Equal(t, h.db.shards()[i].SharedBytes() > 0, len(files) == 0)
	}
	require.Positive(t, h.db.shards()[2].SharedBytes()+h.db.shards()[3].SharedBytes())
	require.Len(t, h.restoreLatest(h.store).Indexes, 4)

	fsys := vfs.NewMem()
	p, err := RestoreFromObjects(t.Context(), h.store, "restored", &ObjectRestoreOptions{FS: fsys, Time: before.at})
	h.must(errors.Join(err, compareDir(fsys, "restored", before.contents)))
	require.Len(t, p.Indexes, 2)

	h.must(errors.Join(h.db.Flush(t.Context()), h.db.Maintain(t.Context())))
	h.sync()
	for range 4 {
		h.nextDay()
		h.sync()
	}
	for _, name := range h.keys(bucket.KindState) {
		key, _ := bucket.ParseKey(name)
		require.Greater(t, key.Time, before.at.UnixMilli(), "a state from before the split is kept")
	}
	h.restoreLatest(h.store)
}

// Shards are split and flushed while the bucket is unreachable.
func TestSplitDuringBucketOutage(t *testing.T) {
	for name, gap := range map[string]bool{"entries fit in memory": false, "gap": true} {
		t.Run(name, func(t *testing.T) {
			h := splitHistory(t, 2)
			if gap {
				h.db.shipper.MaxKept.Store(0)
			}
			h.store.Inject(func(context.Context, objstoretest.Request) objstoretest.Fault {
				return objstoretest.Fault{Err: errors.New("connection refused")}
			})
			began := h.clock.Now()
			for target := 3; target <= 7; target += 2 {
				h.write()
				h.change(func() error { return splitTo(h.db, target) })
				h.write()
				h.must(h.db.Flush(t.Context()))
				require.Error(t, h.db.SyncObjects(t.Context()))
			}
			h.store.Inject(nil)
			for _, shipped := range []bool{false, true} {
				if shipped {
					h.must(h.db.shipper.Ship(t.Context(), false))
				}
				st := h.db.ObjectStatus()
				_, err := RestoreFromObjects(t.Context(), h.store, "restored", &ObjectRestoreOptions{FS: vfs.NewMem()})
				require.Equal(t, !shipped || !gap, err == nil, "%v", err)
				require.Equal(t, !gap, st.Restorable, "%+v", st)
				require.Equal(t, shipped && !gap, st.RecoveryPointAge < h.clock.Now().Sub(began)-time.Second, "%+v", st)
			}
			h.sync()
			require.Equal(t, gap, h.db.ObjectStatus().Gaps > 0)
			require.Zero(t, h.db.ObjectStatus().RecoveryPointAge)
			require.True(t, h.db.ObjectStatus().Restorable)
			for i, p := range append(h.points, pastPoint{contents: h.now}) {
				if err := restoreAndCompare(h.store, p); err != nil && !(gap && i > 0 && i < len(h.points)-1 && errors.Is(err, ErrNotRecoverable)) {
					t.Fatalf("point %d of %d: %v", i, len(h.points), err)
				}
			}
		})
	}
}

// The power fails at each step of a split, and during the uploads that follow it.
func TestContinuousBackupSurvivesCrashInSplit(t *testing.T) {
	h := splitHistory(t, 3)
	var crashes []*history
	h.must(h.db.Close())
	h.opts.Failpoint = func(name string) {
		if strings.HasPrefix(name, "split-") {
			crashes = append(crashes, h.fork())
		}
	}
	h.open()
	h.write()
	h.must(splitTo(h.db, 3))
	h.write()
	h.store.Inject(func(_ context.Context, r objstoretest.Request) objstoretest.Fault {
		if r.Method == objstoretest.List { // The record is ahead of the bucket, or equal to it.
			crashes = append(crashes, h.fork())
		}
		return objstoretest.Fault{}
	})
	h.must(h.db.shipper.Ship(t.Context(), false))
	h.store.Inject(nil)
	require.Greater(t, len(crashes), 5)
	for _, c := range crashes {
		h.must(Check("data", c.opts, func(path string, err error) { t.Errorf("%s: %v", path, err) }))
		c.open()
		c.write()
		c.sync()
		st := c.db.ObjectStatus()
		require.Equal(t, h.db.replicator.Owner.StoreID(), st.Store, st.Reason)
		require.Zero(t, st.Gaps)
		require.Len(t, c.restoreLatest(c.store).Indexes, 3)
	}
}

// The background loops follow a split on their own, also if the backup begins during it.
func TestContinuousBackupFollowsSplits(t *testing.T) {
	for _, delay := range []time.Duration{0, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			u := newUploader(t)
			u.write(0)
			u.wait(delay)
			u.must(u.Split(t.Context(), 12))
			for value := 1; value <= 30; value++ {
				u.write(value)
				u.wait(splitter.Pause / 2)
				require.True(t, delay == 0 || u.ObjectStatus().Restorable)
			}
			u.wait(replicator.ShipInterval + 2*tick)
			st := u.ObjectStatus()
			require.True(t, st.Restorable && st.RecoveryPointAge == 0 && st.Err == nil && st.Gaps == 0 && st.Previous == "", "%+v", st)
			want, err := contentsOf(u.DB)
			u.must(errors.Join(err, restoreAndCompare(u.store, pastPoint{contents: want})))
			problems, err := problemsOf(u.store)
			u.must(err)
			require.Empty(t, problems)
		})
	}
}

// Garbage collection must keep an object while only the new shard uses it, and delete it afterwards.
func TestGarbageCollectionOfInheritedTierObjects(t *testing.T) {
	h := newHistory(t, 10, ObjectOptions{BackupKeep: gcTestKeep})
	h.must(h.db.Close())
	h.store = objstoretest.NewMem(h.clock.Now)
	h.opts.Objects = ObjectOptions{Store: h.store, TierAfter: 60 * 24 * time.Hour, CacheBytes: -1}
	h.open()
	for i := range 20 {
		h.writeAt(start.AddDate(0, 0, -120).Add(time.Duration(i) * time.Minute))
	}
	h.must(errors.Join(h.db.Flush(t.Context()), h.db.Maintain(t.Context()), h.db.MaintainTier(t.Context())))
	shared := h.keys(bucket.KindTier)
	h.must(errors.Join(splitTo(h.db, 8), h.db.Maintain(t.Context())))
	for i := range 2 {
		h.must(h.db.tier.Maintain(t.Context(), i))
	}
	inUse := func() (keys []string) {
		for _, o := range h.db.tier.Objects() {
			keys = append(keys, o.Key)
		}
		return slices.Compact(slices.Sorted(slices.Values(keys)))
	}
	require.Empty(t, slices.Concat(h.nextDay(), h.nextDay(), h.nextDay()))
	require.Subset(t, inUse(), shared)
	h.must(errors.Join(compareDB(h.db, h.now), h.db.MaintainTier(t.Context())))
	require.Zero(t, h.db.SplitStatus().SharedBytes)
	require.NotEmpty(t, slices.Concat(h.nextDay(), h.nextDay()))
	require.Equal(t, inUse(), h.keys(bucket.KindTier))
	h.must(compareDB(h.db, h.now))
}

// A shard is split while its window is being uploaded. The new shard inherits the open seal.
//
//tier:long
func TestSplitDuringTierUpload(t *testing.T) {
	for _, step := range []string{"tier-before-build", "tier-before-adopt", "tier-after-adopt", "tier-after-download"} {
		synctest.Test(t, func(t *testing.T) {
			s, restarted := newTierServer(t), make(chan struct{})
			s.more = func(o *Options) {
				o.Failpoint = func(name string) {
					if name != step {
						return
					}
					<-restarted // s.DB is set only then
					if len(s.shards()) == uploaderShards {
						s.must(splitTo(s.DB, 2*uploaderShards))
					}
				}
			}
			s.restart()
			close(restarted)
			s.wait(3 * maintainTick)
			st := s.Stats()
			require.Len(t, s.shards(), 2*uploaderShards)
			require.Equal(t, TierStatus{Blocks: st.Tier.Blocks, Bytes: st.Tier.Bytes, Windows: st.Tier.Windows}, st.Tier, step)
			require.EqualValues(t, uploaderSeries*tierSamples, st.Objects.Samples, step)
			require.Zero(t, s.SplitStatus().SharedBytes, step)
			s.must(s.verify())
		})
	}
}

// While shards share objects, a directory backup downloads each once, and the tier can be turned off.
func TestSharedTierObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTierServer(t)
		s.awaitTiered()
		s.must(splitTo(s.DB, 4*uploaderShards))
		gets := s.store.Requests(objstoretest.Get)
		_, err := s.Backup(t.Context(), "b", &BackupOptions{Dir: "/backups"})
		s.must(err)
		require.EqualValues(t, len(s.tierKeys()), s.store.Requests(objstoretest.Get)-gets)
		sound(t, s.fs, "/backups/b")

		s.objects.TierAfter = 0
		s.restart()
		s.wait(3 * maintainTick)
		require.Zero(t, s.Stats().Tier)
		require.Zero(t, s.SplitStatus().SharedBytes)
		s.must(errors.Join(s.verify(), s.Close(), vfs.RemoveAll(s.fs, "/data")))

		_, err = Restore(t.Context(), s.fs, "/backups/b", "/data")
		s.must(err)
		s.objects = ObjectOptions{}
		s.open()
		s.must(s.verify())
	})
}

func TestRetentionBytesCountsSharedBlocksOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTierServer(t)
		s.awaitTiered()
		st := s.Stats()
		s.more = func(o *Options) { o.RetentionBytes = (st.Tier.Bytes + st.BlockBytes[2]) * 5 / 4 }
		s.restart()
		s.must(splitTo(s.DB, 4*uploaderShards))
		require.EqualValues(t, math.MinInt64, s.retention.SizeCutoff(s.Retention().Bytes))
	})
}
