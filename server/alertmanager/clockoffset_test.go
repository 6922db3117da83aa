package alertmanager

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

func TestAlertsDoNotArriveExpired(t *testing.T) {
	for _, offset := range []time.Duration{time.Hour, -time.Hour} {
		var mu sync.Mutex
		ends := map[string]time.Time{}
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var received []Alert
			_ = json.NewDecoder(r.Body).Decode(&received) // The test then misses the alerts.
			mu.Lock()
			defer mu.Unlock()
			for _, a := range received {
				ends[a.Labels.Get("alertname")] = a.EndsAt
			}
			w.Header().Set("Date", time.Now().Add(offset).UTC().Format(http.TimeFormat))
		}))
		s, err := New(&Options{URLs: []string{server.URL}, DrainTime: time.Minute})
		require.NoError(t, err)
		now := time.Now()
		s.Send([]Alert{
			{Labels: labels.FromStrings("alertname", "firing"), EndsAt: now.Add(20 * time.Minute)},
			{Labels: labels.FromStrings("alertname", "resolved"), EndsAt: now},
		})
		require.NoError(t, s.Close())
		server.Close()
		require.True(t, ends["firing"].After(now.Add(max(offset, 0))), "the firing alert must be valid with the offset %v, but ends at %v", offset, ends["firing"])
		require.True(t, ends["resolved"].Equal(now), "the resolved alert must keep its end time with the offset %v", offset)
	}
}
