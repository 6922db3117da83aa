package condition

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	metricName  = "strandline_condition_active"
	metricLabel = "condition"
)

// active returns an expression that has a series for each node on which the condition holds. It requires an empty Expr.
func (c *Condition) active() string {
	return fmt.Sprintf("%s{%s=%q} == 1", metricName, metricLabel, c.spec.Name)
}

// collector exports the conditions that have no other metric.
type collector struct {
	desc     *prometheus.Desc
	problems func() []Problem
}

// NewCollector returns the collector of strandline_condition_active. It calls problems concurrently, once per scrape.
func NewCollector(problems func() []Problem) prometheus.Collector {
	const help = "Whether a condition holds on this node (1) or not (0). It omits the conditions whose built-in alerts read other metrics."
	return collector{desc: prometheus.NewDesc(metricName, help, []string{metricLabel}, nil), problems: problems}
}

// Describe implements prometheus.Collector.
func (m collector) Describe(ch chan<- *prometheus.Desc) { ch <- m.desc }

// Collect implements prometheus.Collector.
func (m collector) Collect(ch chan<- prometheus.Metric) {
	values := map[*Condition]float64{}
	for _, p := range m.problems() {
		values[p.condition] = 1
	}
	for _, c := range declared {
		if c.spec.Expr == "" {
			ch <- prometheus.MustNewConstMetric(m.desc, prometheus.GaugeValue, values[c], c.spec.Name)
		}
	}
}
