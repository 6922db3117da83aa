package exec

import (
	"context"
	"sort"

	"github.com/strandline-db/strandline/query/internal/deltas"
	"github.com/strandline-db/strandline/query/internal/simd"
	"github.com/strandline-db/strandline/shard/model"
)

// kernel computes the values of one series at all steps from its samples.
type kernel func(w *windows, out []float64)

// windows are the samples of a series, and which of them lie in the window of each step.
type windows struct {
	t      []int64
	v      []float64
	lo, hi []int32 // half-open
	when   when    // the ends of the windows, inclusive
	width  int64   // their beginnings, exclusive, lie so far before
	src    *series
	from   int // which step of the query the first window is that of

	// st is empty, or has the stored start timestamp of each sample.
	st        []int64
	metric    string             // set if the function uses start timestamps
	declared  deltas.Declaration // of the metric, if the function recognizes deltas
	hasGauges bool               // st is that of native histograms, of which some may be deltas
	ambiguous bool               // set by a kernel if a window has a warning about deltas

	located []int64 // the times for which lo and hi were found
	again   bool    // they are those of the series before

	// n says for how many samples each stands, and before how many there are before each; empty if
	// each stands for itself. See model.Series.ReadWindows.
	n      []int32
	before []int64

	exact exact // filled by the kernels that use it; it is here so that later queries reuse its memory

	// hists is set if the samples are native histograms. t[0] is the time of its entry at index skipped.
	hists    *model.HistogramColumns
	skipped  int
	computed bool // a histogramFunction has computed all steps, so the kernel has nothing to do
}

// addUp makes before.
func (w *windows) addUp() {
	if w.before = w.before[:0]; len(w.n) == 0 {
		return
	}
	total := int64(0)
	for _, n := range w.n {
		w.before = append(w.before, total)
		total += int64(n)
	}
	w.before = append(w.before, total)
}

// count returns how many samples there are from lo to before hi.
func (w *windows) count(lo, hi int32) int64 {
	if len(w.before) == 0 {
		return int64(hi - lo)
	}
	return w.before[hi] - w.before[lo]
}

// dropStale leaves out stale markers, which are no samples to a range.
func (w *windows) dropStale() {
	i := simd.SkipPresent(w.v)
	for i < len(w.v) && !isAbsent(w.v[i]) {
		i++
	}
	if i == len(w.v) {
		return
	}

	n := i
	for ; i < len(w.v); i++ {
		if isAbsent(w.v[i]) {
			continue
		}
		w.t[n] = w.t[i]
		w.v[n] = w.v[i]
		if len(w.n) > 0 {
			w.n[n] = w.n[i]
		}
		if len(w.st) > 0 {
			w.st[n] = w.st[i]
		}
		n++
	}

	w.t = w.t[:n]
	w.v = w.v[:n]
	w.n = w.n[:min(n, len(w.n))]
	w.st = w.st[:min(n, len(w.st))]
}

// forSIMD returns the windows in the form that package simd accepts.
func (w *windows) forSIMD() simd.Windows {
	return simd.Windows{T: w.t, V: w.v, Lo: w.lo, Hi: w.hi, Before: w.before, First: w.when.first, Step: w.when.step, Width: w.width}
}

// locate finds the samples of each window. Both bounds only advance.
func (w *windows) locate(at when, width int64) {
	// The series of a target have the same timestamps, so the previous result often applies. Comparing
	// them is slower than searching if there are many samples per step.
	few := len(w.t) <= 8*at.n
	w.again = few && at == w.when && width == w.width && simd.Equal(w.t, w.located)
	if w.again {
		return
	}

	w.when = at
	w.width = width
	if few {
		w.located = append(w.located[:0], w.t...)
	} else {
		w.located = append(w.located[:0], 1, 0) // equal to no series
	}

	if cap(w.lo) < at.n {
		w.lo = make([]int32, at.n)
		w.hi = make([]int32, at.n)
	}
	w.lo = w.lo[:at.n]
	w.hi = w.hi[:at.n]

	advance(w.hi, w.t, at.first, at.step)
	own := at.n
	if at.step > 0 && width%at.step == 0 { // a window starts where an earlier one ends
		own = int(min(width/at.step, int64(at.n)))
	}
	advance(w.lo[:own], w.t, at.first-width, at.step)
	copy(w.lo[own:], w.hi)
}

// advance sets counts[i] to the number of timestamps up to first+i*step. It guesses that each step has
// as many samples as the one before.
func advance(counts []int32, ts []int64, first, step int64) {
	n, stride := 0, 0
	for i := range counts {
		end, prev := first+int64(i)*step, n
		n = min(n+stride, len(ts))
		if 0 < n && n < len(ts) && ts[n-1] <= end && end < ts[n] {
			counts[i] = int32(n)
			continue
		}
		for tries := 0; ; tries++ {
			if tries == 4 {
				n = prev + sort.Search(len(ts)-prev, func(k int) bool { return ts[prev+k] > end })
				break
			} else if n < len(ts) && ts[n] <= end {
				n++
			} else if n > prev && ts[n-1] > end {
				n--
			} else {
				break
			}
		}
		counts[i], stride = int32(n), n-prev
	}
}

// steps returns the windows of some steps, with their samples alone.
func (w *windows) steps(from, to int) *windows {
	lo, hi := w.lo[from], w.hi[to-1] // both only go forward
	part := &windows{t: w.t[lo:hi], v: w.v[lo:hi], width: w.width, src: w.src, from: w.from + from, hists: w.hists, skipped: w.skipped + int(lo), computed: w.computed}
	part.when = w.when.part(from, to)
	part.hasGauges = w.hasGauges
	part.metric = w.metric
	part.declared = w.declared
	if len(w.st) > 0 {
		part.st = w.st[lo:hi]
	}
	if len(w.before) > 0 {
		part.before = w.before[lo : hi+1]
	}
	for i := from; i < to; i++ {
		part.lo, part.hi = append(part.lo, w.lo[i]-lo), append(part.hi, w.hi[i]-lo)
	}
	return part
}

// workAtOnce is how many samples a kernel may look at, over all windows, before it is seen whether the
// query has ended. One long series with windows that overlap can take minutes.
const workAtOnce = 1 << 24

// run calls the kernel, for some steps at a time if it may take long.
func (k kernel) run(ctx context.Context, w *windows, out []float64) error {
	if w.computed {
		return nil
	}
	if int64(len(w.t))*int64(len(out)) <= workAtOnce {
		k(w, out)
		return nil
	}
	for from, to := 0, 0; to < len(out); from = to {
		for work := 0; to < len(out) && work < workAtOnce; to++ {
			work += int(w.hi[to] - w.lo[to])
		}
		if err := done(ctx); err != nil {
			return err
		}
		part := w
		if to-from < len(out) {
			part = w.steps(from, to)
		}
		k(part, out[from:to])
	}
	return nil
}
