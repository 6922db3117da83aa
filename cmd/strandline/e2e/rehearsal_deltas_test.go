package e2e

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	otelmetric "go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/resource"
)

// failureEvery is the number of export intervals per failed order. Most intervals therefore lack that series.
const failureEvery = 7

// deltaLedger is an application of the shop team that sends deltas with the OpenTelemetry SDK. Only the SDK
// retries, so a status that it treats as permanent loses data.
type deltaLedger struct {
	*deployment
	reader   *sdkmetric.ManualReader
	exporter *otlpmetrichttp.Exporter
	orders   otelmetric.Int64Counter
	latency  otelmetric.Float64Histogram
	sizes    otelmetric.Float64Histogram
	stop     func()

	intervals, succeeded, failed int // read only after stop
}

func startDeltaLedger(d *deployment) *deltaLedger {
	l := &deltaLedger{deployment: d}
	l.reader = sdkmetric.NewManualReader(sdkmetric.WithTemporalitySelector(sdkmetric.DeltaTemporalitySelector))
	exponential := sdkmetric.Stream{Aggregation: sdkmetric.AggregationBase2ExponentialHistogram{MaxSize: 40, MaxScale: 3}}
	meter := sdkmetric.NewMeterProvider(
		sdkmetric.WithReader(l.reader),
		sdkmetric.WithResource(resource.NewSchemaless(attribute.String("service.name", "orders"), attribute.String("service.instance.id", "1"))),
		sdkmetric.WithView(sdkmetric.NewView(sdkmetric.Instrument{Name: "order.size"}, exponential)),
	).Meter("rehearsal")
	var errs [4]error
	l.orders, errs[0] = meter.Int64Counter("orders")
	l.latency, errs[1] = meter.Float64Histogram("order.latency", otelmetric.WithUnit("s"))
	l.sizes, errs[2] = meter.Float64Histogram("order.size")
	credentials := base64.StdEncoding.EncodeToString([]byte(shopTeam + senderSuffix + ":" + rehearsalPassword))
	l.exporter, errs[3] = otlpmetrichttp.New(d.t.Context(),
		otlpmetrichttp.WithEndpointURL(d.ingress.externalURL+"/v1/metrics"),
		otlpmetrichttp.WithHeaders(map[string]string{"Authorization": "Basic " + credentials}),
		otlpmetrichttp.WithCompression(otlpmetrichttp.GzipCompression),
		// With the default client, the timeout also covers all retries, which must outlast every fault.
		otlpmetrichttp.WithHTTPClient(&http.Client{Timeout: 10 * time.Second}),
		otlpmetrichttp.WithRetry(otlpmetrichttp.RetryConfig{Enabled: true, InitialInterval: 200 * time.Millisecond, MaxInterval: time.Second}))
	require.NoError(d.t, errors.Join(errs[:]...))
	l.stop = inBackground(d.t, time.Second, l.export)
	d.t.Cleanup(l.stop)
	return l
}

// export records the orders of one interval, and sends them.
func (l *deltaLedger) export(context.Context) error {
	ctx := l.t.Context() // The outcome of an export would be unknown if stop interrupted it.
	l.intervals++
	succeeded := 1 + l.intervals%10
	l.orders.Add(ctx, int64(succeeded), otelmetric.WithAttributes(attribute.String("outcome", "succeeded")))
	l.succeeded += succeeded
	if l.intervals%failureEvery == 1 {
		l.orders.Add(ctx, 3, otelmetric.WithAttributes(attribute.String("outcome", "failed")))
		l.failed += 3
	}
	for i := range succeeded {
		l.latency.Record(ctx, float64(i))
		l.sizes.Record(ctx, float64(i))
	}
	var data metricdata.ResourceMetrics
	if err := l.reader.Collect(ctx, &data); err != nil {
		return err
	}
	if err := l.exporter.Export(ctx, &data); err != nil && ctx.Err() == nil {
		l.t.Errorf("the OpenTelemetry SDK discarded deltas: %v", err)
	}
	return nil
}

// check checks that increase() returns the exact totals on every node and on the standby. They must have applied all writes.
func (l *deltaLedger) check() {
	window := fmt.Sprintf("[%.0fs]", (time.Since(l.started) + 10*time.Minute).Seconds())
	at := fmt.Sprint(time.Now().Add(5 * time.Minute).Unix())
	for _, n := range append(slices.Clone(l.nodes), &l.standby.rehearsalNode) {
		for expr, want := range map[string]int{
			`increase(orders_total{outcome="succeeded"}` + window + ")":       l.succeeded,
			`increase(orders_total{outcome="failed"}` + window + ")":          l.failed,
			`sum(increase(orders_total` + window + "))":                       l.succeeded + l.failed,
			`increase(order_latency_seconds_bucket{le="+Inf"}` + window + ")": l.succeeded,
			`histogram_count(increase(order_size` + window + "))":             l.succeeded,
		} {
			var got []struct{ Value [2]any }
			queryWhenAvailable(l.t, n.base, "query", url.Values{"query": {expr}, "time": {at}}, &got)
			require.Len(l.t, got, 1, "%s on %s", expr, n)
			require.Equal(l.t, fmt.Sprint(want), got[0].Value[1], "%s on %s", expr, n)
		}
	}
	l.logf("increase() returns all %d orders of %d delta exports", l.succeeded+l.failed, l.intervals)
}
