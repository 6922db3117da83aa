package scraper

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"
)

// discoveryMetric exports the jobs whose service discovery fails or hangs. It implements prometheus.Collector.
type discoveryMetric struct {
	desc    *prometheus.Desc
	scraper *Scraper
}

func newDiscoveryMetric(s *Scraper) discoveryMetric {
	desc := prometheus.NewDesc("strandline_discovery_failing",
		"1 for each job whose service discovery is failing on this node. The job is empty if the discovery of Alertmanagers fails.",
		[]string{"scrape_job"}, nil)
	return discoveryMetric{desc, s}
}

func (m discoveryMetric) Describe(ch chan<- *prometheus.Desc) { ch <- m.desc }

func (m discoveryMetric) Collect(ch chan<- prometheus.Metric) {
	jobs := m.scraper.targets.FailingJobs()
	if m.scraper.o.OtherFailing() {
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
