package engine

// flushBytesPerSeries is the memory that a flush needs per series of its shard, with the labels of Kubernetes:
// the samples, the index of the new block and the series table.
const flushBytesPerSeries = 320

// MemoryUsage is the approximate memory of an engine, in bytes.
type MemoryUsage struct {
	Count   int64 // number of active series
	Series  int64 // labels and indexes of the series in the head; see Options.SeriesBytes
	Samples int64 // in the head, excluding those that are being flushed
	Caches  int64 // see Options.IndexCacheBytes
	// Rewrites is the memory that the flushes, compactions and other storage jobs in progress have reserved.
	Rewrites int64
	// LargestRewrite is an estimate for the next flush of the shard with the most series.
	LargestRewrite int64
}

// MemoryUsage returns the current usage. It does not wait for writes.
func (db *DB) MemoryUsage() MemoryUsage {
	var count int64
	for _, s := range db.shards() {
		n, _ := s.SeriesUsage()
		count += n
	}
	series := db.limiter.Usage()
	return MemoryUsage{
		Count:          count,
		Series:         series.Bytes + db.limiter.HistoryBytes(),
		Samples:        db.limiter.SampleBytes(),
		Caches:         db.indexCache.Stats().Bytes + db.orders.size(),
		Rewrites:       db.opts.Jobs.Used(),
		LargestRewrite: series.Fullest * flushBytesPerSeries,
	}
}

// SetSeriesBytes replaces Options.SeriesBytes, for a process whose memory limit has changed. It does nothing unless both
// values are positive. A limit from LimitSeriesBytes stays in effect until the next call of that method.
func (db *DB) SetSeriesBytes(bytes int64) {
	if bytes > 0 && db.opts.SeriesBytes > 0 {
		db.limiter.SeriesBytes.Store(bytes)
	}
}

// LimitSeriesBytes sets the memory for series to at most Options.SeriesBytes, and that for their newest samples, for
// a process in which other components need the rest. Active series remain active, and a model.Reserve keeps its size.
func (db *DB) LimitSeriesBytes(series, samples int64) { db.limiter.LimitBytes(series, samples) }

// LimitCacheBytes sets the total size of the caches, and evicts the entries that exceed it. It cannot raise their
// size above that of Options.IndexCacheBytes.
func (db *DB) LimitCacheBytes(bytes int64) {
	index := min(bytes/3*2, db.opts.IndexCacheBytes)
	db.indexCache.Resize(index)
	db.orders.resize(int(index / 2))
}
