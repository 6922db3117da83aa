package shard

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// scrapeTimes returns the timestamps of a target from time 0 on, with up to 50 ms of jitter.
func scrapeTimes(target int, interval, end int64) (ts []int64) {
	rng := rand.New(rand.NewPCG(uint64(target), 3))
	for t := rng.Int64N(interval); t < end-50; t += interval {
		ts = append(ts, t+rng.Int64N(50))
	}
	return ts
}

// chunkEnds returns the last timestamp of each chunk of a series.
func chunkEnds(ts []int64, tier Tier) (ends []int64) {
	for len(ts) > 0 {
		n := chunkLen(ts, samplesPerChunk[tier], rollupGrid(tier))
		ends = append(ends, ts[n-1])
		ts = ts[n:]
	}
	return ends
}

func TestSeriesOfTargetHaveSameChunks(t *testing.T) {
	const chunks = 12
	rng := rand.New(rand.NewPCG(1, 1))
	for _, tier := range []Tier{Hot, Warm, Cold} {
		size := samplesPerChunk[tier]
		for _, interval := range []int64{1_000, 5_000, 10_000, 15_000, 20_000, 30_000, 45_000, 60_000, 300_000} {
			all := scrapeTimes(0, interval, int64(chunks*size)*interval)
			want := chunkEnds(all, tier)
			require.Less(t, len(want), 2*chunks, "%s, every %d ms", tier, interval)
			for range 50 {
				start := rng.IntN(size)
				gap := start + rng.IntN(size)
				got := chunkEnds(slices.Concat(all[start:gap], all[gap+rng.IntN(size):]), tier)
				require.Equal(t, want[len(want)-chunks/2:], got[len(got)-chunks/2:], "%s, every %d ms", tier, interval)
			}
		}
	}
}

// writeTargets writes constant series of targets that are scraped every 30 seconds. Some start late or have a gap.
func (w *pairWorld) writeTargets(targets, metrics int, end int64) {
	b := &model.Batch{}
	for target := range targets {
		all := scrapeTimes(target, 30_000, end)
		for metric := range metrics {
			ts := all
			switch at := w.rng.IntN(len(all) - 10); metric % 10 {
			case 1:
				ts = all[at:]
			case 2:
				ts = slices.Concat(all[:at], all[at+10:])
			}
			key := model.AppendKey(nil, labels.FromStrings("__name__", fmt.Sprint("m", metric), "instance", fmt.Sprint(target)))
			b.Series = append(b.Series, model.BatchSeries{Key: key, From: len(b.T), To: len(b.T) + len(ts)})
			b.T = append(b.T, ts...)
		}
	}
	b.V = make([]float64, len(b.T))
	b.ST = make([]int64, len(b.T))
	w.apply(w.encode(b))
}

// TestReplicasExchangeDenseBlocks exchanges blocks with shared timestamps, locally and through the tier.
//
//tier:long
func TestReplicasExchangeDenseBlocks(t *testing.T) {
	w := newPairWorld(t, 1, 2)
	for _, r := range w.replicas {
		r.opts.HotWindow = 12 * time.Hour
		r.opts.WarmWindow = 24 * time.Hour
		r.opts.ColdWindow = 48 * time.Hour
	}
	tiers := newTierWorld(w)
	first, second := w.replicas[0], w.replicas[1]
	check := func() {
		t.Helper()
		w.sameHash()
		w.check(first)
		w.check(second)
	}
	w.writeTargets(2, 20, 2*dayMillis)
	w.now = 10 * dayMillis
	w.maintain(first)
	w.maintain(second)
	check()

	w.borrow(second, first)
	require.Equal(t, blockBytes(first), blockBytes(second))
	check()

	require.Equal(t, 1, tiers.tierAll())
	check()
}
