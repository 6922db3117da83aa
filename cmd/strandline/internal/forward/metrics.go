package forward

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

const destinationLabel = "destination"

type metrics struct {
	lag                                     *prometheus.GaugeVec
	sent, rejected, dropped, failedRequests *prometheus.CounterVec
	expired, repeated, corrections          *prometheus.CounterVec
}

// destinationMetrics are the series of one destination.
type destinationMetrics struct {
	lag                                        prometheus.Gauge
	sent, rejected, failedRequests             prometheus.Counter
	expired, repeated, corrections             prometheus.Counter
	relabeled, tooOld, histograms, downsampled prometheus.Counter // dropped samples
}

// newMetrics registers the metrics unless reg is nil.
func newMetrics(reg prometheus.Registerer) *metrics {
	factory := promauto.With(reg)
	counter := func(name, help string, more ...string) *prometheus.CounterVec {
		return factory.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, append([]string{destinationLabel}, more...))
	}
	return &metrics{
		lag: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "strandline_remote_write_lag_seconds",
			Help: "Estimated time since the oldest sample that has not been sent to the destination was written, in seconds. It covers all shards of a cluster.",
		}, []string{destinationLabel}),
		sent:           counter("strandline_remote_write_samples_total", "Total number of samples that this node has sent and the destination has accepted."),
		rejected:       counter("strandline_remote_write_rejected_samples_total", "Total number of samples that the destination has rejected. Only strandline resend sends them again."),
		repeated:       counter("strandline_remote_write_repeated_samples_total", "Total number of samples that were repeated after a crash, and that the destination has rejected as out of order or duplicate."),
		corrections:    counter("strandline_remote_write_discarded_corrections_total", "Total number of corrected rule results that the destination has rejected, or that were not sent because it had rejected others in the previous minute."),
		dropped:        counter("strandline_remote_write_dropped_samples_total", "Total number of samples that were not sent. The reason is the remote_write key that excludes them, or downsampled for imported downsampled data.", "reason"),
		expired:        counter("strandline_remote_write_expired_seconds_total", "Total length of the time ranges in which retention or downsampling may have removed samples before they were sent, in seconds. It is divided by the number of shards."),
		failedRequests: counter("strandline_remote_write_failed_requests_total", "Total number of remote write requests that failed and will be repeated."),
	}
}

func (m *metrics) of(name string) destinationMetrics {
	return destinationMetrics{
		lag:            m.lag.WithLabelValues(name),
		sent:           m.sent.WithLabelValues(name),
		rejected:       m.rejected.WithLabelValues(name),
		repeated:       m.repeated.WithLabelValues(name),
		corrections:    m.corrections.WithLabelValues(name),
		failedRequests: m.failedRequests.WithLabelValues(name),
		expired:        m.expired.WithLabelValues(name),
		downsampled:    m.dropped.WithLabelValues(name, "downsampled"),
		relabeled:      m.dropped.WithLabelValues(name, "write_relabel_configs"),
		tooOld:         m.dropped.WithLabelValues(name, "sample_age_limit"),
		histograms:     m.dropped.WithLabelValues(name, "send_native_histograms"),
	}
}

func (m *metrics) remove(name string) {
	for _, vec := range []*prometheus.MetricVec{m.lag.MetricVec, m.sent.MetricVec, m.rejected.MetricVec, m.dropped.MetricVec, m.failedRequests.MetricVec, m.expired.MetricVec, m.repeated.MetricVec, m.corrections.MetricVec} {
		vec.DeletePartialMatch(prometheus.Labels{destinationLabel: name})
	}
}
