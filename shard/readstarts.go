package shard

import (
	"errors"
	"slices"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// Chunk statistics and rollups have no start timestamps. A windowReader therefore checks the samples
// that it decodes, and some of the chunks that it summarizes, for those that model.Windows.Starts requests.

// errNeedsStarts means that a series must be read in full, with its start timestamps.
var errNeedsStarts = errors.New("the query needs the start timestamps of the series")

// canCheckStarts reports whether the start timestamps of a series can be checked without gather and,
// if all of them are needed, without an extra request to the object store.
func (x *selected) canCheckStarts(starts model.Starts) bool {
	tiered := func(p blockPart) bool { return p.b.r.Tiered() }
	return starts != model.AllStarts || !x.needsGather() && !slices.ContainsFunc(x.blocks, tiered)
}

// checkStarts returns errNeedsStarts if the query needs the start timestamps of consecutive samples.
func (r *windowReader) checkStarts(c *model.Columns) error {
	if r.starts == model.NoStarts || len(c.ST) == 0 {
		return nil
	}
	needed := false
	switch {
	case r.starts != model.ChangingStarts:
		needed = slices.ContainsFunc(c.ST, func(st int64) bool { return st != 0 })
	case len(c.ST) > 2:
		needed = suggestDeltas(c.ST)
	default: // too few to compare, but a cumulative counter starts before its first sample
		latest := max(temporality.Start(c.ST[0]), temporality.Start(c.ST[len(c.ST)-1]))
		needed = suggestDeltas(c.ST) || latest != 0 && latest >= r.firstTimestamp(c)
	}
	if needed {
		return errNeedsStarts
	}
	return nil
}

// mayNeedStarts reports whether checkStarts can fail for samples, whatever precedes them.
func mayNeedStarts(c *model.Columns, starts model.Starts) bool {
	if starts == model.NoStarts || len(c.ST) == 0 {
		return false
	}
	return starts != model.ChangingStarts || len(c.ST) <= 2 || suggestDeltas(c.ST)
}

// suggestDeltas reports whether start timestamps are those of deltas, or may be.
func suggestDeltas(st []int64) bool {
	return slices.ContainsFunc(st, temporality.IsDelta) || changesTwice(st)
}

// changesTwice reports whether two consecutive values each differ from the one before.
func changesTwice(st []int64) bool {
	for i := 2; i < len(st); i++ {
		if st[i] != st[i-1] && st[i-1] != st[i-2] {
			return true
		}
	}
	return false
}

// firstTimestamp returns the earliest timestamp of c, of the listed chunks and of the preceding read.
func (r *windowReader) firstTimestamp(c *model.Columns) int64 {
	first := min(c.T[0], r.preceding)
	for _, ref := range r.order {
		first = min(first, r.s.metas[ref.meta].MinT)
	}
	return first
}

// checksSummarized reports whether the chunk at an index of r.order is checked even if it is summarized.
// That is every chunk if the metric is expected to have deltas. Otherwise, it is the first and the last one, unless that
// would cost a request to the object store.
func (r *windowReader) checksSummarized(i int) bool {
	if r.starts != model.ChangingStarts {
		return r.starts != model.NoStarts
	}
	return (i == 0 || i == len(r.order)-1) && !r.parts[r.order[i].part].b.r.Tiered()
}

// checkChunk is checkStarts for a chunk, which it decodes only if it has start timestamps.
func (r *windowReader) checkChunk(ref chunkRef) error {
	p, m := &r.parts[ref.part], &r.s.metas[ref.meta]
	r.s.plan = r.plans[p.sender]
	data, err := r.s.chunk(p.b, m)
	if err == nil && !chunk.HasStarts(data) {
		return nil
	}
	c, err := r.decode(p, m)
	if err != nil {
		return r.senders[p.sender].sel.q.blocks.suspect(p.b, err)
	}
	return r.checkStarts(c)
}

// checkEarly returns errNeedsStarts if the header of a listed chunk shows that the series must be read
// in full. That avoids decoding the head twice.
func (r *windowReader) checkEarly() error {
	if r.starts < model.ExpectedStarts || len(r.order) == 0 {
		return nil
	}
	b, m := r.parts[r.order[0].part].b, &r.s.metas[r.order[0].meta]
	if b.r.Tiered() {
		return nil
	}
	if data, err := r.s.chunk(b, m); err == nil && chunk.HasStarts(data) { // reading the chunk reports an error
		return errNeedsStarts
	}
	return nil
}
