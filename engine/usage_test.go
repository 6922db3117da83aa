package engine

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestUsage(t *testing.T) {
	f := newRoomFixture(t)
	named := func(names ...string) (selectors [][]*labels.Matcher) {
		for _, name := range names {
			selectors = append(selectors, []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", name)})
		}
		return selectors
	}
	write := func(from, to int) {
		for i := from; i < to; i++ { // every 30 seconds until now
			for metric, series := range map[string]int{"a": 900, "b": 300} {
				_, err := f.Append(t.Context(), pods(metric, 0, series, start.Add(time.Duration(i-19)*30*time.Second)))
				require.NoError(t, err)
			}
		}
	}
	write(0, 15)
	require.NoError(t, f.Flush(t.Context()))
	write(15, 20)

	bytes := float64(f.Stats().BlockBytes[0])
	for series, selectors := range map[int][][]*labels.Matcher{900: named("a"), 300: named("b", "b"), 1200: named("a", "b"), 0: named("c")} {
		u, err := f.Usage(t.Context(), selectors)
		require.NoError(t, err)
		require.Equal(t, series, u.Series)
		require.InDelta(t, float64(series)/30, u.SamplesPerSecond, 1e-6)
		require.InDelta(t, bytes*float64(series)/1200, u.Bytes, bytes/100)
	}
	byMetric, err := f.UsageByMetric(t.Context())
	require.NoError(t, err)
	require.Len(t, byMetric.Led, byMetric.Shards)
	require.Len(t, byMetric.Metrics, 2)
	for metric, series := range map[string]int{"a": 900, "b": 300} {
		u := byMetric.Metrics[metric]
		require.Equal(t, series, u.Series)
		require.InDelta(t, float64(series)/30, u.SamplesPerSecond, 1e-6)
		require.InDelta(t, bytes*float64(series)/1200, u.Bytes, bytes/20)
	}
	largest, err := f.LargestValues(t.Context(), "__name__", 1)
	require.NoError(t, err)
	require.Equal(t, []SeriesCount{{Name: "a", Series: 900}}, largest)

	require.NoError(t, f.Flush(t.Context()))
	bytes = float64(f.Stats().BlockBytes[0])
	for _, shards := range []int{2, 3} { // They share the blocks.
		require.NoError(t, splitTo(f.DB, shards))
		byMetric, err = f.UsageByMetric(t.Context())
		require.NoError(t, err)
		a, err := f.Usage(t.Context(), named("a"))
		require.NoError(t, err)
		for _, u := range []Usage{a, byMetric.Metrics["a"]} {
			require.Equal(t, 900, u.Series)
			require.InEpsilon(t, bytes*900/1200, u.Bytes, 0.1)
			require.InEpsilon(t, 30, u.SamplesPerSecond, 0.4)
		}
	}
}

func TestUsageByMetricWeighsChunks(t *testing.T) {
	f, b, r := newRoomFixture(t), &model.Batch{}, rand.New(rand.NewPCG(1, 1))
	for i := range 500 {
		for _, pod := range "abcdefghijklmnopqrstuvwxyz" {
			at := start.Add(time.Duration(i-500) * time.Second)
			b.Add(labels.FromStrings("__name__", "constant", "pod", string(pod)), at, 1)
			b.Add(labels.FromStrings("__name__", "noisy", "pod", string(pod)), at, r.Float64())
		}
	}
	_, err := f.Append(t.Context(), b)
	require.NoError(t, err)
	require.NoError(t, f.Flush(t.Context()))
	u, err := f.UsageByMetric(t.Context())
	require.NoError(t, err)
	require.Greater(t, u.Metrics["noisy"].Bytes, 10*u.Metrics["constant"].Bytes)
	require.InEpsilon(t, f.Stats().BlockBytes[0], u.Metrics["noisy"].Bytes+u.Metrics["constant"].Bytes, 0.01)
}

// TestUsageWithChurn replaces 100 series every two minutes for an hour, so most series have no recent samples.
func TestUsageWithChurn(t *testing.T) {
	const live, scrapes, scrapesPerPod, interval = 100, 240, 8, 15 * time.Second
	f := newRoomFixture(t)
	for i := range scrapes {
		first := i / scrapesPerPod * live
		_, err := f.Append(t.Context(), pods("m", first, first+live, start.Add(time.Duration(i+1-scrapes)*interval)))
		require.NoError(t, err)
	}
	check := func(where string) {
		byMetric, err := f.UsageByMetric(t.Context())
		require.NoError(t, err)
		require.InEpsilon(t, 576_000, byMetric.Metrics["m"].SamplesPerSecond*86400, 0.02, "samples per day of the metric in %s", where)
		u, err := f.Usage(t.Context(), [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "job", "api")}})
		require.NoError(t, err)
		require.InEpsilon(t, 576_000, u.SamplesPerSecond*86400, 0.02, "samples per day of a selector in %s", where)
	}
	check("the head")
	require.NoError(t, f.Flush(t.Context()))
	check("a block")
}
