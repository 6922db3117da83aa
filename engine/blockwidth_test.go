package engine

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// widthFixture is a store of two shards that starts with 70 days of history. The first 28 are one block per shard.
type widthFixture struct {
	*DB
	t     *testing.T
	mem   *vfs.MemFS
	clock *clock.Manual
	rng   *rand.Rand
}

func newWidthFixture(t *testing.T) *widthFixture {
	first := time.Unix(0, 0).Add(700 * 28 * oneDay)
	f := &widthFixture{t: t, mem: vfs.NewMem(), clock: clock.NewManual(first.Add(70 * oneDay)), rng: rand.New(rand.NewPCG(1, 2))}
	var err error
	f.DB, err = Open("data", &Options{FS: f.mem, Clock: f.clock, Shards: 2, Retention: -1, MinFreeBytes: 40_000})
	require.NoError(t, err)
	f.stop() // the tests run the background work
	f.wg.Wait()
	t.Cleanup(func() { require.NoError(t, f.Close()) })
	f.writeSince(first)
	require.Equal(t, 2, f.Stats().Blocks[shard.Cold])
	return f
}

// writeSince writes samples up to the current time, flushes them and runs the maintenance.
func (f *widthFixture) writeSince(from time.Time) {
	for series := range 8 {
		var times []int64
		var values []float64
		for at := from; at.Before(f.clock.Now()); at = at.Add(10 * time.Minute) {
			times = append(times, at.UnixMilli())
			values = append(values, f.rng.Float64())
		}
		_, err := f.Append(f.t.Context(), floats(labels.FromStrings("__name__", "m", "s", fmt.Sprint(series)), times, values))
		require.NoError(f.t, err)
	}
	require.NoError(f.t, f.Flush(f.t.Context()))
	require.NoError(f.t, f.Maintain(f.t.Context()))
}

// passDay advances the clock by one day, in steps that retention does not mistake for a clock jump.
func (f *widthFixture) passDay() {
	from := f.clock.Now()
	for range 24 {
		f.clock.Advance(time.Hour)
		require.NoError(f.t, f.proposeUpkeep(f.t.Context()))
	}
	f.writeSince(from)
}

func (f *widthFixture) setRetention(s RetentionSettings) {
	require.NoError(f.t, f.SetRetention(f.t.Context(), s))
	require.NoError(f.t, f.ConfirmRetention(f.t.Context()))
	require.NoError(f.t, f.Maintain(f.t.Context()))
}

// visibleDays returns the minimum number of days for which a series has samples.
func (f *widthFixture) visibleDays() float64 {
	set, err := f.Select(f.t.Context(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64, Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}})
	require.NoError(f.t, err)
	defer set.Close()
	require.Len(f.t, set.Series, 8)
	samples := math.MaxInt
	for _, s := range set.Series {
		var c model.Columns
		require.NoError(f.t, s.Read(&c))
		samples = min(samples, len(c.T))
	}
	return days(time.Duration(samples) * 10 * time.Minute)
}

//tier:long
func TestRetentionBytesDeletesLittleMoreThanNeeded(t *testing.T) {
	f := newWidthFixture(t)
	limit := f.retention.RetainedBytes() * 100 / 102
	f.setRetention(RetentionSettings{Bytes: limit})
	require.Equal(t, 66.5, f.visibleDays())
	for day := range 70 {
		require.LessOrEqual(t, f.retention.RetainedBytes(), limit, "day %d", day)
		require.Greater(t, f.visibleDays(), 0.88*70, "day %d", day)
		f.passDay()
		require.NoError(t, f.Maintain(t.Context())) // the limit now includes the new rollups
	}
}

// Each flush of a backfill repeats the labels of its series, so the blocks exceed the limit until they are merged.
//
//tier:long
func TestRetentionBytesWaitsForMergeOfBackfill(t *testing.T) {
	for name, tc := range map[string]struct {
		free     uint64
		wantKept bool
	}{"merged": {1 << 30, true}, "no space to merge": {41_000, false}} {
		t.Run(name, func(t *testing.T) {
			f := newWidthFixture(t)
			limit := f.retention.RetainedBytes() * 5 / 4
			f.setRetention(RetentionSettings{Bytes: limit})
			at := f.clock.Now().Add(-10 * oneDay)
			for f.retention.RetainedBytes() < 2*limit {
				at = at.Add(time.Second)
				for series := range 200 {
					name := labels.FromStrings("__name__", "backfilled", "s", fmt.Sprint(series))
					_, err := f.Append(t.Context(), floats(name, []int64{at.UnixMilli()}, []float64{1}))
					require.NoError(t, err)
				}
				require.NoError(t, f.Flush(t.Context()))
			}
			f.mem.SetFree(tc.free)
			require.NoError(t, f.Maintain(t.Context()))
			require.NoError(t, f.Maintain(t.Context()))
			require.Equal(t, tc.wantKept, f.shards()[0].Stats().Cut == math.MinInt64)
			require.LessOrEqual(t, f.retention.RetainedBytes(), limit)
		})
	}
}

func TestRetentionBytesHalvesIfSpaceIsFreedInTime(t *testing.T) {
	f := newWidthFixture(t)
	f.mem.SetFree(50_000)
	f.setRetention(RetentionSettings{Bytes: f.retention.RetainedBytes() * 100 / 102})
	require.Equal(t, 70.0, f.visibleDays())
	require.Positive(t, f.shards()[0].SpaceNeeded(shard.Cold))

	f.mem.SetFree(1 << 30)
	require.NoError(t, f.Maintain(t.Context()))
	require.Equal(t, 66.5, f.visibleDays())
}

func TestRetentionBytesDeletesWholeBlocksOnFullDisk(t *testing.T) {
	f := newWidthFixture(t)
	f.mem.SetFree(50_000)
	limit := f.retention.RetainedBytes() * 100 / 102
	f.setRetention(RetentionSettings{Bytes: limit})
	require.NoError(t, f.Maintain(t.Context()))
	require.Equal(t, 42.0, f.visibleDays())
	require.Less(t, f.retention.RetainedBytes(), limit)
}

func TestRetentionBytesDoesNotWaitForQuarantinedBlock(t *testing.T) {
	f := newWidthFixture(t)
	s := f.shards()[0]
	oldest := oldestBlock(s)
	file, err := f.mem.OpenReadWrite("data/shards/000/cold/" + oldest.Name)
	require.NoError(t, err)
	_, err = file.WriteAt([]byte("corrupt"), 100)
	require.NoError(t, err)
	require.NoError(t, file.Close())
	require.NoError(t, s.Scrub(t.Context(), nil))
	require.False(t, s.Sound())

	limit := f.retention.RetainedBytes() * 100 / 102
	f.setRetention(RetentionSettings{Bytes: limit})
	for range 5 {
		require.NoError(t, f.Maintain(t.Context()))
	}
	require.Equal(t, oldest.MinT+84*hour, s.Stats().Cut)

	// On a nearly full disk, the expired part of the quarantined block no longer counts as freed.
	f.mem.SetFree(50_000)
	f.passDay()
	require.NoError(t, f.Maintain(t.Context()))
	require.Equal(t, oldest.MinT+7*24*hour, s.Stats().Cut)
	require.LessOrEqual(t, f.retention.RetainedBytes(), limit)
}

//tier:long
func TestShortRetentionKeepsFewExpiredSamples(t *testing.T) {
	f := newWidthFixture(t)
	f.setRetention(RetentionSettings{Retention: 60 * oneDay})
	for day := range 70 {
		f.passDay()
		require.Equal(t, 60.0, f.visibleDays(), "day %d", day)
		for _, b := range f.shards()[0].Blocks() {
			require.Less(t, days(f.clock.Now().Sub(time.UnixMilli(b.MinT))), 63.5, "day %d", day)
		}
	}
	blocks := f.shards()[0].Blocks()
	for _, b := range blocks {
		require.Less(t, b.MaxT-b.MinT, 84*hour)
	}
	for _, retention := range []time.Duration{395 * oneDay, 60 * oneDay, -1} {
		f.setRetention(RetentionSettings{Retention: retention})
		require.Equal(t, blocks, f.shards()[0].Blocks(), "a change of the retention must not rewrite blocks")
	}
}

// TestRecoverReportsMissingHalf recovers a copy of a data directory that was made during a halving.
func TestRecoverReportsMissingHalf(t *testing.T) {
	const dir = "data/shards/000/"
	f := newWidthFixture(t)
	s := f.shards()[0]
	manifest, err := vfs.ReadFile(f.mem, dir+"MANIFEST")
	require.NoError(t, err)
	whole := oldestBlock(s)
	s.SetSizeLimit(shard.SizeLimit{Halve: []string{whole.Name}})
	require.NoError(t, s.Maintain(t.Context(), f.clock.Now()))
	require.NoError(t, f.mem.SyncDir(dir+"cold"))
	for _, lost := range []bool{false, true} {
		copied := f.mem.CrashClone(f.rng, 100)
		require.NoError(t, vfs.WriteFile(copied, dir+"MANIFEST", manifest))
		if lost {
			require.NoError(t, copied.Remove(dir+"cold/"+oldestBlock(s).Name))
		}
		found, err := Recover(t.Context(), "data", &Options{FS: copied, Clock: f.clock}, func([]Finding) bool { return true })
		require.NoError(t, err)
		require.Equal(t, lost, strings.Contains(fmt.Sprint(found), whole.Name+": the block is missing"), "%v", found)
	}
}

func oldestBlock(s *shard.Shard) shard.BlockRef {
	return slices.MinFunc(s.Blocks(), func(a, b shard.BlockRef) int { return cmp.Compare(a.MinT, b.MinT) })
}
