package exec

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/parser/posrange"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/fallback"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// buildFor builds the node of an expression that is evaluated at the steps of g, for a consumer that
// accepts native histograms. It is called recursively for the operands, and so builds the tree of a query.
func (ev *evaluation) buildFor(expr parser.Expr, g grid, use usage) (node, error) {
	if ev.q.Tracer != nil && ast.IsOperation(expr) {
		return ev.buildMeasured(expr, g, use)
	}
	return ev.nodeOrFallback(expr, g, use)
}

// build is buildFor for a consumer that accepts only floats.
func (ev *evaluation) build(expr parser.Expr, g grid) (node, error) {
	n, err := ev.buildFor(expr, g, usage{})
	if err != nil {
		return nil, err
	}
	return floatsOnly(n, expr), nil
}

// nodeOrFallback builds the node of an expression, or returns a *fallbackError if the expression is
// not supported. Use buildFor, which also traces it.
func (ev *evaluation) nodeOrFallback(expr parser.Expr, g grid, use usage) (node, error) {
	if _, is := ev.fallbacks[expr]; is {
		return ev.fallbackNode(expr, g), nil
	}
	if why := fallback.OfNode(expr, ev.inside.width > 0); why != "" {
		return nil, &fallbackError{expr: expr, reason: why}
	}
	n, err := ev.nodeOf(expr, g, use)
	if why, is := errors.AsType[reason](err); is {
		return nil, &fallbackError{expr: expr, reason: string(why)}
	}
	if err != nil {
		return nil, err
	}
	return n, done(ev.building)
}

func (ev *evaluation) nodeOf(expr parser.Expr, g grid, use usage) (node, error) {
	switch e := expr.(type) {
	case *parser.NumberLiteral:
		return ev.constant(e.Val, g), nil
	case *parser.ParenExpr:
		return ev.buildFor(e.Expr, g, use)
	case *parser.StepInvariantExpr:
		return ev.buildInvariant(e, g, use)
	case *parser.VectorSelector:
		return ev.instant(e, g, newest, &histogramFunction{kernel: newestHistogram, hints: use.hints}, use)
	case *parser.UnaryExpr:
		return ev.buildUnary(e, g, use)
	case *parser.AggregateExpr:
		return ev.buildShared(e, g, use)
	case *parser.BinaryExpr:
		return ev.buildBinary(e, g, use)
	case *parser.Call:
		return ev.buildCall(e, g, use)
	}
	return nil, unsupported("unsupported expression type")
}

// instant is the node of a selector of instant vectors.
func (ev *evaluation) instant(vs *parser.VectorSelector, g grid, k kernel, f *histogramFunction, use usage) (node, error) {
	s, err := ev.newSelector(vs, g, ev.q.Stmt.LookbackDelta.Milliseconds(), func() kernel { return k })
	if err != nil {
		return nil, err
	}
	s.stale, s.need, s.function = true, model.NeedLast, downsampled.Instant
	s.shareable = f != nil // not timestamp()
	s.useHistograms(f, use)
	return s, nil
}

// constant is a scalar that is the same at all steps.
func (ev *evaluation) constant(v float64, g grid) node {
	return ev.list(traits{}, func(context.Context) ([]series, error) {
		return []series{{set: true, vals: fill(make([]float64, g.n), v)}}, nil
	})
}

// scalarValues returns the values of a scalar, which has one at each step.
func scalarValues(ctx context.Context, n node, g grid) ([]float64, error) {
	batch, err := n.next(ctx)
	if err != nil {
		return nil, err
	}
	if len(batch) != 1 || len(batch[0].vals) != g.n {
		return nil, unsupported("a scalar without a value")
	}
	return append(make([]float64, 0, g.n), batch[0].vals...), nil
}

// buildInvariant evaluates the expression at the first step and repeats what it gives.
func (ev *evaluation) buildInvariant(e *parser.StepInvariantExpr, g grid, use usage) (node, error) {
	outer := ev.tally
	ev.tally = outer.invariant(g)
	inner, err := ev.buildFor(e.Expr, g.once(), use)
	ev.tally = outer
	if err != nil || g.n == 1 {
		return inner, err
	}
	batch := &budget.Meter{Read: ev.read}
	return &mapped{from: inner, batch: batch, fn: func(s *series) error {
		once, size := s.hists, s.histogramSamples()
		if err := batch.Add(g.n * (valueBytes + size*footprint.Point)); err != nil {
			return err
		}
		if s.vals = fill(make([]float64, g.n), s.vals[0]); once == nil {
			return nil
		}
		if err := ev.hold(size * g.n); err != nil {
			return err
		}
		s.hists = newHistograms(s)
		s.hists.padded = once.padded
		for i := range g.n {
			s.setHistogram(i, &once.at[0])
		}
		return nil
	}}, nil
}

func (ev *evaluation) buildUnary(e *parser.UnaryExpr, g grid, use usage) (node, error) {
	inner, err := ev.buildFor(e.Expr, g, usage{hints: use.hints && e.Op != parser.SUB})
	if err != nil || e.Op != parser.SUB {
		return inner, err
	}
	negated := &mapped{from: inner, fn: func(s *series) error {
		for _, h := range s.eachHistogram {
			asCopied(h).Mul(-1)
		}
		return nil
	}}
	return valuesOf(ev.nameless(negated), func(v float64) float64 { return -v }), nil
}

// valuesOf applies a function to all values.
func valuesOf(n node, fn func(float64) float64) node {
	return &mapped{from: n, fn: func(s *series) error {
		apply(s.vals, fn)
		return nil
	}}
}

// apply replaces the values that are not absent.
func apply(vals []float64, fn func(float64) float64) {
	for i, v := range vals {
		if !isAbsent(v) {
			vals[i] = fn(v)
		}
	}
}

func (ev *evaluation) buildCall(e *parser.Call, g grid, use usage) (node, error) {
	use.countOnly = use.countOnly && e.Func.Name != "avg_over_time" // its rounding changes if the sum overflows
	for i, a := range e.Args {
		switch a := a.(type) {
		case *parser.MatrixSelector:
			f := newHistogramFunction(e.Func.Name, a.Range, a.PositionRange(), use)
			vs := a.VectorSelector.(*parser.VectorSelector)
			return ev.buildRange(e, i, g, a.Range, func(newKernel func() kernel) (node, *selector, error) {
				s, err := ev.newSelector(vs, g, a.Range.Milliseconds(), newKernel)
				if err == nil {
					s.need, s.function = cmp.Or(functions.Of(e.Func.Name).Need, s.need), e.Func.Name
					s.usesStarts = functions.Is(e, functions.Counter) && !ev.q.IgnoreStarts
					s.shareable = rangeFunctions[e.Func.Name] != nil
					s.useHistograms(f, use)
				}
				return s, s, err
			})
		case *parser.SubqueryExpr:
			f := newHistogramFunction(e.Func.Name, a.Range, posrange.PositionRange{}, use) // Prometheus loses the position
			return ev.buildRange(e, i, g, a.Range, func(newKernel func() kernel) (node, *selector, error) {
				n, err := ev.buildSubquery(a, g, newKernel, f)
				return n, nil, err
			})
		}
	}
	return ev.buildFunction(e, g, use)
}

// buildRange makes the node of a function of a range, which is argument at; source gives what
// computes its series by a kernel.
func (ev *evaluation) buildRange(e *parser.Call, at int, g grid, width time.Duration,
	source func(newKernel func() kernel) (node, *selector, error)) (node, error) {
	var err error
	args := &scalarArgs{}
	for i, a := range e.Args {
		if i == at {
			continue
		}
		n, err := ev.build(a, g)
		if err != nil {
			return nil, err
		}
		args.nodes = append(args.nodes, n)
	}
	name := e.Func.Name
	newKernel := ev.kernelOf(e, at, g, width, args)
	if newKernel == nil {
		return nil, unsupported(name)
	}
	n, sel, err := source(newKernel)
	if err != nil {
		return nil, err
	}
	if source := n; len(args.nodes) > 0 {
		n = &prepared{node: source, prepare: func(ctx context.Context) error {
			err := args.evaluate(ctx, g)
			if q, is := source.(*subquery); is { // Prometheus evaluates it before the other arguments
				return firstFailure(ctx, err, q.from)
			}
			return err
		}}
	}
	if functions.Is(e, functions.ChecksCounter) {
		metric := ""
		if sel != nil {
			metric = sel.metric
		}
		n = ev.notingGauges(n, e.Args[at], metric)
	}
	if functions.Is(e, functions.Absent) {
		return ev.absent(n, e.Args[at], g), nil
	}
	if functions.Is(e, functions.KeepsName) {
		return n, nil
	}
	return ev.nameless(n), nil
}

// scalarArgs are the scalars among the arguments of a function of a range.
type scalarArgs struct {
	nodes []node
	vals  [][]float64 // by argument and step
}

func (a *scalarArgs) evaluate(ctx context.Context, g grid) error {
	for _, n := range a.nodes {
		vals, err := scalarValues(ctx, n, g)
		if err != nil {
			return err
		}
		a.vals = append(a.vals, vals)
	}
	return nil
}

// prepared is a node before whose first series something is to be done.
type prepared struct {
	node
	prepare func(ctx context.Context) error
}

func (p *prepared) next(ctx context.Context) ([]series, error) {
	if p.prepare != nil {
		if err := p.prepare(ctx); err != nil {
			return nil, err
		}
		p.prepare = nil
	}
	return p.node.next(ctx)
}

// notingGauges adds the note of Prometheus' engine about metrics that don't look like counters. If
// all series are of one metric, it is given.
func (ev *evaluation) notingGauges(n node, arg parser.Expr, metric string) node {
	pos := arg.PositionRange()
	if _, is := arg.(*parser.SubqueryExpr); is {
		pos = posrange.PositionRange{} // Prometheus' engine has lost it by then
	}
	last := ""
	return &mapped{from: n, fn: func(s *series) error {
		if s.hists != nil || last != "" && last == metric {
			return nil
		}
		name := s.metric(last)
		if name == "" || name == last {
			return nil
		}
		if last = name; !namedLikeCounter(name) {
			return ev.addNote(&ev.notes, annotations.NewPossibleNonCounterInfo(name, pos))
		}
		return nil
	}}
}

func namedLikeCounter(metric string) bool {
	return slices.ContainsFunc([]string{"_total", "_sum", "_count", "_bucket"}, func(suffix string) bool { return strings.HasSuffix(metric, suffix) })
}

// kernelOf returns what makes the kernel of a function of a range; nil if there is none.
func (ev *evaluation) kernelOf(e *parser.Call, at int, g grid, width time.Duration, args *scalarArgs) func() kernel {
	name, call := e.Func.Name, promql.FunctionCalls[e.Func.Name]
	var own func() kernel
	switch {
	case functions.Is(e, functions.IgnoresValues):
		return rangeFunctions[name](width)
	case functions.Is(e, functions.Increments):
		return always(windowSums)(width)
	case rangeFunctions[name] != nil:
		own = rangeFunctions[name](width)
	case name == "quantile_over_time":
		own = ev.quantileOverTime(e.Args[0], args)
	case name == "predict_linear":
		own = func() kernel { return (&line{g: g, predict: args}).compute }
	case call == nil:
		return nil
	}
	exprs := e.Args
	if _, is := exprs[at].(*parser.SubqueryExpr); is { // Prometheus replaces it with a selector that has no position
		exprs = slices.Clone(exprs)
		exprs[at] = &parser.MatrixSelector{VectorSelector: &parser.VectorSelector{}, Range: width}
	}
	generic := func() kernel { return ev.prometheusWindow(call, exprs, g, args) }
	if own == nil {
		return generic
	}
	return func() kernel {
		floats := withStarts(name, width, own(), exprs[at].PositionRange(), ev.note)
		histograms := sync.OnceValue(generic)
		return func(w *windows, out []float64) {
			if w.hists == nil {
				floats(w, out)
			} else {
				histograms()(w, out)
			}
		}
	}
}

// prometheusWindow calls a function as Prometheus has it with each window.
func (ev *evaluation) prometheusWindow(call promql.FunctionCall, exprs parser.Expressions, g grid, args *scalarArgs) kernel {
	var points []promql.FPoint
	var hpoints []promql.HPoint
	var views []histogram.FloatHistogram
	enh := &promql.EvalNodeHelper{Out: make(promql.Vector, 0, 1), LookbackDelta: ev.q.Stmt.LookbackDelta}
	scalars, matrix := make([]promql.Vector, len(args.nodes)), make(promql.Matrix, 1)
	return func(w *windows, out []float64) {
		if points, hpoints = points[:0], hpoints[:0]; w.hists != nil {
			views = slices.Grow(views[:0], len(w.t))[:len(w.t)]
		}
		for i, t := range w.t {
			if w.hists == nil {
				points = append(points, promql.FPoint{T: t, F: w.v[i]})
			} else {
				w.hists.At(w.skipped+i, &views[i])
				hpoints = append(hpoints, promql.HPoint{T: t, H: &views[i]})
			}
		}
		for i := range out {
			out[i] = absent
			if w.lo[i] == w.hi[i] {
				continue
			}
			for k, vals := range args.vals {
				scalars[k] = promql.Vector{{F: vals[w.from+i]}}
			}
			if w.hists == nil {
				matrix[0] = promql.Series{Floats: points[w.lo[i]:w.hi[i]]}
			} else {
				matrix[0] = promql.Series{Histograms: hpoints[w.lo[i]:w.hi[i]]}
			}
			enh.Ts = g.at(w.from + i)
			enh.StartTimestamps = nil
			if len(w.st) > 0 { // resets of native histograms
				enh.StartTimestamps = &promql.StartTimestamps{Histograms: temporality.AppendStarts(nil, w.st[w.lo[i]:w.hi[i]])}
			}
			vec, notes := call(scalars, matrix, exprs, enh)
			ev.note(notes)
			if len(vec) > 0 {
				out[i] = vec[0].F
			}
			enh.Out = vec[:0]
		}
	}
}
