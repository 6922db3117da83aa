package e2e

import (
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var collectorProgram = flag.String("collector", "", "path of an OpenTelemetry Collector for TestCollector")

// collectorConfig reports the proc directory below a root as three hosts, and counts spans as deltas.
const collectorConfig = `
receivers:
  host_metrics: {root_path: %q, collection_interval: 500ms, scrapers: {cpu: {}, memory: {}}}
  otlp: {protocols: {http: {endpoint: %q}}}
processors:
  resource/a: {attributes: [{action: upsert, key: host.name, value: a}]}
  resource/b: {attributes: [{action: upsert, key: host.name, value: b}]}
  resource/c: {attributes: [{action: upsert, key: host.name, value: c}]}
connectors:
  span_metrics: {aggregation_temporality: AGGREGATION_TEMPORALITY_DELTA, metrics_flush_interval: 500ms}
exporters:
  otlp_http: {endpoint: %q}
service:
  telemetry: {metrics: {level: none}}
  pipelines:
    metrics/a: {receivers: [host_metrics], processors: [resource/a], exporters: [otlp_http]}
    metrics/b: {receivers: [host_metrics], processors: [resource/b], exporters: [otlp_http]}
    metrics/c: {receivers: [host_metrics], processors: [resource/c], exporters: [otlp_http]}
    traces: {receivers: [otlp], exporters: [span_metrics]}
    metrics/spans: {receivers: [span_metrics], exporters: [otlp_http]}
`

// TestCollector compares the results for a real Collector with its known input. Run it with make test-collector.
func TestCollector(t *testing.T) {
	if *collectorProgram == "" {
		t.Skip("it requires -collector")
	}
	s := serve(t, t.TempDir())
	root := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(root, "proc"), 0o700))
	write(t, filepath.Join(root, "proc/meminfo"), "MemTotal: 4000 kB\nMemFree: 1000 kB\nMemAvailable: 1000 kB\n")
	setCPUSeconds(t, root, 100)
	traces := freeAddr(t)
	config := filepath.Join(root, "collector.yaml")
	write(t, config, fmt.Sprintf(collectorConfig, root, traces, s.base))
	start(t, *collectorProgram, "--config", "file:"+config)
	await(t, "the Collector", func() error {
		res, err := http.Get("http://" + traces)
		if err != nil {
			return err
		}
		return res.Body.Close()
	})

	t.Run("hostmetrics", func(t *testing.T) {
		const cpu = `system_cpu_time_seconds_total{state="user"}`
		awaitValue(t, s.base, `sum(system_memory_usage_bytes{state="free"}) / 1024`, "3000")
		awaitValue(t, s.base, "sum("+cpu+")", "300")
		setCPUSeconds(t, root, 160)
		awaitValue(t, s.base, "sum(max_over_time("+cpu+"[1h]) - min_over_time("+cpu+"[1h]))", "180")
		awaitValue(t, s.base, "sum(resets("+cpu+"[1h]))", "0")
	})

	const calls = `traces_span_metrics_calls_total{status_code="STATUS_CODE_ERROR"}`
	const durations = `traces_span_metrics_duration_milliseconds_count{status_code="STATUS_CODE_ERROR"}`
	sent := 0
	fail := func(t *testing.T, spans int) {
		sendErrorSpans(t, traces, spans)
		sent += spans
		for _, metric := range []string{calls, durations} {
			awaitValue(t, s.base, "sum(sum_over_time("+metric+"[1h]))", strconv.Itoa(sent))
		}
	}
	t.Run("spanmetrics after an idle period", func(t *testing.T) {
		fail(t, 1)
		time.Sleep(20 * time.Second) // The connector sends nothing, and its next delta covers this period.
		idleUntil := time.Now()
		fail(t, 1)
		for range 4 {
			fail(t, 7)
		}
		last := instantValue(t, s.base, "max(timestamp("+calls+"))", float64(time.Now().UnixMilli())/1000)
		window := int(last) - int(idleUntil.Unix()) + 2
		for _, metric := range []string{calls, durations} {
			increase := instantValue(t, s.base, fmt.Sprintf("sum(increase(%s[%ds]))", metric, window), last)
			require.InDelta(t, 28.5, increase, 0.5, "%s: 28 errors, and a part of the one whose delta began before the range", metric)
		}
	})
}

// setCPUSeconds replaces the stat file of a host with one CPU atomically.
func setCPUSeconds(t *testing.T, root string, seconds int) {
	times := fmt.Sprintf("%d 0 0 0 0 0 0 0 0 0", 100*seconds)
	next := filepath.Join(root, "stat")
	write(t, next, fmt.Sprintf("cpu %s\ncpu0 %s\nbtime 1700000000\n", times, times))
	require.NoError(t, os.Rename(next, filepath.Join(root, "proc/stat")))
}

func sendErrorSpans(t *testing.T, addr string, count int) {
	now := time.Now().UnixNano()
	var spans []string
	for i := range int64(count) {
		spans = append(spans, fmt.Sprintf(`{"traceId":"%032x","spanId":"%016[1]x","name":"pay","startTimeUnixNano":"%d","endTimeUnixNano":"%d","status":{"code":2}}`,
			now+i, now-1e6, now))
	}
	body := `{"resourceSpans":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"shop"}}]},"scopeSpans":[{"spans":[` +
		strings.Join(spans, ",") + `]}]}]}`
	res, err := http.Post("http://"+addr+"/v1/traces", "application/json", strings.NewReader(body))
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Equal(t, http.StatusOK, res.StatusCode)
}

// instantValue returns the only value of an expression at a time in Unix seconds.
func instantValue(t *testing.T, base, expr string, at float64) float64 {
	t.Helper()
	var vector []struct{ Value [2]any }
	require.NoError(t, query(t.Context(), base, "query", url.Values{"query": {expr}, "time": {fmt.Sprintf("%.3f", at)}}, &vector))
	require.Len(t, vector, 1, expr)
	value, err := strconv.ParseFloat(vector[0].Value[1].(string), 64)
	require.NoError(t, err)
	return value
}
