package exec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/strandline-db/strandline/shard/model"
)

// ErrUnsupported wraps why a statement is left to Prometheus' engine.
var ErrUnsupported = errors.New("requires the Prometheus engine")

// reason is an ErrUnsupported.
type reason string

func (r reason) Error() string { return ErrUnsupported.Error() + ": " + string(r) }

func (reason) Unwrap() error { return ErrUnsupported }

func unsupported(why string) error { return reason(why) }

// Query is a statement to evaluate, and over what.
type Query struct {
	// Stmt is as promql.Engine prepares it. It is not changed.
	Stmt *parser.EvalStmt
	// Reader has the series.
	Reader model.Reader
	// MaxSeries is the most series of one selector; 0: no limit.
	MaxSeries int
	// MaxSamples is about how many points and samples may be held at a time: what needs more is
	// left to Prometheus' engine, which judges by its own count. 0: no limit.
	MaxSamples int64
	// Workers is how many goroutines evaluate at a time. 0: one a processor.
	Workers int
	// SubqueryStep is the step of a subquery that names none, in milliseconds.
	SubqueryStep int64
	// StepStats: the statistics are to tell of each step.
	StepStats bool
	// Memory, if set, is used and left for the next query.
	Memory *Memory
	// Tracer, if set, is told of each part of the expression.
	Tracer *Tracer
	// Prometheus returns the query by which Prometheus' engine evaluates a part, telling its
	// statistics by step. Nil: the whole query is left to it instead.
	Prometheus func(context.Context, *Part) (promql.Query, error)
}

// Result is what a statement evaluates to.
type Result struct {
	Value parser.Value // nil after Each
	Notes annotations.Annotations
	// Order tells in which order groups came that were aggregated: each has the place of the first
	// of its series that has a value at any step. If it is the same for two ranges of steps, it is so
	// for both together, and sums of groups are added up alike.
	Order uint64
	// InPart says that Prometheus' engine has evaluated parts of the expression.
	InPart bool
	// Stats are those of Prometheus' engine, but for the peak, which counts the points that are
	// really held.
	Stats *stats.QuerySamples
	// Summarized, RolledUp and Bytes are the totals of all selectors. See Counts.
	Summarized, RolledUp, Bytes int64
}

// evaluation is what the nodes of one query share.
type evaluation struct {
	q         *Query
	fallbacks map[parser.Expr]string // subexpressions for the Prometheus engine, with the reasons
	workers   int
	selectors []*selection
	noting    sync.Mutex // held to change notes while workers run
	notes     annotations.Annotations
	order     uint64 // see Result

	// tally and inside are those of what is being built.
	tally  *tally
	inside inside

	held, peak int64
}

// selection is the series of a selector.
type selection struct {
	of      *parser.VectorSelector
	req     *model.SelectRequest
	stream  *model.Stream
	pieces  int            // of it that were taken
	series  int            // in them
	list    []model.Series // the last of them
	tally   *tally         // nil: Prometheus' engine counts them
	read    int64          // samples, as the tally counts them
	sources sources
	// counts are those of the part of a trace that the selector belongs to; nil: none.
	counts *Counts

	prior priorSelection
}

// Run evaluates a query. The error is ErrUnsupported, one of the storage, or the context's. There
// may be a result with it, which has Stats alone: of what was read until then.
func Run(ctx context.Context, q *Query) (*Result, error) {
	var v parser.Value
	r, err := run(ctx, q, func(ev *evaluation, root node, g grid) (err error) {
		v, err = ev.value(ctx, root, g)
		return err
	})
	if err != nil {
		return r, err
	}
	r.Value = v
	return r, nil
}

// Each is Run for results that need not be held whole: it calls fn for each series, in the
// order of the selection, with the value of each step. Where there is none, Absent says so.
// What fn is given is its own until it returns.
func Each(ctx context.Context, q *Query, fn func(ls labels.Labels, vals []float64) error) (*Result, error) {
	return EachSeries(ctx, q, func(ls labels.Labels, vals []float64, hists []histogram.FloatHistogram) error {
		if hists != nil {
			return unsupported("native histograms")
		}
		return fn(ls, vals)
	})
}

// EachSeries is Each for results that may have native histograms. For a series of them, hists has an
// element per step, which is valid unless the value of the step is Absent. Otherwise hists is nil.
func EachSeries(ctx context.Context, q *Query, fn func(ls labels.Labels, vals []float64, hists []histogram.FloatHistogram) error) (*Result, error) {
	return run(ctx, q, func(ev *evaluation, root node, _ grid) error {
		return each(ctx, root, func(s *series) error {
			if s.hists != nil {
				return fn(s.labels(), s.vals, s.hists.at)
			}
			return fn(s.labels(), s.vals, nil)
		})
	})
}

// Span is the part of a result series from its first value to its last.
type Span struct {
	Labels labels.Labels
	// From is the index of the step of Values[0]. Steps outside the span have no value.
	From int
	// Values has an element per step, which may be Absent.
	Values []float64
	// Histograms is nil for a series of floats. Otherwise it is parallel to Values, and an element is
	// valid unless the value of its step is Absent.
	Histograms []histogram.FloatHistogram
}

// EachSpan is like EachSeries, but its cost does not depend on the steps outside the span of a series.
// The span is valid until fn returns.
func EachSpan(ctx context.Context, q *Query, fn func(*Span) error) (*Result, error) {
	return EachSeries(ctx, q, func(ls labels.Labels, vals []float64, hists []histogram.FloatHistogram) error {
		from, to := 0, len(vals)
		for isAbsent(vals[from]) {
			from++
		}
		for isAbsent(vals[to-1]) {
			to--
		}
		if hists != nil {
			hists = hists[from:to]
		}
		return fn(&Span{Labels: ls, From: from, Values: vals[from:to], Histograms: hists})
	})
}

// Absent reports whether a value that Each gives stands for none.
func Absent(v float64) bool { return isAbsent(v) }

// drainFunc pulls the series of an expression.
type drainFunc func(ev *evaluation, root node, g grid) error

// maxHistogramRestarts limits the restarts for native histograms. Unlike other reasons for a fallback,
// they are found only while reading, so each restart repeats work.
const maxHistogramRestarts = 4

// run evaluates the query, and restarts whenever another subexpression has to fall back to the
// Prometheus engine.
func run(ctx context.Context, q *Query, drain drainFunc) (*Result, error) {
	fallbacks, forget := map[parser.Expr]string{}, q.Tracer.parts()
	for restarts := 0; ; {
		r, err := attempt(ctx, q, fallbacks, drain)
		var fallback *fallbackError
		if !errors.As(err, &fallback) || q.Prometheus == nil || !fallback.record(q.Stmt, fallbacks) {
			return r, err
		}
		if fallback.histograms {
			if restarts++; restarts > maxHistogramRestarts {
				return r, err
			}
		}
		forget()
	}
}

func attempt(ctx context.Context, q *Query, fallbacks map[parser.Expr]string, drain drainFunc) (_ *Result, err error) {
	defer func() { err = recovered(recover(), err) }()
	expr := q.Stmt.Expr
	switch expr.Type() {
	case parser.ValueTypeVector, parser.ValueTypeScalar:
	default:
		return nil, unsupported("the result is a " + string(expr.Type()))
	}
	if hasSubMillisecond(expr) {
		return nil, unsupported("a range or offset with a fraction of a millisecond")
	}
	g, err := gridOf(q.Stmt)
	if err != nil {
		return nil, err
	}
	ev := &evaluation{q: q, fallbacks: fallbacks, workers: cmp.Or(q.Workers, runtime.GOMAXPROCS(0)), tally: newTally(q, g)}
	root, err := ev.buildFor(expr, g, usage{hints: true})
	if err != nil {
		return nil, err
	}
	sels, err := ev.selectAll(ctx)
	if err != nil {
		return nil, err
	}
	defer model.CloseStreams(sels)
	defer func() {
		for _, s := range ev.selectors {
			if s.prior.sel != nil {
				s.prior.sel.Close()
			}
		}
	}()
	err = drain(ev, root, g)
	ev.countSelected()
	r := &Result{Notes: ev.notes, Order: ev.order, InPart: len(fallbacks) > 0, Stats: ev.tally.sum()}
	for _, s := range ev.selectors {
		r.Summarized, r.RolledUp, r.Bytes = r.Summarized+s.sources.summarized, r.RolledUp+s.sources.rolledUp, r.Bytes+s.sources.bytes
	}
	r.Stats.UpdatePeak(int(ev.peak))
	return r, err
}

// recovered converts a panic to an error. The functions of Prometheus panic to reject their
// arguments. A runtime error fails the query: in a worker goroutine it would stop the process.
func recovered(panicked any, err error) error {
	if panicked == nil {
		return err
	}
	if fault, is := panicked.(runtime.Error); is {
		return fmt.Errorf("unexpected error: %w", fault)
	}
	return unsupported(fmt.Sprint(panicked))
}

// maxSteps bounds the steps that this package takes on: beyond it the memory of a series is no
// small thing any more.
const maxSteps = 1 << 20

func gridOf(s *parser.EvalStmt) (grid, error) {
	start, end, step := s.Start.UnixMilli(), s.End.UnixMilli(), s.Interval.Milliseconds()
	if s.Interval == 0 {
		return grid{start: start, step: 1, end: start, n: 1}, nil
	}
	if step <= 0 || end < start || (end-start)/step >= maxSteps {
		return grid{}, unsupported("too many steps, or an invalid step or time range")
	}
	return grid{start: start, step: step, end: end, n: int((end-start)/step) + 1}, nil
}

// selectAll looks up the series of all selectors at one instant, each request once.
func (ev *evaluation) selectAll(ctx context.Context) ([]*model.Stream, error) {
	if len(ev.selectors) == 0 {
		return nil, nil
	}
	var reqs []*model.SelectRequest
	of := make([]int, len(ev.selectors))
	for i, s := range ev.selectors {
		of[i] = len(reqs)
		for k, r := range reqs {
			if r.Equal(s.req) {
				of[i] = k
				break
			}
		}
		if of[i] == len(reqs) {
			reqs = append(reqs, s.req)
		}
	}
	sels, err := model.SelectStreams(ctx, ev.q.Reader, reqs, "")
	if err != nil {
		return nil, fmt.Errorf("expanding series: %w", err)
	}
	for i, s := range ev.selectors {
		s.stream = sels[of[i]]
		if err := s.take(ctx); err != nil { // mostly that is all, which counts even if it is not read
			model.CloseStreams(sels)
			return nil, err
		}
	}
	return sels, nil
}

// more tells whether there are pieces to take.
func (s *selection) more() bool { return s.pieces < s.stream.Pieces }

// take makes the next piece the one at hand.
func (s *selection) take(ctx context.Context) (err error) {
	s.list = nil // it is garbage while the next is made
	if s.list, err = s.stream.Piece(ctx, s.pieces); err == nil {
		err = s.req.Allows(s.series + len(s.list))
	}
	if err != nil {
		return cmp.Or(done(ctx), fmt.Errorf("expanding series: %w", err))
	}
	s.pieces, s.series = s.pieces+1, s.series+len(s.list)
	if s.tally != nil {
		s.tally.IncrementSeries(int64(len(s.list)))
	}
	return nil
}

// whole returns the piece at hand with all that follow.
func (s *selection) whole(ctx context.Context) ([]model.Series, error) {
	all := slices.Clip(s.list)
	for s.more() {
		if err := s.take(ctx); err != nil {
			return nil, err
		}
		all = append(all, s.list...)
	}
	return all, nil
}

// value pulls all series of the root into the form of Prometheus' engine.
func (ev *evaluation) value(ctx context.Context, root node, g grid) (parser.Value, error) {
	stmt := ev.q.Stmt
	instant := stmt.Start.Equal(stmt.End) && stmt.Interval == 0
	if instant && stmt.Expr.Type() == parser.ValueTypeScalar {
		vals, err := scalarValues(ctx, root, g)
		if err != nil {
			return nil, err
		}
		return promql.Scalar{T: g.start, V: vals[0]}, nil
	}
	vector, matrix := promql.Vector{}, promql.Matrix{}
	err := each(ctx, root, func(s *series) error {
		if s.hists != nil {
			points, err := ev.histogramPoints(s, g)
			if err == nil && instant {
				vector = append(vector, promql.Sample{Metric: s.labels(), T: g.start, H: points[0].H})
			} else if err == nil {
				matrix = append(matrix, promql.Series{Metric: s.labels(), Histograms: points})
			}
			return err
		}
		if instant {
			vector = append(vector, promql.Sample{Metric: s.labels(), T: g.start, F: s.vals[0]})
			return ev.hold(1)
		}
		n := s.points()
		points := make([]promql.FPoint, 0, n)
		for i, v := range s.vals {
			if !isAbsent(v) {
				points = append(points, promql.FPoint{T: g.at(i), F: v})
			}
		}
		matrix = append(matrix, promql.Series{Metric: s.labels(), Floats: points})
		return ev.hold(n)
	})
	if err != nil {
		return nil, err
	}
	if instant {
		return vector, nil
	}
	sort.Sort(matrix)
	return matrix, nil
}

// hold counts points that stay in memory.
func (ev *evaluation) hold(n int) error {
	ev.held += int64(n)
	ev.peak = max(ev.peak, ev.held)
	return ev.allows(0)
}

const overSampleLimit reason = "the sample limit is exceeded"

// allows fails unless n more samples may be held.
func (ev *evaluation) allows(n int64) error {
	if ev.q.MaxSamples > 0 && ev.held+n > ev.q.MaxSamples {
		return overSampleLimit
	}
	return nil
}

// done returns the error of a context that has ended, as Prometheus' engine words it.
func done(ctx context.Context) error {
	switch err := ctx.Err(); {
	case err == nil:
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return promql.ErrQueryTimeout("expression evaluation")
	default:
		return promql.ErrQueryCanceled("expression evaluation")
	}
}

// parallel calls fn for 0 to n-1, some at a time, until the context ends; worker tells them apart,
// and begins at 0.
func (ev *evaluation) parallel(ctx context.Context, n int, fn func(worker, i int) error) error {
	workers := min(ev.workers, n)
	if workers <= 1 {
		for i := range n {
			if err := done(ctx); err != nil {
				return err
			}
			if err := fn(0, i); err != nil {
				return err
			}
		}
		return nil
	}
	var next atomic.Int64
	errs := make([]error, workers)
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			defer func() { errs[w] = recovered(recover(), errs[w]) }()
			for errs[w] == nil {
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				if errs[w] = done(ctx); errs[w] == nil {
					errs[w] = fn(w, i)
				}
			}
		})
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
