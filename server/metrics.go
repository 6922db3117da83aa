package server

import (
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// metrics are the server's own, by kind of route.
type metrics struct {
	requests *prometheus.CounterVec
	limited  *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
}

// authMetrics collects the metrics of the tokens and the OpenID Connect providers that are in effect.
type authMetrics struct {
	current *atomic.Pointer[auth.Authenticator]
}

func (authMetrics) Describe(ch chan<- *prometheus.Desc) { auth.DescribeMetrics(ch) }

func (m authMetrics) Collect(ch chan<- prometheus.Metric) { m.current.Load().CollectMetrics(ch) }

func newMetrics(reg prometheus.Registerer, b *budget.Budget, features ...prometheus.Collector) (*metrics, error) {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "strandline_http_requests_total", Help: "Total number of HTTP requests, by route and status code."}, []string{"route", "code"}),
		limited: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "strandline_http_connections_limited_total", Help: "Total number of connections closed at max-connections: evicted while idle, or rejected because all were busy."}, []string{"action"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "strandline_http_request_duration_seconds", Help: "Time in seconds from receiving the request headers to the response, by route.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 8)}, []string{"route"}),
	}
	m.limited.WithLabelValues("evicted")
	m.limited.WithLabelValues("rejected")
	if reg == nil {
		return m, nil
	}

	var errs []error
	for _, c := range append(features, m.requests, m.limited, m.seconds, newReadMetrics(b)) {
		errs = append(errs, reg.Register(c))
	}
	return m, errors.Join(errs...)
}

func (m *metrics) observe(route string, code int, d time.Duration) {
	m.requests.WithLabelValues(route, strconv.Itoa(code)).Inc()
	m.seconds.WithLabelValues(route).Observe(d.Seconds())
}
