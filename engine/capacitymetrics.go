package engine

import (
	"math"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
)

// capacityGauge is a part of a Capacity as a metric.
type capacityGauge struct {
	desc *prometheus.Desc
	of   capacityValues
}

// capacityValues calls set for each series of a metric.
type capacityValues func(c *Capacity, set func(v float64, labels ...string))

func capacityGauges() []capacityGauge {
	gauge := func(name, help string, of capacityValues, labels ...string) capacityGauge {
		return capacityGauge{prometheus.NewDesc(name, help, labels, nil), of}
	}
	return []capacityGauge{
		gauge("strandline_memory_bytes", "Approximate memory used by each storage component, in bytes.", func(c *Capacity, set func(float64, ...string)) {
			for part, bytes := range c.MemoryByPart {
				set(float64(bytes), part)
			}
		}, "part"),
		gauge("strandline_head_bytes_per_series", "Approximate memory used per series in the head, including its recent samples, in bytes.",
			func(c *Capacity, set func(float64, ...string)) { set(c.BytesPerSeries) }),
		gauge("strandline_block_samples", "Number of samples in the blocks on disk.", byTier(func(t *TierCapacity) float64 { return float64(t.Samples) }), "tier"),
		gauge("strandline_block_index_bytes", "Size of the block indexes on disk, in bytes.", byTier(func(t *TierCapacity) float64 { return float64(t.IndexBytes) }), "tier"),
		gauge("strandline_block_rollup_bytes", "Size of the rollups on disk, in bytes. They are included in the size of the indexes.", byTier(func(t *TierCapacity) float64 { return float64(t.RollupBytes) }), "tier"),
		gauge("strandline_block_bytes_per_sample", "Disk space per sample in bytes, including the index; 0 if the tier has no samples.", byTier(func(t *TierCapacity) float64 { return t.BytesPerSample }), "tier"),
		gauge("strandline_disk_full_in_seconds", "Estimated time until the disk of a tier is full, based on block growth over the last week; +Inf if never or not yet known.", byTier(func(t *TierCapacity) float64 {
			if t.DaysUntilFull == nil {
				return math.Inf(1)
			}
			return *t.DaysUntilFull * 24 * 60 * 60
		}), "tier"),
		gauge("strandline_head_series_by_metric", "Number of active series of the metrics with the highest cardinality.", byName(func(c *Capacity) []SeriesCount { return c.ByMetric }), "name"),
		gauge("strandline_head_series_by_job", "Number of active series of the jobs with the highest cardinality.", byName(func(c *Capacity) []SeriesCount { return c.ByJob }), "name"),
		gauge("strandline_head_series_by_label", "Number of series in memory that have the label, for the most common label names.", byName(func(c *Capacity) []SeriesCount { return c.ByLabel }), "name"),
		gauge("strandline_series_limit_used_ratio", "Ratio of active series to their limit: in total, for the metrics with the highest cardinality, and per selector.", func(c *Capacity, set func(float64, ...string)) {
			for _, u := range c.Limits {
				set(float64(u.Series)/float64(max(1, u.Limit)), u.Setting, u.Of)
			}
		}, "setting", "of"),
	}
}

func byTier(of func(*TierCapacity) float64) capacityValues {
	return func(c *Capacity, set func(float64, ...string)) {
		for i := range c.Tiers {
			set(of(&c.Tiers[i]), c.Tiers[i].Tier)
		}
	}
}

func byName(of func(*Capacity) []SeriesCount) capacityValues {
	return func(c *Capacity, set func(float64, ...string)) {
		for _, x := range of(c) {
			set(float64(x.Series), x.Name)
		}
	}
}

// longestName is how long a name from the stored series may be to become a label of our own metrics.
const longestName = 1024

func (c *collector) collectCapacity(ch chan<- prometheus.Metric) {
	capacity := c.db.Capacity()
	for _, g := range capacityGauges() {
		g.of(capacity, func(v float64, labels ...string) {
			m, err := prometheus.NewConstMetric(g.desc, prometheus.GaugeValue, v, labels...)
			if err == nil && !slices.ContainsFunc(labels, func(l string) bool { return len(l) > longestName }) {
				ch <- m
			}
		})
	}
}
