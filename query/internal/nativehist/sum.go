package nativehist

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/util/kahansum"

	"github.com/strandline-db/strandline/query/internal/accum"
)

// Mode specifies how a Sum treats empty buckets. It must be the same in all calls.
type Mode uint8

const (
	// Compacted removes empty buckets from the result, as aggregations do.
	Compacted Mode = iota
	// Padded is Compacted for inputs from MulPadded, in which a bucket of -0 does not exist. Their sum
	// is -0 only if all of them are, so the Sum knows which buckets Prometheus would have. That
	// affects the rounding when the schema or zero threshold changes.
	Padded
	// Uncompacted keeps the spans of FloatHistogram.KahanAdd, as sum_over_time does.
	Uncompacted
)

const negativeZero = 1 << 63 // bits

// Sum is a compensated sum of histograms. The zero value is an empty sum.
type Sum struct {
	total histogram.FloatHistogram
	// The compensation of each field of total. The slices are empty while N is 1.
	count, sum, zeroCount float64
	positive, negative    []float64

	// N is the number of histograms that were added.
	N int
	// Reconciled reports that custom bounds differed.
	Reconciled bool
	hints      uint8 // bit set of the hints that were added
}

// Reset empties the sum and keeps its memory.
func (s *Sum) Reset() {
	*s = Sum{total: s.total, positive: s.positive[:0], negative: s.negative[:0]}
}

// Samples returns the size of the sum, in the unit of the function Samples.
func (s *Sum) Samples() int { return Samples(&s.total) + (len(s.positive)+len(s.negative)+9)/2 }

// Collision reports whether both a counter reset and a histogram that is not one were added.
func (s *Sum) Collision() bool {
	const both = 1<<histogram.CounterReset | 1<<histogram.NotCounterReset
	return s.hints&both == both
}

// Overflowed reports whether Prometheus switches to an incremental mean after the last Add.
func (s *Sum) Overflowed() bool { return s.N > 1 && s.total.HasOverflow() }

// Commutes reports whether the position of h in the sum affects only rounding.
func (s *Sum) Commutes(h *histogram.FloatHistogram) bool {
	t := &s.total
	return regular(h) && (s.N == 0 ||
		t.UsesCustomBuckets() == h.UsesCustomBuckets() && t.ZeroThreshold == h.ZeroThreshold && slices.Equal(t.CustomValues, h.CustomValues))
}

// Add adds h. It fails if custom and exponential buckets are mixed.
func (s *Sum) Add(h *histogram.FloatHistogram, mode Mode) error {
	t := &s.total
	s.hints |= 1 << h.CounterResetHint
	if s.N++; s.N == 1 {
		h.CopyTo(t)
		return nil
	} else if s.N == 2 {
		s.positive = append(s.positive, make([]float64, len(t.PositiveBuckets))...)
		s.negative = append(s.negative, make([]float64, len(t.NegativeBuckets))...)
	}
	if !aligned(t, h) {
		return s.addUnaligned(h, mode)
	}
	var buf [stackSpans]int
	at, ok := locateAll(buf[:0], t, h)
	if !ok {
		if mode == Uncompacted {
			return s.addUnaligned(h, mode)
		}
		t.PositiveSpans, t.PositiveBuckets, s.positive = widen(t.PositiveSpans, t.PositiveBuckets, s.positive, h.PositiveSpans)
		t.NegativeSpans, t.NegativeBuckets, s.negative = widen(t.NegativeSpans, t.NegativeBuckets, s.negative, h.NegativeSpans)
		at, _ = locateAll(buf[:0], t, h)
	}
	if h.CounterResetHint == histogram.GaugeType {
		t.CounterResetHint = histogram.GaugeType
	} else if t.CounterResetHint != h.CounterResetHint && t.CounterResetHint != histogram.GaugeType {
		t.CounterResetHint = histogram.UnknownCounterReset
	}
	t.Count, s.count = kahansum.Inc(h.Count, t.Count, s.count)
	t.Sum, s.sum = kahansum.Inc(h.Sum, t.Sum, s.sum)
	if !t.UsesCustomBuckets() {
		t.ZeroCount, s.zeroCount = kahansum.Inc(h.ZeroCount, t.ZeroCount, s.zeroCount)
	}
	addSpans(t.PositiveBuckets, s.positive, h.PositiveBuckets, h.PositiveSpans, at)
	addSpans(t.NegativeBuckets, s.negative, h.NegativeBuckets, h.NegativeSpans, at[len(h.PositiveSpans):])
	return nil
}

func addSpans(totals, compensations, buckets []float64, spans []histogram.Span, at []int) {
	for k, s := range spans {
		addBuckets(totals[at[k]:], compensations[at[k]:], buckets[:s.Length])
		buckets = buckets[s.Length:]
	}
}

func addBuckets(totals, compensations, vals []float64) {
	totals, compensations = totals[:len(vals)], compensations[:len(vals)]
	for i, v := range vals {
		t, c := accum.AddFinite(v, totals[i], compensations[i])
		if math.IsNaN(c) { // any overflow leads to this
			t, c = kahansum.Inc(v, totals[i], compensations[i])
		}
		totals[i], compensations[i] = t, c
	}
}

// widen inserts the buckets of other that are missing from spans, with a total of -0.
func widen(spans []histogram.Span, totals, compensations []float64, other []histogram.Span) (_ []histogram.Span, _, _ []float64) {
	var spanBuf [stackSpans]histogram.Span
	var buf [stackSpans]int
	all := union(spanBuf[:0], spans, other)
	at, _ := locate(buf[:0], all, spans)
	from, end := len(totals), 0
	for _, s := range all {
		end += int(s.Length)
	}
	totals, compensations = slices.Grow(totals, end-from)[:end], slices.Grow(compensations, end-from)[:end]
	insert := func(start int) {
		for i := start; i < end; i++ {
			totals[i], compensations[i] = math.Float64frombits(negativeZero), 0
		}
	}
	for k, s := range slices.Backward(spans) {
		n := int(s.Length)
		from -= n
		copy(totals[at[k]:], totals[from:from+n])
		copy(compensations[at[k]:], compensations[from:from+n])
		insert(at[k] + n)
		end = at[k]
	}
	insert(0)
	return append(spans[:0], all...), totals, compensations
}

func (s *Sum) addUnaligned(h *histogram.FloatHistogram, mode Mode) error {
	if mode == Padded {
		h = h.Copy()
		unpad(h, nil, nil)
		unpad(&s.total, s.positive, s.negative)
		s.positive, s.negative = s.positive[:len(s.total.PositiveBuckets)], s.negative[:len(s.total.NegativeBuckets)]
	}
	c := s.compensation()
	_, _, reconciled, err := s.total.KahanAdd(h, &c)
	s.count, s.sum, s.zeroCount, s.positive, s.negative = c.Count, c.Sum, c.ZeroCount, c.PositiveBuckets, c.NegativeBuckets
	s.Reconciled = s.Reconciled || reconciled
	return err
}

func unpad(h *histogram.FloatHistogram, positive, negative []float64) {
	h.PositiveSpans, h.PositiveBuckets = filter(h.PositiveSpans, h.PositiveBuckets, positive, math.MaxUint64, negativeZero)
	h.NegativeSpans, h.NegativeBuckets = filter(h.NegativeSpans, h.NegativeBuckets, negative, math.MaxUint64, negativeZero)
}

// compensation returns the compensations in the form that FloatHistogram.KahanAdd uses.
func (s *Sum) compensation() histogram.FloatHistogram {
	c := s.total
	c.Count, c.Sum, c.ZeroCount, c.PositiveBuckets, c.NegativeBuckets = s.count, s.sum, s.zeroCount, s.positive, s.negative
	return c
}

// AddToSum adds v to the sum of observations only. s must not be empty.
func (s *Sum) AddToSum(v float64) { s.total.Sum, s.sum = kahansum.Inc(v, s.total.Sum, s.sum) }

// TakeSumCompensation removes the compensation from the sum of observations and returns it.
func (s *Sum) TakeSumCompensation() (c float64) {
	c, s.sum = s.sum, 0
	return c
}

// Result returns the sum divided by n, which is 1 except for a mean. It uses the memory of s, which
// must not be empty and must be reset before it is used again.
func (s *Sum) Result(n float64, mode Mode) *histogram.FloatHistogram {
	t, c := &s.total, s.compensation()
	if n != 1 {
		t.Div(n)
		c.Div(n)
	}
	if s.N > 1 {
		_, _, _, _ = t.Add(&c) // cannot fail, because the schema is the same
	} else if c.Sum != 0 { // from AddToSum
		t.Sum += c.Sum
	}
	if mode != Uncompacted {
		Compact(t)
	}
	return t
}
