package execute

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/plan"
	"github.com/strandline-db/strandline/query/internal/promstorage"
)

// Options configure an Executor.
type Options struct {
	MaxSamples         int
	Timeout            time.Duration
	DelayedNameRemoval bool
	Logger             *slog.Logger
}

// Executor has the two engines.
type Executor struct {
	opts       Options
	memory     exec.Memory
	prometheus *promql.Engine

	columnarQueries, fallbackQueries atomic.Int64
}

// New returns an executor.
func New(opts Options) *Executor {
	return &Executor{opts: opts, prometheus: newPrometheusEngine(&opts)}
}

// Evaluated returns the number of calls of Run that used only the columnar engine, and the number of the others.
func (e *Executor) Evaluated() (columnar, prometheus int64) {
	return e.columnarQueries.Load(), e.fallbackQueries.Load()
}

// Query has the arguments of an evaluation.
type Query struct {
	Plan *plan.Plan
	// Local is Plan.Local, unless a fragment has failed.
	Local plan.Local
	// Source has the stored series and the results of the fragments.
	Source promstorage.Queryable
	// External replaces the series of Source if Plan.Settings.ExternalStorage is set.
	External storage.Queryable
	Prepared *exec.Prepared // optional
	Tracer   *exec.Tracer   // optional
}

// statement returns the statement that remains after push-down.
func (q *Query) statement() *parser.EvalStmt {
	stmt := q.Plan.Stmt.EvalStmt
	stmt.Expr = q.Local.Expr
	return &stmt
}

// Run evaluates a query with the columnar engine if possible, and otherwise with the Prometheus engine.
func (e *Executor) Run(ctx context.Context, q *Query) *Result {
	ctx = downsampled.WithRecorder(ctx, q.Source.Recorder)
	res := NewResult(q.Plan.Settings.StepStats)
	defer res.Stats.Timers.GetTimer(stats.ExecTotalTime).Start().Stop()
	defer res.Stats.Timers.GetTimer(stats.EvalTotalTime).Start().Stop()

	reason := q.Local.Fallback
	if reason == "" {
		reason = e.runColumnar(ctx, q, res)
	}
	if reason != "" {
		e.runPrometheus(ctx, q, reason, res)
	}
	if res.Engine == Columnar {
		e.columnarQueries.Add(1)
	} else {
		e.fallbackQueries.Add(1)
	}
	return res
}

// runColumnar sets res, or returns the reason why the data requires the Prometheus engine for the whole query.
func (e *Executor) runColumnar(ctx context.Context, q *Query, res *Result) (fallback string) {
	stage, end := q.Tracer.Stage("evaluate with the columnar engine")
	defer end()
	columnar := e.Columnar(q)
	columnar.Fallbacks = q.Local.Fallbacks
	columnar.Prometheus = func(ctx context.Context, part *exec.Part) (promql.Query, error) {
		return e.newPrometheusQuery(ctx, q.Plan, q.Source.Preselected(part.Selected), part, true)
	}
	if q.Tracer != nil {
		columnar.Reader = tracedReader(columnar.Reader, q.Tracer, stage)
	}
	r, err := exec.Run(ctx, columnar)
	switch {
	case errors.Is(err, exec.ErrUnsupported):
		stage.Parts = nil // the Prometheus engine starts over
		return strings.TrimPrefix(err.Error(), exec.ErrUnsupported.Error()+": ")
	case err == nil:
		res.SetColumnar(q, r)
	case r != nil:
		res.Stats.Samples = r.Stats
	}
	res.Err = err
	return ""
}

// Columnar returns the query for the columnar engine, without a fallback. It is for callers that stream the result. They must
// pass q.Source.Recorder in the context.
func (e *Executor) Columnar(q *Query) *exec.Query {
	settings := &q.Plan.Settings
	return &exec.Query{
		Stmt:         q.statement(),
		Reader:       q.Source.Columns(),
		MaxSeries:    q.Source.Limits.MaxSeries,
		MaxSamples:   int64(e.opts.MaxSamples),
		Workers:      q.Source.Allowance.Workers,
		SubqueryStep: q.Plan.Stmt.SubqueryStep.Milliseconds(),
		StepStats:    settings.StepStats,
		IgnoreStarts: settings.IgnoreStarts,
		Memory:       &e.memory,
		Prepared:     q.Prepared,
		Tracer:       q.Tracer,
	}
}
