package transfer

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/shard/model"
)

// proxyTo returns the URL of a proxy for a server. It forwards the requests that intercept has not handled.
func proxyTo(t *testing.T, s *server, intercept func(w http.ResponseWriter, r *http.Request, size int) bool) string {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || r.Method != http.MethodPost || intercept(w, r, len(body)) {
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		s.Config.Handler.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}

func TestUnansweredRequestIsRepeated(t *testing.T) {
	s := newServer(t, func(int, http.ResponseWriter) int { return 0 })
	var requests atomic.Int64
	url := proxyTo(t, s, func(_ http.ResponseWriter, r *http.Request, _ int) bool {
		lost := requests.Add(1) == 2
		if lost {
			<-r.Context().Done()
		}
		return lost
	})
	sender := NewSender(t.Context(), Options{Client: &client.Client{URL: url, Timeout: 2 * time.Second}, Lanes: 1, Patience: time.Minute})
	defer sender.Close()
	require.NoError(t, numbers(0, 10_000)(t.Context(), sender.Send, func(int64) {}))
	require.NoError(t, sender.Flush())
	require.Equal(t, 50_000, sender.Stored())
}

func TestRequestsFitTheBodyLimitOfAProxy(t *testing.T) {
	const series = 6000
	random := rand.New(rand.NewPCG(1, 2))
	incompressible := func() (text string) {
		for range 20 {
			text += strconv.FormatUint(random.Uint64(), 36)
		}
		return text
	}
	b := &model.Batch{}
	for range series {
		name := incompressible()
		b.Add(labels.FromStrings("__name__", name), time.UnixMilli(1), 1)
		b.Add(labels.FromStrings("__name__", name), time.UnixMilli(2), 1)
		b.Metadata = append(b.Metadata, model.Metadata{Metric: name, Type: "gauge", Help: incompressible()})
	}
	for _, limit := range []int{1 << 20, 50 << 10} {
		s := newServer(t, func(int, http.ResponseWriter) int { return 0 })
		url := proxyTo(t, s, func(w http.ResponseWriter, _ *http.Request, size int) bool {
			if size > limit {
				w.WriteHeader(http.StatusRequestEntityTooLarge)
			}
			return size > limit
		})
		sender := NewSender(t.Context(), Options{Client: &client.Client{URL: url}, Lanes: 1})
		defer sender.Close()
		require.NoError(t, sender.Send(b))
		require.NoError(t, sender.Flush())
		require.Equal(t, 2*series, sender.Stored(), "samples stored with the limit %d", limit)
		require.Equal(t, series, s.metadata, "metadata received with the limit %d", limit)
		require.Len(t, s.got, series)
		for _, times := range s.got {
			require.Equal(t, []int64{1, 2}, times)
		}
	}
}
