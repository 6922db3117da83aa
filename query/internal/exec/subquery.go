package exec

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/promql/parser"
)

// buildSubquery makes the node that computes the series of a subquery by a kernel, as a
// selector does those of the storage.
func (ev *evaluation) buildSubquery(e *parser.SubqueryExpr, g grid, newKernel func() kernel, f *histogramFunction) (node, error) {
	step := e.Step.Milliseconds()
	if e.Step == 0 {
		step = ev.q.SubqueryStep
	}
	at := lookedAt(g, e.Timestamp, e.OriginalOffset)
	width := e.Range.Milliseconds()
	if step <= 0 {
		return nil, unsupported("a subquery with a step below 1ms")
	}
	// The steps are multiples of their distance, whatever the query's are.
	start := step * ((at.first - width) / step)
	if start <= at.first-width {
		start += step
	}
	inner := grid{start: start, step: step, end: at.last()}
	if end := inner.end; end >= start {
		if (end-start)/step >= maxSteps {
			return nil, unsupported("too many subquery steps")
		}
		inner.n = int((end-start)/step) + 1
	}
	if inner.n == 0 {
		return ev.list(traits{alike: true, repeats: true}, func(context.Context) ([]series, error) { return nil, nil }), nil
	}
	if err := ev.charge(2 * valueBytes * inner.n); err != nil { // for the statistics
		return nil, err
	}
	tally, outer := ev.tally, ev.inside
	ev.tally, ev.inside = tally.subquery(g, inner, e.OriginalOffset, e.Range, e.Timestamp), outer.with(e)
	from, err := ev.buildFor(e.Expr, inner, usage{})
	ev.tally, ev.inside = tally, outer
	if err != nil {
		return nil, err
	}
	return &subquery{ev: ev, from: ev.merged(from, inner), inner: inner, when: at, width: width, kernel: newKernel, expr: e.Expr, histograms: f}, nil
}

// subquery computes the series that another node has at the steps of inner.
type subquery struct {
	ev     *evaluation
	from   node
	inner  grid
	when   when
	width  int64 // milliseconds
	kernel func() kernel

	expr       parser.Expr // of from
	histograms *histogramFunction
	held       atomic.Int64 // size of the histograms in the current batch

	team *team
	rest []series // of the last batch of from
}

func (q *subquery) traits() traits {
	is := q.from.traits()
	return traits{alike: is.alike, sorted: is.sorted}
}

// next implements node.
func (q *subquery) next(ctx context.Context) (_ []series, err error) {
	for {
		if len(q.rest) == 0 {
			if q.rest, err = q.from.next(ctx); err != nil || len(q.rest) == 0 {
				q.team.close()
				q.team = nil
				return nil, err
			}
		}
		if q.team == nil {
			q.team = q.ev.newTeam(q.ev.workers, q.inner.n+q.when.n, q.kernel, nil)
		}
		read := func(r *reading, i int) error { return q.read(ctx, r, &q.rest[i]) }
		n, err := q.team.compute(ctx, q.rest, batchInput{read: read, stride: 1, divisible: true})
		q.ev.endBatch(q.team, &q.held)
		if err != nil {
			return nil, err
		}
		batch := withValues(q.rest[:n])
		q.rest = q.rest[n:]
		if len(batch) > 0 {
			return batch, nil
		}
	}
}

// read makes samples of the values of a series.
func (q *subquery) read(ctx context.Context, r *reading, s *series) error {
	w, c := &r.win, &r.cols
	w.src = s
	w.st = nil
	w.hists = nil
	w.computed = false

	if s.hists == nil {
		c.Reset()
		c.T = slices.Grow(c.T, len(s.vals))
		c.V = slices.Grow(c.V, len(s.vals))
		for i, v := range s.vals {
			if !isAbsent(v) {
				c.T, c.V = append(c.T, q.inner.at(s.from+i)), append(c.V, v)
			}
		}
		w.t, w.v = c.T, c.V
	} else {
		r.hists.Clear()
		for i, h := range s.eachHistogram {
			if h.CounterResetHint != histogram.GaugeType { // steps may skip or repeat samples
				h.CounterResetHint = histogram.UnknownCounterReset
			}
			r.hists.Append(q.inner.at(i), asCopied(h), false)
		}
		w.useHistograms(&r.hists, false)
	}
	s.vals, s.hists = nil, nil
	r.locate(s, q.when, q.width)
	if w.hists == nil || q.histograms == nil {
		return nil
	}
	return fallbackFor(q.expr, q.histograms.run(ctx, r, s, meter{ev: q.ev, total: &q.held, memory: &r.results}))
}
