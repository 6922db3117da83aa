package rules

import (
	"cmp"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/server/rules/internal/evidence"
)

// maxReportedSenders limits the series of a heldCollector.
const maxReportedSenders = 20

// heldCollector reports the senders whose silence holds alerts. Strandline's own failures have other metrics.
type heldCollector struct {
	desc   *prometheus.Desc
	groups func() []*group
}

func newHeldCollector(groups func() []*group) heldCollector {
	const help = "Number of alerts that keep their state because a sender is silent, for the 20 senders with the most."
	return heldCollector{desc: prometheus.NewDesc("strandline_rule_alerts_held", help, []string{"sender"}, nil), groups: groups}
}

// Describe implements prometheus.Collector.
func (c heldCollector) Describe(out chan<- *prometheus.Desc) { out <- c.desc }

// Collect implements prometheus.Collector.
func (c heldCollector) Collect(out chan<- prometheus.Metric) {
	counts := map[string]int{}
	for _, g := range c.groups() {
		for _, r := range g.rules {
			if r.alerts != nil {
				r.alerts.countHeld(counts)
			}
		}
	}
	delete(counts, evidence.Self)

	senders := slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b)) })
	for _, sender := range senders[:min(len(senders), maxReportedSenders)] {
		// The quoting of label values makes the name valid UTF-8.
		out <- prometheus.MustNewConstMetric(c.desc, prometheus.GaugeValue, float64(counts[sender]), sender)
	}
}

// countHeld adds the held alerts to the counts of their causes. It omits those that only one evaluation has held, because a
// group with a long interval does not notice that a slow scrape has arrived.
func (r *Alerts) countHeld(counts map[string]int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.mu.entries {
		if e.IsActive() && e.HeldBy != "" && e.EvaluatedAt.After(e.UnknownSince) {
			counts[e.HeldBy]++
		}
	}
}
