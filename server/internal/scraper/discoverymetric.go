package scraper

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/server/internal/providers"
)

// discoveryMetric exports the jobs whose service discovery fails or hangs. It implements prometheus.Collector.
type discoveryMetric struct {
	desc    *prometheus.Desc
	scraper *Scraper
}

func newDiscoveryMetric(s *Scraper) discoveryMetric {
	desc := prometheus.NewDesc("strandline_discovery_failing",
		"1 for each job whose service discovery is failing on this node. The job is empty if the first discovery of Alertmanagers fails.",
		[]string{"scrape_job"}, nil)
	return discoveryMetric{desc, s}
}

func (m discoveryMetric) Describe(ch chan<- *prometheus.Desc) { ch <- m.desc }

func (m discoveryMetric) Collect(ch chan<- prometheus.Metric) {
	jobs := m.scraper.targets.FailingJobs()
	if slices.ContainsFunc(m.scraper.o.OtherPending(), func(p providers.Pending) bool { return p.Failed }) {
		jobs = append(jobs, "")
	}
	for _, p := range m.scraper.hanging(false) {
		jobs = append(jobs, p.Job)
	}
	slices.Sort(jobs)
	for _, job := range slices.Compact(jobs) {
		if metric, err := prometheus.NewConstMetric(m.desc, prometheus.GaugeValue, 1, job); err == nil { // the name can be invalid UTF-8
			ch <- metric
		}
	}
}
