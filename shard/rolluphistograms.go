package shard

import (
	"encoding/binary"
	"slices"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/wal/varint"
)

// The rollup of a columnar histogram chunk is a shorter chunk with some of its samples, and the number
// of samples that each of them represents. See block/FORMAT.md.

// minHistogramReduction is the factor by which a rollup must reduce the samples of a chunk. Its own
// samples are further apart, and therefore larger.
const minHistogramReduction = 4

// histogramRollupBuilder holds the buffers for rolling up histogram chunks.
type histogramRollupBuilder struct {
	dec       chunk.Decoder
	enc       chunk.Encoder
	chunk     chunk.Histograms
	irregular []bool
	all, kept blobColumns
	counts    []int64
	buf       []byte
}

// appendSegments appends the segments of a series' histogram chunks to its record.
func (rb *histogramRollupBuilder) appendSegments(record []byte, r *block.Reader, metas []block.ChunkMeta, grid int64) ([]byte, error) {
	end := len(record)
	for i := range metas {
		if metas[i].Kind != chunk.Blobs {
			continue
		}
		data, err := r.Chunk(&metas[i])
		if err == nil {
			err = rb.encode(data, grid)
		}
		if err != nil {
			return nil, err
		}
		record = append(binary.AppendUvarint(append(record, 1, 0), uint64(len(rb.buf))), rb.buf...) // one chunk, no table
		if len(rb.buf) > 0 {
			end = len(record)
		}
	}
	return record[:end], nil
}

// encode sets rb.buf to the rollup of a chunk. Plain chunks have none, so the rollup file of a block
// that older versions can read remains readable too.
func (rb *histogramRollupBuilder) encode(data []byte, grid int64) error {
	h := &rb.chunk
	rb.buf = rb.buf[:0]
	columnar, err := rb.dec.OpenHistograms(data, h)
	if !columnar || h.T[0] <= -farTime || h.T[len(h.T)-1] >= farTime {
		return err
	}
	rb.irregular, rb.counts = markIrregular(rb.irregular, h), rb.counts[:0]
	last := -1
	for i := range h.T {
		if rb.irregular[i] || rb.irregular[i+1] || nearEdge(h.T, i, grid) {
			rb.counts, last = append(rb.counts, int64(i-last)), i
		}
	}
	if len(rb.counts)*minHistogramReduction > len(h.T) {
		return nil
	}
	if err := rb.all.decode(&rb.dec, data); err != nil {
		return err
	}
	rb.kept.reset()
	last = -1
	for _, n := range rb.counts {
		last += int(n)
		rb.kept.add(blob{t: h.T[last], data: rb.all.data[last]})
	}
	rb.buf = rb.enc.Ints(binary.AppendUvarint(rb.buf, uint64(len(rb.counts))), rb.counts)
	at, end := len(rb.buf), 0
	rb.buf, end = rb.kept.encodeHistograms(&rb.enc, rb.buf, 0, len(rb.counts), chunk.Balanced)
	if columnar, err = rb.dec.OpenHistograms(rb.buf[at:], h); !columnar || end < len(rb.counts) {
		rb.buf = rb.buf[:0]
	}
	return err
}

// nearEdge reports whether a sample is the first or one of the last two of its chunk or grid bucket,
// or is next to a time at which an aligned window can start.
func nearEdge(ts []int64, i int, grid int64) bool {
	if i == 0 || i+2 >= len(ts) {
		return true
	}
	line := rollup.Line(ts[i], grid)
	recent := line - rollup.Recent
	return ts[i-1] <= line-grid || ts[i+2] > line || ts[i+1] > line-rollup.Tail || ts[i-1] <= recent && ts[i+1] > recent
}

// openHistogramRollup opens the rollup of the chunk m in h, and returns the samples per row.
func openHistogramRollup(d *chunk.Decoder, encoded []byte, m *block.ChunkMeta, h *chunk.Histograms, counts []int64) ([]int64, error) {
	r := varint.Reader{B: encoded}
	n := int(min(r.Uvarint(), chunk.MaxSamples))
	counts = slices.Grow(counts[:0], n)[:n]
	data, err := d.Ints(r.B, counts)
	if err != nil {
		return counts, err
	}
	columnar, err := d.OpenHistograms(data, h)
	if err != nil {
		return counts, err
	}
	total := int64(0)
	for _, c := range counts {
		if total += c; c < 1 || c > chunk.MaxSamples {
			return counts, errRollupMismatch
		}
	}
	if !columnar || len(h.T) != n || total != int64(m.Count) || h.T[0] != m.MinT || h.T[n-1] != m.MaxT {
		return counts, errRollupMismatch
	}
	return counts, nil
}
