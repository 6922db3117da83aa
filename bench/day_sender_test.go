package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLateSenderSchedule(t *testing.T) {
	const pods, scrapes = 200, 3
	s := newLateSender(pods, time.Unix(1e9, 0))
	for range scrapes {
		require.NoError(t, s.scrape())
	}
	samples := 0
	for _, r := range s.queue {
		list, err := decodeDayBody(r.body)
		require.NoError(t, err)
		for _, series := range list {
			samples += len(series.Samples)
			sampled := time.UnixMilli(series.Samples[0].Timestamp)
			require.WithinRange(t, r.due.Add(-5*time.Minute), sampled, sampled.Add(5*time.Second))
			require.Regexp(t, "^late_", series.Labels[0].Value)
		}
	}
	require.Equal(t, 16*pods*scrapes, samples)
}
