package shard

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/reduce"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// histogramReducer appends the histograms that a query needs to model.HistogramColumns, which
// documents the rules. Samples must be added in time order.
type histogramReducer struct {
	dec     *chunk.Decoder
	dst     *model.HistogramColumns
	need    model.Need
	starts  bool           // start timestamps are requested
	windows reduce.Reducer // only to locate window edges
	stale   []int64        // float stale markers that have not been appended yet
	omitted bool           // an entry represents more than one sample

	// previous is the last histogram so far that is not a stale marker, if hasPrevious is set.
	previous, current histogram.FloatHistogram
	hasPrevious       bool
	adjacent          bool // the last sample is that histogram, and it is not a gauge

	// The current chunk:
	h         *chunk.Histograms
	counts    []int64 // samples per row; nil means 1
	irregular []bool  // see markIrregular
	custom    []float64
	layout    int32 // in dst, of the rows before layoutEnd
	layoutEnd int
	buckets   []float64
}

func (r *histogramReducer) reset(dec *chunk.Decoder, dst *model.Columns, w *model.Windows, stale []int64) {
	r.windows.Reset(dst, w)
	dst.NoStaleMarkers = false
	r.dec = dec
	r.dst = dst.Histograms
	r.need = w.Need
	r.stale = stale
	r.omitted = false
	r.hasPrevious = false
	r.adjacent = false
	r.starts = w.Starts != model.NoStarts
}

func (r *histogramReducer) release() {
	r.windows.Release()
	r.dst = nil
}

func (r *histogramReducer) finish() {
	for _, t := range r.stale {
		r.appendStale(t)
	}
	if !r.omitted {
		r.dst.N = r.dst.N[:0]
	}
}

// mayOmit reports whether the need is met by a subset of each window's samples.
func (r *histogramReducer) mayOmit() bool {
	return r.need == model.NeedEnds || r.need == model.NeedCounter || r.need == model.NeedLast || r.need == model.NeedLastTwo
}

// acceptsRollup reports whether the rollup of the next chunk gives the same result as its samples.
func (r *histogramReducer) acceptsRollup(minT, maxT, grid int64) bool {
	i, _ := slices.BinarySearch(r.stale, minT)
	return r.mayOmit() && r.windows.Aligned(minT, maxT, grid) && (i == len(r.stale) || r.stale[i] > maxT)
}

func (r *histogramReducer) appendStale(t int64) {
	r.dst.AppendStale(t)
	r.dst.N, r.adjacent = append(r.dst.N, 1), false
}

// advance appends the float stale markers before the histogram at t.
func (r *histogramReducer) advance(t int64) error {
	for ; len(r.stale) > 0 && r.stale[0] <= t; r.stale = r.stale[1:] {
		if r.stale[0] == t {
			return errNeedsMerge
		}
		r.appendStale(r.stale[0])
	}
	return nil
}

// declared reports whether a sender's hint is trusted.
func declared(hint histogram.CounterResetHint) bool {
	return hint == histogram.GaugeType || hint == histogram.CounterReset
}

// counterHint returns the hint of a histogram whose own hint is not trusted.
func counterHint(adjacent, reset bool) histogram.CounterResetHint {
	if adjacent && !reset {
		return histogram.NotCounterReset
	}
	return histogram.UnknownCounterReset
}

// addBlob adds a sample that is not in a columnar chunk.
func (r *histogramReducer) addBlob(b blob) error {
	s, err := DecodeHistogram(b.data, b.t, b.st)
	if err == nil {
		err = r.advance(b.t)
	}
	if err != nil {
		return err
	}
	h, reset := s.Float(), false
	if value.IsStaleNaN(h.Sum) {
		r.appendStale(b.t)
		return nil
	}
	if !declared(h.CounterResetHint) {
		h.CounterResetHint = histogram.UnknownCounterReset
		reset = r.hasPrevious && h.DetectReset(&r.previous)
		h.CounterResetHint = counterHint(r.adjacent, reset)
	}
	r.dst.Append(b.t, h, reset)
	if r.returnsStart(b.st) {
		r.dst.SetStart(b.st)
	}
	r.dst.N = append(r.dst.N, 1)
	r.previous = *h
	r.hasPrevious = true
	r.adjacent = h.CounterResetHint != histogram.GaugeType
	return nil
}

// markIrregular reports, for each row of a chunk, whether its hint can be other than NotCounterReset
// although it directly follows the previous row. The result has one more element, which is false.
func markIrregular(dst []bool, h *chunk.Histograms) []bool {
	dst = slices.Grow(dst[:0], len(h.T)+1)[:len(h.T)+1]
	clear(dst)
	for _, i := range h.Decreases {
		dst[i] = true
	}
	for i, x := range h.Hints {
		if hint := histogram.CounterResetHint(x); declared(hint) {
			dst[i], dst[i+1] = true, dst[i+1] || hint == histogram.GaugeType && i+1 < len(h.T)
		}
	}
	return dst
}

// addChunk adds the rows of an open chunk from minT to maxT. counts is nil unless it is a rollup.
func (r *histogramReducer) addChunk(h *chunk.Histograms, counts []int64, minT, maxT int64) error {
	r.h, r.counts, r.layoutEnd = h, counts, 0
	r.irregular, r.custom = markIrregular(r.irregular, h), h.AppendCustomValues(r.custom[:0])
	from, _ := slices.BinarySearch(h.T, minT)
	for end := from + countUpTo(h.T[from:], maxT); from < end; {
		if err := r.advance(h.T[from]); err != nil {
			return err
		}
		to := end
		if len(r.stale) > 0 {
			to = from + max(1, countUpTo(h.T[from:end], r.stale[0]-1))
		}
		if err := r.addRows(from, to); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// addRows adds rows that have no stale marker between them.
func (r *histogramReducer) addRows(from, to int) error {
	h := r.h
	for i := from; i < to; {
		end, inside := r.windows.Cell(h.T[i])
		next := i + 1
		if next < to && h.T[next] <= end {
			next += countUpTo(h.T[next:to], end)
		}
		if inside {
			if err := r.addCell(i, next, i == from); err != nil {
				return err
			}
		}
		i = next
	}
	r.hasPrevious, r.adjacent = true, histogram.CounterResetHint(h.Hints[to-1]) != histogram.GaugeType
	return r.load(&r.previous, to-1)
}

// addCell adds rows that are in the same windows. starts reports whether the first of them starts
// the rows of addRows.
func (r *histogramReducer) addCell(from, to int, starts bool) error {
	h, whole, columns := r.h, r.dst.Fields == model.AllHistogramFields, chunk.CountColumn+1
	if whole {
		columns = h.Columns
	}
	if err := r.dec.HistogramColumns(h, columns); err != nil {
		return err
	}
	keepFrom, i := to-1, from // the rows from keepFrom on are all kept
	switch {
	case !r.mayOmit():
		keepFrom = from
	case r.need == model.NeedLastTwo:
		keepFrom = to - 2
	case r.need == model.NeedLast:
		i = keepFrom
	}
	for samples := int64(0); i < to; i++ {
		samples++
		if r.counts != nil {
			samples += r.counts[i] - 1
		}
		// The last row of each layout is kept so that query statistics weigh omitted rows correctly.
		if i > from && i < keepFrom && !(whole && i >= r.layoutEnd-1) && !(r.need == model.NeedCounter && r.adjoinsReset(i)) {
			continue
		}
		if err := r.appendRow(i, starts && i == from); err != nil {
			return err
		}
		r.dst.N = append(r.dst.N, int32(samples))
		r.omitted = r.omitted || samples > 1
		samples = 0
	}
	return nil
}

// adjoinsReset reports whether a counter reset may precede or follow a row, which must not be the first or the last.
func (r *histogramReducer) adjoinsReset(i int) bool {
	st := r.h.ST
	return r.irregular[i] || r.irregular[i+1] || r.starts && len(st) > 0 && (st[i] != st[i-1] || st[i] != st[i+1])
}

// appendRow appends an entry. starts reports whether r.previous precedes the row.
func (r *histogramReducer) appendRow(i int, starts bool) (err error) {
	h, c := r.h, r.dst
	hint, reset := histogram.NotCounterReset, false
	if starts || r.irregular[i] {
		if hint, reset, err = r.hint(i, starts); err != nil {
			return err
		}
	}
	if c.Fields == model.AllHistogramFields {
		spans, err := h.SpansAt(i)
		if err != nil {
			return err
		}
		if i >= r.layoutEnd {
			r.layoutEnd, r.layout = spans.End, c.AddLayout(&model.HistogramLayout{Schema: h.Schema, ZeroThreshold: h.ZeroThreshold,
				PositiveSpans: spans.Positive, NegativeSpans: spans.Negative, CustomValues: r.custom})
		}
		c.ZeroCount, c.Offset = append(c.ZeroCount, h.Value(h.Column(chunk.ZeroCountColumn)[i])), append(c.Offset, len(c.Buckets))
		c.Buckets = h.AppendBuckets(c.Buckets, i, spans)
	} else if i >= r.layoutEnd {
		r.layoutEnd, r.layout = math.MaxInt, c.AddLayout(&model.HistogramLayout{Schema: h.Schema})
	}
	c.T = append(c.T, h.T[i])
	c.Layout = append(c.Layout, r.layout)
	c.Hint = append(c.Hint, hint)
	c.Reset = append(c.Reset, reset)
	if len(h.ST) > 0 && r.returnsStart(h.ST[i]) {
		c.SetStart(h.ST[i])
	} else {
		c.SetStart(0)
	}
	if c.Count = append(c.Count, h.Value(h.Column(chunk.CountColumn)[i])); c.Fields != model.HistogramCount {
		c.Sum = append(c.Sum, h.Sum[i])
	}
	return nil
}

// hint compares a row with the histogram before it.
func (r *histogramReducer) hint(i int, starts bool) (_ histogram.CounterResetHint, reset bool, err error) {
	h := r.h
	if hint := histogram.CounterResetHint(h.Hints[i]); declared(hint) {
		return hint, false, nil
	}
	adjacent := r.adjacent
	if starts && !r.hasPrevious {
		return histogram.UnknownCounterReset, false, nil
	}
	if !starts {
		if counts := h.Column(chunk.CountColumn); h.Value(counts[i]) < h.Value(counts[i-1]) {
			return histogram.UnknownCounterReset, true, nil // without decoding the buckets
		}
		adjacent, err = histogram.CounterResetHint(h.Hints[i-1]) != histogram.GaugeType, r.load(&r.previous, i-1)
	}
	if err == nil {
		err = r.load(&r.current, i)
	}
	reset = err == nil && !grew(&r.current, &r.previous) && r.current.DetectReset(&r.previous)
	return counterHint(adjacent, reset), reset, err
}

// grew reports whether two histograms have the same layout and no count has decreased. It is a
// faster test that rules out most resets.
func grew(h, previous *histogram.FloatHistogram) bool {
	atLeast := func(a, b float64) bool { return a >= b }
	return h.Schema == previous.Schema && h.ZeroThreshold == previous.ZeroThreshold && h.Count >= previous.Count && h.ZeroCount >= previous.ZeroCount &&
		slices.Equal(h.PositiveSpans, previous.PositiveSpans) && slices.EqualFunc(h.PositiveBuckets, previous.PositiveBuckets, atLeast) &&
		slices.Equal(h.NegativeSpans, previous.NegativeSpans) && slices.EqualFunc(h.NegativeBuckets, previous.NegativeBuckets, atLeast) &&
		slices.Equal(h.CustomValues, previous.CustomValues)
}

// load sets the fields of dst that reset detection uses to those of a row. The first and last row of
// an integer chunk need no decoding.
func (r *histogramReducer) load(dst *histogram.FloatHistogram, i int) error {
	h, positive := r.h, 0
	dst.CounterResetHint, dst.Schema, dst.ZeroThreshold = histogram.UnknownCounterReset, h.Schema, h.ZeroThreshold
	dst.CustomValues = append(dst.CustomValues[:0], r.custom...)
	if cells := h.Last; !h.Float && (i == 0 || i == len(h.T)-1) {
		if i == 0 {
			cells = h.First
		}
		dst.Count, dst.ZeroCount, r.buckets = float64(cells[chunk.CountColumn]), float64(cells[chunk.ZeroCountColumn]), r.buckets[:0]
		dst.PositiveSpans, dst.NegativeSpans = h.AppendSpans(dst.PositiveSpans[:0], dst.NegativeSpans[:0])
		for _, s := range dst.PositiveSpans {
			positive += int(s.Length)
		}
		for _, cell := range cells[chunk.FirstBucketColumn:] {
			r.buckets = append(r.buckets, float64(cell))
		}
	} else {
		if err := r.dec.HistogramColumns(h, h.Columns); err != nil {
			return err
		}
		spans, err := h.SpansAt(i)
		if err != nil {
			return err
		}
		dst.Count, dst.ZeroCount = h.Value(h.Column(chunk.CountColumn)[i]), h.Value(h.Column(chunk.ZeroCountColumn)[i])
		dst.PositiveSpans, dst.NegativeSpans = append(dst.PositiveSpans[:0], spans.Positive...), append(dst.NegativeSpans[:0], spans.Negative...)
		r.buckets, positive = h.AppendBuckets(r.buckets[:0], i, spans), spans.PositiveBuckets
	}
	dst.PositiveBuckets = append(dst.PositiveBuckets[:0], r.buckets[:positive]...)
	dst.NegativeBuckets = append(dst.NegativeBuckets[:0], r.buckets[positive:]...)
	return nil
}

// returnsStart reports whether the result must have a start timestamp. Every query needs the mark of downsampled data.
func (r *histogramReducer) returnsStart(st int64) bool {
	return r.starts || temporality.Start(st) == temporality.DownsampledStart
}
