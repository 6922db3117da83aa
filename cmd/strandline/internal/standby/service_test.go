package standby

import (
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// newPairedService returns a Service that is not running, and whose peer has the ID "peer".
func newPairedService(t *testing.T) *Service {
	db, err := engine.Open(t.TempDir(), &engine.Options{Shards: 1, MinFreeBytes: -1})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	s, err := New(t.Context(), Options{
		DB:         db,
		Node:       topology.Standalone{},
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

func TestPeerDoesNotBlankHelp(t *testing.T) {
	r := sampleReceiver{Service: newPairedService(t)}
	for _, step := range []struct{ sent, want string }{{"", ""}, {"Old.", "Old."}, {"", "Old."}, {"New.", "New."}} {
		entry := model.Metadata{Metric: temporality.DeltaKey("m"), Type: temporality.UnknownType, Help: step.sent}
		_, err := r.Append(t.Context(), &model.Batch{Metadata: []model.Metadata{entry}})
		require.NoError(t, err)
		stored, err := r.o.DB.Metadata(t.Context(), "m")
		require.NoError(t, err)
		require.Len(t, stored, 1)
		require.Equal(t, step.want, stored[0].Help)
	}
}
