package kube

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/metrics"
)

func TestClientLogReportsFailedWatches(t *testing.T) {
	var c ClientLog
	log := slog.New(clientHandler{slog.NewTextHandler(io.Discard, nil), &c})
	log.Info("Warning: watch ended with error", "reflector", "r", "type", "*v1.Node")
	log.Error("Something else", "err", "unrelated")
	for range 2 {
		log.Error("Failed to watch", "err", "pods is forbidden", "reflector", "r", "type", "*v1.Pod")
	}
	problems := c.Problems(time.Now())
	require.Len(t, problems, 1)
	require.Contains(t, problems[0].Text, "pods is forbidden")
	require.Empty(t, c.Problems(time.Now().Add(failureLifetime)))
}

func TestClientLogReportsUnreachableServer(t *testing.T) {
	var c ClientLog
	results := requestResults{&c, slog.New(slog.DiscardHandler)}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	results.Increment(canceled, "<error>", "GET", "a:443")
	require.Empty(t, c.Problems(time.Now()), "a job was removed")

	for code, want := range map[string]string{"<error>": "a:443 is unreachable", "429": "a:443 is overloaded"} {
		results.Increment(t.Context(), code, "GET", "a:443")
		results.Increment(t.Context(), "200", "GET", "other:443")
		require.Len(t, c.Problems(time.Now()), 1)
		require.Contains(t, c.Problems(time.Now())[0].Text, want)
		results.Increment(t.Context(), "200", "GET", "a:443")
		require.Empty(t, c.Problems(time.Now()))
	}
}

func TestClientLogReportsOnlyWatchesThatAreNotRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c ClientLog
		results := requestResults{&c, slog.New(slog.DiscardHandler)}
		results.Increment(context.Background(), "200", "GET", "a:443") // not a watch
		for range 3 {
			results.Increment(t.Context(), "200", "GET", "a:443")
			time.Sleep(10 * time.Minute)
			require.Empty(t, c.Problems(time.Now()), "a quiet watch is healthy")
		}

		time.Sleep(maxSilence)
		other, cancel := context.WithCancel(t.Context())
		defer cancel()
		results.Increment(other, "200", "GET", "a:443")
		require.Len(t, c.Problems(time.Now()), 1, "another provider must not hide the silence")
		results.Increment(t.Context(), "<error>", "GET", "a:443")
		require.Len(t, c.Problems(time.Now()), 1, "one cause must be reported once")
		require.Len(t, c.Problems(time.Now().Add(failureLifetime)), 1, "a slow connection attempt must not end the problem")
		results.Increment(t.Context(), "200", "GET", "a:443")
		require.Empty(t, c.Problems(time.Now()))
	})
}

// signalingResults sends a value after it has recorded a result.
type signalingResults struct {
	requestResults
	recorded chan struct{}
}

func (r signalingResults) Increment(ctx context.Context, code, method, host string) {
	r.requestResults.Increment(ctx, code, method, host)
	r.recorded <- struct{}{}
}

// This test fails if the libraries no longer use one context for the lifetime of a provider.
func TestClientLogReportsSilentDiscovery(t *testing.T) {
	var c ClientLog
	results := signalingResults{requestResults{&c, slog.New(slog.DiscardHandler)}, make(chan struct{}, 10)}
	original := metrics.RequestResult
	metrics.RequestResult = results
	defer func() { metrics.RequestResult = original }()

	endWatch := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		for range 2 { // The first bookmark ends the initial events.
			fmt.Fprintln(w, `{"type": "BOOKMARK", "object": {"apiVersion": "v1", "kind": "Pod",
				"metadata": {"resourceVersion": "1", "annotations": {"k8s.io/initial-events-end": "true"}}}}`)
		}
		w.(http.Flusher).Flush()
		select {
		case <-endWatch:
		case <-r.Context().Done():
		}
	}))
	defer server.Close()
	config := kubernetes.DefaultSDConfig
	config.Role = kubernetes.RolePod
	config.APIServer.URL = &url.URL{Scheme: "http", Host: server.Listener.Addr().String()}
	discoverer, err := kubernetes.New(nil, config.NewDiscovererMetrics(prometheus.NewRegistry(), nil), &config)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go discoverer.Run(ctx, make(chan []*targetgroup.Group))

	<-results.recorded
	beforeRenewal := time.Now()
	endWatch <- struct{}{}
	<-results.recorded
	require.Empty(t, c.Problems(beforeRenewal.Add(maxSilence-1)), "the watch was renewed")
	require.Contains(t, fmt.Sprint(c.Problems(time.Now().Add(maxSilence))), "has stopped responding")
	cancel()
	require.Empty(t, c.Problems(time.Now().Add(maxSilence)), "the job was removed")
}
