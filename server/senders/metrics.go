package senders

import "github.com/prometheus/client_golang/prometheus"

// maxExportedSenders limits the series and the alerts of each owner.
const maxExportedSenders = 100

type collector struct {
	desc    *prometheus.Desc
	service *Service
}

// Collector returns the collector of strandline_sender_silent_targets.
func (s *Service) Collector() prometheus.Collector {
	const help = "Number of targets of a sender that has stopped without stale markers, for up to 100 senders per team."
	names := []string{"sender", "credential", "sender_team"}
	return collector{desc: prometheus.NewDesc("strandline_sender_silent_targets", help, names, nil), service: s}
}

// Describe implements prometheus.Collector.
func (c collector) Describe(out chan<- *prometheus.Desc) { out <- c.desc }

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) {
	exported := map[owner]int{}
	seen := map[[3]string]bool{}
	for _, row := range c.service.reported() {
		r := &row.Value
		values := [3]string{r.Labels.String(), r.Credential, r.Team}

		// Records can differ only in their scope, and a duplicate series would fail the whole scrape.
		if seen[values] || exported[r.owner()] == maxExportedSenders {
			continue
		}
		seen[values] = true
		exported[r.owner()]++

		// Decoding JSON has made all strings valid UTF-8.
		out <- prometheus.MustNewConstMetric(c.desc, prometheus.GaugeValue, float64(r.Silence.Targets), values[:]...)
	}
}
