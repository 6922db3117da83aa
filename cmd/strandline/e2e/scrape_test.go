package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/prometheus/model/labels"
	promvalue "github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// differentialScrapeConfig sets the limits explicitly, because their defaults differ. So do those of scrape_protocols, for
// which the third argument is an optional line.
const differentialScrapeConfig = `
global: {scrape_interval: 500ms, body_size_limit: 1MB, sample_limit: 1000}
scrape_configs:
- job_name: text
  scrape_protocols: [PrometheusText0.0.4]
  static_configs: [{targets: [%[1]q, dropped], labels: {zone: a}}]
  relabel_configs: [{source_labels: [__address__], regex: dropped, action: drop}, {target_label: relabeled, replacement: "yes"}]
  metric_relabel_configs: [{source_labels: [__name__], regex: summary_seconds_sum, action: drop}]
- job_name: openmetrics
  %[3]s
  file_sd_configs: [{files: [targets.json], refresh_interval: 1s}]
- job_name: native
  scrape_native_histograms: true
  always_scrape_classic_histograms: true
  http_sd_configs: [{url: "http://%[1]s/discovery"}]
- job_name: converted
  %[3]s
  convert_classic_histograms_to_nhcb: true
  extra_scrape_metrics: true
  static_configs: [{targets: [%[1]q]}]
- job_name: irregular
  metrics_path: /irregular
  static_configs: [{targets: [%[1]q]}]
- job_name: honored
  metrics_path: /irregular
  honor_labels: true
  track_timestamps_staleness: true
  static_configs: [{targets: [%[1]q]}]
- job_name: node
  scrape_interval: 2s
  static_configs: [{targets: [%[2]q]}]
`

// Phases of a phasedExporter.
const (
	phaseFirst   = iota
	phaseChanged // values change, and series appear and disappear
	phaseFailing
	phaseRecovered
)

// phasedExporter changes only when the test starts a phase, so that all scrapers see the same data.
type phasedExporter struct {
	*httptest.Server
	phase       atomic.Int64
	start       time.Time
	counter     prometheus.Counter
	gauges      *prometheus.GaugeVec
	histograms  *prometheus.HistogramVec
	summary     prometheus.Summary
	phaseMetric prometheus.Gauge
}

func newPhasedExporter(t *testing.T) *phasedExporter {
	e := &phasedExporter{
		start:   time.Now(),
		counter: prometheus.NewCounter(prometheus.CounterOpts{Name: "requests_total", Help: "Requests."}),
		gauges:  prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "température.celsius", Help: "A \"quoted\"\ndescription."}, []string{"room"}),
		histograms: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "latency_seconds", Help: "Latency.",
			Buckets: []float64{0.1, 1}, NativeHistogramBucketFactor: 1.1}, []string{"path"}),
		summary:     prometheus.NewSummary(prometheus.SummaryOpts{Name: "summary_seconds", Help: "Summary.", Objectives: map[float64]float64{0.5: 0.05}}),
		phaseMetric: prometheus.NewGauge(prometheus.GaugeOpts{Name: "phase", Help: "Phase."}),
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(e.counter, e.gauges, e.histograms, e.summary, e.phaseMetric)
	metrics := promhttp.HandlerFor(registry, promhttp.HandlerOpts{EnableOpenMetrics: true})
	e.enter(phaseFirst)
	e.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch phase := e.phase.Load(); {
		case r.URL.Path == "/discovery":
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `[{"targets": [%q], "labels": {"source": "http"}}]`, r.Host)
		case phase == phaseFailing:
			http.Error(w, "failing", http.StatusInternalServerError)
		case r.URL.Path == "/irregular":
			e.writeIrregular(w, phase)
		default:
			metrics.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(e.Close)
	return e
}

func (e *phasedExporter) enter(phase int64) {
	v, trace := 0.05+float64(phase), prometheus.Labels{"trace_id": fmt.Sprint("trace", phase)}
	if phase != phaseFailing {
		e.gauges.Reset()
		e.gauges.WithLabelValues(fmt.Sprint("room ", phase)).Set(-v)
		e.gauges.WithLabelValues("kitchen").Set(math.Inf(1))
		e.histograms.DeleteLabelValues(fmt.Sprint("/", phase-1))
		e.histograms.WithLabelValues(fmt.Sprint("/", phase)).Observe(v)
		e.histograms.WithLabelValues("/").(prometheus.ExemplarObserver).ObserveWithExemplar(v, trace)
		e.counter.(prometheus.ExemplarAdder).AddWithExemplar(v, trace)
		e.summary.Observe(v)
	}
	e.phaseMetric.Set(float64(phase))
	e.phase.Store(phase)
}

// writeIrregular exposes what client libraries do not: timestamps, duplicates, a changing order of
// labels, and labels that conflict with the target's.
func (e *phasedExporter) writeIrregular(w http.ResponseWriter, phase int64) {
	w.Header().Set("Content-Type", "text/plain; version=0.0.4")
	order := []string{`a="1",b="2"`, `b="2",a="1"`}
	fmt.Fprintf(w, "duplicate{%s} 1\nduplicate{%s} 2\nreordered{%s} NaN\n", order[0], order[1], order[phase%2])
	fmt.Fprintf(w, "conflict{instance=\"other\"} 1\nphase %d\n", phase)
	if phase == phaseFirst {
		fmt.Fprintf(w, "timestamped 1 %d\n", e.start.UnixMilli())
	}
}

// rawSample is a stored sample. Its value is "stale" for a stale marker.
type rawSample struct {
	time  int64
	value string
}

// rawSamples returns all samples by series. It uses remote read, because PromQL hides stale markers.
func rawSamples(t require.TestingT, base string) map[string][]rawSample {
	request, err := (&prompb.ReadRequest{Queries: []*prompb.Query{{EndTimestampMs: time.Now().Add(time.Hour).UnixMilli(),
		Matchers: []*prompb.LabelMatcher{{Type: prompb.LabelMatcher_RE, Name: "job", Value: ".+"}}}}}).Marshal()
	require.NoError(t, err)
	res, err := http.Post(base+"/api/v1/read", "application/x-protobuf", bytes.NewReader(snappy.Encode(nil, request)))
	require.NoError(t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, res.StatusCode, "%s", body)
	body, err = snappy.Decode(nil, body)
	require.NoError(t, err)
	var response prompb.ReadResponse
	require.NoError(t, response.Unmarshal(body))

	all, builder := map[string][]rawSample{}, labels.NewScratchBuilder(0)
	for _, series := range response.Results[0].Timeseries {
		var samples []rawSample
		add := func(at int64, v float64, text string) {
			if promvalue.IsStaleNaN(v) {
				text = "stale"
			}
			samples = append(samples, rawSample{at, text})
		}
		for _, s := range series.Samples {
			add(s.Timestamp, s.Value, fmt.Sprint(s.Value))
		}
		for _, h := range series.Histograms {
			add(h.Timestamp, h.Sum, h.ToFloatHistogram().Compact(0).String())
		}
		slices.SortFunc(samples, func(a, b rawSample) int { return int(a.time - b.time) })
		all[series.ToLabels(&builder, nil).String()] = samples
	}
	return all
}

// latestValues returns the last value of each series, except values that depend on the time of the scrape.
func latestValues(t require.TestingT, base string) map[string]string {
	latest := map[string]string{}
	for series, samples := range rawSamples(t, base) {
		if len(samples) == 0 { // Prometheus lists a new series before it has committed the scrape
			continue
		}
		v := samples[len(samples)-1].value
		varies := strings.Contains(series, `"scrape_duration_seconds"`) || strings.Contains(series, `job="node"`) && !strings.Contains(series, `"up"`)
		if varies && v != "stale" {
			v = "present"
		}
		latest[series] = v
	}
	return latest
}

// apiData returns the data of a response. Lists are sorted, and the given fields are removed.
func apiData(t require.TestingT, base, path string, without ...string) any {
	res, err := http.Get(base + "/api/v1/" + path)
	require.NoError(t, err)
	defer res.Body.Close()
	var body struct{ Data any }
	require.NoError(t, json.NewDecoder(res.Body).Decode(&body))
	require.Equal(t, http.StatusOK, res.StatusCode, path)
	var normalize func(v any)
	normalize = func(v any) {
		switch v := v.(type) {
		case map[string]any:
			for _, field := range without {
				delete(v, field)
			}
			for _, child := range v {
				normalize(child)
			}
		case []any:
			for _, child := range v {
				normalize(child)
			}
			slices.SortFunc(v, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		}
	}
	normalize(body.Data)
	return body.Data
}

// TestScrapesLikePrometheus lets a real Prometheus and Strandline scrape the same exporters with the
// same configuration file, and compares what they store and report after each change of the exporters.
//
//tier:peers
func TestScrapesLikePrometheus(t *testing.T) {
	t.Parallel()
	binary, nodeExporter := needPrometheus(t), needNodeExporter(t)
	dir, node, promAddr, e := t.TempDir(), freeAddr(t), freeAddr(t), newPhasedExporter(t)
	awaitReady(t, start(t, nodeExporter, "--web.listen-address="+node, "--web.disable-exporter-metrics", "--collector.disable-defaults",
		"--collector.cpu", "--collector.meminfo", "--collector.uname"), "http://"+node+"/metrics")
	config, targets, target := filepath.Join(dir, "prometheus.yml"), filepath.Join(dir, "targets.json"), e.Listener.Addr().String()
	write(t, config, fmt.Sprintf(differentialScrapeConfig, target, node, "scrape_protocols: [OpenMetricsText1.0.0]"))
	write(t, targets, fmt.Sprintf(`[{"targets": [%q]}]`, target))
	prom, s := "http://"+promAddr, serve(t, t.TempDir(), "--scrape-config", config)
	awaitReady(t, start(t, binary, "--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+promAddr,
		"--enable-feature=exemplar-storage", "--scrape.discovery-reload-interval=100ms"), prom+"/-/ready")

	// compare waits until Prometheus has the expected state and Strandline has the same.
	compare := func(step string, expected map[string]string) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			want := latestValues(c, prom)
			for series, v := range expected {
				require.Equal(c, v, want[series], series)
			}
			require.Equal(c, want, latestValues(c, s.base))
			require.Equal(c, apiData(c, prom, "query_exemplars?query={job!=%22%22}"), apiData(c, s.base, "query_exemplars?query={job!=%22%22}"))
			varying := []string{"lastScrape", "lastScrapeDuration", "globalUrl"}
			wantTargets := apiData(c, prom, "targets?scrapePool=text", varying...)
			require.Equal(c, wantTargets, apiData(c, s.base, "targets?scrapePool=text", varying...))
		}, patience, 200*time.Millisecond, step)
	}
	series := func(name, job string, more ...string) string {
		more = append(more, map[string][]string{"text": {"zone", "a", "relabeled", "yes"}, "native": {"source", "http"}}[job]...)
		return labels.FromStrings(append(more, "__name__", name, "job", job, "instance", target)...).String()
	}
	for phase := range int64(phaseRecovered + 1) {
		if phase != phaseFirst {
			e.enter(phase)
		}
		expected := map[string]string{labels.FromStrings("__name__", "up", "job", "node", "instance", node).String(): "1"}
		for _, job := range []string{"text", "openmetrics", "native", "converted", "irregular", "honored"} {
			expected[series("phase", job)], expected[series("up", job)] = fmt.Sprint(phase), "1"
			if phase == phaseFailing {
				expected[series("phase", job)], expected[series("up", job)] = "stale", "0"
			}
		}
		if phase != phaseFirst {
			expected[series("latency_seconds", "native", "path", "/0")] = "stale"
			expected[series("timestamped", "irregular")], expected[series("timestamped", "honored")] = "1", "stale"
		}
		compare(fmt.Sprint("phase ", phase), expected)
	}
	compareScrapeMetadata(t, prom, s.base)

	write(t, targets, "[]")
	compare("removed target", map[string]string{series("up", "openmetrics"): "stale", series("requests_total", "openmetrics"): "stale"})
	stored := rawSamples(t, s.base)
	requireNoFalseMarkers(t, stored[series("reordered", "irregular", "a", "1", "b", "2")], stored[series("up", "irregular")])
}

func compareScrapeMetadata(t *testing.T, prom, tested string) {
	for _, path := range []string{"targets/metadata", "targets/metadata?metric=phase&match_target=" + url.QueryEscape(`{job=~"n.*"}`),
		"scrape_pools", "scrape_pools/config?scrapePool=text", "scrape_pools/config?scrapePool=native", "targets?state=dropped",
		"targets/relabel_steps?scrapePool=text&labels=" + url.QueryEscape(`{"__address__":"dropped"}`),
		"targets/relabel_steps?scrapePool=text&labels=" + url.QueryEscape(`{"__address__":"a"}`)} {
		require.Equal(t, apiData(t, prom, path), apiData(t, tested, path), path)
	}
	varying := []string{"lastScrape", "lastScrapeDuration", "globalUrl", "lastError", "health"}
	require.Equal(t, apiData(t, prom, "targets", varying...), apiData(t, tested, "targets", varying...))
	require.Equal(t, apiData(t, prom, "metadata"), apiData(t, tested, "metadata"))
	require.Contains(t, fmt.Sprint(apiData(t, tested, "query_exemplars?query=latency_seconds")), "trace3")
}

// requireNoFalseMarkers checks that a series is marked stale only by failed scrapes.
func requireNoFalseMarkers(t *testing.T, samples, up []rawSample) {
	t.Helper()
	require.NotEmpty(t, samples)
	for _, s := range slices.Concat(samples, up) {
		if s.value == "stale" {
			require.Contains(t, up, rawSample{s.time, "0"}, "a stale marker without a failed scrape")
		}
	}
}

// TestJobIsReplacedAfterKill checks that the series of the old job end, so that sums do not include them for five minutes.
func TestJobIsReplacedAfterKill(t *testing.T) {
	t.Parallel()
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "steady 1\ntimestamped 1 %d\n", time.Now().Add(-time.Second).UnixMilli())
	}))
	t.Cleanup(exporter.Close)
	dir, config := t.TempDir(), filepath.Join(t.TempDir(), "prometheus.yml")
	run := func(job string) *strandline {
		write(t, config, fmt.Sprintf("scrape_configs: [{job_name: %s, scrape_interval: 1s, track_timestamps_staleness: true, static_configs: [{targets: [%q]}]}]", job, exporter.Listener.Addr()))
		s := serve(t, dir, "--scrape-config", config)
		awaitValue(t, s.base, fmt.Sprintf("steady{job=%q}", job), "1")
		return s
	}
	s := run("old")
	require.Eventually(t, func() bool {
		saved, _ := os.ReadFile(filepath.Join(dir, "scrape-targets.json"))
		return len(saved) > 0
	}, patience, 50*time.Millisecond)
	s.signal(syscall.SIGKILL)
	s.awaitExit(t)
	awaitValue(t, run("new").base, `count({__name__=~"steady|timestamped|up", job=~"old|new"})`, "3")
}

// TestReleasedScrapesContinue checks that an upgrade and a rollback neither split nor end the series of a real node_exporter.
//
//tier:released
func TestReleasedScrapesContinue(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	node, e := freeAddr(t), newPhasedExporter(t)
	awaitReady(t, start(t, needNodeExporter(t), "--web.listen-address="+node, "--web.disable-exporter-metrics", "--collector.disable-defaults",
		"--collector.cpu", "--collector.meminfo", "--collector.uname"), "http://"+node+"/metrics")
	dir, config, target := t.TempDir(), filepath.Join(t.TempDir(), "prometheus.yml"), e.Listener.Addr().String()
	write(t, config, fmt.Sprintf(differentialScrapeConfig, target, node, ""))
	write(t, filepath.Join(filepath.Dir(config), "targets.json"), fmt.Sprintf(`[{"targets": [%q]}]`, target))
	var want map[string]string
	for _, binary := range []string{*latest, program, *latest} {
		addr, began := freeAddr(t), time.Now()
		base := "http://" + addr
		s := &strandline{child: start(t, binary, serveArgs(addr, dir, "--scrape-config", config)...), base: base}
		awaitReady(t, s.child, base+"/-/ready")
		awaitValue(t, base, fmt.Sprintf("sum(up and timestamp(up) > %d)", began.Unix()+1), "7")
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			got := latestValues(c, base)
			maps.DeleteFunc(got, func(series, _ string) bool {
				// The size depends on the format that each release prefers.
				return strings.Contains(series, `"scrape_series_added"`) || strings.Contains(series, `"scrape_body_size_bytes"`)
			})
			if want == nil {
				want = got
			}
			require.Equal(c, want, got)
		}, patience, 200*time.Millisecond, binary)
		s.terminate(t)
	}
}
