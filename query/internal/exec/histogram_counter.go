package exec

import (
	"slices"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/strandline-db/strandline/query/internal/deltas"
	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// useHistogramStarts sets w.st to the start timestamps of w.hists, unless they affect no window. The windows must be located.
func (w *windows) useHistogramStarts() {
	c := w.hists
	w.st = nil
	if len(c.ST) == 0 {
		return
	}

	w.hasGauges = slices.Contains(c.Hint, histogram.GaugeType)
	if w.hasGauges || !isConstant(c.ST) || w.startingBefore(temporality.Start(c.ST[0])) > 0 {
		w.st = c.ST
	}
}

// changedTemporality is the reason for a fallback if a window has both delta and cumulative histograms.
const changedTemporality = "native histograms whose temporality changes"

// histogramKind classifies the native histograms from index lo to before hi.
func (w *windows) histogramKind(lo, hi int32) deltas.Kind {
	if len(w.st) == 0 || !w.hasGauges {
		return deltas.Cumulative
	}
	hints := w.hists.Hint[lo:hi]
	return deltas.KindOfHistograms(w.t[lo:hi], w.st[lo:hi], func(i int) bool { return hints[i] == histogram.GaugeType })
}

// rateOfHistograms is rate and increase. seconds is the divisor of the increase, or 0 if there is none.
func rateOfHistograms(seconds float64, padded bool) histogramKernel {
	cumulative, unpadded := extrapolatedHistogram(true, seconds, padded), extrapolatedHistogram(true, seconds, false)
	return func(x *histogramScratch, w *windows, i int) (*histogram.FloatHistogram, error) {
		switch kind := w.histogramKind(w.lo[i], w.hi[i]); {
		case len(w.st) == 0:
			return cumulative(x, w, i)
		case kind == deltas.Deltas:
			return x.sumDeltas(w, i, seconds)
		case kind == deltas.Changed:
			return nil, unsupported(changedTemporality)
		case w.startsInside(i):
			return x.increaseFromStart(w, i, seconds)
		}
		return unpadded(x, w, i)
	}
}

// irateOfHistograms is irate for windows of a width in seconds.
func irateOfHistograms(seconds float64) histogramKernel {
	cumulative := lastTwoHistograms(true)
	return func(x *histogramScratch, w *windows, i int) (*histogram.FloatHistogram, error) {
		lo, hi := w.lo[i], w.hi[i]
		switch kind := w.histogramKind(max(lo, hi-2), hi); {
		case kind == deltas.Changed:
			return nil, unsupported(changedTemporality)
		case kind == deltas.Cumulative:
			return cumulative(x, w, i)
		case hi-lo == 1:
			return x.sumDeltas(w, i, seconds)
		}
		w.hists.At(int(hi-1), &x.cur)
		x.cur.CopyTo(&x.out)
		nativehist.Compact(&x.out)
		return x.out.Div(w.lastInterval(i)), nil
	}
}

func (x *histogramScratch) sumDeltas(w *windows, i int, seconds float64) (*histogram.FloatHistogram, error) {
	sum, err := x.sumWindow(w, i, false)
	if err != nil {
		return nil, err
	}
	sum.CopyTo(&x.out)
	nativehist.Compact(&x.out)
	w.hists.At(int(w.lo[i]), &x.cur)
	window := w.deltaWindow(i)
	if err := window.ReweighHistogram(&x.out, &x.cur); err != nil {
		return nil, err
	}
	if reason := window.TooLong(); reason != nil && !slices.Contains(x.tooLong, reason) {
		x.tooLong = append(x.tooLong, reason)
	}
	return x.out.Mul(perSecond(seconds)), nil
}

// increaseFromStart computes a window for which startsInside is true.
func (x *histogramScratch) increaseFromStart(w *windows, i int, seconds float64) (*histogram.FloatHistogram, error) {
	lo, last := int(w.lo[i]), int(w.hi[i]-1)
	if lo == last {
		w.hists.At(lo, &x.cur)
		x.cur.CopyTo(&x.out)
		return x.out.Mul(w.factorFromStart(i, seconds)), nil
	}
	if err := x.change(w, lo, last, true); err != nil {
		return nil, err
	}
	nativehist.Compact(&x.out)
	w.hists.At(lo, &x.cur)
	_, _, reconciled, err := x.out.Add(&x.cur)
	if err != nil {
		return nil, err
	}
	x.notes.addIf(reconciled, reconciledInAdd)
	return x.out.Mul(w.factorFromStart(i, seconds)), nil
}

// isReset reports whether x.cur, the sample at index i, follows a counter reset since x.prev.
func (x *histogramScratch) isReset(w *windows, i int) bool {
	return len(w.st) > 0 && w.restarts(i) || x.cur.DetectReset(&x.prev)
}
