package standby

import (
	"log/slog"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
)

// newPairedService returns a Service that is not running, and whose peer has the ID "peer".
func newPairedService(t *testing.T, settings config.Standby) *Service {
	db, err := engine.Open(t.TempDir(), &engine.Options{Shards: 1, MinFreeBytes: -1})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	s, err := New(t.Context(), Options{
		Settings:   settings,
		Compared:   func() map[string]string { return nil },
		DB:         db,
		Now:        time.Now,
		Logger:     slog.New(slog.DiscardHandler),
		Registerer: prometheus.NewRegistry(),
	})
	require.NoError(t, err)
	require.NoError(t, s.update(t.Context(), func(own state) state {
		own.Peer = "peer"
		return own
	}))
	return s
}
