package engine

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// scrape returns sample number n of 60 series, which are 30 HA pairs.
func scrape(n int) *model.Batch {
	b := &model.Batch{}
	for s := range 60 {
		key := model.AppendKey(nil, labels.FromStrings("__name__", "m", "replica", fmt.Sprint(s%2), "s", fmt.Sprint(s/2)))
		b.Series = append(b.Series, model.BatchSeries{Key: key, From: s, To: s + 1})
		b.T, b.V = append(b.T, start.UnixMilli()-time.Hour.Milliseconds()+int64(n)), append(b.V, float64(s*n))
	}
	return b
}

// splitTo splits without waiting for the clock.
func splitTo(db *DB, target int) error {
	err := db.Split(context.Background(), target)
	for err == nil && (len(db.shards()) < target || db.set.LacksSplit()) {
		_, err = db.splitter.Next(context.Background())
	}
	return err
}

// requirePlaced checks that every series is in the shard that the layout assigns, and only there.
func requirePlaced(t *testing.T, db *DB, series int) {
	t.Helper()
	found := 0
	require.NoError(t, eachPlacedSeries(t.Context(), db, func(model.Series) error {
		found++
		return nil
	}))
	require.Equal(t, series, found)
}

// eachPlacedSeries calls fn for all series of one snapshot. It fails if a series is in the wrong shard.
func eachPlacedSeries(ctx context.Context, db *DB, fn func(model.Series) error) error {
	reqs := []*model.SelectRequest{orAll(nil)}
	var p *part
	parts, err := readAll(ctx, db, func(all *part) ([][]*shard.Selection, error) {
		p = all
		parts, err := p.fix(reqs)
		if err != nil {
			return nil, err
		}
		return parts, p.fill(ctx, parts, reqs)
	})
	if err != nil {
		return err
	}
	defer p.releaseAll(parts, reqs)

	for i, sels := range parts {
		for _, s := range sels[0].Series {
			if id := p.shards[i].ID(); db.set.Place(db.set.Layout(), s.Key(), model.HashKey(s.Key())) != id {
				return fmt.Errorf("%s is in shard %d", s.Labels(), id)
			}
			if err := fn(s); err != nil {
				return err
			}
		}
	}
	return nil
}

//tier:basic,race
func TestSplitUnderLoad(t *testing.T) {
	f := newFixture(t, Options{Shards: 2, PairLabel: "replica", ColdDir: t.TempDir()})
	f.append(scrape(0))
	f.flush()
	feed, err := f.Subscribe(t.Context(), &model.FeedRequest{MaxSeries: 60})
	require.NoError(t, err)
	defer feed.Close()

	var acked atomic.Int64
	var wg sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	wg.Go(func() {
		for n := 1; ctx.Err() == nil; n++ {
			if res, err := f.Append(t.Context(), scrape(n)); err != nil || res.Samples != 60 || len(res.Rejected) > 0 {
				t.Errorf("write %d: %+v, %v", n, res, err)
				return
			}
			acked.Store(int64(n))
		}
	})
	wg.Go(func() {
		for ctx.Err() == nil {
			before, got := int(acked.Load()), f.read() // read fails if a series is returned twice
			values, err := f.LabelValues(t.Context(), "s", &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
			if len(got) != 60 || len(values) != 30 || slices.ContainsFunc(slices.Collect(maps.Values(got)), func(c *model.Columns) bool { return len(c.T) <= before }) {
				t.Errorf("a read after write %d lacks samples: %d series, %d label values, %v", before, len(got), len(values), err)
				return
			}
		}
	})
	var batch model.FeedBatch
	for target := 3; target <= 9 && !t.Failed(); target++ {
		require.NoError(t, splitTo(f.DB, target))
		require.NoError(t, feed.Poll(&batch))
		require.True(t, batch.Reset)
		require.Len(t, batch.Applied, target)
	}
	stop()
	wg.Wait()

	require.NoError(t, feed.Poll(&batch))
	last := int(acked.Load()) + 1
	f.append(scrape(last))
	require.NoError(t, feed.Poll(&batch))
	require.Len(t, batch.Samples, 60)

	want := map[string]map[int64]uint64{}
	for n := range last + 1 {
		note(want, scrape(n))
	}
	for range 2 {
		compare(t, f.read(), want)
		requirePlaced(t, f.DB, 60)
		require.Equal(t, 60, f.Stats().Series)
		f.close()
		f.open()
	}
}

// A split makes no copy of the blocks, and maintenance then gives each shard its own half.
func TestSplitSharesBlocks(t *testing.T) {
	f := newFixture(t, Options{Shards: 1})
	want := map[string]map[int64]uint64{}
	for n := range 20 {
		f.append(scrape(n))
		note(want, scrape(n))
	}
	f.flush()
	require.NoError(t, splitTo(f.DB, 4))
	block := f.shards()[0].Blocks()[0]
	var files []os.FileInfo
	for i := range 4 {
		info, err := os.Stat(filepath.Join(f.dir, datadir.ShardPath(i), block.Name))
		require.NoError(t, err)
		files = append(files, info)
		require.True(t, os.SameFile(files[0], info))
	}
	require.Equal(t, SplitStatus{Shards: 4, From: 4, Target: 4, Doubled: 8, SharedBytes: 4 * block.Bytes}, f.SplitStatus())
	compare(t, f.read(), want)

	require.NoError(t, f.Maintain(t.Context()))
	compare(t, f.read(), want)
	st := f.Stats()
	require.Zero(t, f.SplitStatus().SharedBytes)
	require.Zero(t, st.Deletes)
	require.Zero(t, st.Deleted)
	require.EqualValues(t, 20*60, st.BlockSamples[0])
}

// splitBeforeCommit splits all shards just before it commits the first operations.
type splitBeforeCommit struct {
	*localLog
	done atomic.Bool
}

func (c *splitBeforeCommit) Commit(ctx context.Context, ops []Op) error {
	if !c.done.Swap(true) {
		if err := splitTo(c.db, 4*len(c.db.shards())); err != nil {
			return err
		}
	}
	return c.localLog.Commit(ctx, ops)
}

func TestSplitOvertakesOperations(t *testing.T) {
	all := [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}}
	for name, c := range map[string]struct {
		do      func(f *fixture)
		samples int
	}{
		"write":  {func(f *fixture) { require.Equal(f.t, 60, f.append(scrape(1)).Samples) }, 120},
		"delete": {func(f *fixture) { require.NoError(f.t, f.Delete(f.t.Context(), all, math.MinInt64, math.MaxInt64)) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, Options{Shards: 2})
			f.append(scrape(0))
			f.stop() // the test replaces the committer
			f.wg.Wait()
			f.committer = &splitBeforeCommit{localLog: f.committer.(*localLog)}
			c.do(f)
			samples := 0
			for _, x := range f.read() {
				samples += len(x.T)
			}
			require.Equal(t, c.samples, samples)
			require.Len(t, f.shards(), 8)
		})
	}
}

// TestSplitCrashes fails each file operation of two splits in turn, and then cuts the power. After a
// restart that accepts writes while it opens, the splits must complete without losing a sample.
//
//tier:long
func TestSplitCrashes(t *testing.T) {
	for at, failed := 1, true; failed; at++ {
		mem, l := vfs.NewMem(), newLedger()
		write := func(store func(context.Context, *model.Batch) (model.AppendResult, error), n int) {
			note(l.sent, scrape(n))
			if _, err := store(t.Context(), scrape(n)); err == nil {
				note(l.acked, scrape(n))
			}
		}
		var left atomic.Int64
		var cut atomic.Pointer[vfs.MemFS]
		left.Store(math.MaxInt64)
		o := memOptions(vfs.NewFault(mem, func(vfs.Op) error {
			n := left.Add(-1)
			if n == 0 {
				cut.Store(mem.CrashClone(rand.New(rand.NewPCG(uint64(at), 1)), at%3*50))
			}
			if n <= 0 {
				return syscall.EIO
			}
			return nil
		}))
		o.Shards = 1
		db, err := Open("data", o)
		require.NoError(t, err)
		write(db.Append, 0)
		require.NoError(t, db.Flush(t.Context()))
		write(db.Append, 1)
		left.Store(int64(at))
		for target := 2; target <= 3 && splitTo(db, target) == nil; target++ {
			write(db.Append, target)
		}
		if failed = left.Load() <= 0; !failed {
			left.Store(math.MaxInt64)
			require.Greater(t, at, 100)
			require.NoError(t, db.Close())
			return
		}
		_ = db.Close() // the disk has failed

		starting := Start("data", memOptions(cut.Load()))
		write(starting.Append, 9)
		db, err = starting.Wait()
		require.NoError(t, err, "operation %d", at)
		require.NoError(t, splitTo(db, 3), "operation %d", at)
		requirePlaced(t, db, 60)
		require.NoError(t, db.Close())
		require.NoError(t, judgeFolder(cut.Load(), l), "operation %d", at)
	}
}

// Recover must not make a shard return its sibling's series, which are still in its blocks.
func TestRecoverAfterSplit(t *testing.T) {
	for _, file := range []string{datadir.FormatName, "shards/000/MANIFEST", "shards/002/MANIFEST"} {
		t.Run(file, func(t *testing.T) {
			f := newFixture(t, Options{Shards: 2, PairLabel: "replica"})
			want := map[string]map[int64]uint64{}
			f.append(scrape(0))
			require.NoError(t, splitTo(f.DB, 3))
			f.append(scrape(1))
			note(want, scrape(0))
			note(want, scrape(1))
			f.close()
			require.NoError(t, os.WriteFile(filepath.Join(f.dir, file), []byte("corrupt"), 0o600))
			found, err := Recover(t.Context(), f.dir, &f.opts, func([]Finding) bool { return true })
			require.NoError(t, err)
			require.NotEmpty(t, found)
			f.open()
			compare(t, f.read(), want)
			requirePlaced(t, f.DB, 60)
		})
	}
}

func TestSplitRequests(t *testing.T) {
	f := newFixture(t, Options{Shards: 2, MaxSeries: 40})
	require.ErrorIs(t, f.Split(t.Context(), 1), ErrBadSplit)
	require.ErrorIs(t, f.Split(t.Context(), maxShards+1), ErrBadSplit)

	require.NoError(t, f.Split(t.Context(), 4))
	require.Eventually(t, func() bool { return len(f.shards()) == 3 }, time.Minute, time.Millisecond) // the clock stops there
	require.NoError(t, f.CancelSplit(t.Context()))
	require.Equal(t, SplitStatus{Shards: 3, From: 3, Target: 3, Doubled: 4, Next: 1}, f.SplitStatus())
	require.Equal(t, 40, f.append(scrape(0)).Samples, "each shard has its share of max-series")
}
