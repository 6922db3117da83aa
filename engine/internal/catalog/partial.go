package catalog

import (
	"errors"
	"slices"

	"github.com/strandline-db/strandline/engine/internal/bucket"
)

// Partial is like At, or like Latest if t is math.MaxInt64, but it plans as much as the remaining objects allow.
// The files of a plan's states may be missing. See also ShardPlan.Lost and Plan.LacksRecords.
func (c *Catalog) Partial(t int64) (*Plan, error) {
	if c.Layout.Shards == 0 {
		return nil, errNoState
	}
	p := &Plan{}
	if err := c.planShards(p, func(shard int) (ShardPlan, error) { return c.shardPartial(shard, t) }); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(p.Shards, func(sp ShardPlan) bool { return sp.State.Store != "" }) {
		return nil, ErrOutside
	}
	p.setTimes(t)
	err := c.planRecords(p, t)
	if errors.Is(err, ErrUnknownTime) {
		return nil, err
	}
	p.LacksRecords = err != nil
	metas := c.Listing.Of(bucket.KindMeta)
	for i, base := range basePositions(metas) {
		if p.LacksRecords && base != noBase && metas[i].Time <= t {
			p.Meta = metas[i]
		}
	}
	return p, nil
}

func (c *Catalog) shardPartial(shard int, t int64) (ShardPlan, error) {
	for _, accept := range []func(*state) bool{isUsable, isReadable} {
		if p, err := c.shardAt(shard, t, accept); err == nil || errors.Is(err, ErrUnknownTime) {
			return p, err
		}
	}
	// The log ends at its first gap, because later entries refer to series that the lost ones have created.
	for _, st := range slices.Backward(c.statesOf(shard)) {
		if !st.readable || st.Time > t {
			continue
		}
		for _, r := range c.runs(shard) {
			if r.contains(st.Index) && r.end.Until <= t {
				p := c.shardPlan(shard, st, r.end.Last, t, r.end)
				p.Lost = new(r.end.Until)
				return p, nil
			}
		}
		return ShardPlan{State: st.Object, Lost: new(int64), lastSplit: st.lastSplit}, nil
	}
	return ShardPlan{Lost: new(int64)}, nil
}
