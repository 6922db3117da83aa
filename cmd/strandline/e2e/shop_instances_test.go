package e2e

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	otelmetric "go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/resource"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// The counters of an old instance started oldAge ago, and had reached oldCount before Strandline first collected them.
const (
	oldAge   = 90 * 24 * time.Hour
	oldCount = 1_000_000
)

// shopProcess is the instrumentation of one process of the shop. As in most programs, a counter has no series until its
// first event.
type shopProcess interface {
	order(country string, dollars float64)
	fail()
	stop()
}

// processOptions describe a process of the shop.
type processOptions struct {
	job, instance string
	users         int
	old           bool // see oldAge
	withoutStarts bool // only for client_golang: exposes the text format, which has no start timestamps
}

// scrapedProcess is instrumented with client_golang.
type scrapedProcess struct {
	http.Handler
	orders, revenue, failures *prometheus.CounterVec
}

func newScrapedProcess(o processOptions) *scrapedProcess {
	registry := prometheus.NewRegistry()
	metrics := promauto.With(registry)
	metrics.NewGauge(prometheus.GaugeOpts{Name: "shop_active_users"}).Set(float64(o.users))

	var gatherer prometheus.Gatherer = registry
	if o.old {
		gatherer = agedGatherer{registry, time.Now().Add(-oldAge)}
	}

	handler := promhttp.HandlerFor(gatherer, promhttp.HandlerOpts{})
	return &scrapedProcess{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if o.withoutStarts {
				r.Header.Set("Accept", "text/plain")
			}
			handler.ServeHTTP(w, r)
		}),
		orders:   metrics.NewCounterVec(prometheus.CounterOpts{Name: "shop_orders_total"}, []string{"country"}),
		revenue:  metrics.NewCounterVec(prometheus.CounterOpts{Name: "shop_revenue_total"}, []string{"country"}),
		failures: metrics.NewCounterVec(prometheus.CounterOpts{Name: "shop_errors_total"}, []string{"reason"}),
	}
}

func (p *scrapedProcess) order(country string, dollars float64) {
	p.orders.WithLabelValues(country).Inc()
	p.revenue.WithLabelValues(country).Add(dollars)
}

func (p *scrapedProcess) fail() { p.failures.WithLabelValues("payment").Inc() }

func (p *scrapedProcess) stop() {}

// agedGatherer gives the counters for Germany and for errors an earlier start, and adds oldCount to them. Those for other
// countries keep the time of their first event.
type agedGatherer struct {
	prometheus.Gatherer
	start time.Time
}

func (g agedGatherer) Gather() ([]*dto.MetricFamily, error) {
	families, err := g.Gatherer.Gather()
	for _, family := range families {
		for _, m := range family.Metric {
			isOld := m.Counter != nil && slices.Contains([]string{"DE", "payment"}, m.Label[0].GetValue())
			if isOld {
				m.Counter.Value = new(m.Counter.GetValue() + oldCount)
				m.Counter.CreatedTimestamp = timestamppb.New(g.start)
			}
		}
	}
	return families, err
}

// otlpProcess is instrumented with the OpenTelemetry SDK.
type otlpProcess struct {
	t                         *testing.T
	provider                  *sdkmetric.MeterProvider
	orders, revenue, failures otelmetric.Float64Counter
}

// newOTLPProcess starts a process that exports to the server at base every second.
func newOTLPProcess(t *testing.T, o processOptions, base string, temporality sdkmetric.TemporalitySelector) *otlpProcess {
	var exporter sdkmetric.Exporter
	exporter, err := otlpmetrichttp.New(t.Context(),
		otlpmetrichttp.WithEndpointURL(base+"/v1/metrics"),
		otlpmetrichttp.WithTemporalitySelector(temporality),
		// With the default client, the timeout also covers all retries, which must outlast a restart.
		otlpmetrichttp.WithHTTPClient(&http.Client{Timeout: patience}),
		otlpmetrichttp.WithRetry(otlpmetrichttp.RetryConfig{Enabled: true, InitialInterval: 100 * time.Millisecond, MaxInterval: 500 * time.Millisecond}))
	require.NoError(t, err)
	if o.old {
		exporter = agedExporter{exporter, time.Now().Add(-oldAge)}
	}

	reader := sdkmetric.NewPeriodicReader(exporter, sdkmetric.WithInterval(time.Second), sdkmetric.WithTimeout(2*patience))
	identity := resource.NewSchemaless(attribute.String("service.name", o.job), attribute.String("service.instance.id", o.instance))
	p := &otlpProcess{t: t, provider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader), sdkmetric.WithResource(identity))}

	// The context is already canceled at the end of the test, so the last export does not wait for a server.
	t.Cleanup(func() { _ = p.provider.Shutdown(t.Context()) })

	observeUsers := func(_ context.Context, users otelmetric.Int64Observer) error {
		users.Observe(int64(o.users))
		return nil
	}
	meter := p.provider.Meter("shop")
	var errs [4]error
	p.orders, errs[0] = meter.Float64Counter("shop.orders")
	p.revenue, errs[1] = meter.Float64Counter("shop.revenue")
	p.failures, errs[2] = meter.Float64Counter("shop.errors")
	_, errs[3] = meter.Int64ObservableGauge("shop.active_users", otelmetric.WithInt64Callback(observeUsers))
	require.NoError(t, errors.Join(errs[:]...))
	return p
}

func (p *otlpProcess) order(country string, dollars float64) {
	attributes := otelmetric.WithAttributes(attribute.String("country", country))
	p.orders.Add(p.t.Context(), 1, attributes)
	p.revenue.Add(p.t.Context(), dollars, attributes)
}

func (p *otlpProcess) fail() {
	p.failures.Add(p.t.Context(), 1, otelmetric.WithAttributes(attribute.String("reason", "payment")))
}

func (p *otlpProcess) stop() { require.NoError(p.t, p.provider.Shutdown(p.t.Context())) }

// agedExporter gives all cumulative sums an earlier start, and adds oldCount to those for Germany and for errors.
type agedExporter struct {
	sdkmetric.Exporter
	start time.Time
}

func (e agedExporter) Export(ctx context.Context, data *metricdata.ResourceMetrics) error {
	for _, scope := range data.ScopeMetrics {
		for _, m := range scope.Metrics {
			sum, ok := m.Data.(metricdata.Sum[float64])
			if !ok || sum.Temporality != metricdata.CumulativeTemporality {
				continue
			}

			for i := range sum.DataPoints {
				p := &sum.DataPoints[i]
				p.StartTime = e.start
				if country, hasCountry := p.Attributes.Value("country"); !hasCountry || country.AsString() == "DE" {
					p.Value += oldCount
				}
			}
		}
	}
	return e.Exporter.Export(ctx, data)
}
