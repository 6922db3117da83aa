package shard

import (
	"errors"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/internal/reduce"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// This file gives a windowReader the start timestamps that model.Windows.Starts requests.

// errDeltas means that a series must be read in full, because it may have deltas.
var errDeltas = errors.New("the series may have deltas")

// requestedStarts returns the start timestamps of consecutive samples if the windows request them. It fails with errDeltas.
func requestedStarts(w *model.Windows, st []int64) (reduce.Starts, error) {
	if w.Starts == model.NoStarts {
		return reduce.Starts{}, nil
	}

	starts := reduce.StartsOf(st)
	if mayBeDeltas(starts) {
		return starts, errDeltas
	}
	return starts, nil
}

// mayBeDeltas reports whether any start timestamp is recorded as that of a delta, or looks like one.
func mayBeDeltas(starts reduce.Starts) bool {
	return temporality.IsDelta(starts.Common) || slices.ContainsFunc(starts.Each, temporality.IsDelta) || changesTwice(starts.Each)
}

// changesTwice reports whether a sample has a start timestamp that neither of its neighbors has.
func changesTwice(st []int64) bool {
	for i := 1; i < len(st)-1; i++ {
		if st[i] != 0 && st[i] != st[i-1] && st[i] != st[i+1] {
			return true
		}
	}
	return false
}

// omittableStart returns the start timestamp that the newest floats probably have, if a read can omit it, and otherwise 0.
func (a *store) omittableStart(w *model.Windows) int64 {
	if start := a.tail.FirstStart(); reduce.OmitsStart(w, start) {
		return start
	}
	return 0
}

// addHead decodes the head of a sender, and adds it to the pending samples. The chunks of the sender must have been listed.
func (r *windowReader) addHead(sender int, ks keeps, gone deletes) error {
	x, c := r.senders[sender], &r.s.m.cols
	omitted := x.heads[len(x.heads)-1].omittableStart(&r.windows)
	if err := r.decodeHead(x, ks, gone, omitted); err != nil {
		return err
	}

	// Where the start timestamp changes, the previous one matters too.
	if omitted != 0 && len(c.ST) > 0 && r.windows.Starts != model.NoStarts {
		omitted = 0
		if err := r.decodeHead(x, ks, gone, 0); err != nil {
			return err
		}
	}

	starts, err := requestedStarts(&r.windows, c.ST)
	if err != nil {
		return err
	}
	if omitted != 0 && r.windows.Starts != model.NoStarts {
		starts.Common = omitted
	}

	r.pending.add(sender, math.MaxInt, c.T, c.V, starts)
	r.newest[sender] = newestStartOf(c, starts)
	return nil
}

// decodeHead sets r.s.m to the visible floats in the head of a series.
func (r *windowReader) decodeHead(x *selected, ks keeps, gone deletes, omitStart int64) error {
	m := &r.s.m
	m.reset()
	m.omitStart = omitStart
	r.s.ex = r.s.ex[:0]
	if err := x.gatherHead(r.s, ks, gone); err != nil {
		return err
	}

	m.finish()
	m.clipInPlace(x.sel.minT, x.sel.maxT)
	if len(m.hist) > 0 {
		return errNotFloats
	}
	return nil
}

// newestStartOf describes the last float that is not a stale marker.
func newestStartOf(c *model.Columns, starts reduce.Starts) newestStart {
	for i, v := range slices.Backward(c.V) {
		switch {
		case value.IsStaleNaN(v):
		case len(starts.Each) > 0:
			return newestStart{t: c.T[i], start: starts.Each[i], known: true}
		default:
			return newestStart{t: c.T[i], start: starts.Common, known: true}
		}
	}
	return newestStart{}
}

// summarizeWithStart is summarize for a read that may need start timestamps. It returns false if the samples of the
// chunk have several.
func (r *windowReader) summarizeWithStart(ref chunkRef) (bool, error) {
	if r.windows.Starts == model.NoStarts {
		return r.summarize(ref), nil
	}

	// The search is postponed until it can be useful, because short ranges decode all chunks anyway.
	if !r.search.done {
		if !r.maySummarize(ref) {
			return false, nil
		}
		if err := r.searchStarts(); err != nil {
			return false, err
		}
	}

	found := r.search.found[ref.meta]
	if found.varies {
		return false, nil
	}
	r.reducer.SetStart(found.first)
	return r.summarize(ref), nil
}

// maySummarize returns false if summarize would.
func (r *windowReader) maySummarize(ref chunkRef) bool {
	m, grid := &r.s.metas[ref.meta], int64(0)
	if file := r.parts[ref.part].b.rollups.Load(); file != nil {
		grid = file.Grid
	}
	return r.reducer.MaySummarize(m.MinT, m.MaxT, grid)
}

// searchStarts finds the start timestamps of the chunks of all senders.
func (r *windowReader) searchStarts() error {
	r.search.begin(r.s, &r.windows)
	for sender, x := range r.senders {
		for _, ref := range r.order {
			if p := &r.parts[ref.part]; p.sender == sender {
				r.search.add(p.b, int(ref.meta))
			}
		}

		r.s.plan = r.plans[sender]
		if b, err := r.search.run(r.newest[sender]); err != nil {
			if err := r.s.orOmit(b, err); err != nil {
				return x.sel.q.blocks.suspect(b, err)
			}
		}
	}
	return nil
}

// expectsProbe reports whether searchStarts will probably read the chunk at an index of r.order.
func (r *windowReader) expectsProbe(i int) bool {
	if r.windows.Starts == model.NoStarts || r.windows.Starts == model.AllStarts {
		return r.windows.Starts == model.AllStarts
	}

	newest := r.newest[r.parts[r.order[i].part].sender]
	if newest.known {
		return i == 0 && newest.start != 0 && !reduce.OmitsStart(&r.windows, newest.start)
	}
	from, _ := r.reducer.Span()
	return i == len(r.order)-1 || i == 0 && r.s.metas[r.order[i].meta].MinT > from
}
