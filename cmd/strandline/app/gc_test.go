package app

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestGCPercent(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		live int64
		rate float64
		want int
	}{
		"idle":              {live: 60 * mib, rate: 0, want: 20},
		"idle, small heap":  {live: 16 * mib, rate: 0, want: 62},
		"idle, tiny heap":   {live: 4 * mib, rate: 0, want: 100},
		"moderate load":     {live: 160 * mib, rate: 10 * mib, want: 31},
		"busy":              {live: 160 * mib, rate: 200 * mib, want: 50},
		"busy, larger heap": {live: 300 * mib, rate: 200 * mib, want: 31},
		"busy, large heap":  {live: 2048 * mib, rate: 200 * mib, want: 25},
	} {
		require.Equal(t, c.want, gcPercent(c.live, c.rate), name)
	}
}

func TestAllocationRateAveragesBursts(t *testing.T) {
	const step, burst = 2 * time.Second, 60 << 20
	var rate allocationRate
	var allocated uint64
	for elapsed := time.Duration(0); elapsed < 10*allocationWindow; elapsed += step {
		if elapsed%allocationWindow == 0 {
			allocated += burst
		}
		rate.observe(allocated, step)
		if elapsed > 5*allocationWindow {
			require.InEpsilon(t, burst/allocationWindow.Seconds(), rate.perSecond, 0.6, "after %v", elapsed)
		}
	}
}
