package shard

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard/internal/index"
	"github.com/strandline-db/strandline/shard/internal/serieskeys"
	"github.com/strandline-db/strandline/shard/model"
)

// headSnapshot is the state of the head at one instant, from which a selection has yet to copy its
// series. A write saves the old state of a series here before it changes it. Writes therefore wait
// only while a batch of series is copied, or while all matches are saved because of a flush.
type headSnapshot struct {
	// The head's series at that instant. Those numbered from end were added later.
	byNo     numbers
	keys     serieskeys.Packed
	postings *serieskeys.Table // nil once it has been searched
	version  uint64            // of postings, which does not change until it has been searched
	ended    uint64            // see head
	end      uint32
	span     model.TimeRange        // of their samples
	wanted   []uint32               // numbers of the matching series that have not been copied yet
	saved    map[uint32]savedSeries // series that have changed, by number
	flushed  []flushedGenerations   // oldest first; nil once the index has been searched
	// withExemplars are the sorted numbers of the series that may have exemplars. It is set only for Selection.onlyExemplars.
	withExemplars []uint32
	// limit, if set, restricts saved to what the read is charged for. A further change of a wanted
	// series sets overflowed, after which the snapshot is invalid.
	limit      *SnapshotLimit
	overflowed bool
}

// savedSeries is the state of a series when a snapshot was taken. The series may since have been evicted.
type savedSeries struct {
	key   serieskeys.Ref
	parts []headPart
}

// headSnapshots are the open snapshots. Adding or removing one requires this mutex and the head's read
// lock. Reading the list requires only the head's write lock.
type headSnapshots struct {
	sync.Mutex
	all []*headSnapshot
}

// snapshotLocked opens a snapshot.
func (h *head) snapshotLocked() *headSnapshot {
	l := &headSnapshot{byNo: h.mu.byNo, keys: h.mu.keys.Packed, postings: h.mu.keys, version: h.mu.keys.Version(),
		ended: h.mu.ended, end: h.mu.nextNo, span: h.spanLocked()}
	h.snapshots.Lock()
	defer h.snapshots.Unlock()
	h.snapshots.all = append(h.snapshots.all, l)
	return l
}

// endSnapshotLocked closes a snapshot. It is idempotent.
func (h *head) endSnapshotLocked(l *headSnapshot) {
	h.snapshots.Lock()
	defer h.snapshots.Unlock()
	if i := slices.Index(h.snapshots.all, l); i >= 0 {
		h.snapshots.all = slices.Delete(h.snapshots.all, i, i+1)
	}
}

// saveLocked must be called before a series is changed.
func (h *head) saveLocked(s *series) {
	for _, l := range h.snapshots.all {
		if _, wanted := slices.BinarySearch(l.wanted, s.no); wanted || l.postings != nil {
			l.saveLocked(s.no)
		}
	}
}

// unchanged reports whether a series is part of the snapshot, and has not been saved.
func (l *headSnapshot) unchanged(no uint32) bool {
	_, saved := l.saved[no]
	return no < l.end && !saved
}

// saveLocked saves the state of a series, if that is still necessary.
func (l *headSnapshot) saveLocked(no uint32) {
	if !l.unchanged(no) {
		return
	}
	if l.limit != nil && l.limit.left.Add(-1) < 0 {
		l.overflowed = true
		return
	}
	if l.saved == nil {
		l.saved = map[uint32]savedSeries{}
	}
	parts, key := l.partsLocked(nil, no)
	l.saved[no] = savedSeries{key, parts}
}

// partsLocked appends the generations that a series had in the snapshot. It returns the key, or 0 if
// there was no such series.
func (l *headSnapshot) partsLocked(dst []headPart, no uint32) ([]headPart, serieskeys.Ref) {
	if saved, changed := l.saved[no]; changed {
		return append(dst, saved.parts...), saved.key
	}
	s := l.byNo.seen(no)
	if s == nil {
		return dst, 0
	}
	for _, flushed := range l.flushed {
		for _, g := range flushed.of(no) {
			dst = append(dst, g.part())
		}
	}
	return s.appendParts(dst), s.key
}

// headSpan is a headPart without its samples.
type headSpan struct {
	minT, maxT int64
	to         uint64
	deleted    bool
}

func (p *headPart) span() headSpan { return headSpan{p.minT, p.maxT, p.to, p.deleted} }

func (g *generation) span() headSpan { return headSpan{g.minT, g.maxT, g.to, g.deleted} }

// spansLocked is partsLocked for a caller that needs no samples. It copies a fraction of the memory.
func (l *headSnapshot) spansLocked(dst []headSpan, no uint32) ([]headSpan, serieskeys.Ref) {
	if saved, changed := l.saved[no]; changed {
		for i := range saved.parts {
			dst = append(dst, saved.parts[i].span())
		}
		return dst, saved.key
	}
	s := l.byNo.seen(no)
	if s == nil {
		return dst, 0
	}

	for _, flushed := range l.flushed {
		for _, g := range flushed.of(no) {
			dst = append(dst, g.span())
		}
	}
	for g := s.older(); g != nil; g = g.next {
		dst = append(dst, g.span())
	}
	if s.hasActive() {
		minT, maxT := s.activeRange()
		dst = append(dst, headSpan{minT: minT, maxT: maxT, to: math.MaxUint64})
	}
	return dst, s.key
}

// takeBatch is the number of series that are copied while writes wait. That takes less than 1 ms.
const takeBatch = 1024

// chargeSnapshot charges for the series that writes may save while a divided selection is open. A write
// cannot wait for the budget, so they are charged in advance.
func (sel *Selection) chargeSnapshot() error {
	series := len(sel.found.head)
	if limit := sel.snapshotLimit; limit != nil && limit.perShard < series {
		series = limit.perShard
		sel.q.head.mu.RLock()
		sel.snapshot.limit = limit
		limit.left.Add(int64(max(0, series-len(sel.snapshot.saved))))
		sel.q.head.mu.RUnlock()
	}
	return sel.memory.Add(savedBytes * series)
}

// SnapshotLimit is the memory for the series that change while the selections of one request are read in pieces.
// The shards share it, because a flush changes all series of one shard at once.
type SnapshotLimit struct {
	perShard int          // number of series that each selection is charged for
	left     atomic.Int64 // number of series that are charged for and have not been saved
}

// NewSnapshotLimit returns a limit of so many bytes per shard.
func NewSnapshotLimit(bytes int64) *SnapshotLimit {
	return &SnapshotLimit{perShard: int(min(max(1, bytes/int64(savedBytes)), math.MaxInt32))}
}

// LimitSnapshot makes Piece fail for lack of memory once a limit is exceeded. It must be called before Divide.
func (sel *Selection) LimitSnapshot(limit *SnapshotLimit) { sel.snapshotLimit = limit }

// checkSnapshot fails if the series that were copied so far may be newer than the snapshot.
func (sel *Selection) checkSnapshot() error {
	sel.q.head.mu.RLock()
	overflowed := sel.snapshot != nil && sel.snapshot.overflowed
	sel.q.head.mu.RUnlock()
	if !overflowed {
		return nil
	}
	return cmp.Or(sel.memory.Read.Check(math.MaxInt64), errSnapshotOverflow)
}

// errSnapshotOverflow is the error of checkSnapshot for a read without a budget.
var errSnapshotOverflow = fmt.Errorf("%w: too many of the selected series were written to during the read", model.ErrLimit)

// Take copies the matching series from the head, after which the selection adds no work to writes.
// Fill calls it if necessary, and returns its error.
func (sel *Selection) Take(ctx context.Context) error {
	if sel.snapshot != nil {
		if sel.findInHead(ctx); sel.err == nil && len(sel.found.head) > 0 {
			sel.taken, sel.err = sel.take(ctx, sel.found.head)
		}
		sel.EndSnapshot()
	}
	return sel.err
}

// findInHead searches the head's index. It is idempotent.
func (sel *Selection) findInHead(ctx context.Context) {
	if sel.snapshot == nil || sel.snapshot.postings == nil {
		return
	}
	sel.found.head, sel.err = sel.searchHead(ctx)
	sel.narrowSnapshot()
}

// narrowSnapshot limits the snapshot to the series that were found in the head.
func (sel *Selection) narrowSnapshot() {
	sel.q.head.mu.RLock()
	defer sel.q.head.mu.RUnlock()
	sel.snapshot.postings = nil
	sel.snapshot.wanted = sel.found.head
	if sel.err == nil { // A failed selection copies no series.
		for _, flushed := range sel.snapshot.flushed {
			sel.snapshot.saveWantedLocked(flushed)
		}
	}
	sel.snapshot.flushed = nil
}

// searchHead is like matchHead, but charges the selection for the result.
func (sel *Selection) searchHead(ctx context.Context) ([]uint32, error) {
	sel.chargeTo(ctx)
	ids, err := sel.matchHead(ctx)
	if err != nil {
		return nil, err
	}
	return ids, sel.memory.Add(matchBytes * cap(ids))
}

// overlapsHead reports whether the snapshot may have samples in the selection's range.
func (sel *Selection) overlapsHead() bool {
	return sel.snapshot.span.MaxT >= sel.lo && sel.snapshot.span.MinT <= sel.hi
}

// matchHead returns the numbers of the matching series that existed when the selection began.
func (sel *Selection) matchHead(ctx context.Context) (ids []uint32, err error) {
	if !sel.overlapsHead() {
		return nil, nil
	}

	if sel.onlyExemplars {
		ids, err = index.SelectAmong(sel.headIndex(ctx), sel.matchers, sel.snapshot.withExemplars)
	} else {
		ids, err = index.Select(sel.headIndex(ctx), sel.matchers)
	}
	end, _ := slices.BinarySearch(ids, sel.snapshot.end)
	return ids[:end], err
}

// take copies series by number.
func (sel *Selection) take(ctx context.Context, ids []uint32) ([]*selected, error) {
	taken := make([]*selected, 0, len(ids))
	numbered := 0 // series that still have a number, and are therefore distinct
	batch := takeBatch
	if sel.recycles() {
		batch = pooledBatch
	}
	for some := range slices.Chunk(ids, batch) {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		series, n := sel.copySeries(some)
		unused := len(some) - len(series) // the first series retains them
		for i := range series {
			x := &series[i].selected
			size := (1+unused)*headSeriesBytes + max(0, cap(x.heads)-1)*headPartBytes + keySizeBytes(int(x.keySize))
			if err := sel.memory.Add(size); err != nil {
				return nil, err
			}
			unused = 0
			taken = append(taken, x)
		}
		numbered += n
		if err := sel.tooMany(numbered); err != nil && !sel.hidesSeries() { // some may have no visible samples
			return nil, err
		}
	}
	return taken, nil
}

// headSeries is a series together with the memory for its first generation, which saves a cache miss.
type headSeries struct {
	selected
	part [1]headPart
}

// copySeries copies the series that have samples in the selection's range. Their keys stay packed. numbered counts the
// series that still have their number.
func (sel *Selection) copySeries(ids []uint32) (_ []headSeries, numbered int) {
	room, copied := sel.newHeadSeries(len(ids)), 0
	h, l := sel.q.head, sel.snapshot
	h.mu.RLock()
	defer h.mu.RUnlock()
	for _, id := range ids {
		x := &room[copied]
		parts, key := l.partsLocked(x.part[:0], id)
		n := 0
		for i := range parts {
			p := &parts[i]
			if lo, hi := sel.keeps.span(p.to, sel.lo, sel.hi); p.maxT < lo || p.minT > hi {
				continue
			}
			if sel.isDeleted(p.span()) && sel.dedups == nil { // A deduplication may have seen the samples before the delete.
				continue
			}
			minT, maxT := sel.keeps.span(p.to, sel.minT, sel.maxT)
			x.wanted = x.wanted || p.maxT >= minT && p.minT <= maxT
			if n != i {
				parts[n] = *p
			}
			n++
		}
		if n == 0 {
			continue
		}
		if l.byNo.get(id) != nil {
			numbered++
		}
		if sel.samples || sel.hidesSeries() {
			x.heads = parts[:n]
		}
		hash, keySize := sel.packed.Summary(key)
		x.sel = sel
		x.packed = key
		x.hash = hash
		x.keySize = uint32(keySize)
		copied++
	}
	if sel.pieces == nil { // a piece may be taken again
		l.wanted = l.wanted[len(ids):]
	}
	return room[:copied], numbered
}

// EndSnapshot stops writes from saving series for the selection. Piece must not be called afterwards.
func (sel *Selection) EndSnapshot() {
	if sel.snapshot == nil {
		return
	}
	h := sel.q.head
	h.mu.RLock()
	defer h.mu.RUnlock()
	h.endSnapshotLocked(sel.snapshot)
	sel.snapshot = nil
}

// appendInRange appends the series with the given numbers that may have samples in the selection's range.
func (sel *Selection) appendInRange(dst []tableEntry, ids []uint32) []tableEntry {
	sel.q.head.mu.RLock()
	defer sel.q.head.mu.RUnlock()
	var room [2]headSpan
	for _, no := range ids {
		spans, key := sel.snapshot.spansLocked(room[:0], no)
		if slices.ContainsFunc(spans, func(p headSpan) bool { return p.maxT >= sel.lo && p.minT <= sel.hi }) {
			dst = append(dst, tableEntry{no, key})
		}
	}
	return dst
}
