package shard

import (
	"bytes"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/samplebuf"
	"github.com/strandline-db/strandline/shard/model"
)

// tailCap is the number of samples at which a tail is compressed into a chunk.
const tailCap = 32

// blob is one native histogram or exemplar, encoded (see blob.go).
type blob struct {
	t, st int64
	data  []byte
}

// store holds the samples that one series received in one generation of the head. In-order samples are in
// chunks, followed by the tail. The others are in outOfOrder, and each of those is later in the log than an
// in-order sample with the same timestamp.
type store struct {
	tail       samplebuf.Tail
	minT       int64 // over everything here; valid if any()
	maxT       int64
	chunks     samplebuf.Chunks
	outOfOrder *samplebuf.OutOfOrder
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
	a.more.histPlaces.invalidate()
	return true
}

func (s *store) any() bool {
	return s.tail.Len() > 0 || len(s.chunks) > 0 || s.outOfOrder != nil || s.more != nil
}

func (s *store) widen(t int64) {
	if !s.any() {
		s.minT, s.maxT = t, t
		return
	}
	s.minT, s.maxT = min(s.minT, t), max(s.maxT, t)
}

// generation is what a series has gathered up to one log entry.
type generation struct {
	store
	to   uint64      // the entry: nothing behind it is here
	next *generation // the one after it
	// deleted is set if the entry is a delete that has removed all samples of the generation.
	deleted bool
}

// endGenerationLocked is series.endGeneration for a series of the head.
func (h *head) endGenerationLocked(s *series, to uint64) {
	s.endGeneration(to)
	h.mu.ended++
}

// endGeneration makes what is active a generation that ends with an entry.
func (s *series) endGeneration(to uint64) {
	ended := &generation{store: s.active(), to: to}
	oldest := ended
	if last := s.lastEnded(); last != nil {
		last.next = ended
		oldest = s.older()
	}
	s.clearActive(oldest)
}

// lastEnded returns the newest generation before the active one, or nil.
func (s *series) lastEnded() *generation {
	g := s.older()
	for g != nil && g.next != nil {
		g = g.next
	}
	return g
}

// removeLastEnded removes the result of lastEnded, which must exist.
func (s *series) removeLastEnded() {
	g := s.older()
	if g.next == nil {
		s.setOlder(nil)
		return
	}

	for g.next.next != nil {
		g = g.next
	}
	g.next = nil
}

// hasData reports whether any generation of the series is in the head.
func (s *series) hasData() bool { return s.hasActive() || s.older() != nil }

// outcome of storing one float.
type outcome uint8

const (
	stored outcome = iota
	duplicate
	overwritten
)

// fresh tells whether there is no float yet: the next is in order, whatever came before. So one
// that is stamped far ahead does not put all that follow out of order for ever.
func (a *store) fresh() bool { return a.tail.Len() == 0 && len(a.chunks) == 0 && a.outOfOrder == nil }

// addFloat stores a sample.
func (s *series) addFloat(h *headMem, t int64, v float64, st int64) outcome {
	x := samplebuf.Sample{T: t, ST: st, V: v}
	if s.fitsInline(t) {
		s.addInline(h, x)
		return stored
	}

	a := s.active()
	replaced := a.dropHist(h, t)
	out := stored
	if t <= s.lastT && (t == s.lastT || !a.fresh()) {
		out = s.addOutOfOrder(h, t, v, st)
	} else {
		s.addInOrder(h, s.expand(h), x)
	}

	if replaced {
		return overwritten
	}
	return out
}

// addInOrder is addInline for an expanded generation.
func (s *series) addInOrder(h *headMem, a *store, x samplebuf.Sample) {
	a.widen(x.T)
	if a.tail.Len() == s.tailLimit(len(a.chunks) > 0) {
		a.chunks = h.compressTail(&a.tail, a.chunks, x)
	}
	s.addToTail(h, &a.tail, x)
}

// addToTail makes x the last in-order float.
func (s *series) addToTail(h *headMem, tail *samplebuf.Tail, x samplebuf.Sample) {
	before := tail.Cap()
	tail.Add(x, samplebuf.Sample{T: s.lastT, V: s.lastV})
	h.tails += tail.Cap() - before

	s.lastT, s.lastV = x.T, x.V
	s.last = startTag(x.ST)
}

// addOutOfOrder stores a sample at or before the newest. The usual case is a retry of
// what was just sent, which must leave nothing behind. One that differs in its start time is
// none: another replica, which has flushed what was there, has only the later one.
func (s *series) addOutOfOrder(h *headMem, t int64, v float64, st int64) outcome {
	if t == s.lastT {
		if math.Float64bits(v) == math.Float64bits(s.lastV) && st == 0 && s.last == 0 {
			return duplicate
		}
		s.hideLast()
	}

	a := s.active()
	out := stored
	old, ok := a.outOfOrder.Find(t)
	if !ok {
		old, ok = a.inOrder(h, t)
	}
	if ok {
		if math.Float64bits(old.V) == math.Float64bits(v) && old.ST == st {
			return duplicate
		}
		out = overwritten
	}

	s.expand(h).addOutOfOrder(samplebuf.Sample{T: t, V: v, ST: st})
	h.bytes += 24
	return out
}

func (a *store) addOutOfOrder(x samplebuf.Sample) {
	a.widen(x.T)
	if a.outOfOrder == nil {
		a.outOfOrder = &samplebuf.OutOfOrder{}
	}
	a.outOfOrder.Add(x)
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
	if _, ok := a.outOfOrder.Find(t); ok {
		return true
	}
	_, ok := a.inOrder(h, t)
	return ok
}

// inOrder finds the in-order sample at t.
func (a *store) inOrder(h *headMem, t int64) (samplebuf.Sample, bool) {
	c := &h.scratch
	var err error
	switch {
	case a.tail.Len() > 0 && a.tail.First() <= t:
		c.Reset()
		a.tail.Read(c)
	case len(a.chunks) == 0 || t < a.minT:
		return samplebuf.Sample{}, false
	default:
		if c, err = h.finder.Around(&h.dec, a.chunks, t); err != nil {
			return samplebuf.Sample{}, false
		}
	}
	i, ok := slices.BinarySearch(c.T, t)
	if !ok {
		return samplebuf.Sample{}, false
	}
	x := samplebuf.Sample{T: t, V: c.V[i]}
	if i < len(c.ST) {
		x.ST = c.ST[i]
	}
	return x, true
}

// tailLimit returns the number of samples at which the tail must be compressed. The first tail of a generation is up to
// 50% shorter or longer, depending on the series number. Otherwise all tails would reach their maximum size together,
// and one scrape would compress them all.
func (s *series) tailLimit(hasChunks bool) int {
	const alike = 128 // consecutive numbers with the same limit
	if hasChunks {
		return tailCap
	}
	return int(tailCap/2 + (s.no/alike+tailCap/2)%tailCap)
}

// compressTail empties a tail, and returns chunks with its samples appended. next is as in samplebuf.Chunks.Append.
func (h *headMem) compressTail(tail *samplebuf.Tail, chunks samplebuf.Chunks, next samplebuf.Sample) samplebuf.Chunks {
	h.scratch.Reset()
	tail.Read(&h.scratch)
	grown := chunks.Append(&h.enc, &h.buf, &h.scratch, next)

	h.bytes += int64(cap(grown) - cap(chunks))
	h.tails -= tail.Cap()
	*tail = samplebuf.Tail{}
	return grown
}

// prefetch loads the samples into the CPU cache.
func (a *store) prefetch() {
	a.tail.Prefetch()
	a.chunks.Prefetch()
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
	if _, err := a.readInOrder(d, &m.cols, minT, maxT, samplebuf.Any, m.omitStart); err != nil {
		return err
	}
	a.outOfOrder.Each(func(x samplebuf.Sample) { m.float(x.T, x.V, x.ST) })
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

// readInOrder appends the in-order floats from minT to maxT, and maybe others. It skips chunks of a shape, as
// samplebuf.Chunks.Read does. Samples with omitStart may be read as if they had no start timestamp.
func (a *store) readInOrder(d *chunk.Decoder, c *model.Columns, minT, maxT int64, skip samplebuf.Shape, omitStart int64) (skipped int, err error) {
	tailStart := int64(math.MaxInt64)
	if a.tail.Len() > 0 {
		tailStart = a.tail.First()
	}
	if !a.readsOnlyTail(minT) {
		d.OmitStart = omitStart
		skipped, err = a.chunks.Read(d, c, minT, maxT, tailStart, skip)
		d.OmitStart = 0
	}
	if tailStart <= maxT {
		a.tail.ReadOmitting(c, omitStart)
	}
	return skipped, err
}

// snapshot returns what stays as it is while samples are added to the store: it shares what is
// only ever appended to.
func (a *store) snapshot() store {
	c := *a
	c.outOfOrder = a.outOfOrder.Snapshot()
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
	// last is the value of the float at maxT, if hasLast is set. It saves decoding the tail.
	last    float64
	hasLast bool
	deleted bool // see generation, and Selection.isDeleted
}

// part returns the generation for a reader.
func (g *generation) part() headPart {
	return headPart{store: g.store.snapshot(), to: g.to, deleted: g.deleted}
}

// appendParts appends what a series has in the head, oldest first.
func (s *series) appendParts(dst []headPart) []headPart {
	for g := s.older(); g != nil; g = g.next {
		dst = append(dst, g.part())
	}
	if !s.hasActive() {
		return dst
	}

	// Building the part elsewhere and copying it would take a tenth of the time of a large selection.
	dst = append(dst, headPart{})
	p := &dst[len(dst)-1]
	if s.layout == expandedLayout {
		p.store = s.expansion().active.snapshot()
	} else {
		p.tail = s.tail
		p.chunks = s.inlineChunks()
		p.minT, p.maxT = s.activeRange()
	}
	p.to = math.MaxUint64
	p.last = s.lastV
	p.hasLast = s.last == 0 && s.lastT == p.maxT
	return dst
}
