package alertmanager

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	sent, errors, dropped *prometheus.CounterVec
	queue                 *prometheus.GaugeVec
}

func newMetrics(reg prometheus.Registerer) (*metrics, error) {
	counter := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "strandline_alertmanager_" + name, Help: help}, []string{"alertmanager"})
	}
	m := &metrics{
		sent:    counter("sent_total", "Total number of alerts sent to Alertmanager."),
		errors:  counter("errors_total", "Total number of alerts that failed to send and were retried."),
		dropped: counter("dropped_total", "Total number of alerts dropped because the queue was full, Alertmanager rejected them, or all attempts failed."),
		queue: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "strandline_alertmanager_queue_length", Help: "Number of alerts waiting to be sent."},
			[]string{"alertmanager"}),
	}
	if reg == nil {
		return m, nil
	}
	for _, c := range []prometheus.Collector{m.sent, m.errors, m.dropped, m.queue} {
		if err := reg.Register(c); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// add shows a target's counts from the start.
func (m *metrics) add(url string) {
	for _, c := range []*prometheus.CounterVec{m.sent, m.errors, m.dropped} {
		c.WithLabelValues(url)
	}
	m.queue.WithLabelValues(url)
}

func (m *metrics) remove(url string) {
	for _, c := range []*prometheus.MetricVec{m.sent.MetricVec, m.errors.MetricVec, m.dropped.MetricVec, m.queue.MetricVec} {
		c.DeleteLabelValues(url)
	}
}
