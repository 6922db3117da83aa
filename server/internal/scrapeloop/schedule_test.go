package scrapeloop

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestScrapesOfAGroupKeepTheirTimestamps(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, phase := range []time.Duration{time.Millisecond, 99 * time.Millisecond} {
		s := newSchedule(now, 10*time.Second, uint64(phase))
		due := now.Add(30*time.Second + phase)
		require.Equal(t, due, s.due(3))
		require.Zero(t, s.delay(3, 50), "too few targets")
		require.Equal(t, due, s.timestamp(due.Add(maxAlignment), 0))

		delay := s.delay(3, 2000)
		start := due.Add(delay)
		require.Equal(t, now.Add(30*time.Second+groupPeriod), start)
		require.Equal(t, due, s.timestamp(start.Add(groupAlignment), delay))
		require.Equal(t, due.Add(time.Second), s.timestamp(start.Add(time.Second), delay))
	}
	require.Zero(t, newSchedule(now, time.Second, 1).delay(3, 2000), "short interval")
}
