package shard

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/reduce"
	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/wal/varint"
)

var (
	errRollupMismatch = errors.New("a rollup does not match its chunk")
	errNoSegment      = errors.New("the rollups of a series end before one of its chunks") // valid only for histograms
)

// rollupReader reads the rollups of chunks, which must be requested in order within each part.
type rollupReader struct {
	part   *windowPart
	source rollupSource
	buf    []byte
	rest   varint.Reader // the segments after the current one
	end    uint64        // index of the first chunk after the current segment

	hasTable bool
	table    rollup.Table
	row      int // after those of the previous chunk

	// encoded is the rollup of a histogram chunk. In files of releases up to 0.7.0, it can also be a rollup.Series with the
	// float chunks that have counter resets or NaNs.
	encoded []byte
	series  rollup.Series // empty until it is decoded
	next    int           // index in series after the previous chunk
	codec   rollup.Codec
}

// rollupSource is a rollup file and the context of its reads.
type rollupSource struct {
	ctx  context.Context
	file *block.Rollups
}

// TimeTable implements rollup.TimeSource.
func (s *rollupSource) TimeTable(group, offset uint32) ([]byte, error) {
	return s.file.Shared(s.ctx, group, offset)
}

// release drops the references to the part, the file and the context.
func (r *rollupReader) release() {
	r.part = nil
	r.source = rollupSource{}
}

// seek opens the segment of the chunk with an index in its part.
func (r *rollupReader) seek(ctx context.Context, file *block.Rollups, p *windowPart, index int) (err error) {
	if r.part != p || r.source.file != file { // The file can be replaced during a read.
		r.part = p
		r.source = rollupSource{ctx, file}
		r.end = 0
		r.rest = varint.Reader{}
		if r.rest.B, err = file.Record(ctx, p.ord, &r.buf); err != nil {
			return err
		}
	}
	if r.end > uint64(index) {
		return nil
	}

	var table []byte
	for r.end <= uint64(index) && !r.rest.Bad {
		if len(r.rest.B) == 0 {
			return errNoSegment
		}
		r.end += r.rest.Uvarint()
		table = r.rest.Bytes()
		r.encoded = r.rest.Bytes()
	}
	if r.rest.Bad {
		return errRollupMismatch
	}

	r.series.Reset()
	r.next = 0
	r.row = 0
	r.hasTable = len(table) > 0
	if r.hasTable {
		return r.table.Open(table, &r.source)
	}
	return nil
}

// add passes the rollup of a chunk in the current segment to a reducer, and reports whether it was
// accepted. The size of the data that was decoded is added to bytes.
func (r *rollupReader) add(dst *reduce.Reducer, m *block.ChunkMeta, bytes *int64) (added bool, err error) {
	if !r.hasTable {
		return r.addFromSeries(dst, m, bytes)
	}

	t := &r.table
	from, to, err := findChunk(t.Times(), t.Ints(rollup.Count), r.row, m)
	r.row = to
	if from < to && err == nil {
		added, err = r.addRows(dst, m, from, to)
	}
	*bytes += t.Decoded
	t.Decoded = 0

	if from < to || t.Err() != nil {
		return added, cmp.Or(t.Err(), err)
	}
	return r.addFromSeries(dst, m, bytes)
}

// addRows adds the chunk that has the rows [from, to) of the table.
func (r *rollupReader) addRows(dst *reduce.Reducer, m *block.ChunkMeta, from, to int) (bool, error) {
	t := &r.table
	t.SetChunk(from, to, &m.Stats)

	raw := t.RawBuckets(from, to)
	hasLastValue := len(raw) == 0 || raw[len(raw)-1].Row < to-1 && !raw[0].Omitted()
	if hasLastValue && !endsChunk(t.Values(rollup.Last)[to-1], m) {
		return false, errRollupMismatch
	}
	return dst.AddTable(t, from, to, m.MinT, &m.Stats), nil
}

// addFromSeries is add for a chunk that is not in the table.
func (r *rollupReader) addFromSeries(dst *reduce.Reducer, m *block.ChunkMeta, bytes *int64) (bool, error) {
	s := &r.series
	buckets := dst.NeedsBuckets(&m.Stats)
	if len(r.encoded) > 0 && (len(s.T) == 0 || buckets && len(s.Buckets) == 0) {
		if _, err := r.codec.Decode(s, r.encoded, buckets); err != nil {
			return false, err
		}
		*bytes += int64(len(r.encoded))
	}

	from, to, err := findChunk(s.T, s.N, r.next, m)
	r.next = to
	if from == to || err != nil {
		return false, err
	}
	if !endsChunk(s.V[to-1], m) {
		return false, errRollupMismatch
	}
	return dst.AddSeries(s, from, to, &m.Stats), nil
}

// endsChunk reports whether v is the last value of a chunk.
func endsChunk(v float64, m *block.ChunkMeta) bool {
	return math.Float64bits(v) == math.Float64bits(m.Stats.Last)
}

// findChunk returns the range of a rollup's entries that belong to a chunk, which is empty if there are
// none. It searches from an index on.
func findChunk[N int32 | int64](t []int64, counts []N, from int, m *block.ChunkMeta) (_, to int, _ error) {
	for from < len(t) && t[from] < m.MinT {
		from++
	}
	var count N
	for to = from; to < len(t) && t[to] <= m.MaxT; to++ {
		count += counts[to]
	}
	if from < to && (int(count) != m.Count || t[to-1] != m.MaxT) {
		return from, to, errRollupMismatch
	}
	return from, to, nil
}
