package engine

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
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
	largest, err := f.LargestValues(t.Context(), "__name__", 1)
	require.NoError(t, err)
	require.Equal(t, []SeriesCount{{Name: "a", Series: 900}}, largest)
}
