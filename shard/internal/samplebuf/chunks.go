package samplebuf

import (
	"errors"
	"slices"
	"sort"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/varint"
)

var errTruncated = errors.New("a chunk in memory is truncated")

// Chunks is an append-only list of encoded float chunks in time order, each with a uvarint length prefix.
type Chunks []byte

// Append returns the list with a copy of the chunk b added. The list grows by a quarter instead of doubling,
// because every series has one.
func (cs Chunks) Append(b []byte) Chunks {
	need := len(cs) + len(b) + 3
	if need > cap(cs) {
		if need/4 > len(b) { // otherwise the spare capacity would not fit the next chunk
			need += need / 4
		}
		cs = append(slices.Grow([]byte(nil), need), cs...)
	}
	n := len(b)
	for n >= 0x80 {
		cs = append(cs, byte(n)|0x80)
		n >>= 7
	}
	return append(append(cs, byte(n)), b...)
}

// Read appends to c the chunks that have samples from minT to maxT.
func (cs Chunks) Read(d *chunk.Decoder, c *model.Columns, minT, maxT int64) (err error) {
	r := varint.Reader{B: cs}
	for len(r.B) > 0 {
		b := r.Bytes()
		if r.Bad {
			return errTruncated
		}
		if c.T, c.V, c.ST, err = d.FloatsWithin(b, minT, maxT, c.T, c.V, c.ST); err != nil {
			return err
		}
	}
	return nil
}

// Prefetch loads the start of both buffers into the CPU cache, so that the cache misses overlap. The caller
// must store the result, or the compiler removes the loads.
func Prefetch(tail *Tail, chunks Chunks) (sum byte) {
	const line = 64
	for _, b := range [...][]byte{tail.bytes(), chunks} {
		for i := 0; i < min(len(b), 8*line); i += line {
			sum += b[i]
		}
	}
	return sum
}

// Finder finds samples in Chunks without decoding all of them. It caches the last decoded chunk, because
// consecutive lookups are usually close in time. The zero value is ready for use.
type Finder struct {
	of     Chunks   // the list that was searched last
	chunks [][]byte // its chunks
	ts     []int64
	cols   model.Columns // the last decoded chunk
}

// Around decodes the only chunk that can have a sample at t. The result is valid until the next call, and is
// empty if all chunks start after t.
func (c *Finder) Around(d *chunk.Decoder, all Chunks, t int64) (*model.Columns, error) {
	if len(c.of) == 0 || len(c.of) != len(all) || &c.of[0] != &all[0] {
		if err := c.split(all); err != nil {
			return nil, err
		}
	}
	if n := len(c.cols.T); n > 0 && c.cols.T[0] <= t && t <= c.cols.T[n-1] {
		return &c.cols, nil
	}
	var err error
	i := sort.Search(len(c.chunks), func(i int) bool {
		var derr error
		if c.ts, derr = d.Timestamps(c.chunks[i], c.ts[:0]); derr != nil {
			err = derr
			return true
		}
		return c.ts[0] > t
	}) - 1
	c.cols.Reset()
	if err != nil || i < 0 {
		return &c.cols, err
	}
	c.cols.T, c.cols.V, c.cols.ST, err = d.Floats(c.chunks[i], c.cols.T, c.cols.V, c.cols.ST)
	return &c.cols, err
}

// split locates the chunks of a list.
func (c *Finder) split(all Chunks) error {
	c.of, c.chunks = nil, c.chunks[:0]
	c.cols.Reset()
	for r := (varint.Reader{B: all}); len(r.B) > 0; {
		b := r.Bytes()
		if r.Bad {
			return errTruncated
		}
		c.chunks = append(c.chunks, b)
	}
	c.of = all
	return nil
}
