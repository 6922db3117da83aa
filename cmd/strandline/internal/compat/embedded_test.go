package compat_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/embedded"
)

// openEmbedded opens a database until the end of the test.
func openEmbedded(t *testing.T, dir string, options *embedded.Options) *embedded.DB {
	t.Helper()
	db, err := embedded.Open(dir, options)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// TestEmbeddedService is the service of the README and of cmd/strandline/example.
func TestEmbeddedService(t *testing.T) {
	t.Parallel()
	gatherer, setQueueLength := serviceMetrics()
	setQueueLength(7)
	alerts := make(chan embedded.Alert, 2)
	notify := func(_ context.Context, a embedded.Alert) error {
		if a.Name == "QueueTooLong" {
			alerts <- a
		}
		return nil
	}

	log, logged := newLog(t)
	mux := http.NewServeMux()
	service := httptest.NewServer(mux)
	defer service.Close()
	ui := service.URL + "/metrics/ui"
	metrics := openEmbedded(t, t.TempDir(), &embedded.Options{
		Gatherer:       gatherer,
		GatherInterval: time.Second,
		Files:          serviceFiles(),
		OnAlert:        notify,
		ExternalURL:    ui,
		Logger:         slog.New(slog.NewTextHandler(log, nil)),
	})
	mux.Handle("/metrics/ui/", metrics.Handler("/metrics/ui"))
	stopped := make(chan error, 1)
	go func() { stopped <- metrics.Wait() }()

	alert := receive(t, "the alert", alerts)
	require.True(t, alert.Firing)
	require.Equal(t, "The queue is too long.", alert.Annotations["summary"])

	stored := get(t, ui+"/api/v1/query?query=queue_length")
	require.Contains(t, stored, `"instance":"embedded","job":"app"`)
	require.Contains(t, stored, `"7"]`)
	require.Contains(t, get(t, ui+"/api/v1/dashboards/service"), "Example service")
	require.Contains(t, get(t, ui+"/api/v1/slo"), "checkout")

	setQueueLength(0)
	require.False(t, receive(t, "the end of the alert", alerts).Firing)

	require.Empty(t, stopped, "Wait returned before Close")
	require.NoError(t, metrics.Close())
	require.NoError(t, receive(t, "the result of Wait", stopped))
	require.NotEmpty(t, logged())
}

// TestEmbeddedSensors writes samples without a time, and then opens the same directory with package engine.
func TestEmbeddedSensors(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	db := openEmbedded(t, dir, &embedded.Options{Retention: 90 * 24 * time.Hour, MaxBytes: 50 << 20})
	require.NoError(t, db.Write(t.Context(),
		embedded.Sample{Name: "temperature", Labels: embedded.Labels{"room": "kitchen"}, Value: 21.5},
		embedded.Sample{Name: "temperature", Labels: embedded.Labels{"room": "attic"}, Value: 28}))

	now := time.Now()
	hottest, err := db.Query(t.Context(), "topk(1, max_over_time(temperature[1d]))", now)
	require.NoError(t, err)
	require.Len(t, hottest, 1)
	require.Equal(t, "attic", hottest[0].Labels["room"])
	require.Equal(t, 28.0, hottest[0].Value)

	graph, err := db.QueryRange(t.Context(), `temperature{room="kitchen"}`, now, now.Add(2*time.Minute), time.Minute)
	require.NoError(t, err)
	require.Len(t, graph, 1)
	require.Len(t, graph[0].Points, 3)
	require.Equal(t, 21.5, graph[0].Points[2].Value)

	require.NoError(t, db.Close())
	storage := openEngine(t, dir, nil)
	require.Equal(t, []string{"attic", "kitchen"}, rooms(t, storage))
	require.Equal(t, 90*day, storage.Retention().Retention)
}

// TestEmbeddedCounter writes the total of its events periodically.
func TestEmbeddedCounter(t *testing.T) {
	t.Parallel()
	db := openEmbedded(t, t.TempDir(), nil)
	totals := []float64{3, 3, 8}
	for _, total := range totals {
		time.Sleep(5 * time.Millisecond) // A series has one sample per millisecond.
		require.NoError(t, db.Write(t.Context(), embedded.Sample{Name: "requests_total", Value: total}))
	}

	samples, err := db.Query(t.Context(), "requests_total[1h]", time.Now())
	require.NoError(t, err)
	var stored []float64
	for _, s := range samples {
		stored = append(stored, s.Value)
	}
	require.Equal(t, totals, stored)
}

func TestEmbeddedWatch(t *testing.T) {
	t.Parallel()
	db := openEmbedded(t, t.TempDir(), nil)
	require.NoError(t, db.Write(t.Context(), embedded.Sample{Name: "temperature", Value: 21.5}))
	written := time.Now()

	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for update, err := range db.Watch(ctx, "avg(temperature)", time.Second) {
		require.NoError(t, err)
		if update.Time.Before(written) {
			continue
		}

		require.Len(t, update.Samples, 1)
		require.Equal(t, 21.5, update.Samples[0].Value)
		return
	}
	t.Fatal("the live query ended without a result")
}
