package exec

import (
	"context"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// stepBytes is the memory of a worker per step of a series: its value or sample, and its window.
const stepBytes = 3 * valueBytes

// team has the workers of one node, and their scratch memory.
type team struct {
	ev      *evaluation
	workers *budget.Workers
	kernel  func() kernel
	// prepare is called for a reading that is new to the team, and again when its buffers have been discarded. It is optional.
	prepare  func(*reading)
	readings []*reading // by the index of the worker; nil until that has had a task
	computed int        // number of series in the latest batch
}

// newTeam returns a team of at most size workers, each of which computes series of up to the given number of steps. Their
// values are allocated before they are charged, so a worker needs a grant for them from the start.
func (ev *evaluation) newTeam(size, steps int, newKernel func() kernel, prepare func(*reading)) *team {
	t := &team{ev: ev, kernel: newKernel, prepare: prepare, readings: make([]*reading, size)}
	t.workers = budget.NewWorkers(ev.read, budget.WorkerOptions{Max: size, Bytes: int64(steps) * stepBytes, Discard: t.discard})
	return t
}

// each yields the readings that exist.
func (t *team) each(yield func(*reading) bool) {
	for _, r := range t.readings {
		if r != nil && !yield(r) {
			return
		}
	}
}

// readingOf returns the reading of a worker, which is ready for a series.
func (t *team) readingOf(ctx context.Context, w *budget.Worker) *reading {
	r := t.readings[w.Index()]
	if r == nil {
		r = t.ev.q.Memory.reading()
		r.memory = budget.Meter{Read: t.ev.read, Worker: w}
		r.results = budget.Meter{Read: t.ev.read, Worker: w}
		t.readings[w.Index()] = r
	}
	if r.kernel != nil {
		return r
	}

	r.kernel = t.kernel()
	r.cols.Context = w.Context(ctx)
	if t.prepare != nil {
		t.prepare(r)
	}
	return r
}

// beginBatch lets the workers reuse the memory of the values of the previous batch.
func (t *team) beginBatch() {
	for r := range t.each {
		r.arena = r.arena[:0]
		r.load = 0
		r.batchWork = 0
		r.results.ReleaseTo(0)
		if r.kernel == nil { // The buffers have been discarded.
			r.memory.ReleaseTo(0)
		}
	}
}

// seriesWork returns the mean work for a series of the latest batch, in samples and steps, or 0 before the first batch.
func (t *team) seriesWork() int64 {
	if t.computed == 0 {
		return 0
	}

	work := 0
	for r := range t.each {
		work += r.batchWork
	}
	return int64(work / t.computed)
}

// discard frees the buffers of a worker. Its statistics remain, and so do the charges for its part of the current batch.
func (t *team) discard(index int) {
	r := t.readings[index]
	if r == nil {
		return
	}
	r.memory.ReleaseTo(int64(r.arenaBytes()))
	*r = reading{samples: r.samples, read: r.read, sources: r.sources, batchWork: r.batchWork, memory: r.memory, results: r.results}
}

// close ends the charges of the workers, and keeps their memory for other queries. A nil team has none.
func (t *team) close() {
	if t == nil {
		return
	}
	for r := range t.each {
		used := r.memory.Bytes() + r.results.Bytes()
		r.memory.ReleaseTo(0)
		r.results.ReleaseTo(0)
		t.ev.q.Memory.keep(r, used, t.ev.cores)
	}
	t.workers.Close()
}

// runTasks is Workers.Run for an evaluation. It fails when ctx is done, and if fn panics.
func runTasks(ctx context.Context, workers *budget.Workers, n int, fn func(w *budget.Worker, i int) error) (started int, _ error) {
	return workers.Run(n, func(w *budget.Worker, i int) (err error) {
		defer func() { err = recovered(recover(), err) }()
		if err := done(ctx); err != nil {
			return err
		}
		return fn(w, i)
	})
}

// parallel calls fn for 0 to n-1, on all CPU cores of the evaluation. fn must need no significant memory except for its result.
func (ev *evaluation) parallel(ctx context.Context, n int, fn func(i int) error) error {
	workers := budget.NewWorkers(nil, budget.WorkerOptions{Max: ev.workers})
	_, err := runTasks(ctx, workers, n, func(_ *budget.Worker, i int) error { return fn(i) })
	return err
}
