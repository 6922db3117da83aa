package engine

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// jobCollector exports the metrics of a registry of jobs. Its label is "kind" because scrapes set "job".
type jobCollector struct {
	jobs *budget.Jobs

	count, progress, runs, seconds, peak *prometheus.Desc
}

func newJobCollector(jobs *budget.Jobs) *jobCollector {
	return &jobCollector{
		jobs: jobs,
		count: prometheus.NewDesc("strandline_jobs",
			"Number of background jobs that are running, waiting, or postponed after repeated crashes.", []string{"kind", "state"}, nil),
		progress: prometheus.NewDesc("strandline_job_progress_ratio",
			"Completed fraction of the oldest unfinished background job that reports its progress, from 0 to 1.", []string{"kind"}, nil),
		runs: prometheus.NewDesc("strandline_job_runs_total",
			"Total number of background jobs that have completed, failed or been canceled.", []string{"kind", "result"}, nil),
		seconds: prometheus.NewDesc("strandline_job_seconds_total",
			"Total duration of the finished background jobs, including waits, in seconds.", []string{"kind"}, nil),
		peak: prometheus.NewDesc("strandline_job_peak_memory_bytes",
			"Maximum memory that a finished background job has reserved since the server started, in bytes.", []string{"kind"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *jobCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.count
	ch <- c.progress
	ch <- c.runs
	ch <- c.seconds
	ch <- c.peak
}

// Collect implements prometheus.Collector. It omits the kinds that have never had a job, except for flushes.
func (c *jobCollector) Collect(ch chan<- prometheus.Metric) {
	unfinished := map[budget.JobKind][]budget.JobStatus{}
	for _, j := range c.jobs.Status() {
		unfinished[j.Kind] = append(unfinished[j.Kind], j)
	}
	for _, kind := range budget.JobKinds() {
		totals := c.jobs.Totals(kind)
		if kind == budget.JobFlush || totals != (budget.JobTotals{}) || len(unfinished[kind]) > 0 {
			c.collectUnfinished(ch, kind.String(), unfinished[kind])
			c.collectTotals(ch, kind.String(), totals)
		}
	}
}

func (c *jobCollector) collectUnfinished(ch chan<- prometheus.Metric, kind string, jobs []budget.JobStatus) {
	counts := map[budget.JobState]float64{budget.JobRunning: 0, budget.JobWaiting: 0, budget.JobPostponed: 0}
	for _, j := range jobs {
		counts[j.State]++
	}
	for state, n := range counts {
		ch <- prometheus.MustNewConstMetric(c.count, prometheus.GaugeValue, n, kind, string(state))
	}
	for _, j := range jobs {
		if j.Total > 0 {
			ch <- prometheus.MustNewConstMetric(c.progress, prometheus.GaugeValue, float64(j.Done)/float64(j.Total), kind)
			return
		}
	}
}

func (c *jobCollector) collectTotals(ch chan<- prometheus.Metric, kind string, t budget.JobTotals) {
	ch <- prometheus.MustNewConstMetric(c.runs, prometheus.CounterValue, float64(t.Completed), kind, "completed")
	ch <- prometheus.MustNewConstMetric(c.runs, prometheus.CounterValue, float64(t.Failed), kind, "failed")
	ch <- prometheus.MustNewConstMetric(c.runs, prometheus.CounterValue, float64(t.Canceled), kind, "canceled")
	ch <- prometheus.MustNewConstMetric(c.seconds, prometheus.CounterValue, t.Duration.Seconds(), kind)
	ch <- prometheus.MustNewConstMetric(c.peak, prometheus.GaugeValue, float64(t.PeakBytes), kind)
}
