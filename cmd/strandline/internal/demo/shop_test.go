package demo

import (
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/value"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// generateValues returns the values of each series for ten minutes before and after the start, in batches of limit steps.
// That includes two redeploys. It omits the stale markers.
func generateValues(t *testing.T, limit int) map[string][]float64 {
	const length = 10 * time.Minute
	start := time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)
	s := newShop(start, length)

	values := map[string][]float64{}
	due := map[string]int64{} // the time of the next sample, or 0 after a stale marker
	var b model.Batch
	for s.generate(&b, start.Add(length), limit) {
		for _, entry := range b.Series {
			name := model.KeyLabels(entry.Key).String()
			for i := entry.From; i < entry.To; i++ {
				if want, ok := due[name]; ok {
					require.Equal(t, want, b.T[i], name)
				}

				due[name] = 0
				if !value.IsStaleNaN(b.V[i]) {
					due[name] = b.T[i] + interval.Milliseconds()
					values[name] = append(values[name], b.V[i])
				}
			}
		}
	}

	// Each series continues until the end, or has a stale marker.
	maps.DeleteFunc(due, func(_ string, next int64) bool { return next == 0 })
	require.Len(t, due, len(s.all))
	for name, next := range due {
		require.Equal(t, s.next.UnixMilli(), next, name)
	}
	return values
}

func TestSamplesDoNotDependOnBatches(t *testing.T) {
	require.Equal(t, generateValues(t, batchSteps), generateValues(t, 7))
}

// The demo sends the last day first, so two shops must agree on where the earlier days end.
func TestSkippingKeepsLaterSamples(t *testing.T) {
	start := time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)
	middle := start.Add(-30 * time.Minute)
	var want, got model.Batch

	whole := newShop(start, time.Hour)
	whole.generate(&want, middle, batchSteps)
	whole.generate(&want, start, batchSteps)

	skipping := newShop(start, time.Hour)
	skipping.skipUntil(middle)
	require.True(t, skipping.generate(&got, start, batchSteps))

	// A stale marker is a NaN, which does not equal itself.
	require.True(t, slices.EqualFunc(want.V, got.V, func(a, b float64) bool { return math.Float64bits(a) == math.Float64bits(b) }))
	want.V = nil
	got.V = nil
	require.Equal(t, want, got)
}

func TestCountersNeverDecrease(t *testing.T) {
	for name, list := range generateValues(t, batchSteps) {
		if strings.Contains(name, "_total") || strings.Contains(name, "_seconds_") {
			require.True(t, slices.IsSorted(list), name)
			require.Positive(t, list[len(list)-1], name)
		}
	}
}

func TestHistogramsCountEveryRequest(t *testing.T) {
	s := newShop(time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC), week)
	for range 100 {
		s.advance()
	}

	for _, service := range s.services {
		var buckets []float64
		for _, bucket := range service.durations.buckets {
			buckets = append(buckets, bucket.value)
		}

		requests := service.succeeded.value + service.failed.value
		require.True(t, slices.IsSorted(buckets), buckets)
		require.Equal(t, requests, buckets[len(buckets)-1])
		require.Equal(t, requests, service.durations.count.value)
	}
}

func TestIncidentSchedule(t *testing.T) {
	for elapsed, want := range map[time.Duration]incident{
		-week:                            {},
		-53*time.Hour + 2*time.Minute:    {locks: 1, severity: 1},
		-5 * time.Minute:                 {},
		0:                                {locks: 0.8},
		time.Minute:                      {locks: 1},
		70 * time.Second:                 {locks: 1, severity: 0.5},
		7*time.Minute - time.Millisecond: {locks: 1, severity: 1},
		7 * time.Minute:                  {},
		17 * time.Minute:                 {job: 1, locks: 1, severity: 1},
		47 * time.Minute:                 {job: 3, locks: 1, severity: 1},
		62 * time.Minute:                 {locks: 1, severity: 1},
	} {
		require.Equal(t, want, incidentAt(elapsed), elapsed)
	}
}
