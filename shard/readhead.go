package shard

import (
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/reduce"
	"github.com/strandline-db/strandline/shard/internal/samplebuf"
	"github.com/strandline-db/strandline/shard/model"
)

// Rules and dashboards mostly read the newest samples of series that arrive in order. This file reads those
// without a merger.

// plainHead returns the head's samples if they are floats in time order, in one generation, and all visible.
// Otherwise it returns nil.
func (x *selected) plainHead() *headPart {
	if len(x.heads) != 1 || x.needsGather() {
		return nil
	}
	p, sel := &x.heads[0], x.sel
	if p.outOfOrder != nil || p.tail.Len() == 0 || p.hasHistograms() || p.more != nil && len(p.more.intervals) > 0 {
		return nil
	}
	if (sel.keeps != nil || sel.hidesSeries()) && x.hides(p.to, p.minT, p.maxT) {
		return nil
	}
	return p
}

// hides reports whether deletes or retention remove samples in a time range from a source whose last log index is to.
func (x *selected) hides(to uint64, minT, maxT int64) bool {
	keeps, deletes := x.visibility()
	return keeps.touch(to, minT, maxT) || deletes.overlap(to, minT, maxT)
}

// readPlainHead is ReadWindows for a series that has only the result of plainHead. reduce.Supports(w) must be true.
func (x *selected) readPlainHead(dst *model.Columns, w *model.Windows, p *headPart) error {
	minT := max(x.sel.minT, w.First-w.Width+1)
	maxT := min(x.sel.maxT, w.First+int64(w.Count-1)*w.Step)
	if w.Need == model.NeedLast && !w.Counted {
		if p.hasLast && minT <= p.maxT && p.maxT <= min(maxT, w.First) {
			dst.T = append(dst.T, p.maxT)
			dst.V = append(dst.V, p.last)
			return nil
		}
		if first := p.tail.First(); first <= min(maxT, w.First) {
			minT = max(minT, first)
		}
	}
	p.tail.Prefetch()

	var d *chunk.Decoder
	if !p.readsOnlyTail(minT) {
		s := x.sel.reader(dst)
		defer x.sel.release(s, dst)
		d = &s.dec
	}
	_, err := p.readPlain(d, dst, w, minT, maxT)
	return err
}

// readsOnlyTail reports whether no chunk has samples from minT on.
func (a *store) readsOnlyTail(minT int64) bool {
	return len(a.chunks) == 0 || a.tail.Len() > 0 && a.tail.First() <= minT
}

// readPlain fills empty columns with what the windows need of the samples from minT to maxT. The store must
// be a result of plainHead. d may be nil if readsOnlyTail is true. If dst.ST remains empty, omitted is the start
// timestamp of the samples.
func (a *store) readPlain(d *chunk.Decoder, dst *model.Columns, w *model.Windows, minT, maxT int64) (omitted int64, _ error) {
	omitted = a.omittableStart(w)
	skipped, err := a.readInOrder(d, dst, minT, maxT, skippable(w), omitted)
	if w.Starts == model.NoStarts {
		dst.ST = dst.ST[:0]
	}
	clipColumns(dst, minT, maxT)

	// Where the start timestamp changes, the previous one matters too, and deltas require all samples.
	if len(dst.ST) > 0 && err == nil {
		lacksStarts := omitted != 0 && slices.ContainsFunc(dst.ST, func(st int64) bool { return st != 0 })
		if lacksStarts || skipped > 0 && mayBeDeltas(reduce.StartsOf(dst.ST)) {
			dst.Reset()
			skipped, err = a.readInOrder(d, dst, minT, maxT, samplebuf.Any, 0)
			clipColumns(dst, minT, maxT)
		} else if omitted != 0 {
			dst.ST = dst.ST[:0]
		}
	}

	if err != nil {
		dst.Reset()
		return 0, err
	}
	if skipped > 0 {
		addSkipped(dst, skipped)
	}
	return omitted, nil
}

// skippable returns the shape of the chunks of which the windows need only the number of samples.
func skippable(w *model.Windows) samplebuf.Shape {
	switch {
	case w.Count > 1:
		return samplebuf.Any
	case w.Need == model.NeedCounter:
		return samplebuf.Rising
	case w.Need == model.NeedEnds:
		return samplebuf.Numbers
	}
	return samplebuf.Any
}

// addSkipped adds the samples of skipped chunks to an entry. There is only one window, so any entry will do
// unless it is a stale marker.
func addSkipped(c *model.Columns, skipped int) {
	c.N = slices.Grow(c.N, len(c.T))[:len(c.T)]
	for i := range c.N {
		c.N[i] = 1
	}
	c.N[slices.IndexFunc(c.V, func(v float64) bool { return !math.IsNaN(v) })] += int32(skipped)
	c.Summarized += int64(skipped)
}

// clipColumns removes the floats outside a time range, and keeps the capacity.
func clipColumns(c *model.Columns, minT, maxT int64) {
	lo, hi := 0, len(c.T)
	for hi > 0 && c.T[hi-1] > maxT {
		hi--
	}
	for lo < hi && c.T[lo] < minT {
		lo++
	}
	c.T, c.V = c.T[:hi], c.V[:hi]
	c.ST = c.ST[:min(hi, len(c.ST))]
	if lo == 0 {
		return
	}
	c.T = c.T[:copy(c.T, c.T[lo:])]
	c.V = c.V[:copy(c.V, c.V[lo:])]
	if len(c.ST) > 0 {
		c.ST = c.ST[:copy(c.ST, c.ST[lo:])]
	}
}
