package ingest

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestAppendSharesSlotsAndMetrics(t *testing.T) {
	s := &store{rejected: []model.Rejection{{Series: 1, Err: model.ErrTooOld}}}
	h, err := New(s, &Options{MaxConcurrent: 1})
	require.NoError(t, err)
	var b model.Batch
	b.Add(labels.FromStrings("__name__", "a"), time.UnixMilli(1), 1)
	b.Add(labels.FromStrings("__name__", "b"), time.UnixMilli(1), 2)

	s.hook = func(context.Context) { // The only slot is taken.
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		s.hook = nil
		_, err := h.Append(ctx, &b)
		require.ErrorIs(t, err, context.Canceled)
	}
	res, err := h.Append(t.Context(), &b)
	require.NoError(t, err)
	require.Equal(t, s.rejected, res.Rejected)
	require.Equal(t, 2.0, testutil.ToFloat64(h.metrics.samples))
	require.Equal(t, 1.0, testutil.ToFloat64(h.metrics.refused.WithLabelValues("too_old")))
	require.Zero(t, testutil.ToFloat64(h.metrics.inFlight))
}
