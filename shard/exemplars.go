package shard

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/internal/index"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Few series have exemplars, so a search considers only those. The head lists them, and a block derives them from its
// series pages.

// Exemplars returns the matching series that have exemplars in the range, sorted by labels.
func (s *Shard) Exemplars(ctx context.Context, req *model.SelectRequest) (out []model.SeriesExemplars, err error) {
	sel := s.querier.fixForExemplars(req)
	defer func() { err = cmp.Or(err, sel.Close()) }()

	matches, err := sel.Find(ctx)
	if err != nil || matches.All == 0 {
		return nil, err
	}

	// Dividing a selection reads its series pages again, and without the cache.
	const usualMatchBytes = 1 << 10
	each := sel.eachSeries
	if matches.All <= sel.pieceBytesLimit()/usualMatchBytes {
		each = sel.eachFilled
	}

	cols := model.Columns{Context: ctx}
	r := sel.reader(&cols)
	defer sel.release(r, &cols)
	r.onlyExemplars = true

	result := budget.Meter{Read: budget.Of(ctx)}
	err = each(ctx, func(x *selected) error {
		r.plan = x.planner.plan(readKind{exemplars: true})
		if err := x.gather(r); err != nil || len(r.ex) == 0 {
			return err
		}

		r.memory.ReleaseTo(0)
		if err := result.Add(keySizeBytes(len(x.Key())) + blobsBytes(r.ex)); err != nil {
			return err
		}
		exemplars, err := decodeExemplars(r.ex)
		out = append(out, model.SeriesExemplars{Labels: x.Labels(), Exemplars: exemplars})
		return err
	})
	if err != nil {
		return nil, err
	}

	slices.SortFunc(out, func(a, b model.SeriesExemplars) int { return labels.Compare(a.Labels, b.Labels) })
	return out, result.Flush()
}

// fixForExemplars returns a selection of the series that may have exemplars.
func (q *querier) fixForExemplars(req *model.SelectRequest) *Selection {
	defer q.hold().release()

	sel := q.fixLocked(req, true)
	if req.MaxSeries == 0 { // The limit also counts the other series.
		sel.onlyExemplars = true
		sel.snapshot.withExemplars = q.head.mu.withExemplars.sorted()
	}
	return sel
}

func decodeExemplars(blobs []blob) (_ []model.Exemplar, err error) {
	exemplars := make([]model.Exemplar, len(blobs))
	for i, b := range blobs {
		if exemplars[i], err = decodeExemplar(b.data, b.t); err != nil {
			return nil, err
		}
	}
	return exemplars, nil
}

// exemplarSeries lists the series that have exemplars in the head. Changing the set requires the head's write lock, and
// reading it the read lock.
type exemplarSeries struct {
	mu struct {
		sync.Mutex          // The first reader after a change sorts the list.
		numbers    []uint32 // only appended to or replaced
		isSorted   bool     // and without duplicates
	}
}

// add must be called before a series receives an exemplar.
func (e *exemplarSeries) add(s *series) {
	if active := s.active(); active.hasExemplars() {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.numbers = append(e.mu.numbers, s.no)
	e.mu.isSorted = false
}

// set replaces the list with a sorted one.
func (e *exemplarSeries) set(numbers []uint32) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.numbers = numbers
	e.mu.isSorted = true
}

// sorted returns the numbers, which stay valid and must not be modified.
func (e *exemplarSeries) sorted() []uint32 {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.mu.isSorted {
		e.mu.numbers = index.SortSet(slices.Clone(e.mu.numbers))
		e.mu.isSorted = true
	}
	return e.mu.numbers
}

// prune removes the series whose exemplars have all been flushed.
func (e *exemplarSeries) prune(all *numbers) {
	var remaining []uint32
	for _, no := range e.sorted() {
		if s := all.seen(no); s != nil && s.hasExemplars() {
			remaining = append(remaining, no)
		}
	}
	e.set(remaining)
}

func (e *exemplarSeries) bytes() int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return int64(matchBytes * cap(e.mu.numbers))
}

func (a *store) hasExemplars() bool { return a.more != nil && len(a.more.exemplars) > 0 }

// hasExemplars reports whether any generation of the series has an exemplar.
func (s *series) hasExemplars() bool {
	for g := s.older(); g != nil; g = g.next {
		if g.hasExemplars() {
			return true
		}
	}
	active := s.active()
	return active.hasExemplars()
}
