package reduce

import (
	"math"

	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
)

// edges is an evenly spaced sequence of window starts or window ends.
type edges struct{ first, last, step int64 }

// from returns the first edge at or after t, or math.MaxInt64 if there is none.
func (e edges) from(t int64) int64 {
	switch {
	case t <= e.first:
		return e.first
	case t > e.last:
		return math.MaxInt64
	}
	return e.first + (t-e.first+e.step-1)/e.step*e.step
}

// after is from for a t that is later than the edge at. It usually avoids the division.
func (e edges) after(at, t int64) int64 {
	if next := at + e.step; t <= next && next <= e.last {
		return next
	}
	return e.from(t)
}

// beforeLine returns the distance from each edge to the next line of a grid, or -1 if it varies.
func (e edges) beforeLine(grid int64) int64 {
	if e.first != e.last && e.step%grid != 0 {
		return -1
	}
	return rollup.Line(e.first, grid) - e.first
}

// Supports reports whether a Reducer implements the need of w, and can compute with its times.
func Supports(w *model.Windows) bool {
	const limit = 1 << 60
	return w.Count > 0 && w.Need >= model.NeedEnds && w.Need <= model.NeedAll &&
		w.Need != model.NeedLeast && w.Need != model.NeedMost &&
		-limit < w.First && w.First < limit && w.Width > 0 && w.Width < 4*limit &&
		w.Step >= 0 && w.Step < limit/int64(w.Count)
}

// Span returns the first and last millisecond of all windows.
func (r *Reducer) Span() (minT, maxT int64) { return r.starts.first + 1, r.ends.last }

// Touches reports whether any window overlaps a time range.
func (r *Reducer) Touches(minT, maxT int64) bool {
	return minT <= r.ends.last && r.ends.from(minT)-r.windows.Width < maxT
}

// divided reports whether a window starts or ends between two timestamps.
func (r *Reducer) divided(minT, maxT int64) bool {
	return r.ends.from(minT) < maxT || r.need != model.NeedLast && r.starts.from(minT) < maxT
}

// MaySummarize reports whether AddStats, or a rollup on a grid, can accept a chunk. A grid of 0 means that there is no rollup.
func (r *Reducer) MaySummarize(minT, maxT, grid int64) bool {
	return r.need != model.NeedAll && (grid != 0 && r.Aligned(minT, maxT, grid) || !r.divided(minT, maxT))
}

// Aligned reports whether a rollup on this grid resolves all window edges between two timestamps.
func (r *Reducer) Aligned(minT, maxT, grid int64) bool {
	if r.grid != grid {
		before := r.starts.beforeLine(grid)
		r.grid, r.endsAligned = grid, r.ends.beforeLine(grid) == 0
		r.startsAligned = 0 <= before && before <= rollup.Tail || before == rollup.Recent
	}
	return r.need != model.NeedAll && (r.endsAligned || r.ends.from(minT) >= maxT) &&
		(r.startsAligned || r.need == model.NeedLast || r.starts.from(minT) >= maxT)
}

// Cell returns the end of the cell that contains t, and whether the cell is in any window. Calls must
// be in time order.
func (r *Reducer) Cell(t int64) (end int64, inside bool) {
	if t > r.nextEnd {
		r.nextEnd = r.ends.after(r.nextEnd, t)
	}
	if r.need == model.NeedLast {
		return r.nextEnd, r.nextEnd != math.MaxInt64
	}
	if t > r.nextStart {
		r.nextStart = r.starts.after(r.nextStart, t)
	}
	return min(r.nextStart, r.nextEnd), r.nextEnd != math.MaxInt64 && r.nextEnd-r.windows.Width < t
}
