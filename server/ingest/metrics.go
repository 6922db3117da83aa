package ingest

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics are the package's own.
type metrics struct {
	requests  *prometheus.CounterVec
	written   *prometheus.CounterVec
	rejected  prometheus.Counter
	refused   *prometheus.CounterVec
	malformed prometheus.Counter
	wireBytes prometheus.Counter
	bodyBytes prometheus.Counter
	inFlight  prometheus.Gauge

	overwritten, stringFields, rejectedExemplars prometheus.Counter

	samples, histograms, exemplars prometheus.Counter // of written
}

func newMetrics(reg prometheus.Registerer) (*metrics, error) {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: "strandline_ingest_" + name, Help: help})
	}
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "strandline_ingest_requests_total", Help: "Total number of write requests, by protocol version and status code."}, []string{"protocol", "code"}),
		written: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "strandline_ingest_written_total", Help: "Total number of items stored by write requests, by type."}, []string{"type"}),
		rejected: counter("rejected_series_total", "Total number of series in write requests that were fully or partially rejected."),
		refused: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "strandline_ingest_refused_series_total", Help: "Total number of series that were fully or partially rejected, by reason."}, []string{"reason"}),
		malformed:    counter("malformed_requests_total", "Total number of write requests whose body could not be decoded."),
		wireBytes:    counter("compressed_bytes_total", "Total size of write requests in bytes, as received."),
		bodyBytes:    counter("body_bytes_total", "Total size of write requests in bytes, after decompression."),
		overwritten:  counter("overwritten_samples_total", "Total number of InfluxDB samples and OTLP deltas that were overwritten by another sample of the same series within the same millisecond."),
		stringFields: counter("ignored_string_fields_total", "Total number of InfluxDB string fields, which are not stored."),
		inFlight: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "strandline_ingest_requests_in_flight", Help: "Number of write requests in flight."}),
	}
	m.rejectedExemplars = counter("rejected_exemplars_total", "Total number of exemplars that were not stored because they are older than the retention period or too far in the future.")
	m.samples = m.written.WithLabelValues("sample")
	m.histograms = m.written.WithLabelValues("histogram")
	m.exemplars = m.written.WithLabelValues("exemplar")
	if reg == nil {
		return m, nil
	}
	var errs []error
	for _, c := range []prometheus.Collector{m.requests, m.written, m.rejected, m.refused, m.malformed, m.wireBytes, m.bodyBytes, m.inFlight, m.overwritten, m.stringFields, m.rejectedExemplars} {
		errs = append(errs, reg.Register(c))
	}
	return m, errors.Join(errs...)
}
