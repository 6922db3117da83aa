package shard

import (
	"math"
	"unsafe"

	"github.com/strandline-db/strandline/shard/internal/samplebuf"
	"github.com/strandline-db/strandline/shard/internal/serieskeys"
)

// series is one series of the head. Its number never changes, and the rest is guarded by the head's lock.
//
// It has the size of one cache line. That is enough for the usual active generation, which has only floats in time
// order. Anything else is allocated separately. Only the methods in this file depend on the layout.
type series struct {
	lastT int64   // of the last in-order float since the head began, or math.MinInt64
	lastV float64 // of the same sample

	// Unless the layout is expanded, these fields are the active generation, whose last sample is at lastT.
	tail               samplebuf.Tail
	rest               unsafe.Pointer // its type depends on the layout
	span               uint32         // from the first sample to lastT, in milliseconds
	chunkLen, chunkCap uint16

	no      uint32
	key     serieskeys.Ref
	layout  seriesLayout
	idle    idleness
	last    lastDetails
	dropped bool     // payloads can no longer refer to it
	watched interest // whether a watch receives its samples

	historical bool // see HistoryLimit
}

// seriesLayout specifies where the generations of a series are stored.
type seriesLayout uint8

const (
	plainLayout    seriesLayout = iota // there is only the inline generation; rest is the first byte of its chunks
	extendedLayout                     // there are also older generations; rest is a *seriesExtension
	expandedLayout                     // no generation is inline; rest is a *seriesExpansion
)

type seriesExtension struct {
	older  *generation // never nil
	chunks *byte       // of the inline generation
}

type seriesExpansion struct {
	older  *generation
	active store // never empty
}

// maxInlineChunkBytes ensures that the capacity of the chunks fits in series.chunkCap after one more is appended.
const maxInlineChunkBytes = 32 << 10

// init makes a zero value a new series.
func (s *series) init(no uint32, key serieskeys.Ref) {
	s.lastT = math.MinInt64
	s.no, s.key = no, key
}

func (s *series) extension() *seriesExtension { return (*seriesExtension)(s.rest) }
func (s *series) expansion() *seriesExpansion { return (*seriesExpansion)(s.rest) }

// inlineChunks must not be called in the expanded layout.
func (s *series) inlineChunks() samplebuf.Chunks {
	first := (*byte)(s.rest)
	if s.layout == extendedLayout {
		first = s.extension().chunks
	}
	return unsafe.Slice(first, s.chunkCap)[:s.chunkLen]
}

// setInline selects one of the layouts with an inline generation.
func (s *series) setInline(chunks samplebuf.Chunks, older *generation) {
	s.chunkLen, s.chunkCap = uint16(len(chunks)), uint16(cap(chunks))
	if older == nil {
		s.rest = unsafe.Pointer(unsafe.SliceData(chunks))
		s.layout = plainLayout
	} else {
		s.rest = unsafe.Pointer(&seriesExtension{older: older, chunks: unsafe.SliceData(chunks)})
		s.layout = extendedLayout
	}
}

// hasActive reports whether the active generation has any data.
func (s *series) hasActive() bool { return s.tail.Len() > 0 || s.layout == expandedLayout }

// active returns a shallow copy of the active generation. To change the generation, use expand.
func (s *series) active() store {
	if s.layout == expandedLayout {
		return s.expansion().active
	}
	return store{tail: s.tail, chunks: s.inlineChunks(), minT: s.lastT - int64(s.span), maxT: s.lastT}
}

// activeRange returns the time range of the active generation. It is valid only if hasActive is true.
func (s *series) activeRange() (minT, maxT int64) {
	if s.layout == expandedLayout {
		a := &s.expansion().active
		return a.minT, a.maxT
	}
	return s.lastT - int64(s.span), s.lastT
}

// expand returns the active generation in a form that can hold any data. The caller must not leave it empty.
func (s *series) expand(h *headMem) *store {
	if s.layout != expandedLayout {
		expansion := &seriesExpansion{older: s.older(), active: s.active()}
		s.clearActive(nil)
		s.rest = unsafe.Pointer(expansion)
		s.layout = expandedLayout
		h.bytes += int64(unsafe.Sizeof(*expansion))
	}
	return &s.expansion().active
}

// clearActive empties the active generation, and replaces the older ones.
func (s *series) clearActive(older *generation) {
	s.tail = samplebuf.Tail{}
	s.span = 0
	s.setInline(nil, older)
}

// older returns the oldest generation that has ended and is not yet in live blocks. It is usually nil.
func (s *series) older() *generation {
	switch s.layout {
	case extendedLayout:
		return s.extension().older
	case expandedLayout:
		return s.expansion().older
	}
	return nil
}

// setOlder replaces the result of older.
func (s *series) setOlder(g *generation) {
	if s.layout == expandedLayout {
		s.expansion().older = g
	} else {
		s.setInline(s.inlineChunks(), g)
	}
}

// fitsInline reports whether a float at t is in order, and addInline can store it.
func (s *series) fitsInline(t int64) bool {
	if s.tail.Len() == 0 { // see store.fresh
		return s.layout != expandedLayout && t != s.lastT
	}
	return t > s.lastT && uint64(t-s.lastT) <= uint64(math.MaxUint32-s.span) && s.chunkLen < maxInlineChunkBytes
}

// addInline appends a float to the inline generation.
func (s *series) addInline(h *headMem, x samplebuf.Sample) {
	if s.tail.Len() > 0 {
		s.span += uint32(x.T - s.lastT)
	}
	if s.tail.Len() == s.tailLimit(s.chunkLen > 0) {
		s.setInline(h.compressTail(&s.tail, s.inlineChunks(), x), s.older())
	}
	s.addToTail(h, &s.tail, x)
}
