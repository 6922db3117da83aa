package partial

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/strandline-db/strandline/query/internal/nativehist"
)

// AddHistogram adds a copy of the native histogram that a series has at a step.
func (f *Fold) AddHistogram(p *Points, step int, h *histogram.FloatHistogram) {
	switch op := f.req.Op; {
	case f.unfit != "":
	case !op.sums():
		f.Histogram(p, step)
	case !f.req.Histograms:
		f.unfit = unfitVersion
	default:
		step = f.index(p, step)
		f.unfit = f.sumHistogram(p, step, h)
		p.count(op, step, 1)
	}
}

func (f *Fold) sumHistogram(p *Points, step int, h *histogram.FloatHistogram) (unfit string) {
	if p.sums == nil {
		if slices.Max(p.N) > 0 {
			return unfitMixed
		}
		if f.room -= len(p.N) * new(nativehist.Sum).Samples(); f.room < 0 {
			return unfitLarge
		}
		p.sums = make([]nativehist.Sum, len(p.N))
	}
	sum := &p.sums[step]
	f.room += sum.Samples()
	unfit = addCommuting(sum, h)
	if f.room -= sum.Samples(); f.room < 0 {
		return unfitLarge
	}
	return unfit
}

// addCommuting adds h, unless the order of the series could change more than the last bits of the sum,
// or Prometheus could add an annotation.
func addCommuting(sum *nativehist.Sum, h *histogram.FloatHistogram) (unfit string) {
	if math.Abs(h.Count) > large || math.Abs(h.Sum) > large {
		return unfitOverflow
	}
	if h.CounterResetHint == histogram.CounterReset || !sum.Commutes(h) || sum.Add(h, nativehist.Compacted) != nil {
		return unfitLayouts
	}
	return ""
}

// closeSums converts the sums of one node to the form of a response.
func (p *Points) closeSums() {
	if p.sums == nil {
		return
	}
	p.H = make([]histogram.FloatHistogram, len(p.sums))
	for i := range p.sums {
		if sum := &p.sums[i]; sum.N > 0 {
			p.C[i] = sum.TakeSumCompensation()
			p.H[i] = *sum.Result(1, nativehist.Compacted)
		}
	}
	p.sums = nil
}

// addPartial adds the histograms of o, which may be p, to p.sums.
func (p *Points) addPartial(o *Points) (unfit string) {
	for i, n := range o.N {
		if n == 0 {
			continue
		}
		if unfit = addCommuting(&p.sums[i], &o.H[i]); unfit != "" {
			return unfit
		}
		p.sums[i].AddToSum(o.C[i])
	}
	return ""
}

// openSums starts the sums over all nodes with the histograms of the first.
func (p *Points) openSums() (unfit string) {
	if p.sums != nil {
		return ""
	}
	p.sums = make([]nativehist.Sum, len(p.N))
	return p.addPartial(p)
}

func (p *Points) joinHistograms(op Op, o *Points) (unfit string) {
	if p.H == nil || o.H == nil {
		return unfitMixed
	}
	if unfit = p.openSums(); unfit != "" {
		return unfit
	}
	for i, n := range o.N {
		if n > 0 {
			p.count(op, i, n)
		}
	}
	return p.addPartial(o)
}

func (p *Points) finishHistograms(op Op) (unfit string) {
	if unfit = p.openSums(); unfit != "" {
		return unfit
	}
	for i, n := range p.N {
		if n == 0 {
			continue
		}
		if op == Sum {
			n = 1
		}
		if p.H[i] = *p.sums[i].Result(float64(n), nativehist.Compacted); p.H[i].HasOverflow() {
			return unfitOverflow
		}
	}
	p.sums = nil
	return ""
}

func (p *Points) appendHistograms(dst []byte) []byte {
	var bounds []float64
	for i, n := range p.N {
		if n == 0 {
			continue
		}
		h := &p.H[i]
		dst = binary.AppendVarint(append(dst, byte(h.CounterResetHint)), int64(h.Schema))
		if h.UsesCustomBuckets() && slices.Equal(h.CustomValues, bounds) {
			dst = append(dst, 0)
		} else if h.UsesCustomBuckets() {
			bounds = h.CustomValues
			dst = putFloats(putUvarint(dst, uint64(len(bounds)+1)), bounds...)
		}
		dst = putFloats(dst, h.ZeroThreshold, h.ZeroCount, h.Count, h.Sum, p.C[i])
		dst = putFloats(putSpans(dst, h.PositiveSpans), h.PositiveBuckets...)
		dst = putFloats(putSpans(dst, h.NegativeSpans), h.NegativeBuckets...)
	}
	return dst
}

func putFloats(dst []byte, vals ...float64) []byte {
	for _, v := range vals {
		dst = putFloat(dst, v)
	}
	return dst
}

func putSpans(dst []byte, spans []histogram.Span) []byte {
	dst = putUvarint(dst, uint64(len(spans)))
	for _, s := range spans {
		dst = putUvarint(binary.AppendVarint(dst, int64(s.Offset)), uint64(s.Length))
	}
	return dst
}

func (d *decoder) histograms(p *Points) {
	p.H = make([]histogram.FloatHistogram, len(p.N))
	var bounds []float64
	for i, n := range p.N {
		if n == 0 || d.Bad {
			continue
		}
		h := &p.H[i]
		if h.CounterResetHint, h.Schema = histogram.CounterResetHint(d.Byte()), int32(d.Varint()); h.UsesCustomBuckets() {
			if n := d.Uvarint(); n > 0 {
				bounds = d.floatList(n - 1)
			}
			h.CustomValues = bounds
		}
		h.ZeroThreshold, h.ZeroCount, h.Count, h.Sum, p.C[i] = d.Float(), d.Float(), d.Float(), d.Float(), d.Float()
		h.PositiveSpans, h.PositiveBuckets = d.buckets()
		h.NegativeSpans, h.NegativeBuckets = d.buckets()
		if !validLayout(h) {
			d.Fail()
		}
	}
}

// validLayout is like h.Validate, but accepts negative counts, which queries can produce.
func validLayout(h *histogram.FloatHistogram) bool {
	layout := *h
	layout.Count, layout.ZeroCount = 0, math.Abs(h.ZeroCount)
	layout.PositiveBuckets, layout.NegativeBuckets = make([]float64, len(h.PositiveBuckets)), make([]float64, len(h.NegativeBuckets))
	return h.CounterResetHint <= histogram.GaugeType && layout.Validate() == nil
}

func (d *decoder) buckets() (spans []histogram.Span, _ []float64) {
	total := uint64(0)
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		s := histogram.Span{Offset: int32(d.Varint()), Length: uint32(d.Uvarint())}
		spans, total = append(spans, s), total+uint64(s.Length)
	}
	return spans, d.floatList(total)
}

func (d *decoder) floatList(n uint64) []float64 {
	if n > uint64(len(d.B)/8) {
		d.Fail()
	}
	if n == 0 || d.Bad {
		return nil
	}
	vals := make([]float64, n)
	for i := range vals {
		vals[i] = d.Float()
	}
	return vals
}
