package shard

import (
	"slices"

	"github.com/strandline-db/strandline/shard/internal/rollup"
)

// byColdWindow divides a series into consecutive time ranges, each with the blocks of one cold window. Gathering them in
// order yields the same data as gathering x.
func (x *selected) byColdWindow() []*selected {
	var windows []*selected
	minT := x.sel.minT
	for _, start := range x.laterWindowStarts() {
		windows = append(windows, x.between(minT, start-1))
		minT = start
	}
	if windows == nil {
		return []*selected{x}
	}
	return append(windows, x.between(minT, x.sel.maxT))
}

// laterWindowStarts returns the sorted starts of the cold windows that have a block of the series, except for the first.
// They divide no downsampling interval, and therefore no bucket of a deduplication.
func (x *selected) laterWindowStarts() (starts []int64) {
	if len(x.blocks) < 2 {
		return nil
	}
	opts := x.sel.q.opts
	for _, p := range x.blocks {
		start := opts.windowStart(p.b.ref.MinT, opts.ColdWindow)
		if rollup.Downsamplable(start) {
			starts = append(starts, floorTo(start, rollup.IntervalLength))
		}
	}
	slices.Sort(starts)
	starts = slices.Compact(starts)
	return slices.DeleteFunc(starts[min(1, len(starts)):], func(t int64) bool { return t <= x.sel.minT || t > x.sel.maxT })
}

// between returns the series limited to a part of the selection's range. A limit that is not the selection's own must
// not divide a downsampling interval.
func (x *selected) between(minT, maxT int64) *selected {
	sel := *x.sel
	if minT > sel.minT {
		sel.minT = minT
		sel.lo = minT
	}
	if maxT < sel.maxT {
		sel.maxT = maxT
		sel.hi = maxT
	}
	limit := func(y *selected) *selected {
		blocks := slices.DeleteFunc(slices.Clone(y.blocks), func(p blockPart) bool { return p.b.ref.MaxT < sel.lo || p.b.ref.MinT > sel.hi })
		return &selected{key: y.unpackedKey(), blocks: blocks, heads: y.heads, sel: &sel}
	}
	if x.group == nil {
		return limit(x)
	}
	group := *x.group
	group.minT = sel.lo
	group.maxT = sel.hi
	group.members = nil
	for _, y := range x.group.members {
		member := limit(y)
		member.group = &group
		group.members = append(group.members, member)
	}
	return group.members[slices.Index(x.group.members, x)]
}
