package engine

import (
	"math"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/wal"
)

// Stats are totals over all shards.
type Stats struct {
	shard.Stats
	Shards   int
	ReadOnly bool
	// TierFull reports, by tier, whether there is too little free space. It is updated every 10 seconds.
	TierFull [3]bool
	// SeriesLimit is the maximum number of series in the head, or math.MaxInt if there is no limit.
	SeriesLimit int
	Feeds       int // number of open feeds
	Log         wal.Stats
	// MetadataRefused counts metadata in the log that was skipped because its name is too long.
	MetadataRefused int64
	MetadataDropped int64 // entries of metric metadata that exceeded its total size limit
	// Withheld describes a deletion that waits for DB.ConfirmRetention, or is nil if there is none.
	Withheld   *Withheld
	IndexCache block.CacheStats
	// ObjectReads describes the reads of tiered blocks.
	ObjectReads block.BucketStats
	// RulesPending reports that the retention rules in effect differ from the configured ones: until
	// they are confirmed, until all nodes support rules, or because the nodes do not agree.
	RulesPending bool
	// Tier describes the object-store tier.
	Tier TierStatus
	// Split describes the progress of DB.Split.
	Split SplitStatus
	// Scrub describes the background verification of blocks.
	Scrub ScrubStatus
}

// Stats returns a snapshot of the engine's statistics.
func (db *DB) Stats() Stats {
	t := Stats{Shards: len(db.shards()), ReadOnly: db.disk.ReadOnly(), Feeds: db.feeds.Len(), Log: db.log.Stats(), MetadataRefused: db.metadataRefused.Load(), Withheld: db.retention.Withheld()}
	t.MetadataDropped = db.meta.Dropped.Load()
	t.IndexCache, t.Memory.Labels = db.indexCache.Stats(), db.symbols.Bytes()
	if t.SeriesLimit = db.MaxSeries(); t.SeriesLimit <= 0 {
		t.SeriesLimit = math.MaxInt
	}
	t.Scrub = db.scrubber.status()
	t.ObjectReads = db.bucket.Stats()
	t.RulesPending = db.retention.RulesPending()
	for i := range t.TierFull {
		t.TierFull[i] = db.disk.TierFull(i)
	}
	for i, s := range db.shards() {
		x := s.Stats()
		if i == 0 {
			t.HeadMinT, t.Cut = x.HeadMinT, x.Cut
		}
		t.add(&x)
	}
	t.Tier, t.Split = db.tierStatus(&t), db.SplitStatus()
	return t
}

func (t *Stats) add(x *shard.Stats) {
	t.Samples += x.Samples
	t.Duplicates += x.Duplicates
	t.Overwritten += x.Overwritten
	t.TooOld += x.TooOld
	t.Unchosen += x.Unchosen
	t.Deleted += x.Deleted
	t.Deletes = max(t.Deletes, x.Deletes)
	t.Histograms += x.Histograms
	t.Counts.Exemplars += x.Counts.Exemplars
	t.Series += x.Series
	t.HeadSamples += x.HeadSamples
	t.HeadBytes += x.HeadBytes
	t.HeadMinT = min(t.HeadMinT, x.HeadMinT)
	t.Cut = max(t.Cut, x.Cut)
	for i := range x.Blocks {
		t.Blocks[i] += x.Blocks[i]
		t.BlockBytes[i] += x.BlockBytes[i]
		t.BlockSamples[i] += x.BlockSamples[i]
		t.IndexBytes[i] += x.IndexBytes[i]
		t.RollupBytes[i] += x.RollupBytes[i]
	}
	t.Objects.Blocks += x.Objects.Blocks
	t.Objects.Bytes += x.Objects.Bytes
	t.Objects.Windows += x.Objects.Windows
	t.Objects.Pending += x.Objects.Pending
	t.Objects.Samples += x.Objects.Samples
	t.Ended += x.Ended
	t.TableBytes += x.TableBytes
	t.Memory.Series += x.Memory.Series
	t.Memory.Labels += x.Memory.Labels
	t.Memory.Index += x.Memory.Index
	t.Memory.Samples += x.Memory.Samples
	t.Applied += x.Applied
}
