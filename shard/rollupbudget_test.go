package shard

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// writeSeries writes a series of a kind, whose value at each timestamp is that of a function of its index.
func (w *pairWorld) writeSeries(kind string, ts []int64, value func(i int) float64) {
	key := model.AppendKey(nil, labels.FromStrings("__name__", "m", senderLabel, "a", "kind", kind))
	b := &model.Batch{T: ts, ST: make([]int64, len(ts)), Series: []model.BatchSeries{{Key: key, To: len(ts)}}}
	for i := range ts {
		b.V = append(b.V, value(i))
	}
	w.apply(w.encode(b))
}

// newColdWorld returns a world that moves the first two days to one cold block.
func newColdWorld(t *testing.T) (*pairWorld, *pairReplica) {
	w, r := newDaysWorld(t, 1)
	w.now = 10 * dayMillis
	return w, r
}

//tier:basic,arm64
func TestSeriesShareTimesInRollups(t *testing.T) {
	const series = 200
	w, r := newColdWorld(t)
	w.must(r.Close())
	r.opts.ColdWindow *= 2 // The series are long enough to share times chunk by chunk.
	w.open(r)
	all := scrapeTimes(0, 60_000, 4*dayMillis)
	samples := 0
	for kind := range series {
		ts := all
		switch kind % 50 {
		case 0: // including the first series, whose times the others find
			ts = all[20+kind:]
		case 1:
			ts = append(all[:1000+kind:1000+kind], all[1010+kind:]...)
		}
		w.writeSeries(fmt.Sprintf("%03d", kind), ts, func(int) float64 { return float64(kind % 3) })
		samples += len(ts)
	}
	w.maintain(r)

	require.Less(t, r.Stats().RollupBytes[Cold], int64(20*series))
	for _, need := range []model.Need{model.NeedCounter, model.NeedSum, model.NeedMax} {
		win := hourly()
		win.Count *= 2
		win.Need = need
		require.Greater(t, w.compareWindows(r, win).RolledUp, int64(samples*98/100), "need %d", need)
	}
}

// The series at the start of the block have rollups that are larger than their chunks.
//
//tier:basic,arm64
func TestRollupsStayWithinBudget(t *testing.T) {
	const expensive, cheap = 200, 20
	w, r := newColdWorld(t)
	ts := scrapeTimes(0, 60_000, 2*dayMillis)
	rng := rand.New(rand.NewPCG(1, 1))
	for kind := range expensive {
		v := 0.0
		w.writeSeries(fmt.Sprint("expensive", kind), ts, func(i int) float64 {
			if i%60 == 58 {
				v += float64(rng.IntN(100_000))
			}
			return v
		})
	}
	for kind := range cheap {
		w.writeSeries(fmt.Sprint("inexpensive", kind), ts, func(i int) float64 { return float64(i) })
	}
	w.maintain(r)

	size, maxBytes := r.Stats().RollupBytes[Cold], r.Blocks()[0].Bytes/6
	require.Greater(t, maxBytes, int64(minRollupBudget))
	require.LessOrEqual(t, size, maxBytes)
	require.Greater(t, size, maxBytes/2)

	rolledUp := w.compareWindows(r, hourly()).RolledUp
	require.Greater(t, rolledUp, int64(cheap*len(ts)))
	require.Less(t, rolledUp, int64((cheap+expensive)*len(ts)))
	var last model.Columns
	w.readSenders(&last, hourly(), labels.MustNewMatcher(labels.MatchEqual, "kind", "inexpensive9"))
	require.EqualValues(t, len(ts), last.RolledUp)
}

func TestRollupsMustBeFasterThanChunks(t *testing.T) {
	for _, test := range []struct {
		interval, end int64
		hasRollups    bool
	}{
		{120_000, 8 * hourMillis, false},  // few samples
		{600_000, 48 * hourMillis, false}, // few samples per bucket
		{30_000, 24 * hourMillis, true},   // many buckets
		{10_000, 8 * hourMillis, true},    // many samples per bucket
	} {
		w, r := newColdWorld(t)
		w.writeSeries("0", scrapeTimes(0, test.interval, test.end), func(int) float64 { return float64(w.rng.IntN(100)) })
		w.maintain(r)
		require.Equal(t, test.hasRollups, w.compareWindows(r, hourly()).RolledUp > 0, "%+v", test)
	}
}

func TestRollupBudgetEndsWithNothing(t *testing.T) {
	b := newRollupBudget(tieredRollupPolicy(0))
	const tooLarge = minRollupBudget + 1
	for !b.accepts(tooLarge) {
		b.admit(1, 1, 1000)
		b.admit(1000, 1000, 1000)
		b.tighten(tooLarge)
	}
	require.False(t, b.admit(1, 1, 1<<30))
}

func TestTieredRollupsMayHaveHalfOfObjectSize(t *testing.T) {
	const objectBytes = 1 << 20
	current := newRollupBudget(tieredRollupPolicy(objectBytes))
	require.True(t, current.accepts(objectBytes/2))
	require.False(t, current.accepts(objectBytes/2+1))
}
