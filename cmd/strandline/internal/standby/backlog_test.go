package standby

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestDifferingValuesOfABacklogAreLogged(t *testing.T) {
	var log strings.Builder
	s := newPairedService(t)
	s.o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	s.o.Reader = s.o.DB
	s.o.Sync = func(context.Context) error { return nil }
	now := time.Now()
	for _, value := range []float64{1, 1, 2} {
		require.Empty(t, log.String())
		var b model.Batch
		b.Add(labels.FromStrings("__name__", "corrected"), now, value)
		_, err := sampleReceiver{Service: s}.Append(t.Context(), &b)
		require.NoError(t, err)
	}
	require.Contains(t, log.String(), "corrected")
}
