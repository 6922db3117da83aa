package model

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
)

// HistogramFields selects the parts of native histograms that a query reads.
type HistogramFields uint8

const (
	// AllHistogramFields selects whole histograms.
	AllHistogramFields HistogramFields = iota
	// HistogramCountAndSum selects the count, the sum and the schema.
	HistogramCountAndSum
	// HistogramCount selects the count and the schema.
	HistogramCount
)

// HistogramLayout describes the buckets of a native histogram, with the spans as they were written.
type HistogramLayout struct {
	Schema                       int32
	ZeroThreshold                float64
	PositiveSpans, NegativeSpans []histogram.Span
	// CustomValues is immutable, because query results refer to it.
	CustomValues []float64
	// Positive and Negative are the numbers of buckets in the spans. AddLayout sets them.
	Positive, Negative int
}

// Equal reports whether two layouts are identical.
func (l *HistogramLayout) Equal(x *HistogramLayout) bool {
	return l.Schema == x.Schema && math.Float64bits(l.ZeroThreshold) == math.Float64bits(x.ZeroThreshold) &&
		slices.Equal(l.PositiveSpans, x.PositiveSpans) && slices.Equal(l.NegativeSpans, x.NegativeSpans) &&
		slices.Equal(l.CustomValues, x.CustomValues)
}

// StaleLayout is the value of HistogramColumns.Layout for a stale marker.
const StaleLayout = -1

// HistogramColumns holds the native histograms of one series in time order, as float histograms.
// Reusing it avoids all allocations. A caller of ReadWindows requests this form by setting
// Columns.Histograms, and calls [Columns.ConvertHistograms] in case the series does not support it.
//
// T, Layout, Hint, Reset and Count have one element per entry. So do the other columns that Fields
// selects; those that it does not select are ignored. The values of a stale marker are ignored too.
//
// # Resets
//
// A histogram is a reset if FloatHistogram.DetectReset, called without a hint, reports one relative
// to the previous histogram of the series that is not a stale marker. Only samples in the selection's
// range count, after merging and deletion, whether or not they are returned. Hint is the first of
// these that applies:
//
//   - GaugeType or CounterReset, if the histogram was written with that hint.
//   - UnknownCounterReset, if it is a reset, or if the previous sample is missing, a gauge histogram
//     or a stale marker. The sender's NotCounterReset is never trusted, because samples may be lost.
//   - NotCounterReset.
//
// # Omitted samples
//
// ReadWindows may omit histograms that are in no window. With the following needs, it may also omit
// the histograms that are not listed:
//
//	NeedEnds      the first and last histogram of each window
//	NeedCounter   the same, each histogram whose Hint is not NotCounterReset or whose requested start
//	              timestamp changes, and the one before it
//	NeedLast      the last sample of each window
//	NeedLastTwo   the last two histograms of each window
//
// Except with NeedLast, each such histogram is counted in N of an entry that is in the same windows.
// Query statistics weigh it by the size of that entry, so they are exact if the layouts are the same.
type HistogramColumns struct {
	// Fields is set by the caller.
	Fields HistogramFields

	T []int64 // milliseconds
	// ST is empty, or has a start timestamp (or 0) per entry. See Windows.Starts.
	ST []int64
	// N is the number of histograms that each entry represents, including itself. It is empty if that
	// is always 1.
	N []int32
	// Layout is an index in Layouts, or StaleLayout. Consecutive entries with the same layout should
	// have the same index.
	Layout []int32
	Hint   []histogram.CounterResetHint
	// Reset reports whether an entry whose Hint is UnknownCounterReset is a reset. It is false if there
	// is no previous histogram, and ignored for other hints.
	Reset                 []bool
	Count, Sum, ZeroCount []float64
	// Offset is the position in Buckets of an entry's positive buckets. Its negative buckets follow
	// them. The values are absolute counts, as Histogram.ToFloat computes them.
	Offset  []int
	Buckets []float64

	// Layouts is extended by AddLayout. Only Schema is required unless Fields selects the buckets.
	Layouts []HistogramLayout

	spans  []histogram.Span // memory of Layouts
	custom []float64        // the most recent custom values, which later layouts can share
}

// Clear empties the columns. It keeps their memory and Fields.
func (c *HistogramColumns) Clear() {
	c.T, c.N, c.Layout, c.Hint, c.Reset = c.T[:0], c.N[:0], c.Layout[:0], c.Hint[:0], c.Reset[:0]
	c.Count, c.Sum, c.ZeroCount, c.Offset, c.Buckets = c.Count[:0], c.Sum[:0], c.ZeroCount[:0], c.Offset[:0], c.Buckets[:0]
	c.Layouts, c.spans = c.Layouts[:0], c.spans[:0]
	c.ST = c.ST[:0]
}

// SetStart sets the start timestamp of the last entry. If it is called at all, it must be called for
// every later entry that is added other than by Append and AppendStale.
func (c *HistogramColumns) SetStart(st int64) {
	if st == 0 && len(c.ST) == 0 {
		return
	}
	for len(c.ST) < len(c.T) {
		c.ST = append(c.ST, 0)
	}
	c.ST[len(c.T)-1] = st
}

// Samples returns the number of samples that the entries represent. c may be nil.
func (c *HistogramColumns) Samples() int {
	if c == nil {
		return 0
	}
	samples := len(c.T)
	for _, n := range c.N {
		samples += int(n) - 1
	}
	return samples
}

// AddLayout returns the index of the last layout if it equals l. Otherwise it appends a copy of l.
func (c *HistogramColumns) AddLayout(l *HistogramLayout) int32 {
	if n := len(c.Layouts); n > 0 && c.Layouts[n-1].Equal(l) {
		return int32(n - 1)
	}
	own := HistogramLayout{Schema: l.Schema, ZeroThreshold: l.ZeroThreshold,
		PositiveSpans: c.copySpans(l.PositiveSpans), NegativeSpans: c.copySpans(l.NegativeSpans),
		Positive: spanned(l.PositiveSpans), Negative: spanned(l.NegativeSpans)}
	if len(l.CustomValues) > 0 {
		if !slices.Equal(c.custom, l.CustomValues) {
			c.custom = slices.Clone(l.CustomValues)
		}
		own.CustomValues = c.custom
	}
	c.Layouts = append(c.Layouts, own)
	return int32(len(c.Layouts) - 1)
}

func (c *HistogramColumns) copySpans(spans []histogram.Span) []histogram.Span {
	c.spans = append(c.spans, spans...)
	return slices.Clip(c.spans[len(c.spans)-len(spans):])
}

// At sets h to the fields of entry i that Fields selects. The entry must not be a stale marker. The
// slices of h refer to the columns and must not be modified.
func (c *HistogramColumns) At(i int, h *histogram.FloatHistogram) {
	l := &c.Layouts[c.Layout[i]]
	*h = histogram.FloatHistogram{CounterResetHint: c.Hint[i], Schema: l.Schema, Count: c.Count[i]}
	if c.Fields != HistogramCount {
		h.Sum = c.Sum[i]
	}
	if c.Fields == AllHistogramFields {
		from, mid := c.Offset[i], c.Offset[i]+l.Positive
		h.ZeroThreshold, h.ZeroCount, h.CustomValues = l.ZeroThreshold, c.ZeroCount[i], l.CustomValues
		h.PositiveSpans, h.PositiveBuckets = l.PositiveSpans, c.Buckets[from:mid:mid]
		h.NegativeSpans, h.NegativeBuckets = l.NegativeSpans, c.Buckets[mid:mid+l.Negative:mid+l.Negative]
	}
}

// AppendStale appends a stale marker. It does not extend N.
func (c *HistogramColumns) AppendStale(t int64) {
	c.append(t, StaleLayout, &histogram.FloatHistogram{}, false)
}

// Append appends a copy of h, whose hint must follow the rules for Hint. It does not extend N.
func (c *HistogramColumns) Append(t int64, h *histogram.FloatHistogram, reset bool) {
	l := HistogramLayout{Schema: h.Schema}
	if c.Fields == AllHistogramFields {
		l.ZeroThreshold, l.PositiveSpans, l.NegativeSpans, l.CustomValues = h.ZeroThreshold, h.PositiveSpans, h.NegativeSpans, h.CustomValues
	}
	c.append(t, c.AddLayout(&l), h, reset)
}

func (c *HistogramColumns) append(t int64, layout int32, h *histogram.FloatHistogram, reset bool) {
	c.T, c.Layout, c.Hint, c.Reset = append(c.T, t), append(c.Layout, layout), append(c.Hint, h.CounterResetHint), append(c.Reset, reset)
	c.SetStart(0)
	if c.Count = append(c.Count, h.Count); c.Fields != HistogramCount {
		c.Sum = append(c.Sum, h.Sum)
	}
	if c.Fields == AllHistogramFields {
		c.ZeroCount, c.Offset = append(c.ZeroCount, h.ZeroCount), append(c.Offset, len(c.Buckets))
		c.Buckets = append(append(c.Buckets, h.PositiveBuckets...), h.NegativeBuckets...)
	}
}

// ConvertHistograms moves the samples of Hist to Histograms, together with stale markers that are
// stored as floats. It returns false, and changes nothing, if there are both histograms and other
// floats.
func (c *Columns) ConvertHistograms() bool {
	if len(c.Hist) == 0 {
		return true
	}
	if slices.ContainsFunc(c.V, func(v float64) bool { return !value.IsStaleNaN(v) }) {
		return false
	}
	var scratch [2]histogram.FloatHistogram
	var prev *histogram.FloatHistogram
	dst, stale, cur, next, adjacent := c.Histograms, c.T, &scratch[0], &scratch[1], false
	for i := range c.Hist {
		s := &c.Hist[i]
		for ; len(stale) > 0 && stale[0] < s.T; stale, adjacent = stale[1:], false {
			dst.AppendStale(stale[0])
		}
		if s.H != nil {
			s.H.ToFloat(cur)
		} else {
			s.FH.CopyTo(cur)
		}
		if value.IsStaleNaN(cur.Sum) {
			dst.AppendStale(s.T)
			adjacent = false
			continue
		}
		reset := false
		if hint := &cur.CounterResetHint; *hint != histogram.GaugeType && *hint != histogram.CounterReset {
			*hint = histogram.UnknownCounterReset
			if reset = prev != nil && cur.DetectReset(prev); adjacent && !reset {
				*hint = histogram.NotCounterReset
			}
		}
		dst.Append(s.T, cur, reset)
		dst.SetStart(s.ST)
		prev, cur, next, adjacent = cur, next, cur, cur.CounterResetHint != histogram.GaugeType
	}
	for _, t := range stale {
		dst.AppendStale(t)
	}
	clear(c.Hist)
	c.T, c.V, c.ST, c.N, c.Hist = c.T[:0], c.V[:0], c.ST[:0], c.N[:0], c.Hist[:0]
	return true
}
