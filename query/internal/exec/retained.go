package exec

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/shard/model"
)

// checkRetained fails if the query retains every value of the selector, or those that pass a comparison, and
// a sample of the unread series shows that they can never fit. Otherwise the query would fail only after it
// has filled its memory.
func (s *selector) checkRetained(ctx context.Context) error {
	list, read := s.sel.list, s.ev.read
	if len(s.sel.filters) > 0 || int64(len(list))*int64(s.when.n)*footprint.Point <= read.Remaining() {
		return nil
	}
	size, by, keep := s.ev.retainedBytes(s.sel.of)
	if size == 0 {
		return nil
	}
	if by != nil { // a group has at least the steps of its first series
		groups := s.ev.newGroups(*by)
		list = slices.DeleteFunc(slices.Clone(list), func(src model.Series) bool {
			_, isNew := groups.of(&series{src: src})
			return !isNew
		})
	}
	// The read equals that of the workers, so that it shares their downloads and cached responses.
	r := &reading{kernel: s.kernel(), cols: model.Columns{Context: ctx}}
	s.prepareColumns(r)
	return read.Check(footprint.Project(len(list), func(i int) (bytes int) {
		r.cols.Reset()
		s.requestStarts(r, &series{src: list[i]})
		if list[i].ReadWindows(&r.cols, &r.windows) != nil {
			return 0 // the evaluation reports the error
		}
		s.useFloats(r)
		w := &r.win
		w.locate(s.when, s.width)
		if keep != nil {
			return size * r.countKept(ctx, list[i], keep)
		}
		for k, hi := range w.hi {
			if n := w.count(w.lo[k], hi); s.stale && n > 0 && !isAbsent(w.v[hi-1]) || !s.stale && n > 1 {
				bytes += size
			}
		}
		return bytes
	}))
}

// countKept computes the values of the series in r.win, and returns how many of them keep accepts.
func (r *reading) countKept(ctx context.Context, src model.Series, keep func(float64) bool) (n int) {
	r.arena, r.win.src = slices.Grow(r.arena[:0], len(r.win.hi))[:len(r.win.hi)], &series{src: src}
	if len(r.win.t) == 0 || r.kernel.run(ctx, &r.win, r.arena) != nil {
		return 0
	}
	for _, v := range r.arena {
		if !isAbsent(v) && keep(v) {
			n++
		}
	}
	return n
}

// constantFilter returns the condition of a comparison with a number, or nil if e is anything else.
func constantFilter(e *parser.BinaryExpr) func(float64) bool {
	if !e.Op.IsComparisonOperator() {
		return nil
	}
	op := operators[e.Op]
	if r, ok := numberOf(e.RHS); ok {
		return func(v float64) bool { _, keep := op(v, r); return keep }
	}
	if l, ok := numberOf(e.LHS); ok {
		return func(v float64) bool { _, keep := op(l, v); return keep }
	}
	return nil
}

func numberOf(e parser.Expr) (float64, bool) {
	switch e := e.(type) {
	case *parser.StepInvariantExpr:
		return numberOf(e.Expr)
	case *parser.NumberLiteral:
		return e.Val, true
	}
	return 0, false
}

// retainedBytes returns the memory that the query certainly retains for each value of a selector, or, if by
// is not nil, for each value of a group. If keep is not nil, only the values that it accepts count.
func (ev *evaluation) retainedBytes(vs *parser.VectorSelector) (size int, by *grouping, keep func(float64) bool) {
	relabeled, unchanged := false, true // unchanged: the values are still those of the selector's kernel
	var child parser.Expr = vs
	path := ast.Ancestors(ev.q.Stmt.Expr, vs)
	if len(path) == 0 && ev.q.Stmt.Expr != child { // info() has created the selector
		return valueBytes, nil, nil
	}
	for _, parent := range slices.Backward(path) {
		var retains, passes bool
		switch e := parent.(type) {
		case *parser.ParenExpr, *parser.MatrixSelector:
			passes = true
		case *parser.UnaryExpr:
			passes, unchanged = true, false
		case *parser.Call:
			name := e.Func.Name
			relabels := functions.Is(e, functions.Relabels)
			unchanged = unchanged && rangeFunctions[name] != nil
			relabeled = relabeled || relabels
			passes = valueFunctions[name] != nil || name == "round" && child == e.Args[0] || relabels || hasPerSeriesKernel(name)
		case *parser.AggregateExpr:
			if f, ok := folds[e.Op]; ok && !relabeled && !newGrouping(e).keepsNames() {
				size = f.bytes()
				if parent == ev.q.Stmt.Expr { // The groups become the result.
					size = max(size, ev.resultBytes)
				}
				return size, new(newGrouping(e)), keep
			}
			retains = e.Op == parser.QUANTILE
		case *parser.BinaryExpr:
			if m := e.VectorMatching; ast.TypeOf(e.LHS) == parser.ValueTypeVector && ast.TypeOf(e.RHS) == parser.ValueTypeVector {
				retains = !e.Op.IsSetOperator() && (m.Card == parser.CardOneToMany) == (child == e.LHS)
			} else if passes = !filters(e); !passes && unchanged {
				keep = constantFilter(e)
				passes = keep != nil
			}
			unchanged = false
		}
		if retains {
			return valueBytes, nil, keep
		}
		if child = parent; !passes {
			return 0, nil, nil
		}
	}
	return ev.resultBytes, nil, keep
}
