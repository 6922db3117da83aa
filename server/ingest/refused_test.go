package ingest

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/golang/snappy"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// TestRefusedAreNamed: refused series are counted by reason, and the log names one for each.
func TestRefusedAreNamed(t *testing.T) {
	var log bytes.Buffer
	reg := prometheus.NewRegistry()
	st := &store{rejected: []model.Rejection{{Series: 1, Err: model.ErrTooOld}, {Series: 2, Err: model.ErrTooOld}, {Series: 3, Err: model.ErrSeriesLimit}}}
	c := serve(t, st, &Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), Registerer: reg})
	body := snappy.Encode(nil, encodeV1(t, simple("stored", "old", "older", "surplus")))
	for range 3 {
		require.Equal(t, 400, post(t, c, typeV1, "snappy", body).code)
	}
	require.NoError(t, testutil.GatherAndCompare(reg, strings.NewReader(`
		# HELP strandline_ingest_refused_series_total Total number of series that were fully or partially rejected, by reason.
		# TYPE strandline_ingest_refused_series_total counter
		strandline_ingest_refused_series_total{reason="bad_labels"} 0
		strandline_ingest_refused_series_total{reason="bad_sample"} 0
		strandline_ingest_refused_series_total{reason="other"} 0
		strandline_ingest_refused_series_total{reason="out_of_scope"} 0
		strandline_ingest_refused_series_total{reason="series_limit"} 3
		strandline_ingest_refused_series_total{reason="shared_series"} 0
		strandline_ingest_refused_series_total{reason="too_new"} 0
		strandline_ingest_refused_series_total{reason="too_old"} 6
	`), "strandline_ingest_refused_series_total"))
	got := log.String()
	require.Equal(t, 2, strings.Count(got, "rejected samples of a series"), got)
	require.Contains(t, got, "old")
	require.Contains(t, got, "surplus")
}
