package shard

import (
	"context"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/shard/index"
)

// look is a selection on its way: what it shows is fixed, but it has yet to take that from the
// head. Whatever changes a series meanwhile saves here first what it had. So writes wait while
// some series are taken, and never for all of them.
type look struct {
	// The head's series when it began, and some that came later: those from end on.
	byNo     numbers
	keys     packedKeys
	postings *index.Mem // nil once it has been searched
	end      uint32
	wanted   []uint32               // the numbers that the search has found, less those that are done with
	saved    map[uint32]savedSeries // by number, of those that have changed
}

// savedSeries is what a series had when a look began. The series itself may leave the head.
type savedSeries struct {
	key   packedKey
	parts []headPart
}

// looks are those under way. They come and go while the head's lock is held for reading, and
// this one, and are looked at while it is held for writing.
type looks struct {
	sync.Mutex
	all []*look
}

// lookLocked begins a look.
func (h *head) lookLocked() *look {
	l := &look{byNo: h.mu.byNo, keys: h.mu.keys.packedKeys, postings: h.mu.postings, end: h.mu.nextNo}
	h.looks.Lock()
	defer h.looks.Unlock()
	h.looks.all = append(h.looks.all, l)
	return l
}

// endLookLocked ends a look, if it has not ended.
func (h *head) endLookLocked(l *look) {
	h.looks.Lock()
	defer h.looks.Unlock()
	if i := slices.Index(h.looks.all, l); i >= 0 {
		h.looks.all = slices.Delete(h.looks.all, i, i+1)
	}
}

// saveLocked is called before anything changes what a series has.
func (h *head) saveLocked(s *series) {
	for _, l := range h.looks.all {
		if _, found := slices.BinarySearch(l.wanted, s.no); !found && l.postings == nil || s.no >= l.end {
			continue
		}
		if _, has := l.saved[s.no]; has {
			continue
		}
		if l.saved == nil {
			l.saved = map[uint32]savedSeries{}
		}
		l.saved[s.no] = savedSeries{s.key, s.appendParts(nil)}
	}
}

// partsLocked appends what a series had when the look began, and returns its key if that is anything.
func (l *look) partsLocked(dst []headPart, no uint32) ([]headPart, packedKey) {
	if saved, changed := l.saved[no]; changed {
		return append(dst, saved.parts...), saved.key
	}
	if s := l.byNo.seen(no); s != nil {
		return s.appendParts(dst), s.key
	}
	return dst, 0
}

// takenAtOnce is how many series are taken while writes wait: some tenths of a millisecond.
const takenAtOnce = 1024

// Take takes the head's part, after which writes have no more to do with the selection. Fill
// does it if nobody has, and fails if that has failed.
func (sel *Selection) Take(ctx context.Context) error {
	if sel.look != nil {
		if sel.findInHead(ctx); sel.err == nil {
			sel.taken, sel.err = sel.take(ctx, sel.found.head)
		}
		sel.endLook()
	}
	return sel.err
}

// findInHead searches the head's index, unless that is done.
func (sel *Selection) findInHead(ctx context.Context) {
	h, l := sel.q.head, sel.look
	if l == nil || l.postings == nil {
		return
	}
	sel.found.head, sel.err = sel.searchHead(ctx)
	h.mu.RLock()
	defer h.mu.RUnlock()
	l.postings, l.wanted = nil, sel.found.head
}

// searchHead returns the numbers of the matching series that existed when the selection began.
func (sel *Selection) searchHead(ctx context.Context) ([]uint32, error) {
	ids, err := index.Select(index.Cancelable(ctx, lookedAt{sel.q.head, sel.look}), sel.matchers)
	end, _ := slices.BinarySearch(ids, sel.look.end)
	return ids[:end], err
}

// take takes series by number.
func (sel *Selection) take(ctx context.Context, ids []uint32) ([]*selected, error) {
	taken := make([]*selected, 0, len(ids))
	known := 0 // series with a number, of which no two are the same
	var room [takenAtOnce]packedKey
	for some := range slices.Chunk(ids, takenAtOnce) {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		series, keys, n := sel.takeUnnamed(some, room[:0])
		s := speller{keys: sel.look.keys, left: len(keys)}
		for i, at := range keys {
			series[i].key = s.key(at)
			taken = append(taken, &series[i])
		}
		known += n
		if err := sel.tooMany(known); err != nil && !sel.hidesSeries() { // of some all may be gone
			return nil, err
		}
	}
	return taken, nil
}

// takeUnnamed takes series without their keys, and appends these to keys: to spell them takes
// longer than writes are to wait. known says how many of them have their numbers still.
func (sel *Selection) takeUnnamed(ids []uint32, keys []packedKey) (_ []selected, _ []packedKey, known int) {
	var parts []headPart
	room := make([]selected, len(ids))
	h, l := sel.q.head, sel.look
	h.mu.RLock()
	defer h.mu.RUnlock()
	for i, id := range ids {
		had := len(parts)
		if cap(parts)-had < 2 { // most series have one
			parts, had = make([]headPart, 0, len(ids)-i+1), 0
		}
		var key packedKey
		parts, key = l.partsLocked(parts, id)
		x, n := &room[len(keys)], had
		for _, p := range parts[had:] {
			if lo, hi := sel.keeps.span(p.to, sel.lo, sel.hi); p.maxT >= lo && p.minT <= hi {
				minT, maxT := sel.keeps.span(p.to, sel.minT, sel.maxT)
				x.wanted = x.wanted || p.maxT >= minT && p.minT <= maxT
				parts[n] = p
				n++
			}
		}
		if parts = parts[:n]; n == had {
			continue
		}
		if l.byNo.get(id) != nil {
			known++
		}
		if sel.samples || sel.hidesSeries() {
			x.heads = parts[had:n:n]
		} else {
			parts = parts[:had]
		}
		x.sel = sel
		keys = append(keys, key)
	}
	if sel.pieces == nil { // a piece may be taken again
		l.wanted = l.wanted[len(ids):]
	}
	return room, keys, known
}

func (sel *Selection) endLook() {
	if sel.look == nil {
		return
	}
	h := sel.q.head
	h.mu.RLock()
	defer h.mu.RUnlock()
	h.endLookLocked(sel.look)
	sel.look = nil
}

// lookedAt is the head's index as a look reads it: the lock is held for each list, and not while
// matchers try the values of a label. Lists are only appended to while a look searches them.
type lookedAt struct {
	h *head
	l *look
}

// lockedFor calls fn with the index while the head's lock is held.
func lockedFor[T any](x lookedAt, fn func(*index.Mem) (T, error)) (T, error) {
	x.h.mu.RLock()
	defer x.h.mu.RUnlock()
	return fn(x.l.postings)
}

// Names implements index.Source.
func (x lookedAt) Names() ([]string, error) { return lockedFor(x, (*index.Mem).Names) }

// All implements index.Source.
func (x lookedAt) All() ([]uint32, error) { return lockedFor(x, (*index.Mem).All) }

// Postings implements index.Source.
func (x lookedAt) Postings(name, value string) ([]uint32, error) {
	return lockedFor(x, func(m *index.Mem) ([]uint32, error) { return m.Postings(name, value) })
}

// Has implements index.Source.
func (x lookedAt) Has(name string) ([]uint32, error) {
	return lockedFor(x, func(m *index.Mem) ([]uint32, error) { return m.Has(name) })
}

// Values implements index.Source.
func (x lookedAt) Values(name, prefix string, keep func(string) bool, emit func(string, []uint32) error) error {
	values, err := lockedFor(x, func(m *index.Mem) ([]string, error) {
		var out []string
		err := m.Values(name, prefix, nil, func(v string, _ []uint32) error { out = append(out, v); return nil })
		return out, err
	})
	if err != nil {
		return err
	}
	if keep != nil {
		values = slices.DeleteFunc(values, func(v string) bool { return !keep(v) })
	}
	for some := range slices.Chunk(values, takenAtOnce) {
		lists, err := lockedFor(x, func(m *index.Mem) ([][]uint32, error) {
			lists := make([][]uint32, len(some))
			for i, v := range some {
				lists[i], _ = m.Postings(name, v) // an index in memory has no errors
			}
			return lists, nil
		})
		if err != nil {
			return err
		}
		for i, ids := range lists {
			if err := emit(some[i], ids); err != nil {
				return err
			}
		}
	}
	return nil
}

// ValueNames implements index.Source.
func (x lookedAt) ValueNames(name string, fn func(string)) error {
	return x.Values(name, "", nil, func(v string, _ []uint32) error { fn(v); return nil })
}
