package exec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"sort"
	"sync"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/strandline-db/strandline/query/internal/fallback"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/interrupt"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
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
	// MaxSamples is the approximate number of samples that may be held at a time. A query that needs
	// more fails with promql.ErrTooManySamples, or with ErrUnsupported if it holds mostly steps without
	// a value. Zero means no limit.
	MaxSamples int64
	// Workers is the maximum number of goroutines that evaluate concurrently. Fewer do if the budget has no spare
	// memory for them. Default: one per CPU core.
	Workers int
	// SubqueryStep is the step of a subquery that names none, in milliseconds.
	SubqueryStep int64
	// StepStats requests statistics per step. It turns off narrowing and sharing, so that the statistics
	// equal those of the Prometheus engine.
	StepStats bool
	// IgnoreStarts makes counter functions ignore start timestamps, as in a default Prometheus.
	IgnoreStarts bool
	// Memory, if set, is used and left for the next query.
	Memory *Memory
	// Prepared, if set, is the label work of earlier evaluations of the query. The evaluation updates it.
	Prepared *Prepared
	// Tracer, if set, is told of each part of the expression.
	Tracer *Tracer
	// Prometheus returns the query by which Prometheus' engine evaluates a part, telling its
	// statistics by step. Nil: the whole query is left to it instead.
	Prometheus func(context.Context, *Part) (promql.Query, error)
	// Fallbacks has the subexpressions of Stmt that are already known to need Prometheus, with the reasons. It is optional,
	// and saves a restart for each.
	Fallbacks map[parser.Expr]string
}

// Result is what a statement evaluates to.
type Result struct {
	Value parser.Value // nil after Each
	Notes annotations.Annotations
	// Order tells in which order groups came that were aggregated: each has the place of the first
	// of its series that has a value at any step. If it is the same for two ranges of steps, it is so
	// for both together, and sums of groups are added up alike.
	Order uint64
	// Tied reports that topk or bottomk may have chosen among equal values, which depends on their order.
	Tied bool
	// InPart says that Prometheus' engine has evaluated parts of the expression.
	InPart bool
	// Stats are counted as in the Prometheus engine, but only for the series that were read. The peak
	// counts the points that were really held.
	Stats *stats.QuerySamples
	// Summarized, RolledUp and Bytes are the totals of all selectors. See Counts.
	Summarized, RolledUp, Bytes int64
}

// evaluation is what the nodes of one query share.
type evaluation struct {
	q         *Query
	fallbacks fallback.Set
	cores     int // GOMAXPROCS
	workers   int // the maximum number
	selectors []*selection
	// exhaustive turns off narrowing and sharing, so that every selector reads all of its series.
	exhaustive   bool
	typed        bool // series may have __type__ or __unit__ labels; see typedSeries
	keepsLabels  bool // joins do not drop labels early; see missingLabels
	sortsMatrix  bool // the order of the root's series does not affect the result of a range query
	readers      []*selector
	selectionOf  map[*parser.VectorSelector]*selection // see selectionFor
	indexed      int                                   // the number of selectors in selectionOf
	sharers      map[sharingKey][]*selector            // see contained
	aggregations []*sharedAggregation
	shared       int         // points in all copies
	ids          map[any]int // by expression and by its description; see identify

	pools       *pools
	tables      []*table  // to be released at the end
	prepared    *Prepared // nil unless it is in use; see usePrepared
	derivations derivations

	noting     sync.Mutex // held to change notes and noteBytes while workers run
	notes      annotations.Annotations
	noteBytes  int
	noteMemory budget.Meter
	order      uint64 // see Result
	tied       bool   // see Result

	// These apply while the nodes are built.
	building context.Context
	tally    *tally
	inside   inside

	held, peak int64
	gaps       int64 // the part of held that is counted for steps without a value

	read        *budget.Read // closed at the end of the attempt
	memory      budget.Meter // what nodes retain; workers and batches have their own meters
	sharedPeak  int          // the maximum of shared, which stays charged
	resultBytes int          // that the caller retains per value
}

// Run evaluates a query. The error is ErrUnsupported, the one that the Prometheus engine would report, a
// storage error or the context's. A result may accompany it, in which only Stats is valid.
//
// If ctx has a budget.Read, the evaluation is charged to it, and the value stays charged.
func Run(ctx context.Context, q *Query) (*Result, error) {
	if q.selectsRange() {
		return runRangeSelector(ctx, q)
	}
	var v parser.Value
	result := budget.Meter{Read: budget.Of(ctx)}
	r, err := run(ctx, q, true, func(ctx context.Context, ev *evaluation, root node, g grid) (err error) {
		ev.resultBytes = footprint.Point
		if v, err = ev.value(ctx, ev.merged(root, g), g, &result); err != nil {
			result.ReleaseTo(0)
		}
		return err
	})
	if err != nil {
		return r, err
	}
	r.Value = v
	return r, nil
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

// EachSpan is Run for results that need not be held whole. It calls fn for each series, in the order of the selection.
// A series can arrive as several spans with the same labels, no two of which have a value at the same
// step. A span is valid until fn returns.
func EachSpan(ctx context.Context, q *Query, fn func(*Span) error) (*Result, error) {
	return eachSpan(ctx, q, func(ev *evaluation, span *Span, s *series) error {
		span.Labels = ev.prepared.labelsOf(s)
		return fn(span)
	})
}

// EachIdentifiedSpan is like EachSpan, but leaves Span.Labels empty, so that fn can avoid decoding them.
func EachIdentifiedSpan(ctx context.Context, q *Query, fn func(*Span, Identity) error) (*Result, error) {
	return eachSpan(ctx, q, func(_ *evaluation, span *Span, s *series) error { return fn(span, Identity{s}) })
}

// Identity gives access to the labels of a span, and is valid for as long as the span.
type Identity struct{ s *series }

// Fingerprint identifies the labels in this process. Equal labels can have different fingerprints, and calling Labels can
// change the result.
func (id Identity) Fingerprint() uint64 { return id.s.fingerprint() }

// Labels returns the labels, which stay valid.
func (id Identity) Labels() labels.Labels { return id.s.labels() }

// spanFunc receives a span without labels, and its series.
type spanFunc func(*evaluation, *Span, *series) error

func eachSpan(ctx context.Context, q *Query, fn spanFunc) (*Result, error) {
	var span Span
	called := false
	return run(ctx, q, false, func(ctx context.Context, ev *evaluation, root node, _ grid) error {
		if called { // the evaluation has restarted
			return unsupported("a restart after the first result")
		}
		return each(ctx, root, func(s *series) error {
			called = true
			span = Span{From: s.from, Values: s.vals}
			if s.hists != nil {
				span.Histograms = s.hists.at[s.from-s.hists.from:][:len(s.vals)]
			}
			return fn(ev, &span, s)
		})
	})
}

// Absent reports whether a value of a Span stands for none.
func Absent(v float64) bool { return isAbsent(v) }

// drainFunc pulls the series of an expression.
type drainFunc func(ctx context.Context, ev *evaluation, root node, g grid) error

// maxHistogramRestarts limits the restarts for native histograms. Unlike other reasons for a fallback,
// they are found only while reading, so each restart repeats work.
const maxHistogramRestarts = 4

// maxRestarts limits the restarts for all fallbacks. The cost would otherwise be quadratic in the length of the expression.
const maxRestarts = 16

// run evaluates the query, and restarts whenever another subexpression has to fall back to the
// Prometheus engine. sortsMatrix means that drain sorts the result of a range query by its labels.
func run(ctx context.Context, q *Query, sortsMatrix bool, drain drainFunc) (*Result, error) {
	fallbacks := fallback.Set(maps.Clone(q.Fallbacks))
	forget := q.Tracer.parts()
	defer q.Prepared.prune()
	exhaustive, typed, keepsLabels := q.StepStats, false, false
	for restarts := 0; ; forget() {
		ev := &evaluation{q: q, fallbacks: fallbacks, exhaustive: exhaustive, typed: typed, keepsLabels: keepsLabels, sortsMatrix: sortsMatrix}
		r, err := attempt(ctx, ev, drain)
		if errors.Is(err, omittedSeries) && !exhaustive {
			exhaustive = true
			continue
		}
		if errors.Is(err, typedSeries) && !typed {
			typed = true
			continue
		}
		if errors.Is(err, missingLabels) && !keepsLabels {
			keepsLabels = true
			continue
		}
		found, ok := errors.AsType[*fallbackError](err)
		if !ok || q.Prometheus == nil || !fallbacks.Add(q.Stmt, found.expr, found.reason, found.histograms) {
			return r, err
		}
		if found.histograms {
			restarts++
		}
		if restarts > maxHistogramRestarts || len(fallbacks) > len(q.Fallbacks)+maxRestarts {
			return r, err
		}
	}
}

func attempt(ctx context.Context, ev *evaluation, drain drainFunc) (_ *Result, err error) {
	defer func() { err = recovered(recover(), err) }()
	ctx, ev.read = budget.Part(ctx)
	defer ev.read.Close()
	ev.memory.Read = ev.read
	ev.noteMemory.Read = ev.read
	q, expr := ev.q, ev.q.Stmt.Expr
	ev.pools = q.Memory.poolsOrNew()
	defer ev.releaseBuffers()
	if q.Memory != nil {
		q.Memory.evaluations.Add(1)
		defer q.Memory.evaluations.Add(-1)
	}
	if why := fallback.OfQuery(expr); why != "" {
		return nil, unsupported(why)
	}
	g, err := gridOf(q.Stmt)
	if err != nil {
		return nil, err
	}
	ev.cores = runtime.GOMAXPROCS(0)
	ev.workers = cmp.Or(q.Workers, ev.cores)
	ev.tally = newTally(q, g)
	ev.building = ctx
	root, err := ev.buildFor(expr, g, usage{hints: true})
	if err != nil {
		return nil, err
	}
	ev.findTwins()
	sels, err := ev.selectAll(ctx)
	if err != nil {
		return nil, err
	}
	defer model.CloseStreams(sels)
	ev.usePrepared(sels)
	if err := ev.checkHiddenTypes(ctx); err != nil {
		return nil, err
	}
	defer func() {
		for _, s := range ev.selectors {
			s.closeEarlier()
		}
	}()
	err = drain(ctx, ev, root, g)
	ev.countSelected()
	r := &Result{Notes: ev.notes, Order: ev.order, Tied: ev.tied, InPart: len(ev.fallbacks) > 0, Stats: ev.tally.sum()}
	for _, s := range ev.selectors {
		r.Summarized += s.sources.summarized
		r.RolledUp += s.sources.rolledUp
		r.Bytes += s.sources.bytes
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
	return failure{errors.New(fmt.Sprint(panicked))}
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

// value pulls all series of the root into the form of Prometheus' engine.
func (ev *evaluation) value(ctx context.Context, root node, g grid, result *budget.Meter) (parser.Value, error) {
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
	if instant && ev.prepared != nil {
		vector = make(promql.Vector, 0, len(ev.prepared.labels)+len(ev.prepared.labels)/32)
	}
	err := each(ctx, root, func(s *series) error {
		n, _ := s.size()
		metric := ev.prepared.labelsOf(s)
		if err := cmp.Or(result.Add(footprint.Series+int(metric.ByteSize())+n*footprint.Point), ev.hold(n)); err != nil {
			return err
		}
		if s.hists != nil {
			points := s.histogramPoints(g)
			if instant {
				vector = append(vector, promql.Sample{Metric: metric, T: g.start, H: points[0].H})
			} else {
				matrix = append(matrix, promql.Series{Metric: metric, Histograms: points})
			}
			return nil
		}
		if instant {
			vector = append(vector, promql.Sample{Metric: metric, T: g.start, F: s.vals[0]})
			return nil
		}
		points := make([]promql.FPoint, 0, n)
		for i, v := range s.vals {
			if !isAbsent(v) {
				points = append(points, promql.FPoint{T: g.at(s.from + i), F: v})
			}
		}
		matrix = append(matrix, promql.Series{Metric: metric, Floats: points})
		return nil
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

// holdSparse counts samples that stay in memory, in spans that have room for capacity samples.
func (ev *evaluation) holdSparse(samples, capacity int) error {
	gaps := max(0, capacity/gapsPerSample-samples)
	ev.gaps += int64(gaps)
	return ev.hold(samples + gaps)
}

// charge charges for memory that stays in use until the enclosing list has been computed.
func (ev *evaluation) charge(bytes int) error { return ev.memory.Add(bytes) }

// release ends a charge earlier.
func (ev *evaluation) release(bytes int64) { ev.memory.ReleaseTo(ev.memory.Bytes() - bytes) }

// retain counts and charges for a copy of s.
func (ev *evaluation) retain(s *series) error {
	ev.detach(s)
	return cmp.Or(ev.charge(s.bytes()), ev.holdSparse(s.size()))
}

// holdGrowth counts and charges for steps that are added to the span of a series of floats.
func (ev *evaluation) holdGrowth(samples, steps int) error {
	return cmp.Or(ev.charge(steps*valueBytes), ev.holdSparse(samples, steps))
}

// sparseSeries is the reason for a fallback to the Prometheus engine, which uses no memory for gaps.
const sparseSeries reason = "the gaps in sparse series exceed the sample limit"

// allows fails unless n more samples may be held.
func (ev *evaluation) allows(n int64) error {
	switch {
	case ev.q.MaxSamples == 0 || ev.held+n <= ev.q.MaxSamples:
		return nil
	case 2*ev.gaps > ev.held+n:
		return sparseSeries
	}
	return promql.ErrTooManySamples("query execution")
}

// done returns the error of a context that has ended, or nil.
func done(ctx context.Context) error { return interrupt.Err(ctx, interrupt.Evaluation) }
