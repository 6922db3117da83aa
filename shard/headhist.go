package shard

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/strandline-db/strandline/shard/chunk"
)

const (
	// The tail of histograms is compressed when it has histTailSamples samples, or earlier if they
	// take histTailBytes. Shorter chunks would consist mostly of the headers of their columns.
	histTailSamples = 33 // the differences between them are packed in groups of eight
	histTailBytes   = 32 << 10
	// histTailRatio is about the factor by which compression shrinks a tail. A tail counts toward
	// the size of the head with its compressed size, so that many series do not cause tiny blocks.
	histTailRatio = 4
)

// headHistograms holds the native histograms that a series received in time order. Snapshots share
// its slices, so their elements are never modified.
type headHistograms struct {
	chunks []headChunk
	// tail has an entry for each sample after the chunks: the varint differences of its timestamp and
	// start timestamp from the previous entry, and its blob with a uvarint length prefix. The length
	// is incremented by one, and 0 repeats the previous blob.
	tail     []byte
	last     blob   // of the tail
	lastSum  uint64 // see sumBits; comparing it first avoids a cache miss
	tailMinT int64
	samples  int32 // in the tail
	size     int32 // of the blobs in the tail, including repeated ones
}

// headChunk is a chunk of the kind Blobs.
type headChunk struct {
	minT, maxT int64
	data       []byte
}

// blobColumns holds blobs in the form that package chunk requires.
type blobColumns struct {
	t, st []int64
	data  [][]byte
}

func (c *blobColumns) reset() {
	clear(c.data)
	c.t, c.st, c.data = c.t[:0], c.st[:0], c.data[:0]
}

func (c *blobColumns) set(bs []blob) {
	c.reset()
	c.t, c.st, c.data = slices.Grow(c.t, len(bs)), slices.Grow(c.st, len(bs)), slices.Grow(c.data, len(bs))
	for _, b := range bs {
		c.add(b)
	}
}

func (c *blobColumns) add(b blob) {
	c.t, c.st, c.data = append(c.t, b.t), append(c.st, b.st), append(c.data, b.data)
}

// starts returns a range of the start timestamps, or nil if all are 0.
func (c *blobColumns) starts(from, to int) []int64 {
	if anyNonZero(c.st[from:to]) {
		return c.st[from:to]
	}
	return nil
}

func (c *blobColumns) at(i int) blob { return blob{t: c.t[i], st: c.st[i], data: c.data[i]} }

// decode replaces the contents with the samples of a chunk. They may alias data.
func (c *blobColumns) decode(d *chunk.Decoder, data []byte) (err error) {
	c.reset()
	c.t, c.st, c.data, err = d.Blobs(data, c.t, c.st, c.data)
	c.st = padded(c.st, len(c.t))
	return err
}

// encodeHistograms appends a chunk that starts with the sample from, and ends before to at the latest.
// It returns the end.
func (c *blobColumns) encodeHistograms(e *chunk.Encoder, dst []byte, from, to int, effort chunk.Effort) (_ []byte, end int) {
	dst, n := e.Histograms(dst, c.t[from:to], c.starts(from, to), c.data[from:to], effort)
	return dst, from + n
}

// add copies a histogram that is newer than all others. no is the number of the series.
func (a *headHistograms) add(h *headMem, no uint32, b blob) {
	limit := int32(histTailSamples)
	if len(a.chunks) == 0 { // otherwise one scrape would compress the tails of all series
		limit = histTailSamples/2 + int32(no%histTailSamples)
	}
	sum := sumBits(b.data)
	repeated := a.samples > 0 && sum == a.lastSum && bytes.Equal(b.data, a.last.data)
	if a.lastSum = sum; repeated {
		a.reserve(h, 0, limit)
	} else {
		a.reserve(h, len(b.data), limit)
	}
	if a.samples == 0 {
		a.tailMinT = b.t
	}
	a.tail = binary.AppendVarint(binary.AppendVarint(a.tail, b.t-a.last.t), b.st-a.last.st)
	if a.last.t, a.last.st = b.t, b.st; repeated {
		a.tail = append(a.tail, 0)
	} else {
		a.tail = append(binary.AppendUvarint(a.tail, uint64(len(b.data))+1), b.data...)
		a.last.data = a.tail[len(a.tail)-len(b.data):]
	}
	a.samples, a.size = a.samples+1, a.size+int32(len(b.data))
	if a.samples >= limit || a.size >= histTailBytes {
		a.compressTail(h)
	}
}

// sumBits returns the bits of a histogram blob's sum, provided that its schema takes one byte.
func sumBits(data []byte) uint64 {
	const offset = 11
	if len(data) < offset+8 {
		return 0
	}
	return binary.LittleEndian.Uint64(data[offset:])
}

// reserve makes room for a blob of a size in a tail that will have limit samples. The first allocation
// is small, because many series end or stay idle. The second is for the whole tail at the rate so far.
func (a *headHistograms) reserve(h *headMem, size int, limit int32) {
	const (
		maxHeader    = 3 * binary.MaxVarintLen64
		usualHeader  = 8
		firstSamples = 6
	)
	used, before := len(a.tail), cap(a.tail)
	if used+size+maxHeader <= before {
		return
	}
	more := (firstSamples - 1) * (size + usualHeader)
	if a.samples > 0 {
		more = int(limit-a.samples) * (used + size) / int(a.samples+1)
	}
	a.tail = append(make([]byte, 0, used+size+maxHeader+min(more, histTailBytes)), a.tail...)
	h.bytes += int64(cap(a.tail)/histTailRatio - before/histTailRatio)
}

// eachInTail yields the samples of the tail.
func (a *headHistograms) eachInTail(yield func(blob) bool) {
	var b blob
	for r := *newReader(a.tail); len(r.B) > 0; {
		b.t += r.Varint()
		b.st += r.Varint()
		if n := r.Uvarint(); n > 0 {
			b.data = r.Take(n - 1)
		}
		if !yield(b) {
			return
		}
	}
}

// compressTail moves the samples of the tail into chunks.
func (a *headHistograms) compressTail(h *headMem) {
	for b := range a.eachInTail {
		h.blobs.add(b)
	}
	h.bytes -= int64(cap(a.tail) / histTailRatio)
	*a = headHistograms{chunks: h.appendChunks(a.chunks)}
}

// appendChunks compresses the histograms in h.blobs, and empties it.
func (h *headMem) appendChunks(dst []headChunk) []headChunk {
	const chunkOverhead = 64 // a headChunk, and unused capacity
	c := &h.blobs
	for i, end := 0, 0; i < len(c.t); i = end {
		h.buf, end = c.encodeHistograms(&h.enc, h.buf[:0], i, len(c.t), chunk.Fastest)
		dst = append(dst, headChunk{c.t[i], c.t[end-1], bytes.Clone(h.buf)})
		h.bytes += int64(len(h.buf)) + chunkOverhead
	}
	c.reset()
	return dst
}

// search returns the index of the first chunk that ends at or after t.
func (a *headHistograms) search(t int64) int {
	return sort.Search(len(a.chunks), func(i int) bool { return a.chunks[i].maxT >= t })
}

// find returns the histogram at t. a may be nil.
func (a *headHistograms) find(h *headMem, t int64) (blob, bool) {
	if a == nil {
		return blob{}, false
	}
	if a.samples > 0 && t >= a.tailMinT {
		for b := range a.eachInTail {
			if b.t >= t {
				return b, b.t == t
			}
		}
	}
	k := a.search(t)
	if k == len(a.chunks) || t < a.chunks[k].minT {
		return blob{}, false
	}
	// The samples of a retried request are usually in the same chunk, so the last one stays decoded.
	c, data := &h.searched.blobs, a.chunks[k].data
	if h.searched.chunk != &data[0] {
		ts, err := h.dec.Timestamps(data, h.scratch.T[:0])
		if h.scratch.T = ts; err == nil && !slices.Contains(ts, t) {
			return blob{}, false
		}
		if err := c.decode(&h.dec, data); err != nil {
			panic(fmt.Sprintf("shard: failed to decode a head chunk: %v", err)) // memory is corrupt
		}
		h.searched.chunk = &data[0]
	}
	i, found := slices.BinarySearch(c.t, t)
	return c.at(i), found
}

// remove removes the histogram at t, and reports whether there was one.
func (a *headHistograms) remove(h *headMem, t int64) bool {
	if _, found := a.find(h, t); !found {
		return false
	}
	if a.samples > 0 && t >= a.tailMinT {
		a.compressTail(h)
		a.find(h, t)
	}
	for i, at := range h.searched.blobs.t {
		if at != t {
			h.blobs.add(h.searched.blobs.at(i))
		}
	}
	k := a.search(t)
	h.bytes -= int64(len(a.chunks[k].data))
	a.chunks = append(h.appendChunks(slices.Clone(a.chunks[:k])), a.chunks[k+1:]...)
	return true
}

// appendWithin appends the histograms from minT to maxT, and possibly others. a may be nil.
func (a *headHistograms) appendWithin(d *chunk.Decoder, dst []blob, minT, maxT int64) ([]blob, error) {
	if a == nil {
		return dst, nil
	}
	var c blobColumns
	for _, x := range a.chunks[a.search(minT):] {
		if x.minT > maxT {
			break
		}
		if err := c.decode(d, x.data); err != nil {
			return dst, err
		}
		for i := range c.t {
			dst = append(dst, c.at(i))
		}
	}
	return slices.AppendSeq(dst, a.eachInTail), nil
}

// addHistogram stores a copy of a histogram. It does not look at the floats.
func (s *series) addHistogram(h *headMem, b blob) outcome {
	m := s.expand(h).blobsAt(b.t)
	if m.inOrder == nil {
		m.inOrder, m.histMaxT = &headHistograms{}, math.MinInt64
	}
	if b.t > m.histMaxT {
		m.histMaxT = b.t
		m.inOrder.add(h, s.no, b)
		return stored
	}
	var old blob
	i := m.histPlaces.last(m.hist, b.t)
	found := i >= 0
	if found {
		old = m.hist[i]
	} else {
		old, found = m.inOrder.find(h, b.t)
	}
	if found && old.st == b.st && bytes.Equal(old.data, b.data) {
		return duplicate
	}
	m.hist = append(m.hist, h.keep(b))
	if found {
		return overwritten
	}
	return stored
}

// keep returns a copy of a blob that is stored uncompressed.
func (h *headMem) keep(b blob) blob {
	const blobOverhead = 40
	h.bytes += int64(len(b.data)) + blobOverhead
	b.data = bytes.Clone(b.data)
	return b
}

// blobPlaces finds a store's histograms or exemplars by timestamp. It builds a map once a blob is out of
// order, so that a backfill does not take quadratic time.
type blobPlaces struct {
	at   map[int64]int // the last index of each timestamp among the first upto blobs; nil while all are in order
	upto int
}

// last returns the index of the last blob at t, or -1. It must be called before each blob is added.
func (p *blobPlaces) last(of []blob, t int64) int {
	n := len(of)
	if p.at == nil {
		switch {
		case n == 0 || of[n-1].t < t:
			return -1
		case of[n-1].t == t:
			return n - 1
		}
		p.at = make(map[int64]int, n)
	}
	for ; p.upto < n; p.upto++ {
		p.at[of[p.upto].t] = p.upto
	}
	if i, ok := p.at[t]; ok {
		return i
	}
	return -1
}

// invalidate must be called after blobs have been removed.
func (p *blobPlaces) invalidate() { *p = blobPlaces{at: map[int64]int{}} }
