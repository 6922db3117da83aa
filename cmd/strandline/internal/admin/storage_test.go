package admin

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// newPreviewService returns a service whose reads have a memory budget.
func newPreviewService(t *testing.T, readBytes int64) *Service {
	jobs := budget.NewJobs(budget.JobOptions{Reads: budget.New(budget.Options{Bytes: readBytes})})
	db, err := engine.Open(t.TempDir(), &engine.Options{Retention: -1, MinFreeBytes: -1, Shards: 1, Jobs: jobs})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return &Service{DB: db, Reader: db.Reader()}
}

// appendAt writes samples of the metric x. Every 50th second has a stale marker.
func appendAt(t *testing.T, db *engine.DB, seconds []int64) {
	b := &model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", "x")), To: len(seconds)}}}
	for _, s := range seconds {
		v := float64(s % 7)
		if s%50 == 0 {
			v = math.Float64frombits(value.StaleNaN)
		}
		b.T = append(b.T, previewStart+s*1000)
		b.V = append(b.V, v)
	}
	res, err := db.Append(t.Context(), b)
	require.NoError(t, err)
	require.NoError(t, res.Err())
}

const previewStart = 1_700_000_000 * int64(time.Second/time.Millisecond)

func previewDelete(t *testing.T, s *Service, minT, maxT int64) int64 {
	selector := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "x")}
	d, err := s.PreviewDelete(t.Context(), &api.Deletion{Selectors: [][]*labels.Matcher{selector}, MinT: minT, MaxT: maxT})
	require.NoError(t, err)
	return d.Samples
}

func TestPreviewDeleteCountsExactly(t *testing.T) {
	const span = 40_000 // seconds
	rng := rand.New(rand.NewPCG(1, 1))
	s := newPreviewService(t, 64<<20)
	stored := map[int64]bool{}
	for round := range 12 {
		var seconds []int64
		for at := rng.Int64N(span); at < span && len(seconds) < 3000; at += 1 + rng.Int64N(3) {
			seconds = append(seconds, at)
			stored[at] = true
		}
		appendAt(t, s.DB, seconds)
		if round%3 == 1 {
			require.NoError(t, s.DB.Flush(t.Context()))
		}
		require.EqualValues(t, len(stored), previewDelete(t, s, math.MinInt64, math.MaxInt64), "all samples in round %d", round)
		for range 20 {
			from := rng.Int64N(span)
			to := from + rng.Int64N(span)
			var want int64
			for at := range stored {
				if from <= at && at <= to {
					want++
				}
			}
			require.Equal(t, want, previewDelete(t, s, previewStart+from*1000, previewStart+to*1000), "seconds %d to %d in round %d", from, to, round)
		}
	}
}

//tier:long
func TestPreviewDeleteOfASeriesThatExceedsMemory(t *testing.T) {
	const samples, batch = 2_000_000, 100_000
	s := newPreviewService(t, 8*samples)
	for first := int64(0); first < samples; first += batch {
		seconds := make([]int64, batch)
		for i := range seconds {
			seconds[i] = first + int64(i)
		}
		appendAt(t, s.DB, seconds)
	}
	require.NoError(t, s.DB.Flush(t.Context()))
	require.EqualValues(t, samples, previewDelete(t, s, math.MinInt64, math.MaxInt64))
}

func TestPreviewDeleteCountsNanosecondTimestamps(t *testing.T) {
	s := newPreviewService(t, 64<<20)
	appendAt(t, s.DB, []int64{1, 2, 1.8e15})
	require.EqualValues(t, 3, previewDelete(t, s, math.MinInt64, math.MaxInt64))
	require.EqualValues(t, 1, previewDelete(t, s, 2*previewStart, math.MaxInt64))
}
