package shard

import (
	"encoding/binary"
	"slices"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// rollupBuilder encodes the records of a rollup file; see block/FORMAT.md. Each chunk has its own rows, so that a reader
// can choose between the rollup and the samples chunk by chunk. Consecutive chunks form a segment with one table, which the
// budget admits or omits as a whole.
type rollupBuilder struct {
	budget rollupBudget
	times  timeIndex

	w       *block.RollupWriter
	record  []byte
	scope   timesDigest // of the series; see timesScope
	omitted int         // chunks without a rollup that follow the record
	segment rollupSegment
	table   rollup.TableWriter // of the segment

	histograms     histogramRollupBuilder
	histogramBytes int64 // in this attempt

	s                         seriesReader
	data, timeTable, own, buf []byte
}

// rollupSegment describes the float chunks that are being rolled up.
type rollupSegment struct {
	chunks int
	cost   int64 // their readCost
	// Either an earlier time table has their rows at ref, or pending lists the columns for a new one.
	shared  bool
	ref     rollup.TimesRef
	pending []pendingColumn
}

// pendingColumn is a timestamp column and its first row in a new time table.
type pendingColumn struct {
	*timeColumn
	row int
}

func newRollupBuilder(p rollupPolicy, memory *budget.Read) *rollupBuilder {
	return &rollupBuilder{
		budget: newRollupBudget(p),
		times:  timeIndex{memory: memory, columns: map[timesDigest]*timeColumn{}},
		table:  rollup.TableWriter{Grid: p.grid},
	}
}

// startOver prepares another call of write, after one whose file was too large.
func (rb *rollupBuilder) startOver(fileBytes int64) {
	rb.budget.tighten(fileBytes - rb.histogramBytes)
	rb.times.startOver()
	rb.histogramBytes = 0
}

// write writes the rollups of all series of a block.
func (rb *rollupBuilder) write(w *block.RollupWriter, r *block.Reader, job *budget.Job) error {
	rb.w = w
	job.AddTotal(int64(r.Meta().Series))
	scan := r.Scan()
	for ord := range uint32(r.Meta().Series) {
		if err := scan.Seek(ord); err != nil {
			return err
		}
		if err := rb.encode(r, scan.Chunks); err != nil {
			return err
		}
		if err := w.Add(rb.record); err != nil {
			return err
		}
		job.Advance(1)
	}
	return w.Finish(rb.table.Grid)
}

// encode sets rb.record to that of a series.
func (rb *rollupBuilder) encode(r *block.Reader, metas []block.ChunkMeta) (err error) {
	rb.record = rb.record[:0]
	floats := metas
	if i := slices.IndexFunc(metas, func(m block.ChunkMeta) bool { return m.Kind != chunk.Floats }); i >= 0 {
		floats = metas[:i]
	}
	if err := rb.addFloats(r, floats); err != nil {
		return err
	}
	rb.appendOmitted()

	floatsEnd := len(rb.record)
	rb.record, err = rb.histograms.appendSegments(rb.record, r, metas, rb.table.Grid)
	rb.histogramBytes += int64(len(rb.record) - floatsEnd)
	return err
}

func chunkReadCost(m *block.ChunkMeta) int64 { return readCost(int64(m.Size()), int64(m.Count)) }

// addFloats adds the segments of the float chunks of a series.
func (rb *rollupBuilder) addFloats(r *block.Reader, floats []block.ChunkMeta) (err error) {
	var cost int64
	for i := range floats {
		cost += chunkReadCost(&floats[i])
	}
	if len(floats) == 0 || !rb.budget.pays(0, cost) { // No rollup could be small enough, so decoding is unnecessary.
		rb.omitted += len(floats)
		return nil
	}
	if rb.scope, err = rb.timesScope(r, floats); err != nil {
		return err
	}

	for i := range floats {
		if rb.data, err = r.AppendChunk(rb.data[:0], &floats[i]); err != nil {
			return err
		}
		rb.s.m.reset()
		if err := rb.s.decode(&floats[i], rb.data); err != nil {
			return err
		}
		rb.addChunk(&floats[i], rb.s.m.cols.T, rb.s.m.cols.V)
	}
	rb.endSegment()
	return nil
}

// timesScope returns the scope in which the chunks of a series share their times. It is zero for a long series, which shares
// them chunk by chunk. That would divide a series that starts and ends within a few chunks, such as that of a pod, into tables
// that consist mostly of headers. It therefore shares them only with series that have all the same timestamps.
func (rb *rollupBuilder) timesScope(r *block.Reader, floats []block.ChunkMeta) (scope timesDigest, err error) {
	const maxUndividedBuckets = 64
	span := uint64(floats[len(floats)-1].MaxT - floats[0].MinT)
	if span > uint64(maxUndividedBuckets*rb.table.Grid) {
		return scope, nil
	}

	for i := range floats {
		if rb.data, err = r.AppendChunk(rb.data[:0], &floats[i]); err != nil {
			return scope, err
		}
		scope = rb.times.digestOf(scope, rb.data)
	}
	return scope, nil
}

// addChunk adds the chunk in rb.data to the segment, or to a new one.
func (rb *rollupBuilder) addChunk(m *block.ChunkMeta, t []int64, v []float64) {
	shape, ok := rollup.ShapeOf(t, rb.table.Grid)
	if !ok {
		rb.endSegment()
		rb.omitted++
		return
	}

	column := rb.times.find(rb.scope, rb.data)
	if !rb.continues(column, shape) {
		rb.endSegment()
		rb.startSegment(column, shape)
	}

	s := &rb.segment
	s.chunks++
	s.cost += chunkReadCost(m)
	if !s.shared {
		s.pending = append(s.pending, pendingColumn{column, rb.table.Rows()})
	}
	rb.table.Add(t, v, rb.budget.maxRawBytes(len(rb.data)))
}

// continues reports whether a chunk can be added to the segment. The rows of a segment are consecutive in one time table.
func (rb *rollupBuilder) continues(column *timeColumn, shape rollup.Shape) bool {
	s := &rb.segment
	if s.chunks == 0 {
		return false
	}
	if column.depth == 0 {
		return !s.shared && rb.table.Fits(shape)
	}
	next := s.ref
	next.FirstRow += rb.table.Rows()
	return s.shared && column.ref == next
}

func (rb *rollupBuilder) startSegment(column *timeColumn, shape rollup.Shape) {
	rb.segment.shared = column.depth > 0
	if rb.segment.shared {
		rb.segment.ref = column.ref
		rb.table.Reset(column.depth)
	} else {
		rb.table.Reset(shape.Depth)
	}
}

// endSegment appends the segment to the record, or omits it.
func (rb *rollupBuilder) endSegment() {
	s := &rb.segment
	if s.chunks == 0 {
		return
	}

	if table := rb.admittedTable(); table != nil {
		rb.appendOmitted()
		rb.appendSegment(s.chunks, table)
	} else {
		rb.omitted += s.chunks
	}
	*s = rollupSegment{pending: s.pending[:0]}
}

// admittedTable returns the encoded table of the segment, or nil if the budget does not admit it.
func (rb *rollupBuilder) admittedTable() []byte {
	s := &rb.segment
	if rb.table.Rows() == 0 {
		return nil
	}

	const headerBytes = 8 // approximately, including that of the segment
	rb.own = rb.table.EncodeValues(rb.own[:0])
	bytes := int64(headerBytes + len(rb.own))
	ownBytes := bytes
	if !s.shared {
		rb.timeTable = rb.table.EncodeTimes(rb.timeTable[:0])
		bytes += int64(len(rb.timeTable))
		ownBytes += int64(len(rb.timeTable) / s.users())
	}
	if !rb.budget.admit(bytes, ownBytes, s.cost) {
		return nil
	}

	if !s.shared {
		rb.shareTimeTable()
	}
	rb.buf = append(rb.table.EncodeHeader(rb.buf[:0], s.ref), rb.own...)
	return rb.buf
}

// users returns the average number of series that are known to have the pending columns.
func (s *rollupSegment) users() int {
	chunks := 0
	for _, c := range s.pending {
		chunks += c.chunks
	}
	return chunks / len(s.pending)
}

// shareTimeTable writes rb.timeTable, and makes the segment and later ones refer to it.
func (rb *rollupBuilder) shareTimeTable() {
	s := &rb.segment
	s.ref.Group, s.ref.Offset = rb.w.Share(rb.timeTable)
	for _, c := range s.pending {
		c.ref = s.ref
		c.ref.FirstRow = c.row
		c.depth = rb.table.Depth()
	}
}

// appendOmitted appends a segment without a table for the omitted chunks, if there are any.
func (rb *rollupBuilder) appendOmitted() {
	if rb.omitted > 0 {
		rb.appendSegment(rb.omitted, nil)
		rb.omitted = 0
	}
}

func (rb *rollupBuilder) appendSegment(chunks int, table []byte) {
	rb.record = binary.AppendUvarint(rb.record, uint64(chunks))
	rb.record = binary.AppendUvarint(rb.record, uint64(len(table)))
	rb.record = append(rb.record, table...)
	rb.record = append(rb.record, 0) // no histograms
}
