package engine

import (
	"context"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// downsampledKey is the record that a cluster has, or has had, downsampled data. See FORMAT.md.
const downsampledKey = "retention/downsampled"

var downsampledTable = recordtable.JSON[bool](downsampledKey)

// The feature levels from which a node of an earlier release did these things.
const (
	levelDownsamples        = 3
	levelImportsDownsampled = 7
	levelRecordsDownsampled = 11
)

// DownsampledBefore returns the time in milliseconds before which data may be downsampled, or
// math.MinInt64. A node whose replicas have no such data returns an upper bound.
//
// Server only.
func (db *DB) DownsampledBefore() int64 {
	if t := db.localDownsampledBefore(); t > math.MinInt64 {
		return t
	}
	if db.opts.Replicate != nil && db.othersMayHaveDownsampled() {
		return db.opts.Clock.Now().UnixMilli() // other nodes may have imported any time range, or applied earlier rules
	}
	return db.retention.Policy().DownsamplingAt(db.opts.Clock.Now()).Latest()
}

func (db *DB) localDownsampledBefore() int64 {
	t := int64(math.MinInt64)
	for _, s := range db.shards() {
		t = max(t, s.DownsampledBefore())
	}
	return t
}

// othersMayHaveDownsampled reports whether other nodes of the cluster may have downsampled data. A 0.8.0 node below
// levelRecordsDownsampled does not record it, so the cluster's level is then the only evidence. The level of this node is
// none, because it is raised to LevelFloor regardless of the others.
func (db *DB) othersMayHaveDownsampled() bool {
	if db.isDownsampledRecorded() {
		return true
	}

	level := db.committer.Peers().ConfirmedLevel()
	if level >= levelRecordsDownsampled {
		return false
	}
	hasBlocks := func(s *shard.Shard) bool { return len(s.Blocks()) > 0 }
	return level >= levelImportsDownsampled || level >= levelDownsamples && !slices.ContainsFunc(db.shards(), hasBlocks)
}

func (db *DB) isDownsampledRecorded() bool { return downsampledTable.Get(db, downsampledKey).Value }

// recordDownsampled informs the other nodes of a cluster that there is downsampled data, unless they already know.
func (db *DB) recordDownsampled(ctx context.Context) error {
	if db.opts.Replicate == nil || db.isDownsampledRecorded() {
		return nil
	}
	change, _ := downsampledTable.Put(downsampledKey, true) // A boolean cannot fail.
	return db.changeRecordsUrgently(ctx, &model.RecordChange{Changes: []model.Change{change}})
}

// announceDownsampled is the background task that calls recordDownsampled for the data of this node. It never fails.
func (db *DB) announceDownsampled(ctx context.Context) error {
	if !db.opts.Passive && db.localDownsampledBefore() > math.MinInt64 {
		_ = db.recordDownsampled(ctx) // The next run repeats this.
	}
	return nil
}
