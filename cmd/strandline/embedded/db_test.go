package embedded

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

func open(t *testing.T, dir string, o Options) *DB {
	t.Helper()
	o.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	db, err := Open(dir, &o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// awaitResult repeats a query until it returns a sample.
func awaitResult(t *testing.T, db *DB, expr string) []Sample {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		samples, err := db.Query(t.Context(), expr, time.Time{})
		require.NoError(t, err)
		if len(samples) > 0 {
			return samples
		}
		require.True(t, time.Now().Before(deadline), "%s has no result", expr)
	}
}

func request(t *testing.T, db *DB, method, target, body string) (status int, response string) {
	t.Helper()
	host := httptest.NewServer(db.Handler("/ui"))
	defer host.Close()
	req, err := http.NewRequest(method, host.URL+"/ui"+target, strings.NewReader(body))
	require.NoError(t, err)
	res, err := host.Client().Do(req)
	require.NoError(t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	return res.StatusCode, string(text)
}

func TestSamplesSurviveClose(t *testing.T) {
	dir := t.TempDir()
	db := open(t, dir, Options{})
	start := time.UnixMilli(time.Now().Add(-time.Hour).UnixMilli())
	end := start.Add(time.Minute)
	kitchen := Labels{"room": "kitchen"}
	first := Sample{Name: "temperature", Labels: kitchen, Time: start, Value: 20}
	second := Sample{Name: "temperature", Labels: kitchen, Time: end, Value: 22}
	require.NoError(t, db.Write(t.Context(), second, first))
	require.NoError(t, db.Write(t.Context()))
	require.NoError(t, db.Close())

	db = open(t, dir, Options{})
	results := map[string][]Sample{}
	want := map[string][]Sample{
		"temperature":      {second},
		"temperature[2h]":  {first, second},
		"temperature * 2":  {{Labels: kitchen, Time: end, Value: 44}},
		"1 + 1":            {{Labels: Labels{}, Time: end, Value: 2}},
		"temperature > 30": {},
	}
	for expr := range want {
		var err error
		results[expr], err = db.Query(t.Context(), expr, end)
		require.NoError(t, err)
	}
	series, err := db.QueryRange(t.Context(), "temperature", start, end, time.Minute)
	require.NoError(t, err)

	require.NoError(t, db.Close())
	require.Equal(t, want, results, "the results outlive the DB")
	require.Equal(t, []Series{{Name: "temperature", Labels: kitchen, Points: []Point{{start, 20}, {end, 22}}}}, series)
}

func TestBoundsOfQueryRange(t *testing.T) {
	db := open(t, t.TempDir(), Options{})
	start := time.Now().Add(-90 * time.Minute)
	series, err := db.QueryRange(t.Context(), "vector(1)", start, time.Time{}, time.Hour)
	require.NoError(t, err)
	require.Len(t, series, 1)
	require.Len(t, series[0].Points, 2, "a zero end means now")

	for _, invalid := range []time.Time{{}, start.Add(time.Hour)} {
		_, err = db.QueryRange(t.Context(), "vector(1)", invalid, start, time.Hour)
		require.ErrorContains(t, err, "set a start")
	}
}

func TestWriteStoresTheValidSamples(t *testing.T) {
	db := open(t, t.TempDir(), Options{Retention: time.Hour})
	for want, invalid := range map[string]Sample{
		"has no Name":              {Labels: Labels{"room": "attic"}},
		"older than the retention": {Name: "old", Time: time.Now().Add(-48 * time.Hour)},
		"bad labels":               {Name: "binary", Labels: Labels{"room": "\xff"}},
	} {
		err := db.Write(t.Context(), invalid, Sample{Name: "valid", Labels: Labels{"case": want, "empty": ""}})
		require.ErrorIs(t, err, ErrRejected)
		require.ErrorContains(t, err, want)
	}
	require.Len(t, awaitResult(t, db, `{__name__=~".+"}`), 3)
}

func TestClosedDB(t *testing.T) {
	db := open(t, t.TempDir(), Options{})
	require.NoError(t, db.Close())
	require.NoError(t, db.Close())
	require.NoError(t, db.Wait())

	require.ErrorIs(t, db.Write(t.Context(), Sample{Name: "a"}), ErrClosed)
	_, err := db.Query(t.Context(), "1", time.Now())
	require.ErrorIs(t, err, ErrClosed)
	_, err = db.QueryRange(t.Context(), "1", time.Now(), time.Now(), time.Second)
	require.ErrorIs(t, err, ErrClosed)
	require.ErrorIs(t, lastWatchError(t, db, "1"), ErrClosed)
	status, _ := request(t, db, http.MethodGet, "/api/v1/labels", "")
	require.Equal(t, http.StatusServiceUnavailable, status)
}

func TestStorageFailureClosesTheDB(t *testing.T) {
	dir := t.TempDir()
	alerts := map[string]Alert{}
	db := open(t, dir, Options{OnAlert: func(_ context.Context, a Alert) error {
		alerts[a.Name] = a
		return nil
	}})
	require.NoError(t, db.Write(t.Context(), Sample{Name: "a"}))
	cause := errors.New("disk is gone")
	db.failed <- cause
	require.ErrorIs(t, db.Wait(), cause)
	require.True(t, alerts["StrandlineStorageFailed"].Firing)
	require.Contains(t, alerts["StrandlineStorageFailed"].Annotations["summary"], cause.Error())
	require.ErrorIs(t, db.Write(t.Context(), Sample{Name: "a"}), ErrClosed)
	awaitResult(t, open(t, dir, Options{}), "a")
}

func TestFailedOpenReleasesTheDirectory(t *testing.T) {
	dir := t.TempDir()
	for want, o := range map[string]Options{
		"Options.Retention":      {Retention: 30},
		"Options.MaxBytes":       {MaxBytes: 100},
		"Options.GatherInterval": {GatherInterval: 15},
		"Options.ExternalURL":    {ExternalURL: "/metrics/ui"},
		"fs.Sub":                 {Files: fstest.MapFS{"other/a.yml": {}}},
		"rules/a.yml":            {Files: fstest.MapFS{"rules/a.yml": {Data: []byte("groups: 1")}}},
		"b.yml":                  {Files: fstest.MapFS{"dashboards/b.yml": {Data: []byte("rows: 1")}}},
	} {
		_, err := Open(dir, &o)
		require.ErrorContains(t, err, want)
	}

	open(t, dir, Options{})
	_, err := Open(dir, nil)
	require.Error(t, err, "the directory is in use")
}

func TestClusterDirectoryIsRejected(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, clusterIdentityFile), nil, 0o600))
	_, err := Open(dir, nil)
	require.ErrorIs(t, err, errClusterDirectory)
}

func TestOnlyTheProgramsMetricsAreStored(t *testing.T) {
	registry := prometheus.NewRegistry()
	latency := prometheus.NewHistogram(prometheus.HistogramOpts{Name: "latency", NativeHistogramBucketFactor: 2})
	latency.Observe(1)
	registry.MustRegister(collectors.NewGoCollector(), latency)
	db := open(t, t.TempDir(), Options{Gatherer: registry})

	require.Equal(t, Labels{"job": "app", "instance": "embedded"}, awaitResult(t, db, "go_goroutines")[0].Labels)
	require.Equal(t, 1.0, awaitResult(t, db, "histogram_count(latency)")[0].Value)
	others, err := db.Query(t.Context(), `{__name__=~".+", job!="app"}`, time.Now())
	require.NoError(t, err)
	require.Empty(t, others)

	for _, expr := range []string{"latency", "latency[1h]"} {
		_, err = db.Query(t.Context(), expr, time.Now())
		require.ErrorIs(t, err, errHistogram)
	}
}

func TestCloseGathersALastTime(t *testing.T) {
	registry := prometheus.NewRegistry()
	requests := prometheus.NewCounter(prometheus.CounterOpts{Name: "requests_total"})
	registry.MustRegister(requests)
	dir := t.TempDir()
	db := open(t, dir, Options{Gatherer: registry})
	awaitResult(t, db, "requests_total == 0")

	requests.Add(7)
	require.NoError(t, db.Close())
	require.Equal(t, 7.0, awaitResult(t, open(t, dir, Options{}), "requests_total")[0].Value)
}

// lastWatchError returns the last error of a live query that ends without being canceled.
func lastWatchError(t *testing.T, db *DB, expr string) (last error) {
	for _, err := range db.Watch(t.Context(), expr, time.Second) {
		last = err
	}
	return last
}

func TestWatch(t *testing.T) {
	db := open(t, t.TempDir(), Options{})
	require.ErrorContains(t, lastWatchError(t, db, "sum("), "parse error")
	require.NoError(t, db.Write(t.Context(), Sample{Name: "level", Time: time.Now().Add(-time.Minute), Value: 1}))

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for update, err := range db.Watch(ctx, "level", 100*time.Millisecond) {
		require.NoError(t, err)
		require.Len(t, update.Samples, 1)
		if update.Samples[0].Value == 2 {
			cancel()
			continue
		}
		require.NoError(t, db.Write(ctx, Sample{Name: "level", Time: time.Now(), Value: 2}))
	}

	var last error
	for _, last = range db.Watch(t.Context(), "level", 100*time.Millisecond) {
		require.NoError(t, db.Close())
	}
	require.ErrorIs(t, last, ErrClosed)
}

func TestHandler(t *testing.T) {
	dashboard := "title: Sensors\nrows: [{panels: [{title: A, type: graph, queries: [{expr: a}]}]}]\n"
	db := open(t, t.TempDir(), Options{Files: fstest.MapFS{"dashboards/sensors.yml": {Data: []byte(dashboard)}}})
	write := prompb.WriteRequest{Timeseries: []prompb.TimeSeries{{
		Labels:  []prompb.Label{{Name: "__name__", Value: "remote"}},
		Samples: []prompb.Sample{{Timestamp: time.Now().UnixMilli(), Value: 7}},
	}}}
	body, err := write.Marshal()
	require.NoError(t, err)
	status, text := request(t, db, http.MethodPost, "/api/v1/write", string(snappy.Encode(nil, body)))
	require.Equal(t, http.StatusNoContent, status, text)

	for target, want := range map[string]string{
		"/":                          "<script",
		"/api/v1/query?query=remote": `"7"`,
		"/api/v1/dashboards":         "Sensors",
		"/api/v1/status/flags":       `"embedded":"true"`,
		"/metrics":                   "strandline_head_series",
	} {
		status, text := request(t, db, http.MethodGet, target, "")
		require.Equal(t, http.StatusOK, status, target)
		require.Contains(t, text, want, target)
	}

	_, dashboards := request(t, db, http.MethodGet, "/api/v1/dashboards", "")
	require.Contains(t, dashboards, "Go process")
	require.NotContains(t, dashboards, "Strandline", "their metrics are not stored")
}

// TestNoRouteNeedsAnExtension finds a handler that depends on an option which only package app sets.
func TestNoRouteNeedsAnExtension(t *testing.T) {
	db := open(t, t.TempDir(), Options{})
	for _, route := range db.core.HTTP.Routes() {
		isEndless := strings.Contains(route.Path, "live") || strings.HasPrefix(route.Path, "/debug/")
		if isEndless {
			continue
		}
		for _, method := range route.Methods {
			status, text := request(t, db, method, route.Path, "")
			require.NotEqual(t, http.StatusInternalServerError, status, "%s %s: %s", method, route.Path, text)
		}
	}
}
