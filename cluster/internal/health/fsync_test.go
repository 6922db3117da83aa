package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFsyncWindow(t *testing.T) {
	const fast, slow = time.Millisecond, 300 * time.Millisecond
	var (
		w     fsyncWindow
		now   time.Time
		count int64
		total time.Duration
	)
	// observe adds intervals with two fsyncs each, and an idle interval after each of them.
	observe := func(intervals int, each time.Duration) (result FsyncTime) {
		for range intervals {
			count += 2
			total += 2 * each
			now = now.Add(15 * time.Second)
			w.observe(count, total, now)
			result = w.observe(count, total, now.Add(minInterval))
		}
		return result
	}

	require.Zero(t, observe(minFsyncSamples-1, slow), "too few samples")
	require.Equal(t, FsyncTime{Low: fast, High: fast}, observe(fsyncSamples, fast))
	require.Equal(t, FsyncTime{Low: fast, High: fast}, observe(2, slow), "outliers")
	require.Equal(t, FsyncTime{Low: fast, High: slow}, observe(4, slow))
	require.Equal(t, FsyncTime{Low: slow, High: slow}, observe(1, slow))
	require.Zero(t, w.observe(count, total, now.Add(fsyncSampleAge)), "expired samples")
}
