package chunk

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
)

// Spans are the spans of consecutive samples in a columnar chunk, exactly as they were written.
type Spans struct {
	Positive, Negative []histogram.Span
	PositiveBuckets    int
	End                int // index of the first sample after them

	encoded []byte  // as in a blob
	columns []int32 // of each bucket
}

// spanCursor reads the changes of spans at the end of a chunk.
type spanCursor struct {
	Spans
	next int // the way in which the spans of sample End are stored
	own  layout
}

// spansUnion is the value of spanCursor.next at the start of a chunk. It is not part of the format.
const spansUnion = -1

func (c *spanCursor) reset() { c.End, c.next = 0, spansUnion }

// SpansAt returns the spans of a sample, which are valid until the next call. All columns must have
// been decoded, and row must not be lower than in the previous call. It fails with ErrCorrupt.
func (h *Histograms) SpansAt(row int) (*Spans, error) {
	if row < h.spans.End {
		return &h.spans.Spans, nil
	}
	return &h.spans.Spans, h.seekSpans(row)
}

func (h *Histograms) seekSpans(row int) error {
	c, n := &h.spans, len(h.T)
	var start, mode int
	for c.End <= row {
		if start, mode = c.End, c.next; mode == spansVerbatim {
			size := c.own.parse(h.rest)
			if size == 0 || cellsOf(n, 0, size) > maxCells {
				return ErrCorrupt
			}
			c.encoded, h.rest = append(c.encoded[:0], h.rest[:size]...), h.rest[size:]
		}
		if c.End = n; len(h.rest) == 0 {
			break
		}
		u, rest, ok := readUvarint(h.rest)
		distance := u >> spansModeBits
		c.next = int(u & (1<<spansModeBits - 1))
		if !ok || distance >= uint64(n-start) || distance == 0 && mode != spansUnion || c.next > spansBridged {
			return ErrCorrupt
		}
		c.End, h.rest = start+int(distance), rest
	}
	switch mode {
	case spansUnion:
		c.encoded = h.union.append(c.encoded[:0])
		c.own.parse(c.encoded)
	case spansCompact, spansBridged:
		c.own.setPopulated(h, start, mode)
		c.encoded = c.own.append(c.encoded[:0])
	}
	var ok bool
	if c.columns, ok = c.own.columnsIn(c.columns[:0], &h.union); !ok {
		return ErrCorrupt
	}
	r := blobReader{b: c.encoded}
	c.Positive, c.Negative, c.PositiveBuckets = r.spans(c.Positive[:0]), r.spans(c.Negative[:0]), c.own.buckets(0)
	return nil
}

// spans appends a list of spans that is known to be valid.
func (r *blobReader) spans(dst []histogram.Span) []histogram.Span {
	for range r.uvarint() {
		dst = append(dst, histogram.Span{Offset: int32(unzigzag(r.uvarint())), Length: uint32(r.uvarint())})
	}
	return dst
}

// AppendBuckets appends the positive and then the negative buckets of a sample that has the spans s.
func (h *Histograms) AppendBuckets(dst []float64, row int, s *Spans) []float64 {
	had, n, cells := len(dst), len(h.T), h.cells[row:]
	dst = slices.Grow(dst, len(s.columns))[:had+len(s.columns)]
	out := dst[had:][:len(s.columns)]
	if h.Float {
		for i, c := range s.columns {
			out[i] = math.Float64frombits(uint64(cells[int(c)*n]))
		}
		return dst
	}
	for i, c := range s.columns {
		out[i] = float64(cells[int(c)*n])
	}
	return dst
}
