package transfer

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
)

// VictoriaMetrics responds with 204 to these requests, and stores nothing.
func TestUnconfirmedSamplesAreNotStored(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }))
	defer server.Close()
	key := model.AppendKey(nil, labels.FromStrings("__name__", "m"))
	summary := model.Summary{T: []int64{1000}, V: []float64{1}, Dropped: []int32{0}, Excess: []float64{0}, Before: model.DownsampleInterval}
	for name, b := range map[string]*model.Batch{
		"start timestamp":  {Series: []model.BatchSeries{{Key: key, To: 1}}, T: []int64{2000}, V: []float64{1}, ST: []int64{1000}},
		"downsampled data": {Series: []model.BatchSeries{{Key: key, ETo: 1}}, Exemplars: []model.Exemplar{summary.Exemplar()}},
	} {
		s := NewSender(t.Context(), Options{Client: &client.Client{URL: server.URL}})
		require.NoError(t, s.Send(b), name)
		require.ErrorContains(t, s.Flush(), "did not confirm", name)
		require.Zero(t, s.Stored(), name)
		s.Close()
	}
}

func TestTemporaryFailureIsNoConfirmation(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 2 { // the first attempt to confirm
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	defer server.Close()
	s := NewSender(t.Context(), Options{Client: &client.Client{URL: server.URL}, Patience: time.Minute})
	defer s.Close()
	b := &model.Batch{}
	b.Add(labels.FromStrings("__name__", "m"), time.UnixMilli(1000), 1)
	require.NoError(t, s.Send(b))
	require.NoError(t, s.Flush())
	require.ErrorIs(t, s.Confirm(), remotewrite.ErrUnconfirmed)
}
