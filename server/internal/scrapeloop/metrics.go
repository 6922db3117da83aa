package scrapeloop

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/server/internal/scrapepage"
)

const (
	// metricPrefix is that of Prometheus, so that its dashboards and alerts keep working.
	metricPrefix = "prometheus_target_"
	jobLabel     = "scrape_job"
)

type metrics struct {
	all []prometheus.Collector

	pools, reloads, exceededTargetLimit                         prometheus.Counter
	exceededBodySize, exceededSamples                           prometheus.Counter
	exceededBuckets, exceededLabels, repeatedLines, outOfBounds prometheus.Counter
	targetLimit, targets, symbols                               *prometheus.GaugeVec
	syncs, syncFailures                                         *prometheus.CounterVec
	reloadSeconds, syncSeconds, intervalSeconds                 *prometheus.SummaryVec
	syncHistogram, intervalHistogram                            *prometheus.HistogramVec
	scrapeSeconds                                               prometheus.Histogram
}

func newMetrics() *metrics {
	m := &metrics{}
	m.pools = m.counter("scrape_pools_total", "Total number of scrape pools that were created.")
	m.reloads = m.counter("scrape_pool_reloads_total", "Total number of reloads that changed a scrape pool.")
	m.exceededTargetLimit = m.counter("scrape_pool_exceeded_target_limit_total", "Total number of updates after which a scrape pool exceeded its target_limit.")
	m.exceededLabels = m.counter("scrape_pool_exceeded_label_limits_total", "Total number of scrapes that failed because of a label limit.")
	m.exceededBodySize = m.counter("scrapes_exceeded_body_size_limit_total", "Total number of scrapes that failed because of body_size_limit.")
	m.exceededSamples = m.counter("scrapes_exceeded_sample_limit_total", "Total number of scrapes that failed because of sample_limit.")
	m.exceededBuckets = m.counter("scrapes_exceeded_native_histogram_bucket_limit_total",
		"Total number of scrapes that failed because of native_histogram_bucket_limit.")
	m.repeatedLines = m.counter("scrapes_sample_duplicate_timestamp_total", "Total number of samples that were dropped because a response repeated their series.")
	m.outOfBounds = m.counter("scrapes_sample_out_of_bounds_total", "Total number of samples that were dropped because they were more than 10 minutes ahead.")
	const unused = "Always 0. It exists for compatibility with Prometheus."
	for _, name := range []string{"scrape_pools_failed_total", "scrape_pool_reloads_failed_total", "scrapes_cache_flush_forced_total",
		"scrapes_sample_out_of_order_total", "scrapes_exemplar_out_of_order_total"} {
		m.counter(name, unused)
	}
	m.symbols = m.jobGauge("scrape_pool_symboltable_items", unused)
	m.targetLimit = m.jobGauge("scrape_pool_target_limit", "The target_limit of a scrape pool.")
	m.targets = m.jobGauge("scrape_pool_targets", "Number of targets of a scrape pool on this node.")
	m.syncs = m.jobCounter("scrape_pool_sync_total", "Total number of updates of the targets of a scrape pool.")
	m.syncFailures = m.jobCounter("sync_failed_total", "Total number of invalid targets in the updates of a scrape pool.")

	const syncHelp, intervalHelp = "Duration of the updates of the targets of a scrape pool.", "Time between two scrapes of a target."
	m.reloadSeconds = m.summary("reload_length_seconds", "Duration of the reloads of a scrape pool.", "interval")
	m.syncSeconds = m.summary("sync_length_seconds", syncHelp, jobLabel)
	m.intervalSeconds = m.summary("interval_length_seconds", intervalHelp, "interval")
	coarse := []float64{0.01, 0.1, 1, 10}
	m.syncHistogram = prometheus.NewHistogramVec(histogramOptions("sync_length_histogram_seconds", syncHelp, coarse), []string{jobLabel})
	m.intervalHistogram = prometheus.NewHistogramVec(histogramOptions("interval_length_histogram_seconds", intervalHelp, coarse), []string{"interval"})
	m.scrapeSeconds = prometheus.NewHistogram(histogramOptions("scrape_duration_seconds",
		"Duration of scrapes including their writes, for jobs with extra_scrape_metrics.", nil))
	m.all = append(m.all, m.syncHistogram, m.intervalHistogram, m.scrapeSeconds)
	return m
}

func (m *metrics) counter(name, help string) prometheus.Counter {
	c := prometheus.NewCounter(prometheus.CounterOpts{Name: metricPrefix + name, Help: help})
	m.all = append(m.all, c)
	return c
}

func (m *metrics) jobCounter(name, help string) *prometheus.CounterVec {
	c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: metricPrefix + name, Help: help}, []string{jobLabel})
	m.all = append(m.all, c)
	return c
}

func (m *metrics) jobGauge(name, help string) *prometheus.GaugeVec {
	g := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: metricPrefix + name, Help: help}, []string{jobLabel})
	m.all = append(m.all, g)
	return g
}

func (m *metrics) summary(name, help, label string) *prometheus.SummaryVec {
	quantiles := map[float64]float64{0.01: 0.001, 0.05: 0.005, 0.5: 0.05, 0.9: 0.01, 0.99: 0.001}
	s := prometheus.NewSummaryVec(prometheus.SummaryOpts{Name: metricPrefix + name, Help: help, Objectives: quantiles}, []string{label})
	m.all = append(m.all, s)
	return s
}

func histogramOptions(name, help string, buckets []float64) prometheus.HistogramOpts {
	return prometheus.HistogramOpts{Name: metricPrefix + name, Help: help, Buckets: buckets,
		NativeHistogramBucketFactor: 1.1, NativeHistogramMaxBucketNumber: 100, NativeHistogramMinResetDuration: time.Hour}
}

func (m *metrics) register(r prometheus.Registerer, active func() map[string][]*Target) error {
	metadata := metadataCollector{
		active:  active,
		entries: prometheus.NewDesc(metricPrefix+"metadata_cache_entries", "Number of metric families of the targets of a scrape pool.", []string{jobLabel}, nil),
		bytes:   prometheus.NewDesc(metricPrefix+"metadata_cache_bytes", "Size of the metadata of the targets of a scrape pool.", []string{jobLabel}, nil),
	}
	for _, c := range append(m.all, metadata) {
		if err := r.Register(c); err != nil {
			return err
		}
	}
	return nil
}

// synced records an update of the targets of a job.
func (m *metrics) synced(job string, targets, failures int, duration time.Duration) {
	m.targets.WithLabelValues(job).Set(float64(targets))
	m.symbols.WithLabelValues(job).Set(0)
	m.syncs.WithLabelValues(job).Inc()
	m.syncFailures.WithLabelValues(job).Add(float64(failures))
	m.syncSeconds.WithLabelValues(job).Observe(duration.Seconds())
	m.syncHistogram.WithLabelValues(job).Observe(duration.Seconds())
}

// forget deletes the series of a removed job.
func (m *metrics) forget(job string) {
	for _, vec := range []*prometheus.MetricVec{m.targetLimit.MetricVec, m.targets.MetricVec, m.symbols.MetricVec, m.syncs.MetricVec,
		m.syncFailures.MetricVec, m.syncSeconds.MetricVec, m.syncHistogram.MetricVec} {
		vec.DeleteLabelValues(job)
	}
}

func (m *metrics) observeInterval(configured, actual time.Duration) {
	label := configured.String()
	m.intervalSeconds.WithLabelValues(label).Observe(actual.Seconds())
	m.intervalHistogram.WithLabelValues(label).Observe(actual.Seconds())
}

// count records the dropped samples and the exceeded limit of a scrape.
func (m *metrics) count(r *scrapepage.Result) {
	m.repeatedLines.Add(float64(r.RepeatedLines))
	m.outOfBounds.Add(float64(r.TooNew))
	switch {
	case errors.Is(r.Err, scrapepage.ErrBodySize):
		m.exceededBodySize.Inc()
	case errors.Is(r.Err, scrapepage.ErrSampleLimit):
		m.exceededSamples.Inc()
	case errors.Is(r.Err, scrapepage.ErrBucketLimit):
		m.exceededBuckets.Inc()
	case errors.Is(r.Err, scrapepage.ErrLabelLimit):
		m.exceededLabels.Inc()
	}
}

// metadataCollector reports the size of the metadata of each job.
type metadataCollector struct {
	active         func() map[string][]*Target
	entries, bytes *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (c metadataCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.entries
	ch <- c.bytes
}

// Collect implements prometheus.Collector.
func (c metadataCollector) Collect(ch chan<- prometheus.Metric) {
	for job, targets := range c.active() {
		var entries, bytes int
		for _, t := range targets {
			entries += t.LengthMetadata()
			bytes += t.SizeMetadata()
		}
		ch <- prometheus.MustNewConstMetric(c.entries, prometheus.GaugeValue, float64(entries), job)
		ch <- prometheus.MustNewConstMetric(c.bytes, prometheus.GaugeValue, float64(bytes), job)
	}
}
