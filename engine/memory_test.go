package engine

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/limiter"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// largeSeries returns series that each have a distinct label value of 10,000 bytes.
func largeSeries(from, to int) *model.Batch {
	b := &model.Batch{}
	for i := from; i < to; i++ {
		b.Add(labels.FromStrings("__name__", "m", "id", fmt.Sprintf("%010000d", i)), start, 1)
	}
	return b
}

func TestMemoryUsageEstimatesTheLargestRewrite(t *testing.T) {
	f := newFixture(t, Options{Shards: 1})
	f.stores(largeSeries(0, 10), 10, "")
	require.EqualValues(t, 10*flushBytesPerSeries, f.MemoryUsage().LargestRewrite, "memory for a flush of 10 series")
}

func TestSeriesBytes(t *testing.T) {
	// Readers can make memory short at any time, which must not affect new series.
	f := newFixture(t, Options{SeriesBytes: 1_000_000, MemoryShort: func() bool { return true }})
	f.stores(largeSeries(0, 59), 59, "")
	f.stores(largeSeries(0, 60), 60, "")
	res := f.append(largeSeries(60, 200))
	if stored := 60 + res.Samples; stored < 90 || stored >= 100 || !errors.Is(res.Err(), limiter.ErrMemory) {
		t.Fatalf("%d series of 10,000 bytes fit in 1,000,000 bytes; error: %v", stored, res.Err())
	}
	f.stores(largeSeries(0, 60), 60, "")
	if !slices.ContainsFunc(f.LimitUses(), func(u LimitUse) bool { return strings.Contains(u.Setting, "memory") && u.Near() }) {
		t.Errorf("the memory limit is not reported as near: %+v", f.LimitUses())
	}

	for range idleFlushes + 1 {
		f.flush()
	}
	if err := f.Maintain(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.stores(largeSeries(200, 260), 60, "") // the idle series were evicted
}

// TestFullNodeReclaimsMemoryOfFewInactiveSeries has too few inactive series for the usual thresholds.
func TestFullNodeReclaimsMemoryOfFewInactiveSeries(t *testing.T) {
	f := newFixture(t, Options{Shards: 1, SeriesBytes: 1_000_000})
	at := func(b *model.Batch, minutes int) *model.Batch {
		for i := range b.T {
			b.T[i] += int64(minutes-60) * 60_000
		}
		return b
	}
	f.stores(at(largeSeries(0, 80), 0), 80, "")
	res := f.append(at(largeSeries(80, 120), 0))
	require.ErrorIs(t, res.Err(), limiter.ErrMemory)
	for minutes := 5; minutes <= 40; minutes += 5 {
		f.stores(at(largeSeries(0, 80), minutes), 80, "")
		require.NoError(t, f.sweep(t.Context()))
	}
	require.NoError(t, f.flushDue(t.Context(), []time.Time{start}))
	require.Equal(t, res.Samples, f.Stats().Ended, "the shard was just flushed")
	require.NoError(t, f.flushDue(t.Context(), []time.Time{start.Add(-time.Minute)}))
	require.Zero(t, f.Stats().Ended)
	f.stores(largeSeries(200, 215), 15, "")
}

// TestLargeTargetFillsSeriesBytes writes more series than fit in one batch. Like those of cAdvisor, they share long labels.
func TestLargeTargetFillsSeriesBytes(t *testing.T) {
	const limit = 2_000_000
	f, b := newFixture(t, Options{SeriesBytes: limit}), &model.Batch{}
	for i := range 20_000 {
		id := fmt.Sprintf("%0200d", i/50)
		b.Add(labels.FromStrings("__name__", fmt.Sprint("container_", i%50), "id", id, "name", id[136:], "pod", id[160:],
			"image", strings.Repeat("i", 80), "instance", "10.0.0.1:10250", "job", "kubelet", "namespace", "shop"), start, 1)
	}
	res := f.append(b)
	require.ErrorIs(t, res.Err(), limiter.ErrMemory)
	require.InEpsilon(t, limit, f.limiter.Usage().Bytes, 0.1)
}

// TestLoweredSeriesLimits reopens a directory that has more series than the new limit, as after an upgrade.
func TestLoweredSeriesLimits(t *testing.T) {
	for message, lower := range map[string]func(*Options){
		"raise max-series":                           func(o *Options) { o.MaxSeries = 40 },
		"their share of the memory limit is 400000;": func(o *Options) { o.SeriesBytes = 400_000 },
	} {
		for _, flush := range []bool{false, true} {
			var log strings.Builder
			o := memOptions(vfs.NewMem())
			db, err := Open("data", o)
			require.NoError(t, err)
			_, err = db.Append(t.Context(), largeSeries(0, 100))
			require.NoError(t, err)
			if flush {
				require.NoError(t, db.Flush(t.Context()))
			}
			require.NoError(t, db.Close())

			lower(o)
			o.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			db, err = Open("data", o)
			require.NoError(t, err)
			res, err := db.Append(t.Context(), largeSeries(0, 110))
			require.NoError(t, errors.Join(err, db.limiter.Warner(db.opts.Clock, o.Logger)(t.Context()), db.Close()))
			require.Equal(t, 100, res.Samples)
			require.Len(t, res.Rejected, 10)
			require.ErrorContains(t, res.Err(), message)
			require.Contains(t, log.String(), "above a series limit")
		}
	}
}

// TestSamplesOverMemory checks that writes are retryable while samples exceed their share, until a flush.
func TestSamplesOverMemory(t *testing.T) {
	f := newFixture(t, Options{SeriesBytes: 1_000_000, HeadBytes: 100_000})
	write := func(id int) error {
		h := &histogram.FloatHistogram{PositiveSpans: []histogram.Span{{Length: 1000}}}
		for i := range 1000 {
			h.PositiveBuckets = append(h.PositiveBuckets, math.Sqrt(float64(id+i)))
			h.Count += h.PositiveBuckets[i]
		}
		res, err := f.Append(t.Context(), &model.Batch{Hist: []model.HistogramSample{{T: start.UnixMilli(), FH: h}},
			Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", fmt.Sprint("h", id))), HTo: 1}}})
		return errors.Join(err, res.Err())
	}
	id, err := 0, error(nil)
	for ; id < 1000 && err == nil; id++ {
		err = write(id)
	}
	if !errors.Is(err, model.ErrOverloaded) || id < 50 {
		t.Fatalf("after %d histograms of 8 kB: %v", id, err)
	}
	if err := f.flushDue(t.Context(), slices.Repeat([]time.Time{start}, f.opts.Shards)); err != nil {
		t.Fatal(err)
	}
	if err := write(id); err != nil {
		t.Errorf("after the flush: %v", err)
	}
}

// TestCrashesAdmitNoMoreSeries floods a node while it starts, and crashes it before any flush:
// first during the start, then after it.
func TestCrashesAdmitNoMoreSeries(t *testing.T) {
	for name, limit := range map[string]func(*Options){
		"count":  func(o *Options) { o.MaxSeries = 100 },
		"memory": func(o *Options) { o.SeriesBytes = 1_000_000 },
		"initial memory": func(o *Options) {
			o.SeriesBytes = 1_500_000
			o.InitialSeriesBytes = 1_000_000
		},
	} {
		t.Run(name, func(t *testing.T) {
			mem, rng, next := vfs.NewMem(), rand.New(rand.NewPCG(1, 1)), 0
			o := memOptions(mem)
			o.Shards, o.HeadBytes = 1, 1<<30
			limit(o)
			if db, err := Open("data", o); err != nil || db.Close() != nil {
				t.Fatal(err)
			}
			for round := range 6 {
				s, load := heldStart(mem, o)
				<-s.early.begun
				flood := func(store func(*model.Batch) (model.AppendResult, error), batches int) {
					for range batches {
						if _, err := store(largeSeries(next, next+10)); err != nil && !errors.Is(err, errNotEarly) {
							t.Error(err)
						}
						next += 10
					}
				}
				flood(func(b *model.Batch) (model.AppendResult, error) { return s.early.append(t.Context(), b) }, 4)
				crashed := mem.CrashClone(rng, 0)
				load()
				db, err := s.Wait()
				if err != nil {
					t.Fatal(err)
				}
				flood(func(b *model.Batch) (model.AppendResult, error) { return db.Append(t.Context(), b) }, 12)
				if got := db.Stats().Series; got < 90 || got > 100 {
					t.Errorf("start %d: %d series, want 90 to 100", round+1, got)
				}
				if round >= 3 {
					crashed = mem.CrashClone(rng, 0)
				}
				if err := db.Close(); err != nil {
					t.Fatal(err)
				}
				mem = crashed
			}
		})
	}
}

func TestSetSeriesBytesRaisesTheLimit(t *testing.T) {
	f := newFixture(t, Options{SeriesBytes: 1 << 20})
	f.LimitSeriesBytes(8<<20, 1<<20)
	require.EqualValues(t, 1<<20, f.limiter.MaxBytes())

	f.SetSeriesBytes(4 << 20)
	f.LimitSeriesBytes(8<<20, 1<<20)
	require.EqualValues(t, 4<<20, f.limiter.MaxBytes())
}
