package kube

import (
	"context"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestClientLogReportsFailedWatches(t *testing.T) {
	var c ClientLog
	log := slog.New(clientHandler{slog.NewTextHandler(io.Discard, nil), &c})
	log.Info("Warning: watch ended with error", "reflector", "r", "type", "*v1.Node")
	log.Error("Something else", "err", "unrelated")
	for range 2 {
		log.Error("Failed to watch", "err", "pods is forbidden", "reflector", "r", "type", "*v1.Pod")
	}
	problems := c.Problems(time.Now())
	require.Len(t, problems, 1)
	require.Contains(t, problems[0].Text, "pods is forbidden")
	require.Empty(t, c.Problems(time.Now().Add(failureLifetime)))
}

func TestClientLogReportsUnreachableServer(t *testing.T) {
	var c ClientLog
	results := requestResults{&c, slog.New(slog.DiscardHandler)}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	results.Increment(canceled, "<error>", "GET", "a:443")
	require.Empty(t, c.Problems(time.Now()), "a job was removed")

	for code, want := range map[string]string{"<error>": "a:443 is unreachable", "429": "a:443 is overloaded"} {
		results.Increment(t.Context(), code, "GET", "a:443")
		results.Increment(t.Context(), "200", "GET", "other:443")
		require.Len(t, c.Problems(time.Now()), 1)
		require.Contains(t, c.Problems(time.Now())[0].Text, want)
		results.Increment(t.Context(), "200", "GET", "a:443")
		require.Empty(t, c.Problems(time.Now()))
	}
}
