package samplebuf

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/prefetch"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/varint"
)

var errTruncated = errors.New("a chunk in memory is truncated")

// Chunks is an append-only list of float chunks in time order. Most queries read its end, so it can be
// searched backwards. Each record consists of:
//
//	uvarint  the first timestamp, which is the chunk.Encoder.Base of the chunk
//	uvarint  the length of the chunk
//	bytes    the chunk
//	uint16   the length of the record times 4, plus its Shape
type Chunks []byte

// Shape describes the samples of a chunk together with the sample that follows them.
type Shape uint8

// Each Shape implies the ones before it.
const (
	Any     Shape = iota
	Numbers       // no value is NaN, and all samples have the same start timestamp
	Rising        // no value is less than the one before

	shapeBits   = 2
	trailerSize = 2
)

// record is a parsed element of Chunks.
type record struct {
	minT  int64
	data  []byte
	shape Shape
}

// Append returns the list with a chunk of the samples added, which must be those of a Tail. next is the sample
// that will follow them, or has the value NaN if it is unknown. buf is scratch memory. The list grows by a quarter
// instead of doubling, because every series has one.
func (cs Chunks) Append(e *chunk.Encoder, buf *[]byte, c *model.Columns, next Sample) Chunks {
	base := e.Base
	e.Base = c.T[0]
	*buf = e.Floats((*buf)[:0], c.T, c.V, c.ST)
	e.Base = base

	var room [2 * binary.MaxVarintLen64]byte
	header := binary.AppendUvarint(room[:0], uint64(c.T[0]))
	header = binary.AppendUvarint(header, uint64(len(*buf)))
	size := len(header) + len(*buf) + trailerSize
	if need := len(cs) + size; need > cap(cs) {
		if need/4 > size { // otherwise the spare capacity would not fit the next chunk
			need += need / 4
		}
		cs = append(slices.Grow([]byte(nil), need), cs...)
	}
	cs = append(append(cs, header...), *buf...)
	return binary.LittleEndian.AppendUint16(cs, uint16(size<<shapeBits)|uint16(shapeOf(c, next)))
}

func shapeOf(c *model.Columns, next Sample) Shape {
	startChanges := len(c.ST) == 0 && next.ST != 0 || slices.ContainsFunc(c.ST, func(st int64) bool { return st != next.ST })
	if startChanges || math.IsNaN(next.V) {
		return Any
	}

	shape, following := Rising, next.V
	for _, v := range slices.Backward(c.V) {
		if math.IsNaN(v) {
			return Any
		}
		if v > following {
			shape = Numbers
		}
		following = v
	}
	return shape
}

// first splits off the first record.
func (cs Chunks) first() (r record, rest Chunks, err error) {
	minT, at := varint.UvarintAt(cs, 0)
	size, at := varint.UvarintAt(cs, at)
	if size > uint64(len(cs)) || at+int(size)+trailerSize > len(cs) {
		return r, nil, errTruncated
	}
	end := at + int(size)
	return record{int64(minT), cs[at:end], Shape(cs[end] & (1<<shapeBits - 1))}, cs[end+trailerSize:], nil
}

// from returns the list without the chunks that are followed by one that starts at or before t.
func (cs Chunks) from(t int64) (Chunks, error) {
	const lastChunk, earlierChunks = 256, 1024 // bytes to prefetch
	prefetch.Tail(cs, lastChunk)
	for at := len(cs); at > 0; {
		if at < trailerSize {
			return nil, errTruncated
		}
		size := int(binary.LittleEndian.Uint16(cs[at-trailerSize:]) >> shapeBits)
		if size == 0 || size > at {
			return nil, errTruncated
		}
		at -= size
		if minT, _ := varint.UvarintAt(cs, at); int64(minT) <= t {
			return cs[at:], nil
		}
		if at+size == len(cs) {
			prefetch.Tail(cs[:at], earlierChunks)
		}
	}
	return cs, nil
}

// decode appends the samples of the chunk to c, unless none is from minT to maxT.
func (r *record) decode(d *chunk.Decoder, c *model.Columns, minT, maxT int64) (err error) {
	base, shared := d.Base, d.Shared
	d.Base, d.Shared = r.minT, nil
	c.T, c.V, c.ST, err = d.FloatsWithin(r.data, minT, maxT, c.T, c.V, c.ST)
	d.Base, d.Shared = base, shared
	return err
}

// Read appends to c the chunks that have samples from minT to maxT. next is the timestamp that follows the list.
//
// Unless shape is Any, Read skips a chunk if it and its predecessor have that shape, and if the samples before and
// after it are in the range. It returns the number of samples in the skipped chunks.
func (cs Chunks) Read(d *chunk.Decoder, c *model.Columns, minT, maxT, next int64, shape Shape) (skipped int, err error) {
	if cs, err = cs.from(minT); err != nil {
		return 0, err
	}
	continues := false // the previous chunk has the shape, and a sample in the range
	for len(cs) > 0 {
		var r record
		if r, cs, err = cs.first(); err != nil || r.minT > maxT {
			return skipped, err
		}
		fits := shape != Any && r.shape >= shape
		if fits && continues && cs.startOr(next) <= maxT {
			skipped += chunk.Count(r.data)
			continue
		}
		had := len(c.T)
		if err := r.decode(d, c, minT, maxT); err != nil {
			return skipped, err
		}
		continues = fits && len(c.T) > had
	}
	return skipped, nil
}

// startOr returns the first timestamp, or t if the list is empty.
func (cs Chunks) startOr(t int64) int64 {
	if len(cs) == 0 {
		return t
	}
	minT, _ := varint.UvarintAt(cs, 0)
	return int64(minT)
}

// Finder finds samples in Chunks without decoding all of them. It caches the last decoded chunk, because
// consecutive lookups are usually close in time. The zero value is ready for use.
type Finder struct {
	of      Chunks        // the list that was searched last
	records []record      // of that list
	cols    model.Columns // the last decoded chunk
}

// Around decodes the only chunk that can have a sample at t. The result is valid until the next call, and is
// empty if all chunks start after t.
func (c *Finder) Around(d *chunk.Decoder, all Chunks, t int64) (*model.Columns, error) {
	// A backfill alternates between series, so it must not pay for locating their chunks.
	if t < all.startOr(t) {
		c.cols.Reset()
		return &c.cols, nil
	}

	if len(c.of) == 0 || len(c.of) != len(all) || &c.of[0] != &all[0] {
		if err := c.split(all); err != nil {
			return nil, err
		}
	}
	if n := len(c.cols.T); n > 0 && c.cols.T[0] <= t && t <= c.cols.T[n-1] {
		return &c.cols, nil
	}
	i := sort.Search(len(c.records), func(i int) bool { return c.records[i].minT > t }) - 1
	c.cols.Reset()
	if i < 0 {
		return &c.cols, nil
	}
	return &c.cols, c.records[i].decode(d, &c.cols, math.MinInt64, math.MaxInt64)
}

// split locates the chunks of a list.
func (c *Finder) split(all Chunks) error {
	c.of, c.records = nil, c.records[:0]
	c.cols.Reset()
	for rest := all; len(rest) > 0; {
		r, after, err := rest.first()
		if err != nil {
			return err
		}
		c.records = append(c.records, r)
		rest = after
	}
	c.of = all
	return nil
}

// Prefetch loads the newest chunks into the CPU cache.
func (cs Chunks) Prefetch() { prefetch.Tail(cs, 512) }
