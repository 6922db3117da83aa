package e2e

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"
)

// listedAlert is an alert in the response of /api/v1/alerts.
type listedAlert struct {
	Labels    map[string]string
	State     string
	ActiveAt  time.Time
	HeldSince time.Time
	HeldBy    string
}

// alertKey identifies an alert by its name and its label cluster, as in "Crashing/eu".
func alertKey(labels map[string]string) string {
	return labels["alertname"] + "/" + labels["cluster"]
}

// listAlerts returns the pending and firing alerts by their alertKey.
func listAlerts(ctx context.Context, s *strandline) (map[string]listedAlert, error) {
	var data struct{ Alerts []listedAlert }
	if err := getJSON(ctx, s.base+"/api/v1/alerts", &data); err != nil {
		return nil, err
	}

	alerts := map[string]listedAlert{}
	for _, alert := range data.Alerts {
		alerts[alertKey(alert.Labels)] = alert
	}
	return alerts, nil
}

// notifiedAlert summarizes the notifications of one alert.
type notifiedAlert struct {
	starts   []int64 // distinct start times, in Unix seconds
	resolved bool    // in any notification
}

// notificationLog is an Alertmanager that records the notifications that it receives.
type notificationLog struct {
	*httptest.Server
	mu struct {
		sync.Mutex
		alerts map[string]notifiedAlert // by alertKey
	}
}

func newNotificationLog(t *testing.T) *notificationLog {
	l := &notificationLog{}
	l.mu.alerts = map[string]notifiedAlert{}
	l.Server = httptest.NewServer(l)
	t.Cleanup(l.Close)
	return l
}

func (l *notificationLog) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet { // silences or alerts
		_, _ = io.WriteString(w, "[]")
		return
	}

	var alerts []struct {
		Labels           map[string]string
		StartsAt, EndsAt time.Time
	}
	if err := json.NewDecoder(r.Body).Decode(&alerts); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	for _, alert := range alerts {
		key := alertKey(alert.Labels)
		notified := l.mu.alerts[key]
		if !slices.Contains(notified.starts, alert.StartsAt.Unix()) {
			notified.starts = append(notified.starts, alert.StartsAt.Unix())
		}
		if alert.EndsAt.Before(time.Now()) {
			notified.resolved = true
		}
		l.mu.alerts[key] = notified
	}
}

// notified returns the alerts that have been received so far, by their alertKey.
func (l *notificationLog) notified() map[string]notifiedAlert {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.mu.alerts)
}
