package exec

import (
	"context"
	"runtime"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// batchPoints is the approximate number of points in a batch of series. It bounds the memory of a
	// query that aggregates many series.
	batchPoints = 1 << 17
	// minWorkerPoints is the number of points per worker below which batches are enlarged.
	minWorkerPoints = batchPoints / 16
	// batchBytes is the approximate memory that a node allocates for the labels and values of a batch.
	batchBytes = 2 * batchPoints * valueBytes
	// histogramPoints is the number of points that a native histogram counts for in a batch.
	histogramPoints = 8
	// minDividedSteps and minDividedWork are the minimum number of steps, and of samples in their
	// windows, per worker if the steps of a series are divided among workers.
	minDividedSteps = 64
	minDividedWork  = 1 << 14
	// kernelBytes is an upper estimate for the scratch memory of a kernel per sample.
	kernelBytes = 3 * valueBytes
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

// batchInput is how a team obtains the samples of the series in a batch.
type batchInput struct {
	// read loads the samples of series i and locates its windows.
	read func(r *reading, i int) error
	// finished, if set, is called when the values of a series are complete.
	finished func(*reading, *series)
	// prefetch, if set, is called before a worker reads the series in [from, to).
	prefetch func(r *reading, from, to int)
	// stride is the maximum number of consecutive series that a worker takes at a time. It is at least 1.
	stride int
	// divisible allows dividing the steps of a series among the CPU cores for which there is no series.
	divisible bool
}

// tasksPerWorker is the number of tasks that each worker should get, so that all finish at about the same time.
const tasksPerWorker = 4

// compute evaluates the first series of all in parallel, until the batch is full, and returns their number. Their
// values are valid until the next call.
func (t *team) compute(ctx context.Context, all []series, in batchInput) (n int, err error) {
	t.beginBatch()
	if err := t.ev.chargeNotes(); err != nil { // those of the previous batch
		return 0, err
	}

	// Workers may be denied or start late, so one can compute as much as it would on two cores.
	maxPerWorker := batchPoints / min(len(t.readings), 2)
	maxTotal := int64(max(batchPoints, len(t.readings)*minWorkerPoints))
	var total atomic.Int64

	maxParts := 1
	if in.divisible {
		maxParts = len(t.readings) / len(all)
	}
	stride := max(1, min(in.stride, len(all)/(tasksPerWorker*len(t.readings))))

	tasks, err := runTasks(ctx, t.workers, (len(all)+stride-1)/stride, func(w *budget.Worker, task int) error {
		r := t.readingOf(ctx, w)
		from := task * stride
		to := min(from+stride, len(all))
		if in.prefetch != nil && to-from > 1 {
			in.prefetch(r, from, to)
		}

		before := r.load
		for i := from; i < to; i++ {
			if err := t.computeSeries(ctx, r, &in, i, &all[i], maxParts); err != nil {
				return err
			}
		}

		if total.Add(int64(r.load-before)) >= maxTotal || r.load >= maxPerWorker {
			t.workers.Stop()
		}
		return nil
	})
	t.computed = min(tasks*stride, len(all))
	return t.computed, err
}

// computeSeries evaluates s, which is series i of the batch, and adds it to the load of r.
func (t *team) computeSeries(ctx context.Context, r *reading, in *batchInput, i int, s *series, maxParts int) error {
	if err := in.read(r, i); err != nil {
		return err
	}
	if err := r.charge(); err != nil {
		return err
	}

	if s.to() > r.win.from {
		if err := t.runKernel(ctx, r, s.vals[r.win.from-s.from:], maxParts); err != nil {
			return err
		}
		if in.finished != nil {
			in.finished(r, s)
		}
	}

	work := seriesWork + len(s.vals) + len(r.win.t) + int(r.cols.Bytes)
	r.batchWork += work
	t.ev.yield(r, work)
	if work > yieldWork { // The other series of the task may be as expensive.
		if err := done(ctx); err != nil {
			return err
		}
	}

	points := len(s.vals)
	if s.hists != nil {
		points *= histogramPoints
	}
	r.load += points
	return nil
}

// runKernel computes the windows of r. If they are enough work, it divides them into up to maxParts concurrent parts.
func (t *team) runKernel(ctx context.Context, r *reading, out []float64, maxParts int) error {
	if maxParts <= 1 {
		return r.kernel.run(ctx, &r.win, out)
	}

	steps := len(out)
	windowSamples := int(1 + r.win.hi[steps/2] - r.win.lo[steps/2])
	parts := min(maxParts, steps/minDividedSteps, steps*windowSamples/minDividedWork)
	if parts <= 1 {
		return r.kernel.run(ctx, &r.win, out)
	}

	partSamples := len(r.win.t)/parts + windowSamples
	workers := budget.NewWorkers(t.ev.read, budget.WorkerOptions{Max: parts, Bytes: int64(partSamples) * kernelBytes})
	defer workers.Close()
	_, err := runTasks(ctx, workers, parts, func(w *budget.Worker, part int) error {
		k := r.kernel
		if w.Index() > 0 {
			k = t.kernel()
		}
		from, to := steps*part/parts, steps*(part+1)/parts
		return k.run(ctx, r.win.steps(from, to), out[from:to])
	})
	return err
}
