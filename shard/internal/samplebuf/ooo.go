package samplebuf

import (
	"cmp"
	"slices"
)

// maxUnsorted limits the number of samples that Find searches linearly.
const maxUnsorted = 32

// OutOfOrder holds samples in any time order. A backfill can add years of them, so they are kept in sorted
// runs that can be searched quickly. The zero value is empty. All methods except Add accept a nil receiver.
type OutOfOrder struct {
	runs     [][]Sample // oldest first; each is append-only and has strictly increasing timestamps
	unsorted []Sample   // append-only, in arrival order; newer than all runs

	minT, maxT int64 // of all samples
}

// Find returns the most recently added sample at t.
func (o *OutOfOrder) Find(t int64) (Sample, bool) {
	if o == nil || t < o.minT || t > o.maxT { // as in a backfill in either direction
		return Sample{}, false
	}

	for i := len(o.unsorted) - 1; i >= 0; i-- {
		if o.unsorted[i].T == t {
			return o.unsorted[i], true
		}
	}
	for i := len(o.runs) - 1; i >= 0; i-- {
		run := o.runs[i]
		if t < run[0].T || t > run[len(run)-1].T {
			continue
		}
		if k, ok := slices.BinarySearchFunc(run, t, func(x Sample, t int64) int { return cmp.Compare(x.T, t) }); ok {
			return run[k], true
		}
	}
	return Sample{}, false
}

// Add stores a sample. Each run is at least twice as long as the next one, so each of n samples is copied
// O(log n) times.
func (o *OutOfOrder) Add(x Sample) {
	if len(o.runs) == 0 {
		o.runs = [][]Sample{{x}}
		o.minT = x.T
		o.maxT = x.T
		return
	}

	isNewest := x.T > o.maxT
	o.minT = min(o.minT, x.T)
	o.maxT = max(o.maxT, x.T)

	// Only a single run is extended, because a later one could outgrow its predecessor.
	if isNewest && len(o.runs) == 1 && len(o.unsorted) == 0 {
		o.runs[0] = append(o.runs[0], x)
		return
	}

	o.unsorted = append(o.unsorted, x)
	if len(o.unsorted) == maxUnsorted {
		o.mergeUnsorted()
	}
}

// mergeUnsorted turns the unsorted samples into a run, and merges it with the runs that are not much longer.
func (o *OutOfOrder) mergeUnsorted() {
	run := sortedRun(o.unsorted)
	o.unsorted = nil
	for n := len(o.runs); n > 0; n-- {
		before := o.runs[n-1]
		if before[len(before)-1].T >= run[0].T && len(before) >= 2*len(run) {
			break
		}
		run = mergeRuns(before, run)
		o.runs = o.runs[:n-1]
	}
	o.runs = append(o.runs, run)
}

// sortedRun returns the samples in time order, with only the last one of each timestamp.
func sortedRun(xs []Sample) []Sample {
	xs = slices.Clone(xs)
	slices.SortStableFunc(xs, func(a, b Sample) int { return cmp.Compare(a.T, b.T) })
	out := xs[:0]
	for i, x := range xs {
		if i+1 == len(xs) || xs[i+1].T != x.T {
			out = append(out, x)
		}
	}
	return out
}

// mergeRuns merges two runs. The newer run wins if both have a timestamp.
func mergeRuns(older, newer []Sample) []Sample {
	if older[len(older)-1].T < newer[0].T {
		return append(older, newer...)
	}
	out := make([]Sample, 0, len(older)+len(newer))
	for len(older) > 0 && len(newer) > 0 {
		a, b := older[0], newer[0]
		if a.T < b.T {
			out, older = append(out, a), older[1:]
			continue
		}
		if out, newer = append(out, b), newer[1:]; a.T == b.T {
			older = older[1:]
		}
	}
	return append(append(out, older...), newer...)
}

// Each calls fn for the samples. Those with equal timestamps are in arrival order, and replaced ones may
// be omitted.
func (o *OutOfOrder) Each(fn func(Sample)) {
	if o == nil {
		return
	}
	for _, run := range o.runs {
		for _, x := range run {
			fn(x)
		}
	}
	for _, x := range o.unsorted {
		fn(x)
	}
}

// Snapshot returns a read-only copy that later additions do not affect.
func (o *OutOfOrder) Snapshot() *OutOfOrder {
	if o == nil {
		return nil
	}
	return &OutOfOrder{runs: slices.Clone(o.runs), unsorted: o.unsorted, minT: o.minT, maxT: o.maxT}
}
