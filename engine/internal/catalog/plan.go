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
type Range = bucket.Range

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
	if c.Layout.Shards == 0 {
		return nil
	}
	var common []Range
	for _, p := range c.records.periods {
		if p.of.complete {
			common = append(common, p.Range)
		}
	}
	common = Subtract(merge(common), c.records.unknown...)
	for shard := range c.Layout.Shards {
		all := []Range{{From: math.MinInt64, To: math.MaxInt64}}
		common = Subtract(common, Subtract(all, c.shardRanges(shard)...)...)
	}
	return common
}

func (c *Catalog) shardRanges(shard int) (ranges []Range) {
	states, runs := c.statesOf(shard), c.runs(shard)
	for _, p := range c.logs[shard].periods {
		from, r := int64(math.MaxInt64), runOf(runs, p.of)
		for _, st := range states {
			if st.usable && st.leadsTo(r, p) {
				if from = min(from, max(p.From, st.Time)); from == p.From {
					break
				}
			}
		}
		if from <= p.To {
			ranges = append(ranges, Range{From: from, To: p.To})
		}
	}
	return Subtract(merge(ranges), c.logs[shard].unknown...)
}

func runOf(runs []run, s Section) run {
	return runs[slices.IndexFunc(runs, func(r run) bool { return r.contains(s.Last) })]
}

// leadsTo reports whether the state, and the entries of r after it, restore the times of a period from st.Time on.
func (st *state) leadsTo(r run, p period[Section]) bool {
	// A state that is older than the entries that it contains was written while the clock was behind.
	plausible := st.Index < p.of.First || st.Time+bucket.ClockTolerance >= p.From
	return r.after <= st.Index && st.Index <= p.of.Last && plausible
}

// Subtract returns the parts of sorted, disjoint ranges that are not in one of the holes.
func Subtract(ranges []Range, holes ...Range) (rest []Range) {
	holes = merge(slices.Clone(holes))
next:
	for _, r := range ranges {
		for ; len(holes) > 0 && holes[0].From <= r.To; holes = holes[1:] {
			h := holes[0]
			if h.From > r.From {
				rest = append(rest, Range{From: r.From, To: h.From - 1})
			}
			if h.To >= r.To {
				continue next
			}
			r.From = max(r.From, h.To+1)
		}
		rest = append(rest, r)
	}
	return rest
}

// merge sorts ranges and joins those that overlap or touch. It drops empty ones.
func merge(ranges []Range) (merged []Range) {
	slices.SortFunc(ranges, func(a, b Range) int { return cmp.Compare(a.From, b.From) })
	for _, r := range slices.DeleteFunc(ranges, func(r Range) bool { return r.From > r.To }) {
		if n := len(merged); n > 0 && (r.From <= merged[n-1].To || r.From-1 == merged[n-1].To) {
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
	// Changing contains Point if changes that NextMeta does not list can precede it. Otherwise it is nil.
	Changing *Range
	// LacksRecords is set by Partial if the records are older than Point. Meta is then zero if there are none.
	LacksRecords bool
}

// ShardPlan describes how to restore one shard. The state and the first sections may be those of its
// ancestors. The caller must then follow the splits in the log, and add those of Plan.Layout that it lacks.
type ShardPlan struct {
	State Object
	// Sections continue the state without a gap. They may overlap each other and the state.
	Sections []Section

	// Lost is set by Partial if the log ends early. It is the time from which changes are missing, or 0 if that is
	// unknown. State is then zero if the shard has none.
	Lost *int64

	until     int64   // the requested time
	end       Section // proves that the plan reaches the time
	lastSplit int     // the newest that the state or end follows
}

// Includes reports whether an entry of Sections is part of the restored point. The first entry that is
// not ends the replay.
func (p *ShardPlan) Includes(e bucket.Entry) bool {
	return e.Time <= p.until || e.Index < p.end.First || p.HasWrongTime(e)
}

// HasWrongTime reports whether an entry was logged while the clock was ahead, and may follow the restored
// point. That occurs only in segments of writers that do not set bucket.Timing.
func (p *ShardPlan) HasWrongTime(e bucket.Entry) bool {
	return e.Time > p.until && e.Index >= p.end.First && e.Time > p.end.Until+bucket.ClockTolerance
}

// Last returns the index of the last entry in the plan's objects.
func (p *ShardPlan) Last() uint64 { return max(p.State.Index, p.end.Last) }

// ErrUnknownTime means that the objects for a time exist, but do not show which changes precede it.
var ErrUnknownTime = errors.New("the time is outside the recoverable ranges, because a clock was changed or the exact time of a delete is unknown")

// ErrOutside means that the objects for a time do not exist.
var ErrOutside = errors.New("the time is outside the recoverable ranges")

// At returns the plan for a time, or an error that explains why there is none.
func (c *Catalog) At(t int64) (*Plan, error) {
	if err := c.checkComplete(); err != nil {
		return nil, err
	}
	p := &Plan{Point: t}
	if err := c.planShards(p, func(shard int) (ShardPlan, error) { return c.shardAt(shard, t, isUsable) }); err != nil {
		return nil, err
	}
	p.setTimes(t)
	return p, c.planRecords(p, t)
}

func isUsable(st *state) bool   { return st.usable }
func isReadable(st *state) bool { return st.readable }

// latest is the time that selects everything in the store.
const latest = math.MaxInt64

// setTimes sets Point and Newest for the requested time t.
func (p *Plan) setTimes(t int64) {
	if p.Point = t; t != latest {
		p.Newest = t
	}
	for _, sp := range p.Shards {
		for _, s := range sp.Sections {
			if s.Spread > 0 {
				p.Newest = max(p.Newest, min(min(t, s.Until)+s.Spread, s.Segment.Time))
			}
		}
		if t != latest || sp.end.Section == nil {
			continue
		}
		if p.Newest = max(p.Newest, sp.end.Until); sp.Lost == nil {
			p.Point = min(p.Point, sp.end.Until)
		}
		if sp.State.Index > sp.end.Last {
			p.Newest = max(p.Newest, sp.State.Time)
		}
	}
	p.Point = min(p.Point, p.Newest)
}

// planRecords selects the Metas for the time t.
func (c *Catalog) planRecords(p *Plan, t int64) error {
	metas := c.Listing.Of(bucket.KindMeta)
	if t == latest {
		newest := c.Listing.NewestMetas()
		if newest == nil || slices.ContainsFunc(c.Segments, func(s *Segment) bool { return s.Header.Meta > newest[0].Seq }) {
			return errors.New("the newest metadata and records are missing")
		}
		p.Meta = newest[0]
		return nil
	}
	at, err := c.records.at(t)
	if err != nil {
		return err
	}
	if !at.of.complete {
		return ErrOutside
	}
	if p.Meta = metas[at.of.meta]; at.of.meta+1 < len(metas) && t > at.of.settled {
		p.NextMeta = &metas[at.of.meta+1]
	}
	if at.of.changing {
		p.Changing = &at.Range
	}
	return nil
}

func (c *Catalog) shardAt(shard int, t int64, accept func(*state) bool) (ShardPlan, error) {
	if t == latest {
		return c.shardLatest(shard, accept)
	}
	p, err := c.logs[shard].at(t)
	if err != nil {
		return ShardPlan{}, err
	}
	r := runOf(c.runs(shard), p.of)
	for _, st := range slices.Backward(c.statesOf(shard)) {
		if accept(st) && st.Time <= t && st.leadsTo(r, p) {
			return c.shardPlan(shard, st, p.of.Last, t, p.of), nil
		}
	}
	return ShardPlan{}, ErrOutside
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
func (c *Catalog) Latest() (*Plan, error) { return c.At(latest) }

// Chain returns the part of Latest for one shard, even if files of its state are missing.
func (c *Catalog) Chain(shard int) (ShardPlan, error) {
	if c.Layout.Shards == 0 {
		return ShardPlan{}, errNoState
	}
	return c.shardLatest(shard, isReadable)
}

func (c *Catalog) shardLatest(shard int, accept func(*state) bool) (ShardPlan, error) {
	runs := c.runs(shard)
	if len(runs) == 0 {
		return ShardPlan{}, fmt.Errorf("no log segment covers shard %d", shard)
	}
	r := runs[len(runs)-1]
	for key, err := range c.unreadable {
		if key.Kind == bucket.KindLog && compareKeys(key, r.end.Segment.Key) > 0 {
			return ShardPlan{}, fmt.Errorf("a recent log segment cannot be read: %w", err)
		}
	}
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
		if accept(st) && (st.Index == last || r.contains(st.Index) && r.end.Last == last) {
			return c.shardPlan(shard, st, last, latest, r.end), nil
		}
	}
	return ShardPlan{}, fmt.Errorf("the log of shard %d has a gap before entry %d, and no usable state follows the gap", shard, last)
}

var errNoState = errors.New("no shard has a readable state")

// checkComplete returns an error unless the store has records and a usable state of every shard.
func (c *Catalog) checkComplete() error {
	if c.Layout.Shards == 0 {
		return errNoState
	}
	for shard := range c.Layout.Shards {
		if !slices.ContainsFunc(c.statesOf(shard), isUsable) {
			return fmt.Errorf("shard %d of %d is missing: its first upload has not finished, or objects were lost", shard, c.Layout.Shards)
		}
	}
	if len(c.Listing.Of(bucket.KindMeta)) == 0 {
		return errors.New("the metadata and records are missing")
	}
	return nil
}
