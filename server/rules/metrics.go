package rules

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics counts what groups do. A nil registerer exposes nothing. The groups of subscriptions have nil metrics, which count nothing.
type metrics struct {
	duration                                   prometheus.Histogram
	evaluations, failures, iterations, missing *prometheus.CounterVec
	last, took, samples, interval, rules       *prometheus.GaugeVec
	leads                                      prometheus.Gauge
	webhookDropped, repaired                   prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) (*metrics, error) {
	counter := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "strandline_rule_" + name, Help: help}, []string{"rule_group"})
	}
	gauge := func(name, help string) *prometheus.GaugeVec {
		return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "strandline_rule_" + name, Help: help}, []string{"rule_group"})
	}
	m := &metrics{
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "strandline_rule_evaluation_duration_seconds",
			Help: "Duration of rule evaluations in seconds.", Buckets: []float64{.001, .01, .1, 1, 10}}),
		evaluations: counter("evaluations_total", "Total number of rule evaluations."),
		failures:    counter("evaluation_failures_total", "Total number of failed rule evaluations."),
		iterations:  counter("group_iterations_total", "Total number of scheduled rule group evaluations, whether executed or missed."),
		missing:     counter("group_iterations_missed_total", "Total number of rule group evaluations missed because earlier evaluations were too slow."),
		last:        gauge("group_last_evaluation_timestamp_seconds", "Timestamp of the last rule group evaluation in seconds."),
		took:        gauge("group_last_duration_seconds", "Duration of the last rule group evaluation in seconds."),
		samples:     gauge("group_last_evaluation_samples", "Number of samples returned by the last rule group evaluation."),
		interval:    gauge("group_interval_seconds", "Evaluation interval of the rule group in seconds."),
		rules:       gauge("group_rules", "Number of rules in the group."),
		leads:       prometheus.NewGauge(prometheus.GaugeOpts{Name: "strandline_rule_evaluating", Help: "Whether this node evaluates rules (1) or not (0)."}),
		repaired: prometheus.NewCounter(prometheus.CounterOpts{Name: "strandline_rule_repaired_samples_total",
			Help: "Total number of recorded samples that were corrected or added after late samples or missed evaluations."}),
		webhookDropped: prometheus.NewCounter(prometheus.CounterOpts{Name: "strandline_rule_webhook_messages_dropped_total",
			Help: "Total number of messages dropped because the queue of a rule's webhook was full."}),
	}
	if reg == nil {
		return m, nil
	}
	for _, c := range []prometheus.Collector{m.duration, m.evaluations, m.failures, m.iterations, m.missing, m.last, m.took, m.samples, m.interval, m.rules, m.leads, m.webhookDropped, m.repaired} {
		if err := reg.Register(c); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// add creates the series of a group, so that its counters start at 0.
func (m *metrics) add(s *GroupSpec) {
	if m == nil {
		return
	}
	for _, c := range []*prometheus.CounterVec{m.evaluations, m.failures, m.iterations, m.missing} {
		c.WithLabelValues(s.Key())
	}
	m.interval.WithLabelValues(s.Key()).Set(s.Interval.Seconds())
	m.rules.WithLabelValues(s.Key()).Set(float64(len(s.Rules)))
}

func (m *metrics) remove(key string) {
	for _, c := range []*prometheus.CounterVec{m.evaluations, m.failures, m.iterations, m.missing} {
		c.DeleteLabelValues(key)
	}
	for _, g := range []*prometheus.GaugeVec{m.last, m.took, m.samples, m.interval, m.rules} {
		g.DeleteLabelValues(key)
	}
}

// stopped removes the results of a group that another node may evaluate from now on.
func (m *metrics) stopped(key string) {
	for _, g := range []*prometheus.GaugeVec{m.last, m.took, m.samples} {
		g.DeleteLabelValues(key)
	}
}

func (m *metrics) rule(key string, took time.Duration, err error) {
	if m == nil {
		return
	}
	m.duration.Observe(took.Seconds())
	m.evaluations.WithLabelValues(key).Inc()
	if err != nil {
		m.failures.WithLabelValues(key).Inc()
	}
}

func (m *metrics) iteration(key string, start time.Time, took time.Duration, samples int) {
	if m == nil {
		return
	}
	m.last.WithLabelValues(key).Set(float64(start.UnixNano()) / 1e9)
	m.took.WithLabelValues(key).Set(took.Seconds())
	m.samples.WithLabelValues(key).Set(float64(samples))
}

func (m *metrics) scheduled(key string, n int) {
	if m != nil {
		m.iterations.WithLabelValues(key).Add(float64(n))
	}
}

func (m *metrics) missed(key string, n int) {
	if m == nil {
		return
	}
	m.missing.WithLabelValues(key).Add(float64(n))
	m.scheduled(key, n)
}
