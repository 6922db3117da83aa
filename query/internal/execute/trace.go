package execute

import (
	"context"
	"slices"
	"time"

	"github.com/strandline-db/strandline/query/internal/admit"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// Tracing builds the trace of a query. The zero value builds none.
type Tracing struct {
	Tracer *exec.Tracer
	root   *exec.Trace
	clock  clock.Clock
	start  time.Time
}

// StartTracing starts the trace of a query with the given text.
func StartTracing(text string, c clock.Clock) Tracing {
	root := &exec.Trace{Name: "query"}
	return Tracing{Tracer: exec.NewTracer(text, c, root), root: root, clock: c, start: c.Now()}
}

// Finish returns the trace of a query that has returned a number of series, or nil if none was requested.
func (t *Tracing) Finish(cost admit.Cost, series int) *exec.Trace {
	if t.root == nil {
		return nil
	}
	t.root.Seconds = t.clock.Now().Sub(t.start).Seconds()
	t.root.Engine = cost.Engine
	t.root.ObjectRequests = cost.Objects.Requests
	t.root.ObjectBytes = cost.Objects.Bytes
	t.root.Counts = exec.Counts{SeriesIn: cost.Series, SeriesOut: int64(series), Samples: cost.Samples}
	return t.root
}

// tracedReader returns a reader that records the series lookup as the first child of parent.
func tracedReader(r model.Reader, tracer *exec.Tracer, parent *exec.Trace) model.Reader {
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
