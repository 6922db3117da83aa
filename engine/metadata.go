package engine

import (
	"context"
	"slices"
	"time"

	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// describeBytes is the approximate size of the metadata in one commit.
const describeBytes = 1 << 20

// describe stores the new and changed metadata. It drops entries that exceed metastore.MaxMetadataBytes.
func (db *DB) describe(ctx context.Context, mds []model.Metadata) ([]model.MetadataRejection, error) {
	changed, invalid, reserved := db.meta.Reserve(mds, db.opts.Logger)
	defer db.meta.Release(reserved)

	// Only an older store can have the metadata of a team among the shared entries.
	if len(changed) > 0 && CreationDefaults(db) < DefaultsLabels {
		changed = append(changed, db.meta.Superseded(changed)...)
	}

	for len(changed) > 0 {
		n, size := 0, 0
		for ; n < len(changed) && size < describeBytes; n++ {
			size += changed[n].Size()
		}
		if err := db.committer.Describe(ctx, changed[:n]); err != nil {
			return nil, err
		}
		changed = changed[n:]
	}
	return invalid, nil
}

// metadataExpirer returns a function that removes the metadata of metrics without stored series. It spares
// entries added since its last call, whose samples may follow.
func (db *DB) metadataExpirer() func(context.Context) error {
	candidates := db.meta.Metadata("")
	search := &metadataSearch{}
	return func(ctx context.Context) error {
		defer func() { candidates = db.meta.Metadata("") }()
		if len(candidates) == 0 || !db.committer.Leads(0) || db.opts.Passive || db.writable() != nil {
			return nil
		}
		err := db.opts.Jobs.Run(ctx, budget.JobMetadataExpiry, budget.NoShard, func(ctx context.Context) error {
			tombstones, err := search.expired(ctx, db.committer.Reader(), candidates, db.opts.Clock.Now())
			if err == nil {
				_, err = db.describe(ctx, tombstones)
			}
			return err
		})
		if err != nil && ctx.Err() == nil {
			db.opts.Logger.Warn("failed to expire metric metadata", "err", err)
		}
		return nil
	}
}

// inactiveMetadataInterval is how often the history is searched for the same inactive metric.
const inactiveMetadataInterval = 24 * time.Hour

// metadataSearch finds the metadata of metrics without stored series.
type metadataSearch struct {
	searched time.Time       // the last search of the history
	inactive map[string]bool // the metrics that only that search has found
}

// expired returns the tombstones that are due. An old store always has inactive metrics, so they cause only a daily
// search of all blocks, unless the metadata exceeds half of its limit.
func (s *metadataSearch) expired(ctx context.Context, r model.Reader, candidates []model.Metadata, now time.Time) ([]model.Metadata, error) {
	bytes := int64(0)
	for _, md := range candidates {
		bytes += metastore.MetadataBytes(md)
	}
	if now.Sub(s.searched).Abs() >= inactiveMetadataInterval || bytes > metastore.MaxMetadataBytes/2 {
		s.inactive = nil
	}
	inactive, err := absentSince(ctx, r, candidates, now.Add(-time.Hour).UnixMilli())
	if err != nil || !slices.ContainsFunc(inactive, func(md model.Metadata) bool { return !s.inactive[md.Metric] }) {
		return nil, err
	}
	tombstones, err := absentSince(block.Sequential(ctx), r, inactive, -maxTime)
	if err != nil {
		return nil, err
	}
	s.searched = now
	s.inactive = map[string]bool{}
	for _, md := range inactive {
		s.inactive[md.Metric] = true
	}
	for _, md := range tombstones {
		delete(s.inactive, md.Metric)
	}
	return tombstones, nil
}

// absentSince returns tombstones for the candidates that have no samples from minT on.
func absentSince(ctx context.Context, r model.Reader, candidates []model.Metadata, minT int64) ([]model.Metadata, error) {
	names, err := r.LabelValues(ctx, "__name__", &model.SelectRequest{MinT: minT, MaxT: maxTime})
	if err != nil {
		return nil, err
	}
	return metastore.Expired(candidates, names), nil
}
