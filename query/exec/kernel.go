package exec

import (
	"context"
	"slices"
	"sort"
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

	located []int64 // the times for which lo and hi were found
	again   bool    // they are those of the series before

	// n says for how many samples each stands, and before how many there are before each; empty if
	// each stands for itself. See model.WindowedSeries.
	n      []int32
	before []int64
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
	i := 0
	for i < len(w.v) && !isAbsent(w.v[i]) {
		i++
	}
	if i == len(w.v) {
		return
	}
	n := i
	for ; i < len(w.v); i++ {
		if !isAbsent(w.v[i]) {
			if w.t[n], w.v[n] = w.t[i], w.v[i]; len(w.n) > 0 {
				w.n[n] = w.n[i]
			}
			n++
		}
	}
	if w.t, w.v = w.t[:n], w.v[:n]; len(w.n) > 0 {
		w.n = w.n[:n]
	}
}

// locate finds the windows' samples: both ends only go forward.
func (w *windows) locate(at when, width int64) {
	if w.again = at == w.when && width == w.width && slices.Equal(w.t, w.located); w.again {
		return // mostly: all series of a target have the times of its scrapes
	}
	w.when, w.width, w.located = at, width, append(w.located[:0], w.t...)
	if cap(w.lo) < at.n {
		w.lo, w.hi = make([]int32, at.n), make([]int32, at.n)
	}
	w.lo, w.hi = w.lo[:at.n], w.hi[:at.n]
	lo, hi := 0, 0
	for i := range w.hi {
		end := at.at(i)
		if at.step > width { // most samples lie between the windows
			hi += sort.Search(len(w.t)-hi, func(k int) bool { return w.t[hi+k] > end-width })
			lo = hi
		}
		for hi < len(w.t) && w.t[hi] <= end {
			hi++
		}
		for lo < hi && w.t[lo] <= end-width {
			lo++
		}
		w.lo[i], w.hi[i] = int32(lo), int32(hi)
	}
}

// steps returns the windows of some steps, with their samples alone.
func (w *windows) steps(from, to int) *windows {
	lo, hi := w.lo[from], w.hi[to-1] // both only go forward
	part := &windows{t: w.t[lo:hi], v: w.v[lo:hi], width: w.width, src: w.src, from: w.from + from}
	part.when = when{first: w.when.at(from), step: w.when.step, n: to - from}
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

// fewestSteps is how many steps each worker gets at least, if steps are divided among them.
const fewestSteps = 64

// compute evaluates series in parallel. read loads the samples of one, and told is called when its
// values are complete. Each worker takes whole series, unless there are so few that workers divide the
// steps among them. steps is the number of steps, or 0 to prevent that.
func (ev *evaluation) compute(ctx context.Context, workers []*reading, steps int, all []series, read func(*reading, *series) error, told func(*reading, *series)) error {
	parts := min(len(workers)/len(all), steps/fewestSteps)
	if parts < 2 {
		return ev.parallel(ctx, len(all), func(worker, i int) error {
			r := workers[worker]
			if err := read(r, &all[i]); err != nil {
				return err
			}
			if err := r.kernel.run(ctx, &r.win, all[i].vals[r.win.from:]); err != nil {
				return err
			}
			told(r, &all[i])
			return nil
		})
	}
	if err := ev.parallel(ctx, len(all), func(_, i int) error { return read(workers[i], &all[i]) }); err != nil {
		return err
	}
	err := ev.parallel(ctx, parts*len(all), func(worker, k int) error {
		i, part := k/parts, k%parts
		from, to := steps*part/parts, steps*(part+1)/parts
		return workers[worker].kernel.run(ctx, workers[i].win.steps(from, to), all[i].vals[from:to])
	})
	for i := range all {
		told(workers[i], &all[i])
	}
	return err
}
