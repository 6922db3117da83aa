package engine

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
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/tier"
	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// oldSamples is a history whose samples are all in two windows of the tier. Half of its series are HA pairs,
// whose replicas each write one window.
type oldSamples struct {
	*history
	writes  int
	overlap bool // makes both replicas write both windows
}

const oldSeries, oldPairLabel = 300, "replica"

func newOldSamples(t *testing.T, seed uint64, shards int) *oldSamples {
	h := &history{t: t, rng: rand.New(rand.NewPCG(seed, 16)), fs: vfs.NewMem(), clock: timerlessClock{clock.NewManual(start)},
		now: contents{map[string]map[int64]uint64{}, map[string]string{}}}
	h.store = objstoretest.NewMem(h.clock.Now)
	h.opts = memOptions(h.fs)
	h.opts.Shards = shards
	h.opts.PairLabel = oldPairLabel
	h.opts.Clock = h.clock
	h.opts.Objects = ObjectOptions{Store: h.store, TierAfter: 60 * 24 * time.Hour, CacheBytes: -1}
	h.open()
	x := &oldSamples{history: h}
	x.add()
	x.moveToTier()
	return x
}

// add writes a new sample and overwrites an old one, in each window of each series that has not been deleted.
func (x *oldSamples) add() {
	b := &model.Batch{}
	for i := range oldSeries {
		ls := labels.FromStrings("__name__", "m", "group", fmt.Sprint(i/2%10), "s", fmt.Sprint(i))
		if i%4 < 2 {
			ls = labels.FromStrings("__name__", "m", "group", fmt.Sprint(i/2%10), oldPairLabel, fmt.Sprint(i%2), "s", fmt.Sprint(i-i%2))
		}
		if x.writes > 0 && x.now.samples[ls.String()] == nil {
			continue
		}
		windows := []int{-148, -120}
		if ls.Has(oldPairLabel) && !x.overlap {
			windows = windows[i%2:][:1]
		}
		b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, ls), From: len(b.T), To: len(b.T) + 2*len(windows)})
		for _, days := range windows {
			at := start.AddDate(0, 0, days).UnixMilli()
			b.T, b.V = append(b.T, at, at+int64(1+x.writes)*1000), append(b.V, x.rng.Float64(), x.rng.Float64())
		}
	}
	note(x.now.samples, b)
	_, err := x.db.Append(x.t.Context(), b)
	x.must(err)
	x.writes++
	x.clock.Advance(tier.ResealInterval)
}

func (x *oldSamples) deleteGroup(group int) {
	m := labels.MustNewMatcher(labels.MatchEqual, "group", fmt.Sprint(group))
	maps.DeleteFunc(x.now.samples, func(series string, _ map[int64]uint64) bool { return strings.Contains(series, m.String()) })
	x.must(x.db.Delete(x.t.Context(), [][]*labels.Matcher{{m}}, math.MinInt64, math.MaxInt64))
	x.must(x.db.Purge(x.t.Context(), nil))
}

// withoutOrigins returns a copy of the tier objects as versions before block.Origin wrote them.
func (x *oldSamples) withoutOrigins() *objstoretest.Mem {
	store, fsys := objstoretest.NewMem(x.clock.Now), vfs.NewMem()
	for _, key := range x.keys(bucket.KindTier) {
		b, err := objstore.ReadAll(x.t.Context(), x.store, key, 1<<30)
		x.must(errors.Join(err, vfs.WriteFile(fsys, "in", b)))
		r, err := block.Open(fsys, "in")
		x.must(err)
		w, err := block.NewWriter(fsys, "out", block.WriterOptions{Meta: block.Meta{Shard: r.Meta().Shard}})
		x.must(err)
		for ord := range uint32(r.Meta().Series) {
			key, no, chunks, err := r.Series(ord, nil, nil)
			x.must(errors.Join(err, w.StartSeries(key, no)))
			for _, c := range chunks {
				data, err := r.Chunk(&c)
				x.must(errors.Join(err, w.AddChunk(c.Kind, c.MinT, c.MaxT, c.Count, &c.Stats, data)))
			}
		}
		_, err = w.Finish()
		x.must(errors.Join(err, r.Close()))
		b, err = vfs.ReadFile(fsys, "out")
		x.must(err)
		x.put(store, key, string(b))
	}
	return store
}

// restoreTier restores the objects, and compares the result with want.
func restoreTier(t *testing.T, store objstore.Store, o TierRestoreOptions, want contents) *RestoredTier {
	t.Helper()
	fsys := vfs.NewMem()
	o.FS, o.PairLabel, o.Shards = fsys, oldPairLabel, 3
	r, err := RestoreTier(t.Context(), store, "restored", &o)
	require.NoError(t, err)
	fsys = fsys.CrashClone(rand.New(rand.NewPCG(1, 1)), 0)
	require.NoError(t, Check("restored", memOptions(fsys), func(path string, err error) { t.Errorf("%s: %v", path, err) }))
	require.NoError(t, compareDir(fsys, "restored", want))
	var reported, samples int64
	for _, w := range r.Windows {
		reported += w.Samples
	}
	for _, series := range want.samples {
		samples += int64(len(series))
	}
	require.Equal(t, samples, reported)
	return r
}

// TestRestoreTier restores after every upload, including those that only one half of a split has made.
//
//tier:long
func TestRestoreTier(t *testing.T) {
	for seed := range 3 * *histories {
		x := newOldSamples(t, seed, 1+int(seed%3))
		check := func() {
			t.Helper()
			for _, store := range []objstore.Store{x.store, x.withoutOrigins()} {
				require.Len(t, restoreTier(t, store, TierRestoreOptions{}, x.now).Windows, 2)
			}
		}
		for round := range 2 {
			x.add()
			x.moveToTier()
			x.deleteGroup(round)
			check()
			x.must(splitTo(x.db, len(x.db.shards())+2))
			x.must(errors.Join(x.db.Flush(t.Context()), x.db.Maintain(t.Context())))
			for _, i := range x.rng.Perm(len(x.db.shards())) {
				x.must(x.db.tier.Maintain(t.Context(), i))
				check()
			}
		}
		x.deleteGroup(5)
		check()
	}
}

// TestRestoreTierKeepsDeduplication has earlier versions with samples that HA deduplication has since dropped.
func TestRestoreTierKeepsDeduplication(t *testing.T) {
	x := newOldSamples(t, 1, 2)
	x.overlap = true
	x.add()
	x.moveToTier()
	x.deleteGroup(1)
	stored, err := contentsOf(x.db)
	require.NoError(t, err)
	require.NotEqual(t, x.now.samples, stored.samples)
	stored.records = x.now.records
	restoreTier(t, x.store, TierRestoreOptions{}, stored)
	restoreTier(t, x.withoutOrigins(), TierRestoreOptions{}, stored)
}

// TestRestoreTierReportsUncertainSeries deletes all series but one, which a split could also explain.
func TestRestoreTierReportsUncertainSeries(t *testing.T) {
	x := newOldSamples(t, 1, 1)
	x.must(x.db.Delete(t.Context(), [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchRegexp, "s", ".+"), labels.MustNewMatcher(labels.MatchNotEqual, "s", "3")}}, math.MinInt64, math.MaxInt64))
	x.must(x.db.Purge(t.Context(), nil))
	r, err := RestoreTier(t.Context(), x.withoutOrigins(), "restored", &TierRestoreOptions{FS: vfs.NewMem()})
	require.NoError(t, err)
	require.Equal(t, r.Windows[0].Series-1, r.Windows[0].UncertainSeries)
	require.Positive(t, r.Windows[0].UncertainSeries)

	maps.DeleteFunc(x.now.samples, func(series string, _ map[int64]uint64) bool { return !strings.Contains(series, `s="3"`) })
	require.Zero(t, restoreTier(t, x.store, TierRestoreOptions{}, x.now).Windows[0].UncertainSeries)
}

func TestRestoreTierWithUnreadableObjects(t *testing.T) {
	x := newOldSamples(t, 1, 1)
	before := x.now.clone()
	x.add()
	x.moveToTier()
	keys := x.keys(bucket.KindTier)
	b, err := objstore.ReadAll(t.Context(), x.store, keys[2], 1<<30)
	require.NoError(t, err)
	b[100]++
	x.put(x.store, keys[2], string(b))
	x.put(x.store, keys[3], "truncated")

	fsys := vfs.NewMem()
	_, err = RestoreTier(t.Context(), x.store, "restored", &TierRestoreOptions{FS: fsys})
	require.ErrorIs(t, err, ErrUnreadableObject)
	require.Len(t, restoreTier(t, x.store, TierRestoreOptions{SkipUnreadable: true}, before).Skipped, 2)

	x.store.Inject(func(_ context.Context, r objstoretest.Request) (f objstoretest.Fault) {
		if r.Key == keys[0] {
			f.Err = errors.New("timeout")
		}
		return f
	})
	_, err = RestoreTier(t.Context(), x.store, "restored", &TierRestoreOptions{FS: fsys, SkipUnreadable: true})
	require.ErrorContains(t, err, "timeout")
	_, err = RestoreTier(t.Context(), objstoretest.NewMem(time.Now), "restored", &TierRestoreOptions{FS: fsys})
	require.ErrorIs(t, err, ErrNoTier)
}

func TestInterruptedTierRestore(t *testing.T) {
	x, fsys := newOldSamples(t, 1, 2), vfs.NewMem()
	var crashes []*vfs.MemFS
	_, err := RestoreTier(t.Context(), x.store, "restored", &TierRestoreOptions{FS: fsys, Failpoint: func(string) { crashes = append(crashes, fsys.CrashClone(x.rng, 50)) }})
	require.NoError(t, err)
	require.Len(t, crashes, 2)
	for _, crash := range crashes {
		require.ErrorIs(t, compareDir(crash, "restored", x.now), ErrHalfRestored)
		_, err := RestoreTier(t.Context(), x.store, "restored", &TierRestoreOptions{FS: crash})
		require.NoError(t, errors.Join(err, compareDir(crash, "restored", x.now)))
	}
	_, err = RestoreTier(t.Context(), x.store, "restored", &TierRestoreOptions{FS: fsys})
	require.ErrorIs(t, err, ErrNotEmpty)
}

// rollBack closes the engine, and opens it on a disk snapshot.
func (x *oldSamples) rollBack(snapshot *vfs.MemFS) {
	x.must(x.db.Close())
	x.fs, x.opts.FS = snapshot, snapshot
	x.open()
	_, err := x.db.replicator.Owner.Confirm(x.t.Context())
	x.must(err)
}

// TestRestoreTierFromTwoStores loses a server that has copied only one shard to its new store ID.
func TestRestoreTierFromTwoStores(t *testing.T) {
	x := newOldSamples(t, 1, 2)
	old, snapshot := x.db.replicator.Owner.StoreID(), x.fs.CrashClone(x.rng, 0)
	_, err := x.db.replicator.Owner.Confirm(t.Context())
	require.NoError(t, err)
	x.rollBack(snapshot)
	x.must(x.db.tier.Maintain(t.Context(), 0))
	_, err = RestoreTier(t.Context(), x.store, "restored", &TierRestoreOptions{FS: vfs.NewMem()})
	require.ErrorIs(t, err, ErrAmbiguousBackup)
	r := restoreTier(t, x.store, TierRestoreOptions{StoreIDs: []string{x.db.replicator.Owner.StoreID(), old}}, x.now)
	require.Len(t, r.Windows[0].Objects, 2)
	_, err = RestoreTier(t.Context(), x.store, "restored", &TierRestoreOptions{FS: vfs.NewMem(), StoreIDs: []string{x.db.replicator.Owner.StoreID()}})
	require.ErrorIs(t, err, ErrUnreadableObject)
}

// The only shard has copied one of its two windows, so each window of the new store is complete.
func TestRestoreTierFromPartlyCopiedStore(t *testing.T) {
	x := newOldSamples(t, 1, 1)
	old, snapshot := x.db.replicator.Owner.StoreID(), x.fs.CrashClone(x.rng, 0)
	_, err := x.db.replicator.Owner.Confirm(t.Context())
	require.NoError(t, err)
	x.rollBack(snapshot)
	x.moveToTier()
	id := x.db.replicator.Owner.StoreID()
	restoreTier(t, x.store, TierRestoreOptions{StoreIDs: []string{id}}, x.now)

	x.must(x.store.Delete(t.Context(), x.keys(bucket.KindTier)[1]))
	_, err = RestoreTier(t.Context(), x.store, "restored", &TierRestoreOptions{FS: vfs.NewMem(), StoreIDs: []string{id}})
	require.ErrorIs(t, err, ErrUnreadableObject)
	require.ErrorContains(t, err, id+","+old)
	restoreTier(t, x.store, TierRestoreOptions{StoreIDs: []string{id, old}}, x.now)
}

// Two stores have the same samples, and the newer one has uploaded only one shard.
//
//tier:long
func TestRestoreTierFromStoresWithDifferentShardCounts(t *testing.T) {
	for _, shards := range [][2]int{{3, 2}, {2, 3}, {4, 1}} {
		newer, older := newOldSamples(t, 1, shards[0]), newOldSamples(t, 1, shards[1])
		ids := []string{newer.db.replicator.Owner.StoreID(), older.db.replicator.Owner.StoreID()}
		for _, from := range []*objstoretest.Mem{newer.store, newer.withoutOrigins()} {
			for _, store := range []*objstoretest.Mem{older.store.Clone(), older.withoutOrigins()} {
				for _, o := range from.Objects(bucket.ShardPrefix(ids[0], bucket.KindTier, 0)) {
					b, err := objstore.ReadAll(t.Context(), from, o.Key, 1<<30)
					require.NoError(t, err)
					older.put(store, o.Key, string(b))
				}
				restoreTier(t, store, TierRestoreOptions{StoreIDs: ids}, older.now)
			}
		}
	}
}

//tier:long
func TestRestoreTierDetectsMissingShards(t *testing.T) {
	x := newOldSamples(t, 1, 3)
	x.must(splitTo(x.db, 4))
	replaced := x.store.Objects(bucket.ShardPrefix(x.db.replicator.Owner.StoreID(), bucket.KindTier, 0))
	x.moveToTier()
	for _, o := range replaced {
		x.must(x.store.Delete(t.Context(), o.Key))
	}
	for _, complete := range []*objstoretest.Mem{x.store, x.withoutOrigins()} {
		restoreTier(t, complete, TierRestoreOptions{}, x.now)
		for _, key := range x.keys(bucket.KindTier) {
			store := complete.Clone()
			x.must(store.Delete(t.Context(), key))
			_, err := RestoreTier(t.Context(), store, "restored", &TierRestoreOptions{FS: vfs.NewMem()})
			require.ErrorIs(t, err, ErrUnreadableObject, key)
			r, err := RestoreTier(t.Context(), store, "restored", &TierRestoreOptions{FS: vfs.NewMem(), SkipUnreadable: true})
			require.NoError(t, err)
			require.Len(t, r.Skipped, 1)
			require.Len(t, r.Windows, 2)
		}
		store := complete.Clone() // Without an origin, shard 0 on its own resembles a store with one shard.
		for _, key := range x.keys(bucket.KindTier) {
			if k, _ := bucket.ParseKey(key); k.Shard > 0 {
				x.must(store.Delete(t.Context(), key))
			}
		}
		_, err := RestoreTier(t.Context(), store, "restored", &TierRestoreOptions{FS: vfs.NewMem()})
		require.ErrorIs(t, err, ErrUnreadableObject)
	}
}

func TestRestoreTierDetectsMissingWindow(t *testing.T) {
	x := newOldSamples(t, 1, 2)
	write := func(days int) {
		b := &model.Batch{}
		for i := range 40 {
			b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", "old", "s", fmt.Sprint(i))), From: i, To: i + 1})
			b.T, b.V = append(b.T, start.AddDate(0, 0, days).UnixMilli()), append(b.V, 1)
		}
		note(x.now.samples, b)
		_, err := x.db.Append(t.Context(), b)
		x.must(err)
		x.moveToTier()
	}
	write(-148 - 2*28)
	withGap, want := x.store.Clone(), x.now.clone()
	write(-148 - 28)
	require.Len(t, restoreTier(t, x.store, TierRestoreOptions{}, x.now).Windows, 4)

	_, err := RestoreTier(t.Context(), withGap, "restored", &TierRestoreOptions{FS: vfs.NewMem()})
	require.ErrorIs(t, err, ErrUnreadableObject)
	r := restoreTier(t, withGap, TierRestoreOptions{SkipUnreadable: true}, want)
	require.Len(t, r.Skipped, 1)
	const width = 28 * 24 * 3600 * 1000
	from := start.AddDate(0, 0, -148-28).UnixMilli() / width * width
	require.ErrorContains(t, r.Skipped[0], model.Span(from, from+width-1))
}

// TestSnapshotReadsReplacedObjects restores a disk snapshot whose objects have been replaced and collected.
//
//tier:long
func TestSnapshotReadsReplacedObjects(t *testing.T) {
	for _, c := range []struct{ splitBefore, splitAfter int }{{2, 2}, {2, 5}, {3, 5}} {
		x := newOldSamples(t, 1, 2)
		if c.splitBefore > 2 {
			x.must(splitTo(x.db, c.splitBefore))
		}
		lost, snapshot := x.keys(bucket.KindTier), x.fs.CrashClone(x.rng, 0)
		x.add()
		x.moveToTier()
		if c.splitAfter > c.splitBefore {
			x.must(splitTo(x.db, c.splitAfter))
		}
		x.deleteGroup(1)
		for _, key := range lost { // and the intermediate versions have not been collected yet
			x.must(x.store.Delete(t.Context(), key))
		}
		x.rollBack(snapshot)
		require.ErrorIs(t, compareDB(x.db, x.now), model.ErrObjectStore)
		x.moveToTier()
		st := x.db.Stats().Tier
		require.Equal(t, []any{2 * c.splitBefore, 0, ""}, []any{int(st.Replaced), st.Foreign, st.Error})
		x.restart()
		require.NoError(t, compareDB(x.db, x.now))
	}
}

func TestSnapshotKeepsAWindowWithAMissingHalf(t *testing.T) {
	for _, withIndex := range []bool{true, false} {
		x := newOldSamples(t, 1, 1)
		lost, snapshot := x.keys(bucket.KindTier), x.fs.CrashClone(x.rng, 0)
		for _, b := range x.db.shards()[0].Blocks() {
			if !withIndex {
				x.must(snapshot.Remove(path.Join("data", datadir.ShardPath(0), "cold", b.Name)))
			}
		}
		x.must(splitTo(x.db, 2))
		x.must(errors.Join(x.db.Flush(t.Context()), x.db.Maintain(t.Context()), x.db.tier.Maintain(t.Context(), 0)))
		x.must(x.db.tier.Maintain(t.Context(), 1))
		withBoth := x.store.Clone()
		for _, key := range x.keys(bucket.KindTier) {
			if k, _ := bucket.ParseKey(key); k.Shard == 1 || slices.Contains(lost, key) {
				x.must(x.store.Delete(t.Context(), key))
			}
		}
		x.rollBack(snapshot)
		err := x.db.MaintainTier(t.Context())
		require.ErrorIs(t, err, objstore.ErrNotFound)
		require.ErrorContains(t, err, "of its series have no later version")
		require.Zero(t, x.db.Stats().Tier.Replaced)

		for _, o := range withBoth.Objects("") {
			if strings.Contains(o.Key, "/tier/") && !slices.Contains(lost, o.Key) {
				b, err := objstore.ReadAll(t.Context(), withBoth, o.Key, 1<<30)
				x.must(err)
				x.put(x.store, o.Key, string(b))
			}
		}
		_ = x.db.MaintainTier(t.Context()) // It can report the lost index before it replaces the block.
		require.NoError(t, compareDB(x.db, x.now))
	}
}

func TestSnapshotKeepsAMissingObjectWithoutSuccessor(t *testing.T) {
	x := newOldSamples(t, 1, 1)
	old := x.keys(bucket.KindTier)
	x.deleteGroup(1)
	snapshot, saved := x.fs.CrashClone(x.rng, 0), x.store.Clone()
	_, err := x.db.replicator.Owner.Confirm(t.Context())
	require.NoError(t, err)
	lost := x.keys(bucket.KindTier)[len(old)]
	x.must(x.store.Delete(t.Context(), lost))
	x.rollBack(snapshot)
	require.ErrorIs(t, x.db.MaintainTier(t.Context()), objstore.ErrNotFound, "the earlier version has deleted samples")

	b, err := objstore.ReadAll(t.Context(), saved, lost, 1<<30)
	require.NoError(t, err)
	x.put(x.store, lost, string(b))
	x.moveToTier()
	require.NoError(t, compareDB(x.db, x.now))
}

func TestRecoverAfterLosingColdDir(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTierServer(t)
		s.more = func(o *Options) { o.ColdDir = "/cold" }
		s.must(s.Close())
		s.fs, s.want = vfs.NewMem(), map[string]int{}
		s.open()
		s.add(0, tierSamples)
		s.awaitTiered()
		s.must(errors.Join(s.Close(), vfs.RemoveAll(s.fs, "/cold")))

		o := &Options{FS: s.fs, ColdDir: "/cold", MinFreeBytes: -1}
		_, err := Open("/data", o)
		require.ErrorIs(t, err, ErrTierMissing)
		found, err := Recover(t.Context(), "/data", o, func([]Finding) bool { return true })
		require.NoError(t, err)
		require.Len(t, found, uploaderShards)
		require.Empty(t, found[0].Lost)
		s.open()
		s.awaitTiered()
	})
}

// archivedStore reports that its objects are archived, as S3 does in a successful response.
type archivedStore struct{ objstore.Store }

func (s archivedStore) Stat(ctx context.Context, key string) (objstore.Info, error) {
	info, err := s.Store.Stat(ctx, key)
	info.Archived = true
	return info, err
}

func TestTierAuditFindsArchivedObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTierServer(t)
		s.awaitTiered()
		s.objects.Store = archivedStore{s.store}
		s.restart()
		s.wait(tier.FirstAudit + tick)
		s.wantError(objstore.ErrArchived.Error())
	})
}

func TestRestoreTierKeepsLevels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newOldSamples(t, 1, 1)
		defer func() { x.must(x.db.Close()) }()
		restoredLevels := func() []int {
			fsys := vfs.NewMem()
			_, err := RestoreTier(t.Context(), x.store, "restored", &TierRestoreOptions{FS: fsys, Shards: 1})
			require.NoError(t, err)
			o := memOptions(fsys)
			o.Shards = 1
			o.RecordCreation = true
			db, err := Open("restored", o)
			require.NoError(t, err)
			defer func() { require.NoError(t, db.Close()) }()
			return []int{db.set.Level(), CreationLevel(db), CreationDefaults(db)}
		}
		require.Equal(t, []int{LevelFloor, 0, 0}, restoredLevels())

		_, err := x.db.meta.ChangeRecords(0, []model.RecordChange{{Changes: CreationRecords(9, DefaultsLabels)}})
		x.must(err)
		x.add()
		x.moveToTier()
		require.Equal(t, []int{LevelFloor, 9, DefaultsLabels}, restoredLevels())
	})
}
