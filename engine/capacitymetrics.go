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
		gauge("strandline_memory_bytes", "Memory that a part of the storage holds, roughly.", func(c *Capacity, set func(float64, ...string)) {
			for part, bytes := range c.MemoryByPart {
				set(float64(bytes), part)
			}
		}, "part"),
		gauge("strandline_head_bytes_per_series", "Memory that a series takes with its newest samples, roughly.",
			func(c *Capacity, set func(float64, ...string)) { set(c.BytesPerSeries) }),
		gauge("strandline_block_samples", "Samples in the blocks on disk.", byTier(func(t *TierCapacity) float64 { return float64(t.Samples) }), "tier"),
		gauge("strandline_block_index_bytes", "Bytes of the blocks on disk that are index.", byTier(func(t *TierCapacity) float64 { return float64(t.IndexBytes) }), "tier"),
		gauge("strandline_block_bytes_per_sample", "Disk that a sample takes, with the index; 0: there is none.", byTier(func(t *TierCapacity) float64 { return t.BytesPerSample }), "tier"),
		gauge("strandline_disk_full_in_seconds", "Time until the disk of a tier is full, if blocks grow as in the last week; +Inf: never, or not known yet.", byTier(func(t *TierCapacity) float64 {
			if t.DaysUntilFull == nil {
				return math.Inf(1)
			}
			return *t.DaysUntilFull * 24 * 60 * 60
		}), "tier"),
		gauge("strandline_head_series_by_metric", "Active series of the metrics that have most.", byName(func(c *Capacity) []SeriesCount { return c.ByMetric }), "name"),
		gauge("strandline_head_series_by_job", "Active series of the jobs that have most.", byName(func(c *Capacity) []SeriesCount { return c.ByJob }), "name"),
		gauge("strandline_head_series_by_label", "Series in memory with the labels that most have.", byName(func(c *Capacity) []SeriesCount { return c.ByLabel }), "name"),
		gauge("strandline_series_limit_used_ratio", "Active series to their limit: of all, of the metrics that have most, and of selectors.", func(c *Capacity, set func(float64, ...string)) {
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
