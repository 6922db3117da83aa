package engine

import (
	"fmt"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// newMemFixture is like newFixture, in memory. Its clock moves without starting background work.
func newMemFixture(t *testing.T, o Options) (*fixture, *atomic.Int64) {
	now := &atomic.Int64{}
	now.Store(start.UnixMilli())
	o.FS, o.MinFreeBytes, o.SegmentBytes, o.Clock = vfs.NewMem(), -1, 64<<10, silentClock{clock.NewManual(start), now}
	f := &fixture{t: t, dir: "data", opts: o}
	f.open()
	t.Cleanup(func() {
		f.close()
		require.NoError(t, Check(f.dir, &f.opts, func(p string, err error) { t.Errorf("check: %s: %v", p, err) }))
	})
	return f, now
}

type silentClock struct {
	*clock.Manual
	now *atomic.Int64
}

func (c silentClock) Now() time.Time { return time.UnixMilli(c.now.Load()) }

// hourOfPairs returns an hour of samples of 12 HA pairs, of which each sender misses some.
func hourOfPairs(rng *rand.Rand, from int64) *model.Batch {
	b := &model.Batch{}
	for s := range 24 {
		ls := labels.FromStrings("__name__", "m", "class", fmt.Sprint(s/2%3), "replica", fmt.Sprint(s%2), "s", fmt.Sprint(s/2))
		x := model.BatchSeries{Key: model.AppendKey(nil, ls), From: len(b.T)}
		for i := rng.Int64N(10); i < 20; i++ {
			b.T, b.V = append(b.T, from+i*180_000+int64(s)), append(b.V, float64(rng.IntN(100)))
		}
		x.To = len(b.T)
		b.Series = append(b.Series, x)
	}
	return b
}

// TestSplitIsInvisible gives two engines the same months of late samples, deletes, HA deduplication,
// downsampling and retention. One of them splits its shards, and both must return the same.
//
//tier:long
func TestSplitIsInvisible(t *testing.T) {
	class := func(c string) []*labels.Matcher {
		return []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "class", c)}
	}
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 33))
			o := Options{Shards: 1 + rng.IntN(2), PairLabel: "replica", Retention: 90 * oneDay, RetentionRules: []model.RetentionRule{
				{Matchers: class("old"), Keep: -1, DownsampleAfter: 30 * oneDay},
				{Matchers: class("0"), Keep: 40 * oneDay}, {Matchers: class("1"), Keep: 90 * oneDay, DownsampleAfter: 30 * oneDay}}}
			split, splitNow := newMemFixture(t, o)
			whole, wholeNow := newMemFixture(t, o)
			for i := range 200 { // a shard without old pairs would skip deduplications
				b := floats(labels.FromStrings("__name__", "m", "class", "old", "replica", "0", "s", fmt.Sprint(i)), []int64{start.Add(-20 * oneDay).UnixMilli()}, []float64{1})
				split.append(b)
				whole.append(b)
			}
			for step := range 60 {
				now := wholeNow.Load()
				var do func(f *fixture)
				switch k := rng.IntN(12); {
				case k < 5:
					b := hourOfPairs(rng, now-time.Hour.Milliseconds()*(1+rng.Int64N(24*30)*int64(k/4)))
					do = func(f *fixture) { f.append(b) }
				case k < 6:
					ms, to := class(fmt.Sprint(rng.IntN(3))), now-rng.Int64N(40*oneDay.Milliseconds())
					do = func(f *fixture) {
						require.NoError(t, f.Delete(t.Context(), [][]*labels.Matcher{ms}, to-5*oneDay.Milliseconds(), to))
					}
				case k < 7:
					do = func(f *fixture) { f.close(); f.open() }
				case k < 8:
					require.NoError(t, splitTo(split.DB, len(split.shards())+1+rng.IntN(2)))
					do = func(*fixture) {}
				default:
					now += rng.Int64N(12 * oneDay.Milliseconds())
					splitNow.Store(now)
					wholeNow.Store(now)
					do = func(f *fixture) {
						for range 2 { // the first run proposes what the second does on disk
							f.flush()
							require.NoError(t, f.Maintain(t.Context()))
						}
					}
				}
				do(split)
				do(whole)
				want, got := samplesBySeries(whole), samplesBySeries(split)
				require.Len(t, got, len(want), "step %d", step)
				for series := range want {
					require.Equal(t, want[series], got[series], "step %d, %s", step, series)
				}
			}
			require.Greater(t, len(split.shards()), o.Shards)
		})
	}
}

// samplesBySeries returns the samples of the series that have any.
func samplesBySeries(f *fixture) map[string]string {
	out := map[string]string{}
	for series, c := range f.readRange(math.MinInt64, math.MaxInt64) {
		if len(c.T) > 0 {
			out[series] = fmt.Sprint(c.T, c.V)
		}
	}
	return out
}
