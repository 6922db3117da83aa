package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/shard/model"
)

// Range is a range of times that can be restored, including both ends.
type Range struct{ From, To int64 }

// run is a maximal range of a shard's log that sections cover without a gap.
type run struct {
	after uint64  // the index before the first entry
	shard int     // of the first section, which may be an ancestor's
	end   Section // the newest section with the last entry
}

func (r run) contains(index uint64) bool { return r.after <= index && index <= r.end.Last }

// runs returns the runs of a shard in log order.
func (c *Catalog) runs(shard int) (runs []run) {
	for _, s := range c.sectionsOf(shard) {
		if len(runs) == 0 || s.First-1 > runs[len(runs)-1].end.Last {
			runs = append(runs, run{s.First - 1, s.Shard, s})
		} else if r := &runs[len(runs)-1]; compareEnds(s, r.end) > 0 {
			r.end = s
		}
	}
	return runs
}

// compareEnds orders sections by their last entry, and then from older to newer.
func compareEnds(a, b Section) int {
	return cmp.Or(cmp.Compare(a.Last, b.Last), compareKeys(a.Segment.Key, b.Segment.Key))
}

// Ranges returns the times to which every shard and the records can be restored, oldest first.
func (c *Catalog) Ranges() []Range {
	metas := c.Listing.Of(bucket.KindMeta)
	if len(metas) == 0 || c.Layout.Shards == 0 {
		return nil
	}
	common := []Range{{metas[0].Time, math.MaxInt64}}
	for shard := range c.Layout.Shards {
		var both []Range
		for _, a := range c.shardRanges(shard) {
			for _, b := range common {
				if r := (Range{max(a.From, b.From), min(a.To, b.To)}); r.From <= r.To {
					both = append(both, r)
				}
			}
		}
		common = merge(both)
	}
	return common
}

func (c *Catalog) shardRanges(shard int) (ranges []Range) {
	states := c.statesOf(shard)
	for _, r := range c.runs(shard) {
		if i := slices.IndexFunc(states, func(st *state) bool { return st.usable && r.contains(st.Index) }); i >= 0 {
			ranges = append(ranges, Range{states[i].Time, r.end.Until})
		}
	}
	return ranges
}

// merge sorts ranges and joins those that overlap.
func merge(ranges []Range) (merged []Range) {
	slices.SortFunc(ranges, func(a, b Range) int { return cmp.Compare(a.From, b.From) })
	for _, r := range ranges {
		if n := len(merged); n > 0 && r.From <= merged[n-1].To {
			merged[n-1].To = max(merged[n-1].To, r.To)
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}

// Gap is a range of log entries that is missing between a shard's oldest state and its newest entry.
type Gap struct {
	Shard       int
	First, Last uint64
}

// Gaps returns the gaps of all shards.
func (c *Catalog) Gaps() (gaps []Gap) {
	for shard := range c.Layout.Shards {
		states := c.statesOf(shard)
		if len(states) == 0 {
			continue
		}
		covered := states[0].Index
		for _, r := range c.runs(shard) {
			if r.after > covered && r.shard == shard {
				gaps = append(gaps, Gap{shard, covered + 1, r.after})
			}
			covered = max(covered, r.end.Last)
		}
	}
	return gaps
}

// Plan lists the objects from which one point in time is restored.
type Plan struct {
	// Point is a time by which all acknowledged writes are included. Newest is a time after which none is.
	Point, Newest int64
	Layout        model.Layout // at that point
	Shards        []ShardPlan
	// Meta holds the records. If NextMeta is not nil, its changes up to Point apply to them.
	Meta     Object
	NextMeta *Object
}

// ShardPlan describes how to restore one shard. The state and the first sections may be those of its
// ancestors. The caller must then follow the splits in the log, and add those of Plan.Layout that it lacks.
type ShardPlan struct {
	State Object
	// Sections continue the state without a gap. They may overlap each other and the state.
	Sections []Section

	until     int64   // the requested time
	end       Section // proves that the plan reaches the time
	lastSplit int     // the newest that the state or end follows
}

// Includes reports whether an entry of Sections is part of the restored point. The first entry that is
// not ends the replay.
func (p *ShardPlan) Includes(e bucket.Entry) bool {
	// An entry that precedes the last section but has a later time was logged while the clock was ahead.
	return e.Time <= p.until || e.Index < p.end.First && e.Time > p.end.Until
}

// At returns the plan for a time, or an error that explains why there is none.
func (c *Catalog) At(t int64) (*Plan, error) {
	if err := c.checkComplete(); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(c.Ranges(), func(r Range) bool { return r.From <= t && t <= r.To }) {
		return nil, errors.New("the time is outside the recoverable ranges")
	}
	p := &Plan{Point: t, Newest: t}
	if err := c.planShards(p, func(shard int) (ShardPlan, error) { return c.shardAt(shard, t) }); err != nil {
		return nil, err
	}
	metas := c.Listing.Of(bucket.KindMeta)
	i := metaAt(metas, t)
	if p.Meta = metas[i]; i+1 < len(metas) {
		p.NextMeta = &metas[i+1]
	}
	return p, nil
}

// metaAt returns the position of the last Meta that was made by t. The first one must have been.
func metaAt(metas Listing, t int64) (at int) {
	for i := range metas {
		if metas[i].Time <= t && metas[i].Time >= metas[at].Time {
			at = i
		}
	}
	return at
}

func (c *Catalog) shardAt(shard int, t int64) (ShardPlan, error) {
	// The closest section is the right one even if others were written with a wrong clock.
	var end Section
	for _, s := range c.sectionsOf(shard) {
		if s.Until >= t && (end.Section == nil || cmp.Or(cmp.Compare(end.Until, s.Until), compareEnds(s, end)) > 0) {
			end = s
		}
	}
	if end.Section != nil {
		runs := c.runs(shard)
		r := runs[slices.IndexFunc(runs, func(r run) bool { return r.contains(end.Last) })]
		for _, st := range slices.Backward(c.statesOf(shard)) {
			if st.usable && st.Time <= t && r.after <= st.Index && st.Index <= end.Last {
				return c.shardPlan(shard, st, end.Last, t, end), nil
			}
		}
	}
	return ShardPlan{}, fmt.Errorf("no state of shard %d leads to this time, probably because the server's clock was changed", shard)
}

// shardPlan returns the plan that continues a state up to the index last, or the time until.
func (c *Catalog) shardPlan(shard int, st *state, last uint64, until int64, end Section) ShardPlan {
	return ShardPlan{State: st.Object, Sections: c.path(shard, st.Index, last), until: until, end: end, lastSplit: max(st.lastSplit, end.LastSplit)}
}

// path returns sections with the entries after the index from, up to the index to, which must be in
// one run. Where sections overlap, it starts with the one that was written first, which has the more
// exact times.
func (c *Catalog) path(shard int, from, to uint64) (path []Section) {
	var candidates []Section
	for rest := c.sectionsOf(shard); from < to; from = path[len(path)-1].Last {
		for ; len(rest) > 0 && rest[0].First-1 <= from; rest = rest[1:] {
			candidates = append(candidates, rest[0])
		}
		candidates = slices.DeleteFunc(candidates, func(s Section) bool { return s.Last <= from })
		path = append(path, slices.MinFunc(candidates, compareEnds))
	}
	return path
}

// Latest returns the plan that restores everything in the store. It fails if the store shows that there
// were later writes than it can restore.
func (c *Catalog) Latest() (*Plan, error) {
	if err := c.checkComplete(); err != nil {
		return nil, err
	}
	metas := c.Listing.Of(bucket.KindMeta)
	p := &Plan{Point: math.MaxInt64, Meta: metas[len(metas)-1]}
	if err := c.planShards(p, c.shardLatest); err != nil {
		return nil, err
	}
	for _, sp := range p.Shards {
		p.Point, p.Newest = min(p.Point, sp.end.Until), max(p.Newest, sp.end.Until)
		if sp.State.Index > sp.end.Last {
			p.Newest = max(p.Newest, sp.State.Time)
		}
	}
	for _, o := range c.Listing.Of(bucket.KindLog) {
		later := func(sp ShardPlan) bool { return compareKeys(o.Key, sp.end.Segment.Key) > 0 }
		if err := c.unreadable[o.Key]; err != nil && slices.ContainsFunc(p.Shards, later) {
			return nil, fmt.Errorf("a recent log segment cannot be read: %w", err)
		}
	}
	return p, nil
}

func (c *Catalog) shardLatest(shard int) (ShardPlan, error) {
	runs := c.runs(shard)
	if len(runs) == 0 {
		return ShardPlan{}, fmt.Errorf("no log segment covers shard %d", shard)
	}
	r := runs[len(runs)-1]
	last := r.end.Last
	for _, o := range c.Listing.Of(bucket.KindState) {
		if o.Shard == shard {
			last = max(last, o.Index)
		}
	}
	states := c.statesOf(shard)
	for _, st := range states {
		last = max(last, st.Index)
	}
	for _, st := range slices.Backward(states) {
		if st.usable && (st.Index == last || r.contains(st.Index) && r.end.Last == last) {
			return c.shardPlan(shard, st, last, math.MaxInt64, r.end), nil
		}
	}
	return ShardPlan{}, fmt.Errorf("the log of shard %d has a gap before entry %d, and no usable state follows the gap", shard, last)
}

// checkComplete returns an error unless the store has records and a usable state of every shard.
func (c *Catalog) checkComplete() error {
	if c.Layout.Shards == 0 {
		return errors.New("no shard has a readable state")
	}
	for shard := range c.Layout.Shards {
		if !slices.ContainsFunc(c.statesOf(shard), func(st *state) bool { return st.usable }) {
			return fmt.Errorf("shard %d of %d is missing: its first upload has not finished, or objects were lost", shard, c.Layout.Shards)
		}
	}
	if len(c.Listing.Of(bucket.KindMeta)) == 0 {
		return errors.New("the metadata and records are missing")
	}
	return nil
}
