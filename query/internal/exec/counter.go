package exec

import (
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql/parser/posrange"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/deltas"
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/query/internal/simd"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// counterKernel computes rate, irate, increase or resets for floats that may have start timestamps.
type counterKernel struct {
	function      string
	seconds       float64 // the divisor of the increase; 0 if there is none
	withoutStarts kernel  // ignores start timestamps
	readsDeltas   bool    // it recognizes deltas
	extrapolates  bool    // it is rate or increase
	pos           posrange.PositionRange
	note          func(annotations.Annotations) // nil if annotations are not needed

	kinds   deltas.Series
	terms   deltas.Terms
	values  []float64 // of each window, for one kind of window
	resets  []int32   // the indexes of the samples that follow a reset
	carried []float64 // the sum of the samples before those resets, up to each index
	reaches *reaches  // nil until it is needed, which is rare
}

// withStarts extends the kernel of a range function to start timestamps, if the function can use them.
func withStarts(function string, width time.Duration, withoutStarts kernel, pos posrange.PositionRange, note func(annotations.Annotations)) kernel {
	if !functions.Of(function).Has(functions.Counter) {
		return withoutStarts
	}
	k := &counterKernel{function: function, withoutStarts: withoutStarts, pos: pos, note: note}
	k.readsDeltas = functions.Of(function).Has(functions.Deltas)
	k.extrapolates = function == "rate" || function == "increase"
	if function != "increase" {
		k.seconds = width.Seconds()
	}
	return k.compute
}

func (k *counterKernel) compute(w *windows, out []float64) {
	switch {
	case len(w.st) == 0:
		k.withoutStarts(w, out)
		k.noteMissingStarts(w)
	case isConstant(w.st) && !temporality.IsDelta(w.st[0]) && !w.declared.MayHaveDeltas():
		k.withOneStart(w, out)
	case !k.readsDeltas || !k.kinds.Reset(w.t, w.st, w.declared):
		k.withResets(w, out)
		k.noteOverlaps(w, func(_, _ int32) deltas.Kind { return deltas.Cumulative })
		k.noteMovingStart(w)
		k.noteMissingStarts(w)
	case k.kinds.AllDeltas():
		k.ofDeltas(w, out)
		k.noteLongDeltas(w)
	default:
		k.byKind(w, out)
		k.noteOverlaps(w, k.kinds.Kind)
		k.noteMovingStart(w)
		k.noteLongDeltas(w)
		k.noteMissingStarts(w)
	}
}

// isConstant reports whether all start timestamps are equal. There must be at least one.
func isConstant(st []int64) bool { return simd.Equal(st[1:], st[:len(st)-1]) }

// withOneStart is withResets for a counter that has not restarted. Its start matters only in the first windows.
func (k *counterKernel) withOneStart(w *windows, out []float64) {
	k.withoutStarts(w, out)

	if n := min(w.startingBefore(temporality.Start(w.st[0])), len(out)); n > 0 && k.extrapolates {
		k.resets = appendResets(k.resets[:0], w.v[:w.hi[n-1]])
		k.increases(w, out[:n])
	}
}

// startingBefore returns the number of windows that start before a time.
func (w *windows) startingBefore(t int64) int {
	starts := w.when
	starts.first -= w.width
	return starts.before(t)
}

// byKind computes each window as its kind requires.
func (k *counterKernel) byKind(w *windows, out []float64) {
	var present [deltas.Changed + 1]bool
	for i, lo := range w.lo {
		if lo < w.hi[i] {
			present[k.kinds.Kind(lo, w.hi[i])] = true
		}
	}
	k.ofDeltas(w, out)
	replace := func(kind deltas.Kind, compute kernel) {
		if !present[kind] {
			return
		}
		k.values = slices.Grow(k.values[:0], len(out))[:len(out)]
		compute(w, k.values)
		for i, lo := range w.lo {
			if lo < w.hi[i] && k.kinds.Kind(lo, w.hi[i]) == kind {
				out[i] = k.values[i]
			}
		}
	}
	replace(deltas.Cumulative, k.withResets)
	replace(deltas.Ambiguous, k.withResets)
	replace(deltas.Changed, k.ofChanged)
	if present[deltas.Ambiguous] {
		k.warn(w, deltas.AmbiguousWarning(w.metric))
	}
}

// ofChanged computes the windows in which the temporality changes, and skips all others.
func (k *counterKernel) ofChanged(w *windows, out []float64) {
	for i, lo := range w.lo {
		hi := w.hi[i]
		if lo == hi || k.kinds.Kind(lo, hi) != deltas.Changed {
			continue
		}
		isDelta, ambiguous := k.kinds.DeltasIn(lo, hi)
		if ambiguous {
			k.warn(w, deltas.AmbiguousWarning(w.metric))
		}
		v := w.v[lo:hi]
		k.terms.Reset(w.deltaWindow(i), k.function, isDelta, func(previous, next int) bool { return v[next] < v[previous] })
		out[i] = k.terms.OfFloats(v)
	}
}

// noteMissingStarts warns if a window may have deltas that were stored without start timestamps.
func (k *counterKernel) noteMissingStarts(w *windows) {
	if !k.readsDeltas || !deltas.MayLackStarts(w.declared, w.metric, w.t, w.v) {
		return
	}
	for i, lo := range w.lo {
		hi := w.hi[i]
		if lo >= hi || len(w.st) > 0 && slices.ContainsFunc(w.st[lo:hi], func(start int64) bool { return start != 0 }) {
			continue
		}
		if deltas.MayLackStarts(w.declared, w.metric, w.t[lo:hi], w.v[lo:hi]) {
			k.warn(w, deltas.AmbiguousWarning(w.metric))
			return
		}
	}
}

// noteMovingStart warns if a window has cumulative samples whose start timestamps are probably wrong.
func (k *counterKernel) noteMovingStart(w *windows) {
	if !k.readsDeltas || !deltas.HasMovingStart(w.t, w.st, w.v) {
		return
	}
	for i, lo := range w.lo {
		if hi := w.hi[i]; deltas.HasMovingStart(w.t[lo:hi], w.st[lo:hi], w.v[lo:hi]) {
			k.warn(w, deltas.MovingStartWarning(w.metric))
			return
		}
	}
}

// noteLongDeltas warns if a window starts with a delta that is too long for it.
func (k *counterKernel) noteLongDeltas(w *windows) {
	var last error
	for i, lo := range w.lo {
		hi := w.hi[i]
		if lo == hi || k.function == "irate" && hi-lo > 1 {
			continue
		}
		if w.t[lo]-temporality.Start(w.st[lo]) <= w.width || k.kinds.Kind(lo, hi) != deltas.Deltas {
			continue
		}
		if reason := w.deltaWindow(i).TooLong(); reason != nil && reason != last {
			k.warn(w, deltas.Warning(w.metric, reason))
			last = reason
		}
	}
}

func (k *counterKernel) warn(w *windows, warning error) {
	w.ambiguous = true
	if k.note != nil {
		k.note(annotations.New().Add(warning))
	}
}

// ofDeltas computes every window as if its samples were deltas.
func (k *counterKernel) ofDeltas(w *windows, out []float64) {
	instant := k.function == "irate"
	if !instant {
		windowSums(w, out)
	}
	for i := range out {
		lo, hi := w.lo[i], w.hi[i]
		switch {
		case lo == hi:
			out[i] = absent
		case instant && hi-lo > 1:
			out[i] = w.v[hi-1] / w.lastInterval(i)
		case instant:
			out[i] = w.v[lo] * w.deltaWindow(i).FirstWeight() * perSecond(k.seconds)
		default:
			out[i] = deltas.Reweigh(out[i], w.v[lo], w.deltaWindow(i).FirstWeight()) * perSecond(k.seconds)
		}
	}
}

// deltaWindow returns the window at an index, which must have samples with start timestamps.
func (w *windows) deltaWindow(i int) deltas.Window {
	lo, hi := w.lo[i], w.hi[i]
	return deltas.Window{T: w.t[lo:hi], ST: w.st[lo:hi], End: w.when.at(i), Width: w.width}
}

// perSecond returns the factor that divides an increase by seconds, unless that is 0.
func perSecond(seconds float64) float64 {
	if seconds == 0 {
		return 1
	}
	return 1 / seconds
}

// lastInterval returns the seconds between the last two samples of a window.
func (w *windows) lastInterval(i int) float64 {
	last := w.hi[i] - 1
	return float64(w.t[last]-w.t[last-1]) / 1000
}

// start returns the start time of the sample at an index, or 0 if it has none.
func (w *windows) start(i int) int64 { return temporality.Start(w.st[i]) }

// restarts reports whether the start timestamp of the sample at an index marks a counter reset.
func (w *windows) restarts(i int) bool {
	return deltas.IsReset(w.start(i-1), w.t[i-1], w.start(i), w.t[i])
}

// withResets computes every window as Prometheus does with use-start-timestamps.
func (k *counterKernel) withResets(w *windows, out []float64) {
	k.resets = k.resets[:0]
	for i := 1; i < len(w.v); i++ {
		if w.v[i] < w.v[i-1] || w.st[i] != w.st[i-1] && w.restarts(i) {
			k.resets = append(k.resets, int32(i))
		}
	}
	if k.extrapolates {
		k.increases(w, out)
		return
	}
	from, to := 0, 0 // the resets in the window
	for i := range out {
		lo, last := w.lo[i], w.hi[i]-1
		from, to = k.resetsUpTo(from, lo), k.resetsUpTo(to, last)
		switch {
		case last < lo || last == lo && k.function == "irate":
			out[i] = absent
		case k.function == "resets":
			out[i] = float64(to - from)
		case to > 0 && k.resets[to-1] == last:
			out[i] = w.v[last] / w.lastInterval(i)
		default:
			out[i] = (w.v[last] - w.v[last-1]) / w.lastInterval(i)
		}
	}
}

// resetsUpTo returns the number of resets up to a sample, which is at least n.
func (k *counterKernel) resetsUpTo(n int, sample int32) int {
	for n < len(k.resets) && k.resets[n] <= sample {
		n++
	}
	return n
}

// increases is withResets for rate and increase. It keeps the order of operations of Prometheus'
// extrapolatedRate, unless that order cannot affect the result.
func (k *counterKernel) increases(w *windows, out []float64) {
	exact := k.carry(w)
	passed := 0
	for i := range out {
		lo, last := w.lo[i], w.hi[i]-1
		if last < lo {
			out[i] = absent
			continue
		}
		diff := w.v[last] - w.v[lo]
		if exact {
			diff += k.carried[last] - k.carried[lo]
		} else {
			passed = k.resetsUpTo(passed, lo)
			for _, at := range k.resets[passed:] {
				if at > last {
					break
				}
				diff += w.v[at-1]
			}
		}
		switch {
		case w.startsInside(i):
			out[i] = (diff + w.v[lo]) * w.factorFromStart(i, k.seconds)
		case last == lo:
			out[i] = absent
		default:
			if k.reaches == nil {
				k.reaches = new(reaches)
			}
			out[i] = diff * w.factor(i, k.reaches, true, diff, k.seconds)
		}
	}
}

// carry fills k.carried. It returns false if there are too few resets for that to save time, or if a
// sum of the samples could be rounded.
func (k *counterKernel) carry(w *windows) bool {
	if 4*len(k.resets) <= len(w.v) {
		return false
	}
	k.carried = slices.Grow(k.carried[:0], len(w.v))[:len(w.v)]
	total, magnitude, next := 0.0, 0.0, 0
	for i, v := range w.v {
		if math.Float64bits(float64(int64(v))) != math.Float64bits(v) {
			return false
		}
		magnitude += math.Abs(v)
		if next < len(k.resets) && int(k.resets[next]) == i {
			total += w.v[i-1]
			next++
		}
		k.carried[i] = total
	}
	return magnitude < 1<<52
}

// startsInside reports whether the first sample of a window starts in it, so that the counter was 0 there.
func (w *windows) startsInside(i int) bool {
	start := w.start(int(w.lo[i]))
	return start > w.when.at(i)-w.width && start != 0 && start < w.t[w.lo[i]]
}

// factorFromStart is factor for a window for which startsInside is true. Only its end is extrapolated.
func (w *windows) factorFromStart(i int, seconds float64) float64 {
	lo, last := w.lo[i], w.hi[i]-1
	r := reach{sampled: float64(w.t[last]-w.start(int(lo))) / 1000, toEnd: float64(w.when.at(i)-w.t[last]) / 1000}
	between := 0.0
	if last > lo {
		between = float64(w.t[last]-w.t[lo]) / 1000 / float64(w.count(lo, last+1)-1)
	}
	if r.toEnd >= between*1.1 {
		r.toEnd = between / 2
	}
	return r.from(0, seconds)
}

func (k *counterKernel) noteOverlaps(w *windows, kindOf func(lo, hi int32) deltas.Kind) {
	if k.note != nil && k.extrapolates {
		k.note(w.overlapWarnings(k.pos, kindOf))
	}
}

// overlapWarnings returns Prometheus' warning for each window without deltas in which a sample starts before the previous one.
func (w *windows) overlapWarnings(pos posrange.PositionRange, kindOf func(lo, hi int32) deltas.Kind) (all annotations.Annotations) {
	next := 0 // the first window that may need a warning
	for i := 1; i < len(w.st); i++ {
		if w.st[i] == w.st[i-1] || !deltas.Overlaps(w.start(i-1), w.t[i-1], w.start(i)) {
			continue
		}

		for ; next < len(w.lo) && int(w.lo[next]) < i; next++ {
			if int(w.hi[next]) <= i {
				continue
			}
			if kind := kindOf(w.lo[next], w.hi[next]); kind == deltas.Cumulative || kind == deltas.Ambiguous {
				all.Add(annotations.NewStartTimeOverlapWarning(w.metric, pos))
			}
		}
	}
	return all
}
