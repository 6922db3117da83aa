package compat_test

import (
	"io"
	"io/fs"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	day = 24 * time.Hour

	// patience limits the wait for background work. Only a failing test waits that long.
	patience     = 2 * time.Minute
	pollInterval = 20 * time.Millisecond
)

// temperature returns the labels of a room's series.
func temperature(room string) labels.Labels {
	return labels.FromStrings("__name__", "temperature", "room", room)
}

// inRoom returns a selector for the series of a room.
func inRoom(room string) []*labels.Matcher {
	return []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "room", room)}
}

// openEngine opens a database until the end of the test.
func openEngine(t *testing.T, dir string, options *engine.Options) *engine.DB {
	t.Helper()
	db, err := engine.Open(dir, options)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// measuredAt is the time of the samples of openRooms, in Unix seconds.
const measuredAt = 1_700_000_000

// openRooms returns a database without a retention limit, in which the attic has 21.5 degrees and the cellar 12.
func openRooms(t *testing.T) *engine.DB {
	t.Helper()
	db := openEngine(t, t.TempDir(), &engine.Options{Retention: -1})

	var b model.Batch
	b.Add(temperature("attic"), time.Unix(measuredAt, 0), 21.5)
	b.Add(temperature("cellar"), time.Unix(measuredAt, 0), 12)
	res, err := db.Append(t.Context(), &b)
	require.NoError(t, err)
	require.NoError(t, res.Err())
	return db
}

// rooms returns the rooms that have samples.
func rooms(t *testing.T, db *engine.DB) []string {
	t.Helper()
	values, err := db.LabelValues(t.Context(), "room", &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
	require.NoError(t, err)
	return values
}

// evaluate returns the values of an instant query, by the labels of their series.
func evaluate(t *testing.T, q *query.Engine, expr string, at time.Time) map[string]float64 {
	t.Helper()
	res, err := q.Instant(t.Context(), expr, at, query.QueryOptions{})
	require.NoError(t, err)
	defer res.Close()

	values := map[string]float64{}
	for _, s := range res.Value.(promql.Vector) {
		values[s.Metric.String()] = s.F
	}
	return values
}

// await polls a condition. Unlike require.Eventually, it does so in the test's goroutine, so the condition may fail the test.
func await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for !condition() {
		require.True(t, time.Now().Before(deadline), "timed out waiting for %s", what)
		time.Sleep(pollInterval)
	}
}

// receive returns the next value of a channel.
func receive[T any](t *testing.T, what string, values <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-values:
	case <-time.After(patience):
		t.Fatalf("timed out waiting for %s", what)
	}
	return value
}

// get returns the body of a successful response.
func get(t *testing.T, url string) string {
	t.Helper()
	res, err := http.Get(url)
	require.NoError(t, err)
	return successfulBody(t, res)
}

// post returns the body of a successful response.
func post(t *testing.T, url, contentType, body string) string {
	t.Helper()
	res, err := http.Post(url, contentType, strings.NewReader(body))
	require.NoError(t, err)
	return successfulBody(t, res)
}

func successfulBody(t *testing.T, res *http.Response) string {
	t.Helper()
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	require.Less(t, res.StatusCode, http.StatusMultipleChoices, "%s", body)
	return string(body)
}

// newLog returns a log file, and a function that reads it.
func newLog(t *testing.T) (_ io.Writer, contents func() string) {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	t.Cleanup(func() { file.Close() })

	return file, func() string {
		text, err := os.ReadFile(file.Name())
		require.NoError(t, err)
		return string(text)
	}
}

// serviceMetrics returns the metrics of a program: the gauge queue_length, and a function that sets it.
func serviceMetrics() (_ prometheus.Gatherer, setQueueLength func(float64)) {
	queueLength := prometheus.NewGauge(prometheus.GaugeOpts{Name: "queue_length", Help: "Number of waiting jobs."})
	registry := prometheus.NewRegistry()
	registry.MustRegister(queueLength)
	return registry, queueLength.Set
}

// serviceFiles returns the files of a program: an alert, a dashboard and an SLO.
func serviceFiles() fs.FS {
	return fstest.MapFS{
		"rules/service.yml": {Data: []byte(`
groups:
- name: service
  interval: 1s
  rules:
  - alert: QueueTooLong
    expr: queue_length > 5
    annotations:
      summary: The queue is too long.
`)},
		"dashboards/service.yml": {Data: []byte(`
title: Example service
rows:
- panels:
  - title: Queue
    type: graph
    queries:
    - expr: queue_length
`)},
		"slo.yml": {Data: []byte(`
slo:
- name: checkout
  target: 99.9
  good: requests_total{code="200"}
  total: requests_total
`)},
	}
}
