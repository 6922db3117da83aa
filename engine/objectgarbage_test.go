package engine

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
)

func (h *history) restart() {
	h.t.Helper()
	h.must(errors.Join(h.db.Maintain(h.t.Context()), h.db.Close())) // it records the time, or the clock appears to jump
	h.open()
}

// newTieredHistory returns a history without a backup, and with samples in one window of the tier.
func newTieredHistory(t *testing.T, seed uint64) *history {
	h := newHistory(t, seed, ObjectOptions{BackupKeep: gcTestKeep})
	h.must(h.db.Close())
	h.store = objstoretest.NewMem(h.clock.Now)
	h.opts.Objects = ObjectOptions{Store: h.store, TierAfter: 60 * 24 * time.Hour, CacheBytes: -1}
	h.open()
	for i := range 10 {
		h.writeAt(start.AddDate(0, 0, -120).Add(time.Duration(i) * time.Minute))
	}
	h.moveToTier()
	require.Len(t, h.keys(bucket.KindTier), 2)
	return h
}

func (h *history) moveToTier() {
	h.t.Helper()
	h.must(errors.Join(h.db.Flush(h.t.Context()), h.db.Maintain(h.t.Context()), h.db.MaintainTier(h.t.Context())))
}

// dropEverything makes all tier objects unused.
func (h *history) dropEverything() {
	h.t.Helper()
	h.must(h.db.Delete(h.t.Context(), [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}}, math.MinInt64, math.MaxInt64))
	h.must(h.db.Purge(h.t.Context(), nil))
	require.Zero(h.t, h.db.Stats().Tier.Blocks)
}

// TestCopyHoldsTheOriginalsObjects starts an exact copy of a stopped server. It restarts often, and its clock jumps.
func TestCopyHoldsTheOriginalsObjects(t *testing.T) {
	original := newTieredHistory(t, 1)
	store, keys := original.db.replicator.Owner.StoreID(), original.keys(bucket.KindTier)
	original.must(original.db.Close())
	c := original.fork()
	c.open()
	c.dropEverything()
	for day := range replicator.TierHoldPasses {
		require.Empty(t, c.nextDay(), "day %d", day)
		held := c.db.Stats().Tier.Garbage.Held
		require.Equal(t, []int{2, replicator.TierHoldPasses - day}, []int{held.TierObjects, held.TierDays})
		require.InDelta(t, 1, held.TierShare, 1e-9)
		require.Contains(t, c.db.ObjectStatus().DeletionWarning, "the tier has shrunk by 100%")
		if day%4 == 0 {
			c.restart()
		}
		if day == 10 {
			c.clock.Advance(365 * 24 * time.Hour)
		}
	}
	require.Equal(t, store, c.db.replicator.Owner.StoreID())

	original.clock, original.store, original.opts.Clock, original.opts.Objects.Store = c.clock, c.store, c.clock, c.store
	original.open()
	require.NoError(t, compareDB(original.db, original.now))
	_, err := original.db.replicator.Owner.Confirm(t.Context())
	require.NoError(t, err)
	original.moveToTier()

	require.Equal(t, keys, c.nextDay())
	require.Equal(t, GarbageStatus{DeletedObjects: 2, DeletedBytes: original.db.Stats().Tier.Bytes}, c.db.Stats().Tier.Garbage)
	original.restart()
	require.NoError(t, compareDB(original.db, original.now))
}

func TestReleaseAppliesOnlyToHeldObjects(t *testing.T) {
	h := newTieredHistory(t, 2)
	first := h.keys(bucket.KindTier)
	h.restart()
	reseal := func(at time.Duration) []string {
		before := h.keys(bucket.KindTier)
		for i := range 30 {
			h.writeAt(start.AddDate(0, 0, -120).Add(at + time.Duration(i)*time.Minute))
		}
		h.moveToTier()
		return slices.DeleteFunc(h.keys(bucket.KindTier), func(key string) bool { return slices.Contains(before, key) })
	}
	second := reseal(time.Hour)
	require.Empty(t, slices.Concat(h.nextDay(), h.nextDay(), h.nextDay()))
	require.Equal(t, 2, h.release().TierObjects)
	require.Zero(t, h.db.Stats().Tier.Garbage.Held)

	h.restart() // as a copy would that was made after the confirmation
	require.Equal(t, first, h.nextDay())
	h.clock.Advance(time.Second)
	third := reseal(2 * time.Hour)
	h.dropEverything()
	require.Len(t, third, 2)
	require.Equal(t, third, slices.Concat(h.nextDay(), h.nextDay(), h.nextDay()), "only this process's own objects")
	require.Equal(t, second, h.keys(bucket.KindTier))
}

// TestCopyHoldsTheOriginalsBackup starts a copy with a shorter backup.keep.
func TestCopyHoldsTheOriginalsBackup(t *testing.T) {
	h := newHistory(t, 3, ObjectOptions{BackupKeep: 30 * 24 * time.Hour})
	h.workForADay()
	h.workForADay()
	points := h.points
	h.nextDay()
	h.opts.Objects.BackupKeep = time.Hour
	h.restart()
	for day := range replicator.BackupHoldPasses {
		h.nextDay()
		require.Contains(t, h.db.ObjectStatus().DeletionWarning, fmt.Sprintf("deleted in %d days", replicator.BackupHoldPasses-day))
	}
	for _, p := range points {
		require.NoError(t, restoreAndCompare(h.store, p))
	}
	require.NotEmpty(t, h.nextDay())
	require.ErrorIs(t, restoreAndCompare(h.store, points[0]), ErrNotRecoverable)
	require.Empty(t, h.db.ObjectStatus().DeletionWarning)
}

//tier:long
func TestOrdinaryHoldsCauseNoWarning(t *testing.T) {
	x := newOldSamples(t, 1, 2)
	for _, change := range []func(){func() { x.must(splitTo(x.db, 4)) }, x.add} {
		x.restart()
		change()
		x.moveToTier()
		x.nextDay()
		require.Positive(t, x.db.Stats().Tier.Garbage.Held.TierObjects)
		require.Empty(t, x.db.ObjectStatus().DeletionWarning)
	}
	for group := range 4 {
		x.deleteGroup(group)
	}
	x.nextDay()
	require.Contains(t, x.db.ObjectStatus().DeletionWarning, "the tier has shrunk")
	x.release()
	require.Empty(t, x.db.ObjectStatus().DeletionWarning)
	x.nextDay()
	require.Empty(t, x.db.ObjectStatus().DeletionWarning)

	h := newHistory(t, 3, ObjectOptions{BackupKeep: gcTestKeep})
	for range 3 {
		h.workForADay()
	}
	h.restart()
	h.nextDay()
	require.Positive(t, h.db.Stats().Tier.Garbage.Held.Objects)
	require.Empty(t, h.db.ObjectStatus().DeletionWarning)
}

// One object is rewritten while it is in use, and the other while it is held.
func TestRewritingAnObjectDoesNotEndItsHold(t *testing.T) {
	h := newTieredHistory(t, 1)
	keys := h.keys(bucket.KindTier)
	rewrite := func(key string) {
		b, err := objstore.ReadAll(t.Context(), h.store, key, 1<<20)
		h.must(err)
		h.put(h.store, key, string(b))
	}
	h.restart()
	h.nextDay()
	rewrite(keys[0])
	h.dropEverything()
	for range replicator.TierHoldPasses {
		require.Empty(t, h.nextDay())
		rewrite(keys[1])
	}
	require.Equal(t, keys, h.nextDay())
}

// A state is corrupt when the next one is uploaded. Its files must stay until it expires, in case it is repaired.
func TestGarbageCollectionWithReplacedState(t *testing.T) {
	h := newHistory(t, 3, ObjectOptions{BackupKeep: 4 * replicator.GCInterval})
	flush := func() {
		for range 5 {
			h.write()
		}
		h.must(h.db.Flush(t.Context()))
		h.sync()
	}
	flush()
	point, key := h.points[len(h.points)-1], slices.Max(h.keys(bucket.KindState))
	b, err := objstore.ReadAll(t.Context(), h.store, key, 1<<20)
	h.must(err)
	h.put(h.store, key, strings.Repeat("x", 100))
	h.clock.Advance(replicator.GCInterval)
	_, err = h.collect()
	require.ErrorIs(t, h.db.ObjectStatus().GCErr, err)
	require.ErrorContains(t, err, key)
	problems, err := problemsOf(h.store)
	require.NoError(t, err)
	require.Contains(t, problems, key)

	for day := range 7 {
		flush()
		h.nextDay()
		require.False(t, h.db.ObjectStatus().GCFailing)
		problems, err := problemsOf(h.store)
		require.NoError(t, err)
		require.Empty(t, problems)
		if day == 1 {
			repaired := h.store.Clone()
			h.put(repaired, key, string(b))
			problems, err := problemsOf(repaired)
			require.NoError(t, errors.Join(err, restoreAndCompare(repaired, point)))
			require.Empty(t, problems)
		}
	}
	require.NotContains(t, h.keys(bucket.KindState), key)
}

func TestDelayContinuesWhileANodeIsDown(t *testing.T) {
	h := newTieredHistory(t, 4)
	keys := h.keys(bucket.KindTier)
	h.restart()
	h.dropEverything()
	replicas := &replicaUses{Peers: h.db.committer.Peers(), uses: (&Replicas{db: h.db}).ObjectUses(func(int) bool { return true })}
	h.db.committer = withPeers{h.db.committer, replicas}
	for day := range replicator.TierHoldPasses + 1 {
		replicas.err = nil
		if day%10 == 9 || day == replicator.TierHoldPasses {
			replicas.err = errors.New("node n3 is down")
		}
		require.Empty(t, h.nextDay())
	}
	replicas.err = nil
	require.Equal(t, keys, h.nextDay())
}

func TestLostMarksRestartTheDelay(t *testing.T) {
	for _, corrupt := range []bool{false, true} {
		h := newTieredHistory(t, 5)
		h.dropEverything()
		require.Empty(t, h.nextDay())
		marks := h.keys(bucket.KindMarks)[0]
		if h.must(h.store.Delete(t.Context(), marks)); corrupt {
			h.put(h.store, marks, strings.Repeat("x", 20))
		}
		require.Empty(t, h.nextDay())
		require.Len(t, h.nextDay(), 2)
		require.Len(t, h.keys(bucket.KindMarks), 1)
	}
}

//tier:long
func TestGarbageCollectionHasNoDailyLimit(t *testing.T) {
	const objects = 40_000
	h := newTieredHistory(t, 6)
	used := h.keys(bucket.KindTier)
	for range objects {
		h.put(h.store, bucket.Key{Store: h.db.replicator.Owner.StoreID(), Kind: bucket.KindTier, ID: bucket.NewID()}.String(), "x")
	}
	for range 2 {
		h.clock.Advance(replicator.GCInterval)
		h.must(errors.Join(h.db.Maintain(t.Context()), h.db.replicator.Collector.Collect(t.Context())))
	}
	require.Equal(t, GarbageStatus{DeletedObjects: objects, DeletedBytes: objects}, h.db.Stats().Tier.Garbage)
	require.Equal(t, used, h.keys(bucket.KindTier))
}

func keeps(values ...time.Duration) (uses []ObjectUse) {
	for _, keep := range values {
		uses = append(uses, ObjectUse{BackupKeep: keep})
	}
	return uses
}

// TestShorterKeepRequiresAllNodes gives the node that collects garbage a shorter backup.keep than was agreed.
func TestShorterKeepRequiresAllNodes(t *testing.T) {
	const long, short = 90 * 24 * time.Hour, time.Hour
	h := newHistory(t, 3, ObjectOptions{BackupKeep: long})
	h.workForADay()
	h.workForADay()
	h.nextDay()
	oldest := h.points[0]
	h.opts.Objects.BackupKeep = 0
	h.restart()
	collect := func() error {
		for range 2 {
			h.nextDay()
			h.release()
		}
		return restoreAndCompare(h.store, oldest)
	}
	require.NoError(t, collect())
	h.opts.Objects.BackupKeep = short
	h.restart()
	replicas := &replicaUses{Peers: h.db.committer.Peers()}
	h.db.committer = withPeers{h.db.committer, replicas}
	for _, replicas.uses = range [][]ObjectUse{nil, keeps(short, 0), keeps(short, 2*short), keeps(short, long)} {
		require.NoError(t, collect(), "%v", replicas.uses)
	}
	replicas.uses = keeps(short, short)
	require.ErrorIs(t, collect(), ErrNotRecoverable)
}
