package engine

import (
	"math"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// collector turns the engine's figures into metrics when they are asked for.
type collector struct {
	db    *DB
	jobs  *jobCollector
	descs []*prometheus.Desc

	deletions, deletedSamples *prometheus.Desc
}

// figure is one exported number.
type figure struct {
	name, help string
	kind       prometheus.ValueType
	of         func(*Stats) float64
}

func figures() []figure {
	c, g := prometheus.CounterValue, prometheus.GaugeValue
	return append([]figure{
		{"strandline_samples_applied_total", "Total number of float samples applied, including duplicates.", c, func(s *Stats) float64 { return float64(s.Samples) }},
		{"strandline_histograms_applied_total", "Total number of native histogram samples applied.", c, func(s *Stats) float64 { return float64(s.Histograms) }},
		{"strandline_exemplars_applied_total", "Total number of exemplars applied.", c, func(s *Stats) float64 { return float64(s.Counts.Exemplars) }},
		{"strandline_samples_duplicate_total", "Total number of samples that were already stored with the same timestamp and value.", c, func(s *Stats) float64 { return float64(s.Duplicates) }},
		{"strandline_samples_overwritten_total", "Total number of samples that replaced a different value at the same timestamp. Counted on write if the old value is in memory, and otherwise during compaction.", c, func(s *Stats) float64 { return float64(s.Overwritten) }},
		{"strandline_samples_too_old_total", "Total number of samples dropped because they are older than the retention cutoff.", c, func(s *Stats) float64 { return float64(s.TooOld) }},
		{"strandline_pair_merge_dropped_samples_total", "Total number of samples that compactions dropped by HA deduplication.", c, func(s *Stats) float64 { return float64(s.Unchosen) }},
		{"strandline_deletes", "Maximum number of deletions per shard that have not yet been applied to the blocks on disk.", g, func(s *Stats) float64 { return float64(s.Deletes) }},
		{"strandline_deleted_samples_dropped_total", "Total number of deleted samples removed from the blocks on disk.", c, func(s *Stats) float64 { return float64(s.Deleted) }},
		{"strandline_metadata_dropped_total", "Total number of metric metadata entries that were dropped because the metadata limit was reached.", c, func(s *Stats) float64 { return float64(s.MetadataDropped) }},
		{"strandline_metadata_refused_total", "Total number of metadata entries in the WAL that were skipped because the metric name is too long.", c, func(s *Stats) float64 { return float64(s.MetadataRefused) }},
		{"strandline_head_series", "Number of series in the head.", g, func(s *Stats) float64 { return float64(s.Series) }},
		{"strandline_head_series_limit", "Maximum number of active series, in a cluster of all shards together; +Inf if unlimited.", g, func(s *Stats) float64 {
			if s.SeriesLimit == math.MaxInt {
				return math.Inf(1)
			}
			return float64(s.SeriesLimit)
		}},
		{"strandline_head_ended_series", "Number of inactive series that remain in memory until the next flush.", g, func(s *Stats) float64 { return float64(s.Ended) }},
		{"strandline_series_table_bytes", "Size of the active series tables on disk, in bytes.", g, func(s *Stats) float64 { return float64(s.TableBytes) }},
		{"strandline_index_cache_hits_total", "Total number of block index pages found in the cache.", c, func(s *Stats) float64 { return float64(s.IndexCache.Hits) }},
		{"strandline_index_cache_misses_total", "Total number of block index pages read from disk.", c, func(s *Stats) float64 { return float64(s.IndexCache.Misses) }},
		{"strandline_object_cache_bytes", "Size of the disk cache for data from the object store, in bytes.", g, func(s *Stats) float64 { return float64(s.ObjectReads.CacheDiskBytes) }},
		{"strandline_object_cache_memory_bytes", "Size of the data from the object store that is cached in memory because the disk cache is disabled or its disk is full, in bytes.", g, func(s *Stats) float64 { return float64(s.ObjectReads.CacheMemoryBytes) }},
		{"strandline_object_cache_hits_total", "Total number of pages of tiered blocks found in the cache, including those that were read ahead.", c, func(s *Stats) float64 { return float64(s.ObjectReads.CacheHits) }},
		{"strandline_object_cache_misses_total", "Total number of pages of tiered blocks that were not in the cache when a query needed them.", c, func(s *Stats) float64 { return float64(s.ObjectReads.CacheMisses) }},
		{"strandline_object_cache_errors_total", "Total number of failed disk operations and corrupt files in the cache for data from the object store.", c, func(s *Stats) float64 { return float64(s.ObjectReads.CacheErrors) }},
		{"strandline_object_read_failures_total", "Total number of reads of tiered blocks that failed because the object store was unavailable or an object was missing, archived or corrupt.", c, func(s *Stats) float64 { return float64(s.ObjectReads.Failures) }},
		{"strandline_head_samples", "Number of samples in memory that have not been flushed to blocks.", g, func(s *Stats) float64 { return float64(s.HeadSamples) }},
		{"strandline_head_bytes", "Approximate size of the compressed samples in memory, in bytes.", g, func(s *Stats) float64 { return float64(s.HeadBytes) }},
		{"strandline_read_only", "Whether writes are rejected because the disk is nearly full (1) or not (0).", g, func(s *Stats) float64 {
			if s.ReadOnly {
				return 1
			}
			return 0
		}},
		{"strandline_retention_withheld_samples", "Number of samples on this node that will be deleted or downsampled when a pending change of the retention takes effect.", g, func(s *Stats) float64 {
			if s.Withheld == nil {
				return 0
			}
			return float64(s.Withheld.Samples)
		}},
		{"strandline_retention_rules_pending", "Whether the retention rules in effect differ from those that this node is configured with.", g, func(s *Stats) float64 {
			if s.RulesPending {
				return 1
			}
			return 0
		}},
		{"strandline_shards", "Number of shards, including those on other nodes.", g, func(s *Stats) float64 { return float64(s.Split.Shards) }},
		{"strandline_shards_target", "Number of shards after the split in progress. It equals strandline_shards if there is none.", g, func(s *Stats) float64 { return float64(s.Split.Target) }},
		{"strandline_split_shared_bytes", "Size of this node's blocks that still contain series of another shard after a split, in bytes. A block counts once for each shard.", g, func(s *Stats) float64 { return float64(s.Split.SharedBytes) }},
		{"strandline_scrub_progress_ratio", "Fraction of this node's block bytes that the current pass of the scrub has covered.", g, func(s *Stats) float64 { return s.Scrub.Progress }},
		{"strandline_scrub_last_completed_timestamp_seconds", "End of the last pass of the scrub that reached every block, in Unix seconds. 0 if there has been none.", g, func(s *Stats) float64 { return float64(max(0, s.Scrub.Completed.Unix())) }},
		{"strandline_feeds", "Number of open sample feeds.", g, func(s *Stats) float64 { return float64(s.Feeds) }},
		{"strandline_log_fsyncs_total", "Total number of WAL fsyncs.", c, func(s *Stats) float64 { return float64(s.Log.Fsyncs) }},
		{"strandline_log_fsync_seconds_total", "Total time spent in WAL fsyncs, in seconds.", c, func(s *Stats) float64 { return s.Log.SyncTime.Seconds() }},
		{"strandline_log_written_bytes_total", "Total bytes written to the WAL.", c, func(s *Stats) float64 { return float64(s.Log.Bytes) }},
		{"strandline_log_segments", "Number of WAL segments on disk.", g, func(s *Stats) float64 { return float64(s.Log.Segments) }},
		{"strandline_log_damaged_total", "Total number of times that the WAL had missing segments or corruption, other than a torn tail, when it was opened.", c, func(s *Stats) float64 { return float64(s.Log.Damaged) }},
		{"strandline_log_torn_tails_total", "Total number of torn tails truncated when the WAL was opened.", c, func(s *Stats) float64 { return float64(s.Log.TornTails) }},
	}, tierFigures()...)
}

func (db *DB) registerMetrics() error {
	if db.opts.Registerer == nil {
		return nil
	}
	c := &collector{db: db, jobs: newJobCollector(db.opts.Jobs)}
	for _, f := range figures() {
		c.descs = append(c.descs, prometheus.NewDesc(f.name, f.help, nil, nil))
	}
	c.descs = append(c.descs,
		prometheus.NewDesc("strandline_blocks", "Number of blocks on disk.", []string{"tier"}, nil),
		prometheus.NewDesc("strandline_block_bytes", "Size of the blocks on disk, in bytes.", []string{"tier"}, nil),
		prometheus.NewDesc("strandline_blocks_quarantined", "Number of corrupt or missing blocks. Queries that need them fail.", []string{"shard"}, nil),
		prometheus.NewDesc("strandline_disk_free_bytes", "Free space on the disk of a tier, in bytes.", []string{"tier"}, nil),
		prometheus.NewDesc("strandline_tier_full", "1 while the disk of a tier has less than min-free-bytes free or too little space for a pending compaction.", []string{"tier"}, nil))
	for _, g := range capacityGauges() {
		c.descs = append(c.descs, g.desc)
	}
	for _, m := range objectMetrics() {
		c.descs = append(c.descs, m.desc)
	}
	c.deletions = prometheus.NewDesc("strandline_retention_deletions_total", "Total number of times that this node, as the leader of a shard, deleted or downsampled samples because of the retention policy.", []string{"reason"}, nil)
	c.deletedSamples = prometheus.NewDesc("strandline_retention_deleted_samples_total", "Total number of samples that this node, as the leader of a shard, deleted because of the retention policy. Deletions that reach the object-store tier and downsampling are not included.", []string{"reason"}, nil)
	c.descs = append(c.descs, c.deletions, c.deletedSamples)
	if err := db.opts.Registerer.Register(c); err != nil {
		return err
	}
	db.collector = c
	return nil
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	c.jobs.Describe(ch)
	for _, d := range c.descs {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	st := c.db.Stats()
	fs := figures()
	for i, f := range fs {
		ch <- prometheus.MustNewConstMetric(c.descs[i], f.kind, f.of(&st))
	}
	c.jobs.Collect(ch)
	c.collectCapacity(ch)
	c.collectObjectStatus(ch)
	for _, t := range c.db.retention.Totals() {
		ch <- prometheus.MustNewConstMetric(c.deletions, prometheus.CounterValue, float64(t.Deletions), t.Reason)
		if t.HasSamples {
			ch <- prometheus.MustNewConstMetric(c.deletedSamples, prometheus.CounterValue, float64(t.Samples), t.Reason)
		}
	}
	dirs := c.db.disk.Dirs
	for i, tier := range []string{"hot", "warm", "cold"} {
		ch <- prometheus.MustNewConstMetric(c.descs[len(fs)], prometheus.GaugeValue, float64(st.Blocks[i]), tier)
		ch <- prometheus.MustNewConstMetric(c.descs[len(fs)+1], prometheus.GaugeValue, float64(st.BlockBytes[i]), tier)
		full := 0.0
		if st.TierFull[i] {
			full = 1
		}
		ch <- prometheus.MustNewConstMetric(c.descs[len(fs)+4], prometheus.GaugeValue, full, tier)
		if free, err := c.db.opts.FS.Free(dirs[i]); err == nil {
			ch <- prometheus.MustNewConstMetric(c.descs[len(fs)+3], prometheus.GaugeValue, float64(free), tier)
		}
	}
	for i, s := range c.db.shards() {
		ch <- prometheus.MustNewConstMetric(c.descs[len(fs)+2], prometheus.GaugeValue, float64(s.Quarantined()), strconv.Itoa(i))
	}
}
