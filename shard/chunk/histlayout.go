package chunk

import (
	"encoding/binary"
	"math"

	"github.com/prometheus/prometheus/model/histogram"
)

// bucketRange is the buckets with indexes from start up to, but not including, end.
type bucketRange struct{ start, end int64 }

// layout is a set of positive and a set of negative buckets. The ranges of each are ascending and
// not empty.
type layout [2][]bucketRange

// maxBucketIndex keeps the distance between any two buckets within the offset of a span.
const maxBucketIndex = math.MaxInt32 / 2

func (l *layout) reset() { l[0], l[1] = l[0][:0], l[1][:0] }

// buckets returns the number of buckets on one side.
func (l *layout) buckets(side int) (n int) {
	for _, r := range l[side] {
		n += int(r.end - r.start)
	}
	return n
}

func (l *layout) width() int { return l.buckets(0) + l.buckets(1) }

// parse reads the positive and negative spans at the start of b, in the format of a histogram blob,
// and returns their size. The size is 0 if they are malformed, overlap or have too many buckets.
func (l *layout) parse(b []byte) (size int) {
	l.reset()
	r, total := blobReader{b: b}, uint64(0)
	for side := range l {
		index := int64(0)
		for i, n := uint64(0), r.uvarint(); i < n && !r.bad; i++ {
			offset, length := unzigzag(r.uvarint()), r.uvarint()
			if offset < -maxBucketIndex || offset > 2*maxBucketIndex || i > 0 && offset < 0 || length > maxCells-total {
				return 0
			}
			start := index + offset
			if index, total = start+int64(length), total+length; index > maxBucketIndex {
				return 0
			}
			if length > 0 {
				l[side] = append(l[side], bucketRange{start, index})
			}
		}
	}
	if r.bad {
		return 0
	}
	return r.at
}

// append is the inverse of parse, with one span per range.
func (l *layout) append(dst []byte) []byte {
	for _, ranges := range l {
		dst = binary.AppendUvarint(dst, uint64(len(ranges)))
		end := int64(0)
		for _, r := range ranges {
			dst = binary.AppendUvarint(appendZigzag(dst, r.start-end), uint64(r.end-r.start))
			end = r.end
		}
	}
	return dst
}

// appendSpans appends one side as spans.
func (l *layout) appendSpans(dst []histogram.Span, side int) []histogram.Span {
	end := int64(0)
	for _, r := range l[side] {
		dst = append(dst, histogram.Span{Offset: int32(r.start - end), Length: uint32(r.end - r.start)})
		end = r.end
	}
	return dst
}

// extend adds a range that starts no earlier than the last one. It joins the two if at most gap
// buckets are between them.
func (l *layout) extend(side int, r bucketRange, gap int64) {
	if n := len(l[side]); n > 0 && r.start <= l[side][n-1].end+gap {
		l[side][n-1].end = max(l[side][n-1].end, r.end)
		return
	}
	l[side] = append(l[side], r)
}

// setUnion sets l to the buckets that are in x or y. Adjacent ranges are joined.
func (l *layout) setUnion(x, y *layout) {
	l.reset()
	for side := range l {
		for a, b := x[side], y[side]; len(a)+len(b) > 0; a = a[1:] {
			if len(a) == 0 || len(b) > 0 && b[0].start < a[0].start {
				a, b = b, a
			}
			l.extend(side, a[0], 0)
		}
	}
}

// columnsIn appends, for each bucket of l, its column in a chunk with the layout union. It reports
// false if union lacks a bucket.
func (l *layout) columnsIn(dst []int32, union *layout) ([]int32, bool) {
	for side, ranges := range l {
		column, u := int64(FirstBucketColumn+side*union.buckets(0)), union[side]
		for _, r := range ranges {
			for ; len(u) > 0 && u[0].end < r.end; u = u[1:] {
				column += u[0].end - u[0].start
			}
			if len(u) == 0 || r.start < u[0].start {
				return dst, false
			}
			for i := r.start; i < r.end; i++ {
				dst = append(dst, int32(column+i-u[0].start))
			}
		}
	}
	return dst, true
}

// Ways to store the spans of a sample that differ from those of the previous sample. They are part
// of the format.
const (
	spansVerbatim = 0
	spansCompact  = 1 // exactly the buckets that are not empty, as in the results of PromQL
	spansBridged  = 2 // the same, and gaps of up to two buckets, as the client libraries send them

	spansModeBits = 2
)

// setPopulated sets l to the spans that a mode derives from one sample of h.
func (l *layout) setPopulated(h *Histograms, row, mode int) {
	l.reset()
	at, gap := FirstBucketColumn*len(h.T)+row, int64(0)
	if mode == spansBridged {
		gap = 2
	}
	for side, ranges := range h.union {
		for _, r := range ranges {
			for i := r.start; i < r.end; i, at = i+1, at+len(h.T) {
				if h.cells[at] != 0 {
					l.extend(side, bucketRange{i, i + 1}, gap)
				}
			}
		}
	}
}

// blobReader reads the fields of a histogram blob. It rejects varints that are longer than
// necessary, because they could not be restored byte for byte.
type blobReader struct {
	b   []byte
	at  int
	bad bool
}

func (r *blobReader) uvarint() uint64 {
	if r.at < len(r.b) && r.b[r.at] < 0x80 {
		r.at++
		return uint64(r.b[r.at-1])
	}
	u, n := binary.Uvarint(r.b[r.at:])
	if n <= 0 || r.b[r.at+n-1] == 0 {
		r.bad = true
		return 0
	}
	r.at += n
	return u
}

// take returns the next n bytes, or nil.
func (r *blobReader) take(n uint64) []byte {
	if n > uint64(len(r.b)-r.at) {
		r.bad = true
		return nil
	}
	r.at += int(n)
	return r.b[r.at-int(n) : r.at]
}

func (r *blobReader) fixed64() uint64 {
	if b := r.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// count reads a count, or the bits of a float count.
func (r *blobReader) count(float bool) int64 {
	if float {
		return int64(r.fixed64())
	}
	return int64(r.uvarint())
}
