package scrapeloop

import (
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/scrapepage"
)

// negotiation is a loop whose target is a handler.
type negotiation struct {
	handler  http.Handler
	loop     *loop
	page     *scrapepage.Page
	storage  *memoryStorage
	requests string // one letter each: p prefers protobuf, and t text
}

// newNegotiation returns a loop without scrape_protocols, unless explicit is set. pairs are additional labels of its target.
func newNegotiation(handler http.Handler, explicit bool, pairs ...string) *negotiation {
	n := &negotiation{handler: handler}
	n.storage = &memoryStorage{contents: newContents(), pages: scrapepage.NewPool(1 << 20), table: scrapepage.NewTable()}
	s := &shared{Options: Options{Storage: byInstance{n.storage}, Logger: slog.New(slog.DiscardHandler)}, metrics: newMetrics()}

	job := config.DefaultScrapeConfig
	job.JobName = "j"
	_ = job.Validate(config.DefaultGlobalConfig) // The defaults are valid.
	client := func(string) (*http.Client, error) { return &http.Client{Transport: n}, nil }
	p := newPool(s, Job{Config: &job, DefaultProtocols: !explicit, Client: client})

	ls := labels.FromStrings(append(pairs, "instance", "main", "__address__", "main", "__scheme__", "http", "__scrape_timeout__", "1m")...)
	target := &Target{Target: scrape.NewTarget(ls, &job, nil, nil)}
	n.loop = newLoop(s, &p.settings, s.Logger, target)
	n.page = n.storage.pages.NewPage(target.Target, &job)
	return n
}

func acceptsProtobuf(r *http.Request) bool {
	return strings.HasPrefix(r.Header.Get("Accept"), "application/vnd.google.protobuf")
}

func (n *negotiation) RoundTrip(r *http.Request) (*http.Response, error) {
	n.requests += map[bool]string{true: "p", false: "t"}[acceptsProtobuf(r)]
	w := httptest.NewRecorder()
	n.handler.ServeHTTP(w, r)
	return w.Result(), nil
}

// scrape performs a number of scrapes, and returns the requests of each.
func (n *negotiation) scrape(t *testing.T, count int) string {
	n.loop.shared.ctx = t.Context()
	n.requests = ""
	for range count {
		n.loop.scrape(n.page, time.Now(), time.UnixMilli(n.storage.due.UnixMilli()+1000))
		n.requests += " "
	}
	return strings.TrimSpace(n.requests)
}

// ordersHandler serves a counter with a UTF-8 name and a start, and a histogram that is both classic and native.
func ordersHandler() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		prometheus.NewCounter(prometheus.CounterOpts{Name: "shop.orders_total", ConstLabels: prometheus.Labels{"shop.country": "is"}}),
		prometheus.NewHistogram(prometheus.HistogramOpts{Name: "latency", Buckets: []float64{1}, NativeHistogramBucketFactor: 2}))
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}

func TestProtobufIsPreferredWithoutChangingSeries(t *testing.T) {
	text, protobuf := newNegotiation(ordersHandler(), true), newNegotiation(ordersHandler(), false)
	require.Equal(t, "t t", text.scrape(t, 2))
	require.Equal(t, "p p", protobuf.scrape(t, 2))

	require.Equal(t, slices.Sorted(maps.Keys(text.storage.samples)), slices.Sorted(maps.Keys(protobuf.storage.samples)))
	require.ElementsMatch(t, text.page.Metadata().ListMetadata(), protobuf.page.Metadata().ListMetadata())

	orders := labels.FromStrings("__name__", "shop.orders_total", "instance", "main", "shop.country", "is").String()
	require.NotContains(t, text.storage.samples[orders][text.storage.due.UnixMilli()], "since")
	require.Contains(t, protobuf.storage.samples[orders][protobuf.storage.due.UnixMilli()], "since")
}

func TestTextIsKeptIfProtobufHasOtherSeries(t *testing.T) {
	require.Equal(t, "t", newNegotiation(ordersHandler(), false, "__scrape_native_histograms__", "true").scrape(t, 1))
	require.Equal(t, "t", newNegotiation(ordersHandler(), false, "__metrics_path__", "/prometheus/federate").scrape(t, 1))

	gaugeHistogram := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		return []*dto.MetricFamily{{Name: new("h"), Type: dto.MetricType_GAUGE_HISTOGRAM.Enum(), Metric: []*dto.Metric{{Histogram: &dto.Histogram{}}}}}, nil
	})
	n := newNegotiation(promhttp.HandlerFor(gaugeHistogram, promhttp.HandlerOpts{EnableOpenMetrics: true}), false)
	require.Equal(t, "pt", n.scrape(t, 1))
	require.NoError(t, n.storage.err)
}

func TestFaultyProtobufFallsBackToText(t *testing.T) {
	for name, fault := range map[string]http.HandlerFunc{
		"not acceptable": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNotAcceptable) },
		"server error":   func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) },
		"text with the type of protobuf": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/vnd.google.protobuf")
			_, _ = io.WriteString(w, "# HELP a A gauge with some help.\n# TYPE a gauge\na 1\n")
		},
		"unknown type": func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte{2, 0, 1}) },
	} {
		var repaired atomic.Bool
		working := ordersHandler()
		n := newNegotiation(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if acceptsProtobuf(r) && !repaired.Load() {
				fault(w, r)
			} else {
				working.ServeHTTP(w, r)
			}
		}), false)

		require.Equal(t, "pt pt t pt t t t pt", n.scrape(t, 8), name)
		up := n.storage.samples[labels.FromStrings("__name__", "up", "instance", "main").String()]
		require.Equal(t, slices.Repeat([]string{"1 (3ff0000000000000)"}, 8), slices.Collect(maps.Values(up)), name)

		repaired.Store(true)
		require.Equal(t, "t t t t t t t p p", n.scrape(t, 9), name)
	}
}

func TestOutageKeepsProtobuf(t *testing.T) {
	for status, want := range map[int]string{http.StatusServiceUnavailable: "p p p", http.StatusInternalServerError: "pt pt pt"} {
		n := newNegotiation(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }), false)
		require.Equal(t, want, n.scrape(t, 3))
		require.ErrorContains(t, n.storage.err, http.StatusText(status))

		n.handler = ordersHandler()
		require.Equal(t, "p", n.scrape(t, 1))
	}
}

func TestInvalidTextIsNotRequestedAgain(t *testing.T) {
	n := newNegotiation(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "a b c\n") }), false)
	require.Equal(t, "p", n.scrape(t, 1))
	require.Error(t, n.storage.err)
}
