package ingest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// wireHistogram is a Histogram message of either protocol, which differ only in
// the start timestamp.
type wireHistogram struct {
	isFloat          bool
	count, zero      uint64 // integers, or bits of floats
	zeroFloat        bool
	sum, zeroWidth   float64
	schema           int32
	hint             uint64
	t, st            int64
	recorded         int64 // see storedStart
	nSpans, pSpans   []histogram.Span
	nDeltas, pDeltas []int64
	nCounts, pCounts []float64
	custom           []float64
}

// histogramBuffers holds the histograms of a batch, so that decoding one allocates nothing.
type histogramBuffers struct {
	wire   wireHistogram // the message that is being decoded
	ints   slab[histogram.Histogram]
	floats slab[histogram.FloatHistogram]
	spans  slab[histogram.Span]
	deltas slab[int64]
	counts slab[float64]
}

func (m *histogramBuffers) reset() {
	clear(m.ints) // they refer to slabs that may have been replaced
	clear(m.floats)
	m.ints, m.floats, m.spans, m.deltas, m.counts = m.ints[:0], m.floats[:0], m.spans[:0], m.deltas[:0], m.counts[:0]
}

func (m *histogramBuffers) oversized() bool {
	w := &m.wire
	return max(cap(m.spans), cap(m.deltas), cap(m.counts),
		cap(w.nSpans)+cap(w.pSpans)+cap(w.nDeltas)+cap(w.pDeltas)+cap(w.nCounts)+cap(w.pCounts)+cap(w.custom)) > keepBytes/8
}

// slab is memory for many small slices. As in decoder.allocate, a full one is replaced, not grown.
type slab[T any] []T

// clone returns a copy of xs, or nil if it is empty.
func (s *slab[T]) clone(xs ...T) []T {
	if len(xs) == 0 {
		return nil
	}
	if cap(*s)-len(*s) < len(xs) {
		*s = make([]T, 0, max(len(xs), min(2*cap(*s), keepBytes/int(unsafe.Sizeof(xs[0])))))
	}
	*s = append(*s, xs...)
	return slices.Clip((*s)[len(*s)-len(xs):])
}

// histogram reads a Histogram message. Whether the histogram makes sense is
// judged later, see checkHistograms.
func (d *decoder) histogram(b []byte, v2 bool) error {
	if err := d.spend(histogramMemory(b)); err != nil {
		return err
	}
	w := &d.histograms.wire
	*w = wireHistogram{nSpans: w.nSpans[:0], pSpans: w.pSpans[:0], nDeltas: w.nDeltas[:0], pDeltas: w.pDeltas[:0],
		nCounts: w.nCounts[:0], pCounts: w.pCounts[:0], custom: w.custom[:0]}
	f := fields{b: b}
	for f.next() {
		switch {
		case f.num <= 7:
			w.head(&f)
		case f.num <= 13:
			w.buckets(&f)
		default:
			w.tail(&f, v2)
		}
	}
	if f.bad {
		return fmt.Errorf("%w: histogram", ErrMalformed)
	}
	d.batch.Hist = append(d.batch.Hist, d.histograms.sample())
	return nil
}

func (w *wireHistogram) head(f *fields) {
	switch {
	case f.num == 1 && f.is(typeVarint):
		w.count, w.isFloat = f.v, false
	case f.num == 2 && f.is(typeFixed64):
		w.count, w.isFloat = f.v, true
	case f.num == 3 && f.is(typeFixed64):
		w.sum = math.Float64frombits(f.v)
	case f.num == 4 && f.is(typeVarint):
		w.schema = int32(uint32(f.v)>>1) ^ -int32(f.v&1)
	case f.num == 5 && f.is(typeFixed64):
		w.zeroWidth = math.Float64frombits(f.v)
	case f.num == 6 && f.is(typeVarint):
		w.zero, w.zeroFloat = f.v, false
	case f.num == 7 && f.is(typeFixed64):
		w.zero, w.zeroFloat = f.v, true
	}
}

func (w *wireHistogram) buckets(f *fields) {
	switch f.num {
	case 8:
		w.nSpans = appendSpan(w.nSpans, f)
	case 9:
		w.nDeltas = appendDeltas(w.nDeltas, f)
	case 10:
		w.nCounts = appendDoubles(w.nCounts, f)
	case 11:
		w.pSpans = appendSpan(w.pSpans, f)
	case 12:
		w.pDeltas = appendDeltas(w.pDeltas, f)
	case 13:
		w.pCounts = appendDoubles(w.pCounts, f)
	}
}

func (w *wireHistogram) tail(f *fields, v2 bool) {
	switch {
	case f.num == 14 && f.is(typeVarint):
		w.hint = f.v
	case f.num == 15 && f.is(typeVarint):
		w.t = int64(f.v)
	case f.num == 16:
		w.custom = appendDoubles(w.custom, f)
	case f.num == 17 && v2 && f.is(typeVarint):
		w.st = int64(f.v)
	case f.num == temporality.RemoteWriteField && f.is(typeVarint):
		w.recorded = int64(f.v)
	}
}

// sample returns the message that has just been decoded.
func (m *histogramBuffers) sample() model.HistogramSample {
	w, hint := &m.wire, histogram.UnknownCounterReset
	if w.hint <= uint64(histogram.GaugeType) {
		hint = histogram.CounterResetHint(w.hint)
	}
	s := model.HistogramSample{T: w.t, ST: storedStart(w.t, w.st, w.recorded)}
	pSpans, nSpans := m.spans.clone(w.pSpans...), m.spans.clone(w.nSpans...)
	custom := m.counts.clone(w.custom...)
	if !w.isFloat {
		s.H = &m.ints.clone(histogram.Histogram{
			CounterResetHint: hint, Schema: w.schema, ZeroThreshold: w.zeroWidth, Count: w.count, Sum: w.sum,
			PositiveSpans: pSpans, NegativeSpans: nSpans, PositiveBuckets: m.deltas.clone(w.pDeltas...), NegativeBuckets: m.deltas.clone(w.nDeltas...),
			CustomValues: custom,
		})[0]
		if !w.zeroFloat {
			s.H.ZeroCount = w.zero
		}
		return s
	}
	s.FH = &m.floats.clone(histogram.FloatHistogram{
		CounterResetHint: hint, Schema: w.schema, ZeroThreshold: w.zeroWidth, Count: math.Float64frombits(w.count), Sum: w.sum,
		PositiveSpans: pSpans, NegativeSpans: nSpans, PositiveBuckets: m.counts.clone(w.pCounts...), NegativeBuckets: m.counts.clone(w.nCounts...),
		CustomValues: custom,
	})[0]
	if w.zeroFloat {
		s.FH.ZeroCount = math.Float64frombits(w.zero)
	}
	return s
}

func appendSpan(dst []histogram.Span, f *fields) []histogram.Span {
	if !f.is(typeBytes) {
		return dst
	}
	var s histogram.Span
	g := fields{b: f.data}
	for g.next() {
		switch {
		case g.num == 1 && g.is(typeVarint):
			s.Offset = int32(uint32(g.v)>>1) ^ -int32(g.v&1)
		case g.num == 2 && g.is(typeVarint):
			s.Length = uint32(g.v)
		}
	}
	f.bad = f.bad || g.bad
	return append(dst, s)
}

// appendDeltas reads sint64s, packed or one a field.
func appendDeltas(dst []int64, f *fields) []int64 {
	if f.typ == typeVarint {
		return append(dst, zigzag(f.v))
	}
	if !f.is(typeBytes) {
		return dst
	}
	dst = slices.Grow(dst, len(f.data))
	for b, i := f.data, 0; i < len(b); {
		// Deltas of one and of two bytes alternate unpredictably, so they are read without a branch.
		if i+1 < len(b) && b[i]&b[i+1] < 0x80 {
			long := uint64(b[i] >> 7)
			dst, i = append(dst, zigzag(uint64(b[i]&0x7f)|uint64(b[i+1])<<7&-long)), i+1+int(long)
			continue
		}
		v, next := uvarint(b, i)
		if next < 0 {
			f.bad = true
			break
		}
		dst, i = append(dst, zigzag(v)), next
	}
	return dst
}

// appendDoubles reads doubles, packed or one a field.
func appendDoubles(dst []float64, f *fields) []float64 {
	if f.typ == typeFixed64 {
		return append(dst, math.Float64frombits(f.v))
	}
	if !f.is(typeBytes) {
		return dst
	}
	if len(f.data)%8 != 0 {
		f.bad = true
		return dst
	}
	for b := f.data; len(b) > 0; b = b[8:] {
		dst = append(dst, math.Float64frombits(binary.LittleEndian.Uint64(b)))
	}
	return dst
}

// checkHistograms takes broken histograms out of the series that was just ended, the last of
// the batch, and notes whether something of it was refused.
func (d *decoder) checkHistograms(s *model.BatchSeries) {
	hs := d.batch.Hist
	keep := s.HFrom
	for i := s.HFrom; i < s.HTo; i++ {
		if err := validate(&hs[i]); err != nil {
			d.note(s.Key, errHistogram(&hs[i], err))
			continue
		}
		hs[keep] = hs[i]
		keep++
	}
	clear(hs[keep:])
	d.batch.Hist = hs[:keep]
	last := len(d.batch.Series) - 1
	d.batch.Series[last].HTo = keep
	if s.From == s.To && s.EFrom == s.ETo && keep == s.HFrom {
		d.batch.Series = d.batch.Series[:last]
	} else if d.noted {
		d.partly = append(d.partly, last)
	}
}

// histogramMemory is the maximum memory of a decoded Histogram message. A bucket may take one byte
// on the wire and eight in memory.
func histogramMemory(message []byte) int { return costHistogram + 8*len(message) }

func errHistogram(h *model.HistogramSample, reason error) error {
	return fmt.Errorf("%w: histogram at %s: %w", model.ErrBadSample, model.Moment(h.T), reason)
}

// errZeroThreshold rejects a histogram that Prometheus considers valid, but whose addition to any other
// histogram never terminates.
var errZeroThreshold = errors.New("the zero threshold is NaN")

func validate(h *model.HistogramSample) error {
	if h.H != nil && math.IsNaN(h.H.ZeroThreshold) || h.FH != nil && math.IsNaN(h.FH.ZeroThreshold) {
		return errZeroThreshold
	}
	if h.H != nil {
		return h.H.Validate()
	}
	return h.FH.Validate()
}
