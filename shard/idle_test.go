package shard

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// The series of a sender that lags age by two clocks, which must not shorten the time for which they stay active.
func TestSeriesOfLaggingSenderStaysActive(t *testing.T) {
	const idleAfter, lag = 15 * time.Minute, time.Hour
	for pause := 20; pause < 25; pause++ { // every phase of the sweeps
		h := newHead(&Symbols{})
		s := &Shard{head: h}
		create := func(name string) *series {
			return insertSeries(h, model.AppendKey(nil, labels.FromStrings("__name__", name)))
		}
		current, lagging, paused := create("current"), create("lagging"), create("paused")
		for minute := range pause + 21 {
			now := time.Unix(1_800_000_000, 0).Add(time.Duration(minute) * time.Minute)
			past := now.Add(-lag).UnixMilli()
			h.addFloatLocked(current, now.UnixMilli(), 1, 0)
			h.addFloatLocked(lagging, past, 1, 0)
			h.mu.clocks.wrote(1000, past)
			if minute <= pause {
				h.addFloatLocked(paused, past, 1, 0)
			}
			s.Sweep(now, idleAfter)
			if silence := time.Duration(minute-pause) * time.Minute; silence < idleAfter {
				require.Empty(t, s.Idle(1), "idle series after %v without a sample", silence)
			}
		}
		require.Equal(t, []uint32{paused.no}, s.Idle(1), "idle series after 20 minutes without a sample")
	}
}
