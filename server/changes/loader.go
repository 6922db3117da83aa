package changes

import (
	"context"
	"fmt"
	"runtime/debug"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// loadedSeries is the result of the work that depends on only one series.
type loadedSeries struct {
	identity
	signals     []signal // in storage
	storage     [2]signal
	isEstimated bool // some samples were downsampled
}

// loader reads series and converts them to signals. Each worker of a search has one.
type loader struct {
	catalog    *catalog
	identifier identifier
	converter  converter
	columns    model.Columns
	memory     budget.Meter // of columns and converter

	// The metric of the previous series.
	name string
	kind metricType
}

// loaders load series in parallel.
type loaders struct {
	grid     *grid
	catalog  *catalog
	workers  *budget.Workers
	byWorker []*loader // nil until the worker has had a task, and after its buffers have been discarded
}

func newLoaders(read *budget.Read, g *grid, metrics *catalog, maxWorkers int) *loaders {
	ls := &loaders{grid: g, catalog: metrics, byWorker: make([]*loader, maxWorkers)}
	ls.workers = budget.NewWorkers(read, budget.WorkerOptions{Max: maxWorkers, Discard: ls.discard})
	return ls
}

// loadAll sets dst[i] to the result for series[i].
func (ls *loaders) loadAll(ctx context.Context, series []model.Series, dst []loadedSeries) error {
	_, err := ls.workers.Run(len(series), func(w *budget.Worker, i int) (err error) {
		defer func() {
			if p := recover(); p != nil { // The server recovers only the goroutine of the request.
				err = fmt.Errorf("panic while reading a series: %v\n%s", p, debug.Stack())
			}
		}()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return ls.of(ctx, w).load(series[i], &dst[i])
	})
	return err
}

// of returns the loader of a worker.
func (ls *loaders) of(ctx context.Context, w *budget.Worker) *loader {
	if ls.byWorker[w.Index()] == nil {
		ls.byWorker[w.Index()] = &loader{
			catalog:   ls.catalog,
			converter: converter{grid: ls.grid},
			columns:   newColumns(w.Context(ctx)),
			memory:    budget.Meter{Read: budget.Of(ctx), Worker: w},
		}
	}
	return ls.byWorker[w.Index()]
}

func (ls *loaders) discard(index int) {
	if l := ls.byWorker[index]; l != nil {
		l.memory.ReleaseTo(0)
		ls.byWorker[index] = nil
	}
}

// close frees the buffers of all workers.
func (ls *loaders) close() {
	for index := range ls.byWorker {
		ls.discard(index)
	}
	ls.workers.Close()
}

func newColumns(ctx context.Context) model.Columns {
	return model.Columns{Context: ctx, Fill: model.FillSpread}
}

func (l *loader) load(series model.Series, dst *loadedSeries) error {
	dst.identity = l.identifier.identify(series.Key())
	dst.signals = nil
	dst.isEstimated = false
	if dst.isBucket { // The _count and the _sum represent the histogram.
		return nil
	}
	if string(dst.name) != l.name {
		l.name = string(dst.name)
		l.kind = l.catalog.typeOf(l.name)
	}

	if err := l.read(series); err != nil {
		return err
	}
	dst.isEstimated = len(l.columns.Estimates) > 0
	dst.signals = l.converter.convert(&dst.storage, &l.columns, l.name, l.kind)
	for i := range dst.signals {
		dst.signals[i].assess(l.converter.grid)
	}
	return nil
}

// read sets l.columns to the samples of a series.
func (l *loader) read(series model.Series) error {
	c := &l.columns
	c.Reset()
	if err := series.Read(c); err != nil {
		return err
	}
	size := 8 * (cap(c.T) + cap(c.V) + cap(c.ST) + 4*len(c.Hist))
	for i := range c.Hist {
		size += c.Hist[i].Size()
	}
	return l.memory.GrowTo(size)
}
