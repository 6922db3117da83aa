package compat_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/live/client"
)

// TestLiveClient subscribes to a live query of a server, with backfill.
func TestLiveClient(t *testing.T) {
	t.Parallel()
	server, url := serveOnListener(t, t.TempDir())
	require.NoError(t, server.DB().Write(t.Context(), temperature("attic"), time.Now().Add(-time.Minute), 21.5))

	c, err := client.New([]string{url}, nil)
	require.NoError(t, err)
	defer c.Close()
	sub, err := c.Subscribe(client.Query{Expr: "sum by (room) (temperature)", Step: time.Second, Backfill: 10 * time.Second})
	require.NoError(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var times []time.Time
	for u, err := range sub.All(ctx) {
		require.NoError(t, err)
		if u.Dropped != nil {
			t.Fatalf("missed %d steps", u.Dropped.Count)
		}
		require.Len(t, u.Samples, 1)
		require.Equal(t, "attic", u.Samples[0].Labels["room"])
		require.Equal(t, 21.5, u.Samples[0].Value)

		times = append(times, u.Time)
		if len(times) == 2 {
			break
		}
	}
	require.Len(t, times, 2)
	require.Equal(t, time.Second, times[1].Sub(times[0]))
}
