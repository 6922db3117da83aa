package query

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/exec"
	"github.com/strandline-db/strandline/shard/model"
)

// Trace is the execution tree of a query, or a subtree of it.
type Trace = exec.Trace

// tracing is the trace of a query in the making.
type tracing struct {
	e      *Engine
	start  time.Time
	root   *Trace
	tracer *exec.Tracer // nil, as root: no trace is wanted
}

func (e *Engine) trace(expr string, o *QueryOptions) *tracing {
	if !o.Trace {
		return &tracing{}
	}
	t := &tracing{e: e, start: e.opts.Clock.Now(), root: &Trace{Name: "query"}}
	t.tracer = exec.NewTracer(expr, e.opts.Clock, t.root)
	return t
}

// finish returns the trace of a query that took so much and gave a value.
func (t *tracing) finish(c cost, v parser.Value) *Trace {
	if t.root == nil {
		return nil
	}
	t.root.Seconds = t.e.opts.Clock.Now().Sub(t.start).Seconds()
	t.root.Engine, t.root.ObjectRequests, t.root.ObjectBytes = c.engine, c.objects.Requests, c.objects.Bytes
	t.root.Counts = exec.Counts{SeriesIn: c.series, SeriesOut: int64(seriesIn(v)), Samples: c.samples}
	return t.root
}

// seriesIn counts the series of a value.
func seriesIn(v parser.Value) int {
	switch v := v.(type) {
	case promql.Vector:
		return len(v)
	case promql.Matrix:
		return len(v)
	}
	return 0
}

// tracedReader returns a reader that records the series lookup as the first child of parent.
func tracedReader(r model.Reader, tracer *exec.Tracer, parent *Trace) model.Reader {
	trace := func(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
		stage, end := tracer.Stage("look up series")
		defer end()
		parent.Parts = slices.Insert(parent.Parts[:len(parent.Parts)-1], 0, stage)
		streams, err := next(ctx, reqs)
		for _, s := range streams {
			piece, counted := s.Piece, 0 // two selectors may read the same pieces
			s.Piece = func(ctx context.Context, i int) ([]model.Series, error) {
				list, err := piece(ctx, i)
				if i == counted {
					stage.SeriesOut += int64(len(list))
					counted++
				}
				return list, err
			}
		}
		return streams, err
	}
	return model.Wrap(r, model.Middleware{Select: trace, PreservesData: true})
}
