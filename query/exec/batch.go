package exec

import (
	"cmp"
	"context"
	"runtime"
)

const (
	// batchPoints is the approximate number of points in a batch of series. It bounds the memory of a
	// query that aggregates many series.
	batchPoints = 1 << 17
	// batchBytes is the approximate memory that a node allocates for the labels and values of a batch.
	batchBytes = 2 * batchPoints * valueBytes
	// histogramPoints is the number of points that a native histogram counts for in a batch.
	histogramPoints = 8
	// minDividedSteps and minDividedWork are the minimum number of steps, and of samples in their
	// windows, per worker if the steps of a series are divided among workers.
	minDividedSteps = 64
	minDividedWork  = 1 << 14
	// yieldWork is about 100 microseconds of work, in samples and steps, and seriesWork is the fixed work
	// for a series.
	yieldWork, seriesWork = 1 << 13, 64
)

// yield lets other goroutines run after some work, if several queries compete for the CPU. Go preempts a
// goroutine only after 10 ms, so a small query would wait that long for each large one, several times.
func (ev *evaluation) yield(r *reading, work int) {
	if r.work += work; r.work < yieldWork {
		return
	}
	if r.work = 0; ev.q.Memory != nil && ev.q.Memory.evaluations.Load() > 2 {
		runtime.Gosched()
	}
}

// reserve gives s the span [from, to), with undefined values.
func (r *reading) reserve(s *series, from, to int) {
	if n := to - from; r.arena == nil || cap(r.arena)-len(r.arena) < n {
		r.arena = make([]float64, 0, max(2*cap(r.arena), n))
	}
	s.from, s.vals, r.win.from = from, r.arena[len(r.arena):][:to-from], from
}

// locate sets the span of s to the steps whose windows can contain a sample of r.win, and finds the
// windows of those that have not been computed.
func (r *reading) locate(s *series, at when, width int64) {
	w := &r.win
	from, to := w.from, w.from
	if len(w.t) > 0 {
		from, to = at.before(w.t[0]), at.before(w.t[len(w.t)-1]+width)
	}
	if s.vals == nil {
		r.reserve(s, from, to)
	}
	s.vals = s.vals[:max(to, w.from)-s.from]
	r.arena = r.arena[:len(r.arena)+len(s.vals)]
	w.locate(at.part(w.from, s.to()), width)
}

// compute evaluates the first series of all in parallel, until the batch is full, and returns their number.
// read loads the samples of a series and locates its windows, and finished is called when its values are
// complete. They are valid until the next call.
//
// Each worker takes whole series. If there are few series and divisible is set, the workers divide the
// steps instead.
func (ev *evaluation) compute(ctx context.Context, workers []*reading, divisible bool, all []series,
	read func(r *reading, i int) error, finished func(*reading, *series)) (n int, err error) {
	for _, r := range workers {
		r.arena, r.computed, r.load = r.arena[:0], 0, 0
		r.memory.Read, r.results.Read = ev.read, ev.read
		r.results.ReleaseTo(0)
	}
	if err := ev.chargeNotes(); err != nil { // those of the previous batch
		return 0, err
	}
	if divisible && len(workers) >= 2*len(all) {
		return len(all), ev.computeDivided(ctx, workers, all, read, finished)
	}
	share := max(batchPoints/len(workers), batchPoints/16)
	err = parallel(ctx, len(workers), len(all), func(worker, i int) (err error) {
		r, s := workers[worker], &all[i]
		if err = cmp.Or(read(r, i), r.charge()); err == nil && s.to() > r.win.from {
			if err = r.kernel.run(ctx, &r.win, s.vals[r.win.from-s.from:]); err == nil {
				finished(r, s)
			}
		}
		if err != nil {
			return err
		}
		ev.yield(r, seriesWork+len(s.vals)+len(r.win.t)+int(r.cols.Bytes))
		if r.computed, r.load = r.computed+1, r.load+len(s.vals); s.hists != nil {
			r.load += (histogramPoints - 1) * len(s.vals)
		}
		if r.load >= share {
			return errStop
		}
		return nil
	})
	for _, r := range workers {
		n += r.computed
	}
	return n, err
}

func (ev *evaluation) computeDivided(ctx context.Context, workers []*reading, all []series,
	read func(r *reading, i int) error, finished func(*reading, *series)) error {
	if err := parallel(ctx, len(workers), len(all), func(_, i int) error { return cmp.Or(read(workers[i], i), workers[i].charge()) }); err != nil {
		return err
	}
	parts := 1
	for i := range all {
		if steps, w := len(all[i].vals), &workers[i].win; steps > 0 {
			work := steps * int(1+w.hi[steps/2]-w.lo[steps/2])
			parts = max(parts, min(len(workers)/len(all), steps/minDividedSteps, work/minDividedWork))
		}
	}
	err := parallel(ctx, len(workers), parts*len(all), func(worker, k int) error {
		s, w, part := &all[k/parts], &workers[k/parts].win, k%parts
		from, to := len(s.vals)*part/parts, len(s.vals)*(part+1)/parts
		if from == to {
			return nil
		}
		if parts > 1 {
			w = w.steps(from, to)
		}
		return workers[worker].kernel.run(ctx, w, s.vals[from:to])
	})
	for i := range all {
		if len(all[i].vals) > 0 {
			finished(workers[i], &all[i])
		}
	}
	return err
}
