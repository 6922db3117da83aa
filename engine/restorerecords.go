package engine

import (
	"context"
	"maps"
	"slices"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
)

// plannedImage returns the metadata and records at the point of the plan. If the records at that point are
// unknown, it returns the times for which that is so.
func (r *objectRestore) plannedImage(ctx context.Context) (_ *MetaImage, unknown []catalog.Range, _ error) {
	plan, state := r.plan, newMetaState()
	if plan.Meta.Store != "" {
		meta, err := readStoredMeta(ctx, r.store, plan.Meta)
		if err != nil {
			return nil, nil, r.noteLost(plan.Meta.Key, err)
		}
		state.apply(&metaChange{described: meta.Metadata, records: meta.Records})
	}
	if plan.NextMeta != nil {
		next, err := readStoredMeta(ctx, r.store, *plan.NextMeta)
		if err != nil {
			return nil, nil, r.noteLost(plan.NextMeta.Key, err)
		}
		var records []model.Record
		records, unknown = changesUpTo(plan, &state, next)
		state.apply(&metaChange{described: next.Metadata, records: records})
	}
	if slices.ContainsFunc(unknown, func(u catalog.Range) bool { return u.Contains(plan.Point) }) {
		return nil, unknown, nil
	}
	image := &MetaImage{Metadata: slices.Collect(maps.Values(state.known)), Records: slices.Collect(maps.Values(state.records)), Rev: plan.Meta.Seq}
	for _, r := range image.Records {
		image.Rev = max(image.Rev, r.Rev)
	}
	return image, nil, nil
}

// changesUpTo returns the changes between base and next that can precede the point of a plan, and the times at
// which the records cannot be determined. As with samples, a write of uncertain time is included, and a deletion
// of uncertain time is not acceptable.
func changesUpTo(plan *catalog.Plan, base *metaState, next *bucket.Meta) (records []model.Record, unknown []catalog.Range) {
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
	deleted := maps.Clone(base.records)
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

func readStoredMeta(ctx context.Context, store objstore.Store, o catalog.Object) (*bucket.Meta, error) {
	b, err := catalog.ReadHeader(ctx, store, o)
	if err != nil {
		return nil, err
	}
	return bucket.DecodeMeta(o.Key, b)
}
