package engine

import (
	"math"
	"time"

	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/engine/internal/limiter"
	"github.com/strandline-db/strandline/shard"
)

// Capacity describes the memory and disk usage of the stored series, and estimates when the disks
// will be full.
type Capacity struct {
	// Series is the number of series in memory. BytesPerSeries is the memory used per series,
	// including its most recent samples.
	Series         int              `json:"series"`
	BytesPerSeries float64          `json:"bytesPerSeries"`
	MemoryByPart   map[string]int64 `json:"memoryByPart"` // bytes
	Tiers          [3]TierCapacity  `json:"tiers"`
	ObjectTier     TierStatus       `json:"objectTier"`
	Limits         []LimitUse       `json:"limits"`
	// The following lists are sorted by series count, in descending order.
	ByMetric []SeriesCount `json:"seriesByMetric"`
	ByJob    []SeriesCount `json:"seriesByJob"`
	ByLabel  []SeriesCount `json:"seriesByLabel"`
}

// TierCapacity describes the disk usage of one tier.
type TierCapacity struct {
	Tier           string  `json:"tier"`
	Bytes          int64   `json:"bytes"`
	IndexBytes     int64   `json:"indexBytes"`  // included in Bytes
	RollupBytes    int64   `json:"rollupBytes"` // included in IndexBytes
	Samples        int64   `json:"samples"`
	BytesPerSample float64 `json:"bytesPerSample"` // 0 if the tier is empty
	// DaysUntilFull estimates when writes to the tier's disk will stop, based on the growth of the
	// last week. It is nil if retention will free space in time, or if there is not enough data for
	// an estimate.
	DaysUntilFull *float64 `json:"daysUntilFull"`
}

// SeriesCount is an entry in a list of the largest metrics, jobs or labels. It has these fields:
//
//   - Name (string) is the metric, job or label.
//   - Series (int) is its number of series.
type SeriesCount = limiter.SeriesCount

// topCount is the length of the lists in a Capacity.
const topCount = 10

// Capacity returns the capacity of this node. It does not read from disk or iterate over series.
func (db *DB) Capacity() *Capacity {
	st := db.Stats()
	c := &Capacity{Series: st.Series + st.Ended, Limits: db.LimitUses(), ObjectTier: st.Tier,
		ByMetric: limiter.LargestByValue(db.shards(), commonmodel.MetricNameLabel, topCount), ByJob: limiter.LargestByValue(db.shards(), "job", topCount),
		MemoryByPart: map[string]int64{"series": st.Memory.Series, "labels": st.Memory.Labels, "index": st.Memory.Index,
			"samples": st.Memory.Samples, "index_cache": st.IndexCache.Bytes, "order_cache": db.orders.size()}}
	c.BytesPerSeries = ratio(st.Memory.Total(), int64(c.Series))
	byLabel := map[string]int{}
	for _, s := range db.shards() {
		s.AddSeriesByLabel(byLabel)
	}
	delete(byLabel, commonmodel.MetricNameLabel)
	c.ByLabel = limiter.Largest(byLabel, topCount)
	growth := dailyGrowth(db.shards(), db.opts.Clock.Now())
	for t := range c.Tiers {
		c.Tiers[t] = TierCapacity{Tier: shard.Tier(t).String(), Bytes: st.BlockBytes[t], IndexBytes: st.IndexBytes[t], RollupBytes: st.RollupBytes[t],
			Samples: st.BlockSamples[t], BytesPerSample: ratio(st.BlockBytes[t], st.BlockSamples[t]), DaysUntilFull: db.daysUntilFull(t, growth, &st)}
	}
	c.Tiers[shard.Cold].BytesPerSample = ratio(st.BlockBytes[shard.Cold]+st.Objects.Bytes, st.BlockSamples[shard.Cold])
	return c
}

func ratio(a, b int64) float64 {
	if b == 0 {
		return 0
	}
	return float64(a) / float64(b)
}

func days(d time.Duration) float64 { return d.Hours() / 24 }

// dailyGrowth returns the size of the blocks per day of the last week, for the shards that have at least an hour
// of it. Unlike the change in free disk space, it is known at startup and does not vary with the WAL.
func dailyGrowth(shards []*shard.Shard, now time.Time) (bytes float64) {
	since := now.Add(-7 * 24 * time.Hour).UnixMilli()
	for _, s := range shards {
		first, last, sum := now.UnixMilli(), since, 0.0
		for _, b := range s.Manifest().Blocks {
			if from, to := max(b.MinT, since), min(b.MaxT, now.UnixMilli()); from <= to {
				first, last = min(first, from), max(last, to)
				sum += float64(b.Bytes) * float64(to-from+1) / float64(b.MaxT-b.MinT+1)
			}
		}
		if span := time.Duration(last-first) * time.Millisecond; span >= time.Hour {
			bytes += sum / days(span)
		}
	}
	return bytes
}

// localShare estimates the part of a tiered block that stays on disk, as its index and rollups.
const localShare = 0.25

// daysOnDisk returns the maximum size of the local blocks, in days of growth.
func (db *DB) daysOnDisk(windows *shard.Options, growth float64, st *Stats) float64 {
	policy := db.retention.Policy()
	kept := float64(math.MaxInt32)
	if longest := policy.Longest(); longest > 0 {
		kept = days(longest) + days(windows.MaxBlockWidth(longest))
	}
	if limit := policy.MaxBytes(); limit > 0 {
		kept = min(kept, float64(limit)/growth)
	}
	if after := db.opts.Objects.TierAfter; after > 0 && st.Tier.Error == "" {
		kept += (1 - localShare) * min(0, days(after+windows.ColdWindow)-kept)
	}
	return kept
}

// daysUntilFull is TierCapacity.DaysUntilFull. It assumes that each tier directory has its own disk.
func (db *DB) daysUntilFull(tier int, growth float64, st *Stats) *float64 {
	dirs := db.disk.Dirs
	free, err := db.opts.FS.Free(dirs[tier])
	if err != nil || growth == 0 {
		return nil
	}
	// Data expires and changes tiers one block at a time, so it stays longer by the width of a block.
	windows := db.shardOptions(0)
	windows.EnsureDefaults()
	kept := db.daysOnDisk(&windows, growth, st)
	enters := [3]float64{0, days(db.opts.WarmAfter), days(db.opts.ColdAfter)}
	leaves := [3]float64{enters[1] + days(windows.WarmWindow), enters[2] + days(windows.ColdWindow), kept}
	room, toCome, counted := max(0, float64(free)-float64(max(0, db.opts.MinFreeBytes))), 0.0, 0.0
	for t := range dirs {
		if dirs[t] == dirs[tier] {
			toCome += growth*max(0, min(leaves[t], kept)-max(enters[t], counted)) - float64(st.BlockBytes[t])
			counted = leaves[t]
		}
	}
	if toCome <= room {
		return nil
	}
	return new(room / growth)
}
