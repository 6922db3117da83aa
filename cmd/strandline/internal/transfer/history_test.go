package transfer

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/shard/model"
)

func TestOnlyWaitingForAFlushOutlastsPatience(t *testing.T) {
	for response, stored := range map[error]int{model.ErrHistoryFull: 5, model.ErrOverloaded: 0} {
		var requests atomic.Int64
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get(model.HeaderHistory) == "" {
				t.Errorf("a request lacks the header %s", model.HeaderHistory)
			}
			if requests.Add(1) <= 2 {
				http.Error(w, response.Error(), http.StatusTooManyRequests)
			}
		}))
		t.Cleanup(server.Close)
		s := NewSender(t.Context(), Options{Client: &client.Client{URL: server.URL}, Lanes: 1, Patience: time.Nanosecond, History: true})
		t.Cleanup(s.Close)
		require.NoError(t, numbers(0, 1)(t.Context(), s.Send, func(int64) {}))
		err := s.Flush()
		require.Equal(t, stored > 0, err == nil, "success after %q; error: %v", response, err)
		require.Equal(t, stored, s.Stored(), "samples stored after %q", response)
	}
}
