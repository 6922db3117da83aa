package shard

import (
	"bytes"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
)

// sample is one float out of order of time.
type sample struct {
	t, st int64
	v     float64
}

// blob is one native histogram or exemplar, encoded (see blob.go).
type blob struct {
	t, st int64
	data  []byte
}

// store is what one series gathered in one generation of the head. Samples in order of time are
// in sealed chunks, then in the tail. The others are in outOfOrder. Each of those is later in the
// log than an in-order sample of the same timestamp.
type store struct {
	tail       tail
	minT       int64 // over everything here; valid if any()
	maxT       int64
	sealed     []byte // chunks, each behind its uvarint length; only ever appended to
	outOfOrder *outOfOrder
	more       *blobs
}

// blobs are the native histograms and exemplars of a store. A histogram here is newer than any float
// with the same timestamp in the store, because a later float removes it.
type blobs struct {
	inOrder                 *headHistograms // nil until the first histogram
	hist                    []blob          // out of order, and later in the log than inOrder at the same timestamp
	exemplars               []blob          // in log order
	intervals               intervals       // imported downsampled data, in log order
	histMaxT                int64           // of all histograms so far
	histPlaces, otherPlaces blobPlaces      // of hist and exemplars
}

// blobsAt prepares the store for a blob at t.
func (a *store) blobsAt(t int64) *blobs {
	if a.widen(t); a.more == nil {
		a.more = &blobs{}
	}
	return a.more
}

// hasHistograms reports whether the store has received a native histogram.
func (a *store) hasHistograms() bool { return a.more != nil && a.more.inOrder != nil }

// dropHist removes the histograms at t, and reports whether there were any. Snapshots keep them.
func (a *store) dropHist(h *headMem, t int64) bool {
	if !a.hasHistograms() || t > a.more.histMaxT {
		return false
	}
	removed := a.more.inOrder.remove(h, t)
	if a.more.histPlaces.last(a.more.hist, t) < 0 {
		return removed
	}
	a.more.hist = slices.DeleteFunc(slices.Clone(a.more.hist), func(b blob) bool { return b.t == t })
	a.more.histPlaces.forget()
	return true
}

func (s *store) any() bool {
	return s.tail.n > 0 || len(s.sealed) > 0 || s.outOfOrder != nil || s.more != nil
}

func (s *store) widen(t int64) {
	if !s.any() {
		s.minT, s.maxT = t, t
		return
	}
	s.minT, s.maxT = min(s.minT, t), max(s.maxT, t)
}

// series is one series of the head. Its key never changes; the rest is guarded
// by the shard's lock. What the usual sample touches comes first: one cache line.
type series struct {
	lastT   int64   // last in-order float since the head began, or math.MinInt64
	lastV   float64 // the same sample's
	no      uint32
	key     packedKey
	idle    idleness
	hidden  bool     // what is at lastT is not lastV alone: it has a start time, or a histogram has replaced it
	dropped bool     // payloads may not name it any more
	watched interest // whether someone wants to hear of its samples
	active  store
	older   *generation // ended and not yet in live blocks, oldest first; usually nil
}

func newSeries(no uint32, key packedKey) *series {
	return &series{no: no, key: key, lastT: math.MinInt64}
}

// generation is what a series has gathered up to one log entry.
type generation struct {
	store
	to   uint64      // the entry: nothing behind it is here
	next *generation // the one after it
}

// endGeneration makes what is active a generation that ends with an entry.
func (s *series) endGeneration(to uint64) {
	at := &s.older
	for *at != nil {
		at = &(*at).next
	}
	*at = &generation{store: s.active, to: to}
	s.active = store{}
}

// outcome of storing one float.
type outcome uint8

const (
	stored outcome = iota
	duplicate
	overwritten
)

// fresh tells whether there is no float yet: the next is in order, whatever came before. So one
// that is stamped far ahead does not put all that follow out of order for ever.
func (a *store) fresh() bool { return a.tail.n == 0 && len(a.sealed) == 0 && a.outOfOrder == nil }

// addFloat stores a sample.
func (s *series) addFloat(h *headMem, t int64, v float64, st int64) outcome {
	a := &s.active
	replaced := a.more != nil && a.dropHist(h, t)
	if t <= s.lastT && (t == s.lastT || !a.fresh()) {
		out := s.addOutOfOrder(h, t, v, st)
		if replaced {
			out = overwritten
		}
		return out
	}
	a.widen(t)
	room := a.tail.room
	if s.tailFull() {
		s.seal(h)
	}
	a.tail.add(sample{t: t, st: st, v: v}, sample{t: s.lastT, v: s.lastV})
	h.tails += (int64(a.tail.room) - int64(room)) * tailRoom
	s.lastT, s.lastV, s.hidden = t, v, st != 0
	if replaced {
		return overwritten
	}
	return stored
}

// addOutOfOrder stores a sample at or before the newest. The usual case is a retry of
// what was just sent, which must leave nothing behind. One that differs in its start time is
// none: another replica, which has flushed what was there, has only the later one.
func (s *series) addOutOfOrder(h *headMem, t int64, v float64, st int64) outcome {
	a := &s.active
	if t == s.lastT {
		if math.Float64bits(v) == math.Float64bits(s.lastV) && st == 0 && !s.hidden {
			return duplicate
		}
		s.hidden = true
	}
	out := stored
	old, ok := a.outOfOrder.find(t)
	if !ok {
		old, ok = a.inOrder(h, t)
	}
	if ok {
		if math.Float64bits(old.v) == math.Float64bits(v) && old.st == st {
			return duplicate
		}
		out = overwritten
	}
	a.addOutOfOrder(sample{t: t, v: v, st: st})
	h.bytes += 24
	return out
}

func (a *store) addOutOfOrder(x sample) {
	a.widen(x.t)
	if a.outOfOrder == nil {
		a.outOfOrder = &outOfOrder{}
	}
	a.outOfOrder.add(x)
}

// addExemplar stores a copy of an exemplar, unless it repeats the last one with its timestamp.
func (a *store) addExemplar(h *headMem, b blob) outcome {
	m := a.blobsAt(b.t)
	if i := m.otherPlaces.last(m.exemplars, b.t); i >= 0 && m.exemplars[i].st == b.st && bytes.Equal(m.exemplars[i].data, b.data) {
		return duplicate
	}
	m.exemplars = append(m.exemplars, h.keep(b))
	return stored
}

// hasFloat reports whether the store has a float at t.
func (a *store) hasFloat(h *headMem, t int64) bool {
	if _, ok := a.outOfOrder.find(t); ok {
		return true
	}
	_, ok := a.inOrder(h, t)
	return ok
}

// inOrder finds the in-order sample at t.
func (a *store) inOrder(h *headMem, t int64) (sample, bool) {
	c := &h.scratch
	var err error
	switch {
	case a.tail.n > 0 && a.tail.first() <= t:
		c.Reset()
		a.tail.read(c)
	case len(a.sealed) == 0 || t < a.minT:
		return sample{}, false
	default:
		if c, err = h.sealed.around(&h.dec, a.sealed, t); err != nil {
			return sample{}, false
		}
	}
	i, ok := slices.BinarySearch(c.T, t)
	if !ok {
		return sample{}, false
	}
	x := sample{t: t, v: c.V[i]}
	if i < len(c.ST) {
		x.st = c.ST[i]
	}
	return x, true
}

// tailFull tells whether the tail is to be sealed. The first of a generation is up to a half shorter or
// longer, by the page of the series' number. Otherwise all tails would be at their largest together,
// and one scrape would seal them all.
func (s *series) tailFull() bool {
	if len(s.active.sealed) > 0 {
		return s.active.tail.n == tailCap
	}
	return uint32(s.active.tail.n) == tailCap/2+(s.no/onPage+tailCap/2)%tailCap
}

// seal moves the full tail into a chunk.
func (s *series) seal(h *headMem) {
	a := &s.active
	h.scratch.Reset()
	a.tail.read(&h.scratch)
	h.buf = h.enc.Floats(h.buf[:0], h.scratch.T, h.scratch.V, h.scratch.ST)
	before := cap(a.sealed)
	a.sealed = appendFramed(a.sealed, h.buf)
	h.bytes += int64(cap(a.sealed) - before)
	a.tail = tail{}
}

// appendFramed appends b behind its length, growing by a quarter rather than
// double: a hundred thousand of these live at once.
func appendFramed(dst, b []byte) []byte {
	need := len(dst) + len(b) + 3
	if need > cap(dst) {
		if need/4 > len(b) { // less would not hold the next
			need += need / 4
		}
		dst = append(slices.Grow([]byte(nil), need), dst...)
	}
	n := len(b)
	for n >= 0x80 {
		dst = append(dst, byte(n)|0x80)
		n >>= 7
	}
	return append(append(dst, byte(n)), b...)
}

// readSealed decodes the sealed chunks that have samples from minT to maxT.
func (a *store) readSealed(d *chunk.Decoder, c *model.Columns, minT, maxT int64) error {
	r := newReader(a.sealed)
	for len(r.B) > 0 {
		b := r.Bytes()
		if r.Bad {
			return r.err()
		}
		var err error
		if c.T, c.V, c.ST, err = d.FloatsWithin(b, minT, maxT, c.T, c.V, c.ST); err != nil {
			return err
		}
	}
	return nil
}

// prefetch loads the start of the samples, so that their cache misses overlap. The caller must store the
// result, or the compiler removes the loads.
func (a *store) prefetch() (sum byte) {
	const line = 64
	for _, b := range [...][]byte{a.tail.bytes(), a.sealed} {
		for i := 0; i < min(len(b), 8*line); i += line {
			sum += b[i]
		}
	}
	return sum
}

// read appends every sample of the store to m as one source.
func (a *store) read(d *chunk.Decoder, m *merger) error {
	return a.readWithin(d, m, math.MinInt64, math.MaxInt64)
}

// readWithin appends the samples from minT to maxT, and maybe others, to m as one source, in-order
// floats first, those out of order after: m keeps the last of each timestamp.
func (a *store) readWithin(d *chunk.Decoder, m *merger, minT, maxT int64) error {
	if a == nil || !a.any() {
		return nil
	}
	m.begin()
	m.prefetched = a.prefetch()
	if err := a.readSealed(d, &m.cols, minT, maxT); err != nil {
		return err
	}
	a.tail.read(&m.cols)
	a.outOfOrder.each(func(x sample) { m.float(x.t, x.v, x.st) })
	if a.more == nil {
		return nil
	}
	for _, iv := range a.more.intervals {
		if iv.Start() <= maxT && iv.Start()+model.DownsampleInterval > minT {
			m.intervals = append(m.intervals, iv.Clone()) // deletes change it
		}
	}
	inOrder, err := a.more.inOrder.appendWithin(d, m.hist, minT, maxT)
	m.hist = append(inOrder, a.more.hist...)
	return err
}

// snapshot returns what stays as it is while samples are added to the store: it shares what is
// only ever appended to.
func (a *store) snapshot() store {
	c := *a
	c.outOfOrder = a.outOfOrder.snapshot()
	if a.more != nil {
		m := *a.more
		c.more = &m
	}
	if a.hasHistograms() {
		inOrder := *a.more.inOrder
		c.more.inOrder = &inOrder
	}
	return c
}

// headPart is a generation of a series as a reader has it.
type headPart struct {
	store
	to uint64 // the last entry that it may hold
}

// appendParts appends what a series has in the head, oldest first.
func (s *series) appendParts(dst []headPart) []headPart {
	for g := s.older; g != nil; g = g.next {
		dst = append(dst, headPart{g.store.snapshot(), g.to})
	}
	if s.active.any() {
		dst = append(dst, headPart{s.active.snapshot(), math.MaxUint64})
	}
	return dst
}
