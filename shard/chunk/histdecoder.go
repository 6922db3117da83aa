package chunk

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
)

// Columns of Histograms. The positive buckets come before the negative ones.
const (
	CountColumn = iota
	ZeroCountColumn
	FirstBucketColumn
)

// Histograms is a columnar chunk of native histograms that is being decoded. All samples have the
// union of the buckets of the chunk, and a bucket that a sample did not have is 0. The zero value is
// ready for use, and its memory is reused by each Decoder.OpenHistograms.
type Histograms struct {
	T, ST []int64 // ST is empty if no sample has a start timestamp
	Hints []int64 // counter reset hints, as they were written

	Float         bool // cells are the bits of floats; otherwise they are integers below 2^53
	Schema        int32
	ZeroThreshold float64
	Columns       int

	// Decreases lists the samples in which a column is lower than in the previous sample, or either
	// is NaN. No other sample, except the first, can follow a counter reset that it does not declare.
	Decreases []uint16
	// First and Last are the cells of the first and last sample. They are empty if Float is set.
	First, Last []int64
	// Sum is set by Decoder.HistogramColumns.
	Sum []float64

	flags         byte
	scale, bounds []byte // schema and zero threshold, and custom bounds, as in a blob
	union         layout
	cells         []int64 // of the decoded columns, one column after another
	rest          []byte  // of the chunk
	spans         spanCursor
}

// Column returns the cells of a column that has been decoded.
func (h *Histograms) Column(c int) []int64 { return h.cells[c*len(h.T) : (c+1)*len(h.T)] }

// Value returns the count that a cell represents.
func (h *Histograms) Value(cell int64) float64 {
	if h.Float {
		return math.Float64frombits(uint64(cell))
	}
	return float64(cell)
}

// AppendSpans appends the spans of the bucket columns.
func (h *Histograms) AppendSpans(positive, negative []histogram.Span) (_, _ []histogram.Span) {
	return h.union.appendSpans(positive, 0), h.union.appendSpans(negative, 1)
}

// AppendCustomValues appends the custom bucket bounds.
func (h *Histograms) AppendCustomValues(dst []float64) []float64 {
	for b := h.bounds[len(h.bounds)%8:]; len(b) > 0; b = b[8:] { // their number takes 1 to 3 bytes
		dst = append(dst, math.Float64frombits(binary.LittleEndian.Uint64(b)))
	}
	return dst
}

// readScale reads the schema and zero threshold, and reports whether they are valid for the flags.
func (h *Histograms) readScale(r *blobReader, flags byte) bool {
	from := r.at
	schema, threshold := unzigzag(r.uvarint()), r.fixed64()
	h.flags, h.scale, h.Float = flags, r.b[from:r.at], flags&BlobFloat != 0
	h.Schema, h.ZeroThreshold = int32(schema), math.Float64frombits(threshold)
	if r.bad || flags&^(BlobFloat|BlobCustom) != 0 || int64(h.Schema) != schema {
		return false
	}
	if histogram.IsCustomBucketsSchema(h.Schema) {
		return threshold == 0
	}
	return flags&BlobCustom == 0 && histogram.IsExponentialSchema(h.Schema) && h.ZeroThreshold >= 0
}

func (h *Histograms) readBounds(r *blobReader) {
	from := r.at
	r.take(8 * min(r.uvarint(), maxCells))
	h.bounds = r.b[from:r.at]
}

// OpenHistograms starts decoding a chunk of the kind Blobs into h, which then aliases b. It reports
// false if the chunk is not columnar, and fails with ErrCorrupt or ErrUnknownEncoding.
func (d *Decoder) OpenHistograms(b []byte, h *Histograms) (columnar bool, err error) {
	ts, st, rest, err := d.times(b, h.T[:0], h.ST[:0])
	if err != nil {
		return false, err
	}
	if h.T, h.ST = ts, st; len(rest) == 0 || rest[0] != idHistograms {
		return false, nil
	}
	err = d.openHistograms(rest[1:], h)
	d.Decoded += int64(len(b) - len(h.rest))
	return err == nil, err
}

// openHistograms reads the fields between the encoding's ID and the sums. h.T must be set.
func (d *Decoder) openHistograms(b []byte, h *Histograms) (err error) {
	n, r := len(h.T), blobReader{b: b}
	h.bounds, h.rest, h.cells, h.Sum, h.First, h.Last = nil, nil, h.cells[:0], h.Sum[:0], h.First[:0], h.Last[:0]
	if h.spans.reset(); r.take(1) == nil || !h.readScale(&r, b[0]) {
		return ErrCorrupt
	}
	if h.flags&BlobCustom != 0 {
		h.readBounds(&r)
	}
	size := h.union.parse(b[r.at:])
	if r.bad || size == 0 || cellsOf(n, h.union.width(), len(h.bounds)) > maxCells {
		return ErrCorrupt
	}
	h.Columns, h.Hints = FirstBucketColumn+h.union.width(), resize(h.Hints, n)
	if b, err = d.Ints(b[r.at+size:], h.Hints); err != nil {
		return err
	}
	k, b, ok := readUvarint(b)
	if !ok || k >= uint64(n) {
		return ErrCorrupt
	}
	if h.Decreases = resize(h.Decreases, int(k)); k > 0 {
		d.tmp = resize(d.tmp, int(k))
		if b, ok = readPositions(b, h.Decreases, n, d.tmp); !ok {
			return ErrCorrupt
		}
	}
	previous := uint16(0)
	for _, i := range h.Decreases {
		if i <= previous {
			return ErrCorrupt
		}
		previous = i
	}
	r = blobReader{b: b}
	for c := 0; c < h.Columns && !h.Float && !r.bad; c++ {
		first := int64(r.uvarint())
		h.First, h.Last = append(h.First, first), append(h.Last, first+unzigzag(r.uvarint()))
	}
	if h.rest = b[r.at:]; r.bad {
		return ErrCorrupt
	}
	return nil
}

// HistogramColumns decodes the sums and the first n columns of an open chunk, unless that is done.
func (d *Decoder) HistogramColumns(h *Histograms, n int) (err error) {
	rows, b := len(h.T), h.rest
	if len(h.Sum) == 0 {
		h.Sum = resize(h.Sum, rows)
		b, err = d.sizedValues(b, h.Sum)
	}
	c := len(h.cells) / rows
	if n > c {
		h.cells = slices.Grow(h.cells, (n-c)*rows)[:n*rows]
	}
	for ; c < n && err == nil; c++ {
		if h.Float {
			b, err = d.floatCells(b, h.Column(c))
		} else {
			b, err = d.integerCells(b, h, c)
		}
	}
	d.Decoded += int64(len(h.rest) - len(b))
	h.rest = b
	return err
}

func (d *Decoder) sizedValues(b []byte, dst []float64) ([]byte, error) {
	size, b, ok := readUvarint(b)
	if !ok || size > uint64(len(b)) {
		return nil, ErrCorrupt
	}
	return b[size:], d.decodeValues(b[:size], dst)
}

func (d *Decoder) floatCells(b []byte, column []int64) ([]byte, error) {
	d.floats = resize(d.floats, len(column))
	b, err := d.sizedValues(b, d.floats)
	for i, v := range d.floats {
		column[i] = int64(math.Float64bits(v))
	}
	return b, err
}

func (d *Decoder) integerCells(b []byte, h *Histograms, c int) (_ []byte, err error) {
	column := h.Column(c)
	if len(h.Decreases) == 0 && h.First[c] == h.Last[c] {
		for i := range column {
			column[i] = h.First[c]
		}
		return b, nil
	}
	if len(b) > 0 && b[0] == idEntropy {
		b, err = d.entropyCoded(b[1:], column[1:])
	} else {
		b, err = d.Ints(b, column[1:])
	}
	if err != nil {
		return nil, err
	}
	column[0] = h.First[c]
	from := 0
	for _, i := range h.Decreases {
		accumulate(column[from:i])
		from = int(i)
	}
	if accumulate(column[from:]); column[len(column)-1] != h.Last[c] {
		return nil, ErrCorrupt
	}
	return b, nil
}

func accumulate(xs []int64) {
	var sum int64
	for i, x := range xs {
		sum += x
		xs[i] = sum
	}
}

// histDecoder holds the buffers for restoring blobs.
type histDecoder struct {
	run  Histograms
	buf  []byte
	ends []int
}

// histogramBlobs appends the blobs of a columnar chunk, which share one new allocation.
func (d *Decoder) histogramBlobs(b []byte, ts []int64, out [][]byte) ([][]byte, error) {
	if d.hist == nil {
		d.hist = &histDecoder{}
	}
	x, h, decoded := d.hist, &d.hist.run, d.Decoded
	h.T = append(h.T[:0], ts...)
	if err := d.openHistograms(b, h); err != nil {
		return nil, err
	}
	if err := d.HistogramColumns(h, h.Columns); err != nil {
		return nil, err
	}
	d.Decoded = decoded // the caller has counted the whole chunk
	x.buf, x.ends = x.buf[:0], x.ends[:0]
	for i := range ts {
		s, err := h.SpansAt(i)
		if err != nil {
			return nil, err
		}
		x.buf = h.appendBlob(x.buf, i, s)
		x.ends = append(x.ends, len(x.buf))
	}
	all, start := slices.Clone(x.buf), 0
	for _, end := range x.ends {
		out, start = append(out, all[start:end:end]), end
	}
	return out, nil
}

func (h *Histograms) appendBlob(b []byte, row int, s *Spans) []byte {
	n := len(h.T)
	b = append(append(b, h.flags, byte(h.Hints[row])), h.scale...)
	b = binary.LittleEndian.AppendUint64(b, math.Float64bits(h.Sum[row]))
	for _, c := range [...]int{ZeroCountColumn, CountColumn} {
		if h.Float {
			b = binary.LittleEndian.AppendUint64(b, uint64(h.cells[c*n+row]))
		} else {
			b = binary.AppendUvarint(b, uint64(h.cells[c*n+row]))
		}
	}
	b = appendBuckets(append(b, s.encoded...), h.cells[row:], n, s.columns[:s.PositiveBuckets], h.Float)
	return append(appendBuckets(b, h.cells[row:], n, s.columns[s.PositiveBuckets:], h.Float), h.bounds...)
}

// appendBuckets is the inverse of readBuckets.
func appendBuckets(b []byte, row []int64, stride int, columns []int32, float bool) []byte {
	b = binary.AppendUvarint(b, uint64(len(columns)))
	if float {
		for _, c := range columns {
			b = binary.LittleEndian.AppendUint64(b, uint64(row[int(c)*stride]))
		}
		return b
	}
	at, previous := len(b), int64(0)
	b = slices.Grow(b, binary.MaxVarintLen64*len(columns))
	b = b[:cap(b)]
	for _, c := range columns {
		v := row[int(c)*stride]
		u := zigzag(v - previous)
		if previous = v; u >= 1<<14 {
			at += binary.PutUvarint(b[at:], u)
			continue
		}
		long := (0x7f - u) >> 63
		b[at+1], b[at] = byte(u>>7), byte(u|long<<7)
		at += 1 + int(long)
	}
	return b[:at]
}
