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

// Trace is what was done for a query, or a part of it.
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
	t.root.Engine = c.engine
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

// tracedReader notes how long it takes to find series.
type tracedReader struct {
	model.Reader
	tracer *exec.Tracer
	in     *Trace // of which the lookup is the first part
}

// SelectStreams implements model.StreamReader.
func (r *tracedReader) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, together string) ([]*model.Stream, error) {
	stage, end := r.tracer.Stage("look up series")
	defer end()
	r.in.Parts = slices.Insert(r.in.Parts[:len(r.in.Parts)-1], 0, stage)
	sels, err := model.SelectStreams(ctx, r.Reader, reqs, together)
	for _, s := range sels {
		piece, counted := s.Piece, 0 // two selectors may take the same pieces
		s.Piece = func(ctx context.Context, i int) ([]model.Series, error) {
			list, err := piece(ctx, i)
			if i == counted {
				stage.SeriesOut += int64(len(list))
				counted++
			}
			return list, err
		}
	}
	return sels, err
}
