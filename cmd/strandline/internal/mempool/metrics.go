package mempool

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// collector reports the last measurement of a pool.
type collector struct {
	pool                          *Pool
	used, limit, canceled, paused *prometheus.Desc
}

// Collector returns the metrics of the pool.
func (p *Pool) Collector() prometheus.Collector {
	return &collector{
		pool: p,
		used: prometheus.NewDesc("strandline_memory_pool_used_bytes",
			"Memory that a consumer of the memory pool uses, in bytes.", []string{"consumer"}, nil),
		limit: prometheus.NewDesc("strandline_memory_pool_limit_bytes",
			"Memory that a consumer of the memory pool can currently use, in bytes.", []string{"consumer"}, nil),
		canceled: prometheus.NewDesc("strandline_memory_pool_canceled_reads_total",
			"Total number of reads that were canceled because the heap was nearly full.", nil, nil),
		paused: prometheus.NewDesc("strandline_memory_pool_pause_seconds_total",
			"Total time for which reads and background jobs were paused for garbage collection because the heap exceeded the memory limit.", nil, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.used
	ch <- c.limit
	ch <- c.canceled
	ch <- c.paused
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	c.pool.mu.Lock()
	consumers, u, l, canceled := c.pool.mu.consumers, c.pool.mu.usage, c.pool.mu.limits, c.pool.mu.canceled
	c.pool.mu.Unlock()
	if consumers == nil {
		return
	}
	gauge := func(desc *prometheus.Desc, consumer string, bytes int64) {
		ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(bytes), consumer)
	}
	gauge(c.used, "series", u.Series)
	gauge(c.limit, "series", l.series)
	gauge(c.used, "samples", u.Samples)
	gauge(c.limit, "samples", l.samples)
	gauge(c.used, "other", u.other)
	gauge(c.used, "writes", u.writes)
	gauge(c.used, "jobs", u.jobs)
	gauge(c.limit, "jobs", l.jobs)
	gauge(c.used, "reads", u.reads)
	gauge(c.limit, "reads", l.usableReads)
	for i, consumer := range consumers.State {
		gauge(c.used, consumer.Name, u.state[i].used)
		gauge(c.limit, consumer.Name, l.state[i])
	}
	for i, consumer := range consumers.Caches {
		gauge(c.used, consumer.Name, u.caches[i].used)
		gauge(c.limit, consumer.Name, l.caches[i])
	}
	ch <- prometheus.MustNewConstMetric(c.canceled, prometheus.CounterValue, float64(canceled))
	paused := time.Duration(c.pool.throttle.paused.Load())
	ch <- prometheus.MustNewConstMetric(c.paused, prometheus.CounterValue, paused.Seconds())
}
