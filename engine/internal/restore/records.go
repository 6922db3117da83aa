package restore

import (
	"context"
	"maps"
	"slices"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/shard/model"
)

// plannedImage returns the metadata and records at the point of the plan. If the records at that point are
// unknown, it returns the times for which that is so.
func (r *attempt) plannedImage(ctx context.Context) (_ *bucket.Meta, unknown []catalog.Range, _ error) {
	plan, metadata, records := r.plan, map[string]model.Metadata{}, map[string]model.Record{}
	apply := func(mds []model.Metadata, changed []model.Record) {
		for _, md := range mds {
			metadata[md.Metric] = md
		}
		for _, r := range changed {
			if records[r.Key] = r; r.Value == nil {
				delete(records, r.Key)
			}
		}
	}
	if plan.Meta.Store != "" {
		meta, err := r.readFullMeta(ctx, plan.Meta)
		if err != nil {
			return nil, nil, err
		}
		apply(meta.Metadata, meta.Records)
	}
	if plan.NextMeta != nil {
		next, err := r.readFullMeta(ctx, *plan.NextMeta)
		if err != nil {
			return nil, nil, err
		}
		var changed []model.Record
		changed, unknown = changesUpTo(plan, records, next)
		apply(next.Metadata, changed)
	}
	if slices.ContainsFunc(unknown, func(u catalog.Range) bool { return u.Contains(plan.Point) }) {
		return nil, unknown, nil
	}
	image := &bucket.Meta{Key: plan.Meta.Key, Metadata: slices.Collect(maps.Values(metadata)), Records: slices.Collect(maps.Values(records))}
	for _, r := range image.Records {
		image.Key.Seq = max(image.Key.Seq, r.Rev)
	}
	return image, nil, nil
}

// readFullMeta reads a Meta, and completes it with its base if it is an increment.
func (r *attempt) readFullMeta(ctx context.Context, o catalog.Object) (*bucket.Meta, error) {
	meta, err := catalog.ReadMeta(ctx, r.store, o)
	if err != nil {
		return nil, r.noteLost(o.Key, err)
	}
	if meta.Increment == nil {
		return meta, nil
	}
	base, err := catalog.ReadBase(ctx, r.store, meta.Increment.Base)
	if err != nil {
		return nil, r.noteLost(meta.Increment.Base, err)
	}
	return meta.WithBase(base), nil
}

// changesUpTo returns the changes between base and next that can precede the point of a plan, and the times at
// which the records cannot be determined. As with samples, a write of uncertain time is included, and a deletion
// of uncertain time is not acceptable.
func changesUpTo(plan *catalog.Plan, base map[string]model.Record, next *bucket.Meta) (records []model.Record, unknown []catalog.Range) {
	listed, reached := map[string]bool{}, false
	for _, c := range next.Changes {
		listed[c.Record.Key] = true
		if c.Record.Value == nil && c.Latest > c.Time {
			unknown = append(unknown, catalog.Range{From: c.Time, To: c.Latest - 1})
		}
		if reached = reached || c.Time > plan.Point; !reached {
			records = append(records, c.Record)
		}
	}
	if plan.Changing == nil || plan.Point <= plan.Meta.Time {
		return records, unknown
	}
	deleted := maps.Clone(base)
	maps.DeleteFunc(deleted, func(key string, _ model.Record) bool { return listed[key] })
	for _, r := range next.Records {
		if delete(deleted, r.Key); !listed[r.Key] {
			records = append(records, r)
		}
	}
	if len(deleted) > 0 || next.ClockChanged {
		unknown = append(unknown, catalog.Range{From: max(plan.Changing.From, plan.Meta.Time+1), To: plan.Changing.To})
	}
	return records, unknown
}
