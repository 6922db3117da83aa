package shard

import (
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/reduce"
	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
)

// splitDownsampled reports whether the senders need gather only for a time range at their start, as
// downsampled series do. If so, it assigns that range to r.intervals and limits r.senders to the rest.
func (r *windowReader) splitDownsampled() bool {
	senders, end := r.senders, int64(math.MinInt64)
	for _, x := range senders {
		if x.sel != senders[0].sel { // in different shards
			return false
		}
		if x.group != nil {
			end = max(end, downsampledTo(x.group.dedups))
		}
		if x.group != nil && len(x.group.members) > 1 {
			end = max(end, rollup.Line(dedupedTo(x.group.dedups), rollup.IntervalLength))
		}
	}
	if r.dst.Fill == model.FillNone || !rollup.Downsamplable(end) {
		return false
	}
	sel := *senders[0].sel
	sel.minT = max(sel.minT, end)
	r.intervals.senders, r.intervals.end, r.senders = senders, end, nil
	for _, x := range senders {
		blocks := slices.DeleteFunc(slices.Clone(x.blocks), func(p blockPart) bool { return p.b.ref.MaxT < end })
		r.senders = append(r.senders, &selected{key: x.unpackedKey(), blocks: blocks, heads: x.heads, sel: &sel, planner: x.planner})
	}
	return true
}

// intervalReader passes the downsampled time range of a series to the reducer of a windowReader. It
// estimates dropped samples only in the intervals that a window edge divides.
type intervalReader struct {
	senders []*selected // nil if there is no such range
	end     int64

	gathered []merger // by sender
	parts    []*model.Columns
	merged   model.Columns
	series   rollup.Series
}

// readDownsampled reads one cold window at a time, so that memory does not grow with the range.
func (r *windowReader) readDownsampled() error {
	ir := &r.intervals
	if ir.senders == nil {
		return nil
	}
	if from, _ := r.widen(r.reducer.Span()); from >= ir.end { // the chunks that follow may start earlier
		return nil
	}
	sel, span := ir.senders[0].sel, wholeIntervals(r.reducer.Span())
	s := sel.reader(r.dst) // r.s holds the chunk lists of the remaining range
	defer sel.release(s, r.dst)
	s.plan = r.s.plan
	r.s.group.spreader.SetFill(r.dst.Fill, ir.senders[0].Key())
	for len(ir.gathered) < len(ir.senders) {
		ir.gathered, ir.parts = append(ir.gathered, merger{}), append(ir.parts, &model.Columns{})
	}
	end := min(ir.end-1, sel.hi, span.MaxT)
	for from := ir.firstSample(max(sel.lo, span.MinT)); from <= end; {
		_, to := sel.q.opts.windowOf(from, sel.q.opts.ColdWindow)
		to = min(to, end)
		for i, x := range ir.senders {
			if err := x.gatherBetween(s, from, to); err != nil {
				return err
			}
			if len(s.m.hist) > 0 {
				return errNotFloats
			}
			if _, err := requestedStarts(&r.windows, s.m.cols.ST); err != nil {
				return err
			}
			s.m, ir.gathered[i] = ir.gathered[i], s.m
		}
		if err := r.addGathered(slices.Clone(ir.gathered[:len(ir.senders)])); err != nil {
			return err
		}
		from = ir.firstSample(to + 1)
	}
	ir.senders[0].date(r.dst.Estimates)
	return nil
}

// firstSample returns a lower bound for the start of the first interval with samples from t on, or
// math.MaxInt64 if there is none.
func (ir *intervalReader) firstSample(t int64) int64 {
	first := int64(math.MaxInt64)
	add := func(minT, maxT int64) {
		if maxT >= t {
			first = min(first, max(t, wholeIntervals(minT, minT).MinT))
		}
	}
	for _, x := range ir.senders {
		for _, p := range x.blocks {
			add(p.b.ref.MinT, p.b.ref.MaxT)
		}
		for i := range x.heads {
			add(x.heads[i].minT, x.heads[i].maxT)
		}
	}
	return first
}

// gatherBetween is gatherDeduped for a part of the selection's range.
func (x *selected) gatherBetween(r *seriesReader, minT, maxT int64) error {
	g := *x.sel.newGroup([]*selected{x})
	if x.group != nil {
		g = *x.group
	}
	members := g.members
	g.minT, g.maxT, g.members = minT, maxT, nil
	for _, y := range members {
		blocks := slices.DeleteFunc(slices.Clone(y.blocks), func(p blockPart) bool { return p.b.ref.MaxT < minT || p.b.ref.MinT > maxT })
		g.members = append(g.members, &selected{key: y.unpackedKey(), blocks: blocks, heads: y.heads, sel: y.sel, group: &g})
	}
	return g.members[slices.Index(members, x)].gatherDeduped(r)
}

// addGathered adds the raw samples and intervals of the senders in time order, and consumes them.
func (r *windowReader) addGathered(senders []merger) error {
	for {
		start := int64(math.MaxInt64)
		for i := range senders {
			if ivs := senders[i].intervals; len(ivs) > 0 {
				start = min(start, ivs[0].Start())
			}
		}
		if err := r.addUpTo(senders, start); err != nil || start == math.MaxInt64 {
			return err
		}
		if err := r.addUpTo(senders, start+rollup.IntervalLength); err != nil {
			return err
		}
		if err := r.s.memory.GrowTo(floatBytes * len(r.dst.T)); err != nil {
			return err
		}
	}
}

// addUpTo adds and removes the data before end, which is either one interval or only raw samples.
func (r *windowReader) addUpTo(senders []merger, end int64) error {
	ir, active := &r.intervals, 0
	var last *rollup.Interval
	for i := range senders {
		m := &senders[i]
		if len(m.cols.T) > 0 && m.cols.T[0] < end {
			active += 2
		}
		if len(m.intervals) > 0 && m.intervals[0].T[0] < end {
			active, last = active+1, &m.intervals[0]
		}
	}
	if active == 0 {
		return nil
	}
	done := active == 1 && r.addInterval(last)
	for i := range senders {
		m, part := &senders[i], ir.parts[i]
		part.Reset()
		raw := floatsBetween(&m.cols, math.MinInt64, end)
		if len(m.intervals) == 0 || m.intervals[0].T[0] >= end {
			appendFloats(part, &raw)
		} else if !done {
			r.s.group.spreader.Append(part, &m.intervals[0], &raw)
		}
		m.cols, m.intervals = floatsBetween(&m.cols, end, math.MaxInt64), m.intervals.within(end, math.MaxInt64)
	}
	if done {
		return nil
	}
	return r.addParts(ir.parts[:len(senders)])
}

// addParts merges the real and estimated samples of the senders and adds them.
func (r *windowReader) addParts(parts []*model.Columns) error {
	c := parts[0]
	if len(parts) > 1 {
		c = &r.intervals.merged
		c.Reset()
		n := r.pending.chooser.Merge(c, parts)
		r.pending.outcome.Dropped += n.Dropped
		r.pending.outcome.Switches += n.Switches
	}
	c.Fill = r.dst.Fill
	c.ApplyFill(0, c.Estimates)
	for _, e := range c.Estimates {
		r.noteEstimate(e)
	}
	sel := r.intervals.senders[0].sel
	visible := floatsBetween(c, sel.minT, min(sel.maxT, math.MaxInt64-1)+1)
	return r.reducer.AddWithStarts(visible.T, visible.V, reduce.StartsOf(visible.ST), nil)
}

// addInterval adds an interval from its real samples, and returns false if they are not enough.
func (r *windowReader) addInterval(iv *rollup.Interval) bool {
	sel, first, last := r.intervals.senders[0].sel, iv.T[0], iv.T[len(iv.T)-1]
	if !r.reducer.Touches(first, last) {
		return true
	}
	from, to := r.reducer.Span()
	if first < sel.minT && sel.minT > from || last > sel.maxT && sel.maxT < to || !r.reducer.Aligned(first, last, rollup.IntervalLength) {
		return false
	}
	stats := chunk.StatsOf(iv.V)
	stats.Count, stats.Resets = 0, 1 // a gauge may have dropped its decreases
	gauge, irregular := iv.Flags&rollup.Gauge != 0, iv.Irregular()
	for i, n := range iv.N {
		stats.Count += int(n)
		if n > 1 {
			r.noteEstimate(model.Estimate{MinT: iv.T[i] + 1, MaxT: iv.T[i+1] - 1, Last: iv.V[i], Gauge: gauge, Irregular: irregular})
		}
	}
	r.reducer.SetStart(iv.ST)
	return r.reducer.AddSeries(iv.Series(&r.intervals.series), 0, len(iv.T), &stats)
}

// noteEstimate records an estimate if it is in a window. A replaced one affects others, so it counts
// anywhere in the selection. To save memory, earlier ones that cause no other warnings are removed.
func (r *windowReader) noteEstimate(e model.Estimate) {
	if sel := r.intervals.senders[0].sel; r.reducer.Touches(e.MinT, e.MaxT) || e.Replaced() && e.MaxT >= sel.minT && e.MinT <= sel.maxT {
		redundant := func(old model.Estimate) bool {
			return (e.Gauge || !old.Gauge) && (e.Irregular || !old.Irregular) && (e.Replaced() || !old.Replaced())
		}
		r.dst.Estimates = append(slices.DeleteFunc(r.dst.Estimates, redundant), e)
	}
}
