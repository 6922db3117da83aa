package engine

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// flushHistograms writes 200 histograms of a new series to a block, and returns the size of the block.
func (f *fixture) flushHistograms(name string) int64 {
	f.t.Helper()
	b := &model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", name)), HTo: 200}}}
	for i := range int64(200) {
		b.Hist = append(b.Hist, model.HistogramSample{T: start.UnixMilli() + i, H: tsdbutil.GenerateTestHistogram(i)})
	}
	before := f.Stats().BlockBytes[shard.Hot]
	f.append(b)
	f.flush()
	return f.Stats().BlockBytes[shard.Hot] - before
}

func TestOnlyHistogramsRaiseTheirLevel(t *testing.T) {
	f := newFixture(t, Options{})
	f.append(floats(labels.FromStrings("__name__", "f"), []int64{start.UnixMilli()}, []float64{1}))
	f.flush()
	if err := f.upgradeEncodings(t.Context()); err != nil || f.set.Level() != LevelFirst {
		t.Fatalf("level %d without histograms: %v", f.set.Level(), err)
	}
	if f.flushHistograms("h"); formatOf(t, f.DB.opts.FS, f.dir) != `{"version":5` {
		t.Errorf("level %d after histograms were flushed", f.set.Level())
	}
}

func TestMaxLevel(t *testing.T) {
	f := newFixture(t, Options{MaxLevel: new(LevelLowerCut)})
	reopen := func(limit *int, passive bool) {
		f.close()
		f.opts.MaxLevel, f.opts.Passive = limit, passive
		f.open()
	}
	plain := f.flushHistograms("a")
	selector := [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", "a")}}
	if err := f.Delete(t.Context(), selector, math.MinInt64, math.MaxInt64); !errors.Is(err, model.ErrUnavailable) || !strings.Contains(err.Error(), "max-feature-level") {
		t.Errorf("delete: %v", err)
	}
	if err := errors.Join(f.upgradeEncodings(t.Context()), f.requireLevel(t.Context(), LevelLowerCut)); err != nil || f.set.Level() != LevelLowerCut {
		t.Fatalf("level %d: %v", f.set.Level(), err)
	}
	reopen(nil, true) // a tool, which does not know the setting
	if f.flushHistograms("b"); f.set.Level() != LevelLowerCut {
		t.Fatalf("a tool raised the level to %d", f.set.Level())
	}
	reopen(nil, false)
	if size := f.flushHistograms("c"); size > plain/4 || f.set.Level() != LevelHistograms {
		t.Errorf("level %d; %d bytes, and %d while held", f.set.Level(), size, plain)
	}
	reopen(new(LevelFirst), false) // too late
	if size := f.flushHistograms("d"); size > plain/4 || len(f.read()) != 4 {
		t.Errorf("%d bytes, and %d while held; %d series", size, plain, len(f.read()))
	}
}

// jittered returns 300 scrapes of the series of one target, whose timestamps have jitter.
func jittered(name string, first time.Time) *model.Batch {
	b := &model.Batch{}
	for series := range 60 {
		key := model.AppendKey(nil, labels.FromStrings("__name__", name, "n", fmt.Sprint(series)))
		b.Series = append(b.Series, model.BatchSeries{Key: key, From: len(b.T), To: len(b.T) + 300})
		jitter := rand.New(rand.NewPCG(1, 1))
		for i := range int64(300) {
			b.T = append(b.T, first.UnixMilli()+1000*i+jitter.Int64N(500))
			b.V = append(b.V, float64(series))
		}
	}
	return b
}

// flushJittered writes a new target to blocks, and returns their size.
func (f *fixture) flushJittered(name string) int64 {
	f.t.Helper()
	f.flush()
	before := f.Stats().BlockBytes[shard.Hot]
	f.append(jittered(name, start))
	f.flush()
	return f.Stats().BlockBytes[shard.Hot] - before
}

// TestDenseBlocksWaitForHold also covers embedders, whose other levels are not held.
func TestDenseBlocksWaitForHold(t *testing.T) {
	for _, isServer := range []bool{true, false} {
		f := newFixture(t, Options{Shards: 1})
		f.append(floats(labels.FromStrings("__name__", "f"), []int64{start.UnixMilli()}, []float64{1}))
		f.upgrade()
		f.close()
		f.opts.RecordCreation = isServer
		f.open()
		plain := f.flushJittered("a")
		require.NoError(t, f.upgradeEncodings(t.Context()))
		require.Equal(t, LevelFirst, f.set.Level())

		f.close()
		f.clock.Advance(levelHoldDuration)
		f.open()
		require.Less(t, 4*f.flushJittered("b"), plain)
		require.Equal(t, `{"version":12`, formatOf(t, f.DB.opts.FS, f.dir))
	}
}

// TestRollupsAreConvertedAfterHold covers a store without new data, so that only its old rollups need the level.
func TestRollupsAreConvertedAfterHold(t *testing.T) {
	f := newFixture(t, Options{Shards: 1, MaxLevel: new(LevelDenseBlocks)})
	jitter := rand.New(rand.NewPCG(1, 1))
	var ts []int64
	for i := range int64(2000) {
		ts = append(ts, start.Truncate(24*time.Hour).AddDate(0, 0, -1).UnixMilli()+30_000*i+jitter.Int64N(50))
	}
	for series := range 60 {
		f.append(floats(labels.FromStrings("__name__", fmt.Sprint("zero", series)), ts, make([]float64, len(ts))))
	}
	f.flush()
	rollupBytes := func() int64 {
		require.NoError(t, f.Maintain(t.Context()))
		return f.Stats().RollupBytes[shard.Hot]
	}
	old := rollupBytes()
	require.NotZero(t, old)

	f.opts.MaxLevel = nil
	f.upgrade()
	require.Equal(t, old, rollupBytes())
	require.Equal(t, LevelDenseBlocks, f.set.Level())

	f.close()
	f.clock.Advance(levelHoldDuration)
	f.opts.WarmAfter = 2 * levelHoldDuration
	f.open()
	require.Less(t, rollupBytes(), old)
	require.NotZero(t, rollupBytes())
	require.Equal(t, LevelSharedRollups, f.set.Level())
}

// TestRecoveryKeepsLevel has a recovery write the samples of the WAL to blocks.
func TestRecoveryKeepsLevel(t *testing.T) {
	dir, _ := killedFolder(t, diskOptions())
	db, err := Open(dir, diskOptions())
	require.NoError(t, err)
	_, err = db.Append(t.Context(), jittered("j", start))
	require.NoError(t, err)
	require.NoError(t, db.Close())
	require.NoError(t, os.Remove(filepath.Join(dir, "shards", "000", "MANIFEST")))
	_, err = Recover(t.Context(), dir, diskOptions(), func([]Finding) bool { return true })
	require.NoError(t, err)
	require.Equal(t, `{"version":1`, formatOf(t, vfs.OS{}, dir))

	db, err = Open(dir, diskOptions())
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	require.Greater(t, db.Stats().BlockSamples[shard.Hot], int64(3000))
}

func TestDenseBlocksSurviveTierSplitAndRestore(t *testing.T) {
	x := newOldSamples(t, 1, 1)
	for _, days := range []int{-148, -1} {
		b := jittered(fmt.Sprint("target", -days), start.AddDate(0, 0, days))
		note(x.now.samples, b)
		_, err := x.db.Append(t.Context(), b)
		require.NoError(t, err)
	}
	x.moveToTier()
	require.Equal(t, LevelSharedRollups, x.db.set.Level())
	require.NoError(t, splitTo(x.db, 3))
	x.moveToTier()

	_, err := x.db.Backup(t.Context(), "b", backupOptions("backups"))
	require.NoError(t, err)
	_, err = Restore(t.Context(), x.fs, "backups/b", "restored")
	require.NoError(t, err)
	require.NoError(t, compareDir(x.fs, "restored", x.now))
	require.Equal(t, `{"version":13`, formatOf(t, x.fs, "restored"))

	maps.DeleteFunc(x.now.samples, func(series string, _ map[int64]uint64) bool { return strings.Contains(series, `"target1"`) })
	restoreTier(t, x.store, TierRestoreOptions{}, x.now)
}
