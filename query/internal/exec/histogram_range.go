package exec

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/promql/parser/posrange"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/deltas"
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/query/internal/nativehist"
)

// histogramKernel computes the histogram of the window at index i, which is not empty. The result is
// valid until the next call, and nil if there is none.
type histogramKernel func(x *histogramScratch, w *windows, i int) (*histogram.FloatHistogram, error)

// histogramFunction is a selector or range function that returns native histograms if its input has them.
type histogramFunction struct {
	kernel histogramKernel
	pos    posrange.PositionRange // of the argument
	padded bool                   // see nativehist.Padded
	hints  bool                   // the counter reset hints of the samples are visible
	// overlaps is set if the function warns about overlapping start timestamps.
	overlaps bool
}

// newHistogramFunction returns nil if the function always returns floats.
func newHistogramFunction(name string, width time.Duration, pos posrange.PositionRange, use usage) *histogramFunction {
	f := &histogramFunction{pos: pos}
	switch name {
	case "rate":
		f.kernel, f.padded = rateOfHistograms(width.Seconds(), use.summed), use.summed
		f.overlaps = true
	case "increase":
		f.kernel, f.padded = rateOfHistograms(0, use.summed), use.summed
		f.overlaps = true
	case "delta":
		f.kernel = extrapolatedHistogram(false, 0, false)
	case "irate":
		f.kernel = irateOfHistograms(width.Seconds())
	case "idelta":
		f.kernel = lastTwoHistograms(false)
	case "sum_over_time", "avg_over_time":
		f.kernel, f.hints = sumOfHistograms(name == "avg_over_time"), true
	case functions.ExactIncrease:
		f.kernel = sumOfHistograms(false)
	case "first_over_time":
		f.kernel, f.hints = oldestHistogram, use.hints
	case "last_over_time":
		f.kernel, f.hints = newestHistogram, use.hints
	default:
		return nil
	}
	return f
}

// histogramNotes is a set of annotations. Collecting them in bits avoids formatting one per step.
type histogramNotes uint8

const (
	notCounter histogramNotes = 1 << iota
	notGauge
	hintCollision
	reconciledInSub
	reconciledInAdd
	reconciledInSum
)

func (n *histogramNotes) addIf(cond bool, note histogramNotes) {
	if cond {
		*n |= note
	}
}

func (n *histogramNotes) addSum(s *nativehist.Sum) {
	n.addIf(s.Collision(), hintCollision)
	n.addIf(s.Reconciled, reconciledInSum)
}

func (n histogramNotes) annotations(metric string, pos posrange.PositionRange) (all annotations.Annotations) {
	for i, note := range [...]error{ // in the order of the constants
		annotations.NewNativeHistogramNotCounterWarning(metric, pos),
		annotations.NewNativeHistogramNotGaugeWarning(metric, pos),
		annotations.NewHistogramCounterResetCollisionWarning(pos, annotations.HistogramAgg),
		annotations.NewMismatchedCustomBucketsHistogramsInfo(pos, annotations.HistogramSub),
		annotations.NewMismatchedCustomBucketsHistogramsInfo(pos, annotations.HistogramAdd),
		annotations.NewMismatchedCustomBucketsHistogramsInfo(pos, annotations.HistogramAgg),
	} {
		if n&(1<<i) != 0 {
			all.Add(note)
		}
	}
	return all
}

// histogramScratch is the memory of one worker for histogram kernels.
type histogramScratch struct {
	prev, cur histogram.FloatHistogram // refer to the samples
	out       histogram.FloatHistogram
	sum       nativehist.Sum
	reaches   reaches
	notes     histogramNotes
	tooLong   []error // the distinct results of deltas.Window.TooLong
	// breaks[i] is the number of samples up to i that may follow a counter reset.
	breaks []int32

	results []*histograms // of the series in the current batch, then unused ones
	used    int
}

// begin prepares x for the windows of a series.
func (x *histogramScratch) begin(w *windows) {
	x.breaks = x.breaks[:0]
	x.notes = 0
	x.tooLong = x.tooLong[:0]
	x.reaches = reaches{}
	n := int32(0)
	for i, hint := range w.hists.Hint {
		if hint != histogram.NotCounterReset || i > 0 && len(w.st) > 0 && w.restarts(i) {
			n++
		}
		x.breaks = append(x.breaks, n)
	}
}

// result returns memory for the values of a series, which is valid until x.used is reset.
func (x *histogramScratch) result(steps int) *histograms {
	if x.used == len(x.results) {
		x.results = append(x.results, &histograms{})
	}
	h := x.results[x.used]
	x.used++
	h.reset(steps)
	return h
}

// run computes all steps of out from the windows of r. The error may be a reason.
func (f *histogramFunction) run(ctx context.Context, r *reading, out *series, m meter) error {
	x, w := &r.scratch, &r.win
	x.begin(w)
	out.hists = x.result(len(out.vals))
	w.computed = true
	out.hists.from = out.from
	out.hists.padded = f.padded && len(w.st) == 0
	for i := range out.vals {
		out.vals[i] = absent
		if w.lo[i] == w.hi[i] {
			continue
		}
		h, err := f.kernel(x, w, i)
		if err != nil {
			if errors.Is(err, histogram.ErrHistogramsIncompatibleSchema) {
				return unsupported(mixedBuckets)
			}
			return err
		}
		if h == nil {
			continue
		}
		size := nativehist.Samples(h)
		if err := m.add(ctx, size, size*int(w.hi[i]-w.lo[i])); err != nil {
			return err
		}
		out.setHistogram(out.from+i, h)
	}
	if x.notes != 0 {
		m.ev.note(x.notes.annotations(out.metric(""), f.pos))
	}
	for _, reason := range x.tooLong {
		m.ev.note(annotations.New().Add(deltas.Warning(w.metric, reason)))
	}
	if f.overlaps && len(w.st) > 0 {
		m.ev.note(w.overlapWarnings(f.pos, w.histogramKind))
	}
	return m.flush(ctx)
}

func oldestHistogram(x *histogramScratch, w *windows, i int) (*histogram.FloatHistogram, error) {
	w.hists.At(int(w.lo[i]), &x.cur)
	return &x.cur, nil
}

func newestHistogram(x *histogramScratch, w *windows, i int) (*histogram.FloatHistogram, error) {
	last := int(w.hi[i] - 1)
	if isAbsent(w.v[last]) {
		return nil, nil
	}
	w.hists.At(last, &x.cur)
	return &x.cur, nil
}

// extrapolatedHistogram is extrapolated for native histograms.
func extrapolatedHistogram(counter bool, seconds float64, padded bool) histogramKernel {
	return func(x *histogramScratch, w *windows, i int) (*histogram.FloatHistogram, error) {
		lo, last := int(w.lo[i]), int(w.hi[i]-1)
		if last == lo {
			return nil, nil
		}
		if err := x.change(w, lo, last, counter); err != nil {
			return nil, err
		}
		h := &x.out
		if factor := w.factor(i, &x.reaches, counter, h.Count, seconds); padded {
			nativehist.MulPadded(h, factor)
		} else {
			nativehist.Compact(h)
			h.Mul(factor)
		}
		return h, nil
	}
}

// change sets x.out to the change of a counter or gauge from the sample at index lo to that at index last.
func (x *histogramScratch) change(w *windows, lo, last int, counter bool) (err error) {
	hints := w.hists.Hint
	if counter {
		x.notes.addIf(hints[lo] == histogram.GaugeType, notCounter)
	} else {
		x.notes.addIf(hints[lo] != histogram.GaugeType || hints[last] != histogram.GaugeType, notGauge)
	}
	w.hists.At(lo, &x.prev)
	if counter && x.breaks[lo] != x.breaks[last] {
		err = x.increaseAcrossResets(w, lo, last)
	} else {
		err = x.difference(w, last, x.prev.Schema)
	}
	x.out.CounterResetHint = histogram.GaugeType
	return err
}

// difference sets x.out to the sample at index last minus x.prev, with a schema of at most maxSchema.
func (x *histogramScratch) difference(w *windows, last int, maxSchema int32) error {
	w.hists.At(last, &x.cur)
	if x.cur.UsesCustomBuckets() != histogram.IsCustomBucketsSchema(maxSchema) {
		return histogram.ErrHistogramsIncompatibleSchema
	}
	if x.cur.CopyTo(&x.out); maxSchema < x.out.Schema {
		if err := x.out.ReduceResolution(maxSchema); err != nil {
			return err
		}
	}
	reconciled, err := nativehist.Subtract(&x.out, &x.prev)
	x.notes.addIf(reconciled, reconciledInSub)
	return err
}

// increaseAcrossResets sets x.out to the increase of a counter from x.prev, the sample at index lo. It
// keeps the order of operations of Prometheus' histogramRate.
func (x *histogramScratch) increaseAcrossResets(w *windows, lo, last int) error {
	c := w.hists
	c.At(lo+1, &x.cur)
	if x.isReset(w, lo+1) { // then the layout of the first sample is irrelevant
		x.prev = histogram.FloatHistogram{Schema: x.cur.Schema, CustomValues: x.cur.CustomValues}
	}
	schema := x.prev.Schema
	for k := lo + 1; k <= last; k++ {
		own := c.Layouts[c.Layout[k]].Schema
		if histogram.IsCustomBucketsSchema(own) != x.prev.UsesCustomBuckets() {
			return histogram.ErrHistogramsIncompatibleSchema
		}
		schema = min(schema, own)
		x.notes.addIf(c.Hint[k] == histogram.GaugeType, notCounter)
	}
	if err := x.difference(w, last, schema); err != nil {
		return err
	}
	for k := lo + 1; k <= last; k++ {
		if x.breaks[k] == x.breaks[k-1] {
			continue
		}
		if k > lo+1 {
			c.At(k-1, &x.prev)
		}
		c.At(k, &x.cur)
		if x.isReset(w, k) {
			_, _, reconciled, err := x.out.Add(&x.prev)
			if err != nil {
				return err
			}
			x.notes.addIf(reconciled, reconciledInAdd)
		}
	}
	return nil
}

// lastTwoHistograms is irate and idelta.
func lastTwoHistograms(rate bool) histogramKernel {
	return func(x *histogramScratch, w *windows, i int) (*histogram.FloatHistogram, error) {
		last, h := int(w.hi[i]-1), &x.out
		if last == int(w.lo[i]) {
			return nil, nil
		}
		w.hists.At(last-1, &x.prev)
		w.hists.At(last, &x.cur)
		prevGauge, curGauge := x.prev.CounterResetHint == histogram.GaugeType, x.cur.CounterResetHint == histogram.GaugeType
		x.notes.addIf(rate && (prevGauge || curGauge), notCounter)
		x.notes.addIf(!rate && !(prevGauge && curGauge), notGauge)
		x.cur.CopyTo(h)
		if !rate || !x.isReset(w, last) {
			reconciled, err := nativehist.Subtract(h, &x.prev)
			if err != nil {
				return nil, err
			}
			x.notes.addIf(reconciled, reconciledInSub)
		}
		h.CounterResetHint = histogram.GaugeType
		if nativehist.Compact(h); rate {
			h.Div(float64(w.t[last]-w.t[last-1]) / 1000)
		}
		return h, nil
	}
}

// sumOfHistograms is sum_over_time and avg_over_time.
func sumOfHistograms(mean bool) histogramKernel {
	return func(x *histogramScratch, w *windows, i int) (*histogram.FloatHistogram, error) {
		return x.sumWindow(w, i, mean)
	}
}

// sumWindow returns the sum or the mean of the histograms in a window.
func (x *histogramScratch) sumWindow(w *windows, i int, mean bool) (*histogram.FloatHistogram, error) {
	x.sum.Reset()
	for k := w.lo[i]; k < w.hi[i]; k++ {
		w.hists.At(int(k), &x.cur)
		if err := x.sum.Add(&x.cur, nativehist.Uncompacted); err != nil {
			return nil, err
		}
		if mean && x.sum.Overflowed() {
			return nil, unsupported(overflowingMean)
		}
	}
	x.notes.addSum(&x.sum)
	return x.sum.Result(divisor(&x.sum, mean), nativehist.Uncompacted), nil
}

func divisor(s *nativehist.Sum, mean bool) float64 {
	if mean {
		return float64(s.N)
	}
	return 1
}
