package embedded

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWriteWithoutTimeReplacesNothing(t *testing.T) {
	db := open(t, t.TempDir(), Options{})
	start := time.UnixMilli(time.Now().Add(-time.Minute).UnixMilli())
	now := start
	db.timestamps.now = func() time.Time { return now }
	write := func(samples ...Sample) error { return db.Write(t.Context(), samples...) }
	requireValue := func(expr string, want float64) {
		t.Helper()
		samples, err := db.Query(t.Context(), expr, now)
		require.NoError(t, err)
		require.Len(t, samples, 1, expr)
		require.Equal(t, want, samples[0].Value, expr)
	}

	err := write(Sample{Name: "a", Value: 1}, Sample{Name: "a", Labels: Labels{"empty": ""}, Value: 2}, Sample{Name: "b", Value: 3})
	require.ErrorIs(t, err, ErrRejected)
	require.ErrorContains(t, err, "write their total periodically")
	require.ErrorIs(t, write(Sample{Name: "a", Value: 1}), ErrRejected, "an equal value can be another event")
	requireValue("a", 1)
	requireValue("b", 3)

	require.NoError(t, write(Sample{Name: "a", Time: now, Value: 4}, Sample{Name: "c", Labels: Labels{"k": "v"}, Time: now}), "a correction")
	requireValue("a", 4)
	require.ErrorIs(t, write(Sample{Name: "c", Labels: Labels{"k": "v"}}), ErrRejected)

	now = start.Add(time.Millisecond)
	require.NoError(t, write(Sample{Name: "a", Value: 5}))
	require.Len(t, db.timestamps.mu.series, 1, "the previous millisecond is forgotten")

	// The clock is set back, and then passes the same times again.
	now = start
	require.ErrorIs(t, write(Sample{Name: "a", Value: 6}), ErrRejected)
	require.NoError(t, write(Sample{Name: "c"}))
	requireValue("a", 4)

	now = start.Add(time.Millisecond)
	require.ErrorIs(t, write(Sample{Name: "a", Value: 6}), ErrRejected)
	require.NoError(t, write(Sample{Name: "b"}))
	requireValue("a", 5)
}

func TestConcurrentWritesAreStoredOrRejected(t *testing.T) {
	db := open(t, t.TempDir(), Options{})
	var acknowledged atomic.Int64
	var writers sync.WaitGroup
	for range 16 {
		writers.Go(func() {
			for range 10 {
				err := db.Write(t.Context(), Sample{Name: "event", Value: 1})
				if !errors.Is(err, ErrRejected) && assert.NoError(t, err) {
					acknowledged.Add(1)
				}
			}
		})
	}
	writers.Wait()

	require.EqualValues(t, acknowledged.Load(), awaitResult(t, db, "count_over_time(event[1h])")[0].Value)
}
