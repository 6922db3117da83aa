package exec

import (
	"context"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/shard/model"
)

// checkRetained fails if the query retains every value of the selector, and a sample of the unread series
// shows that they can never fit. Otherwise the query would fail only after it has filled its memory.
func (s *selector) checkRetained(ctx context.Context) error {
	list, read := s.sel.list, s.ev.read
	if len(s.sel.filters) > 0 || int64(len(list))*int64(s.when.n)*footprint.Point <= read.Remaining() {
		return nil
	}
	size, by := s.ev.retainedBytes(s.sel.of)
	if size == 0 {
		return nil
	}
	if by != nil { // a group has at least the steps of its first series
		groups := newGroups(*by)
		list = slices.DeleteFunc(slices.Clone(list), func(src model.Series) bool {
			_, isNew := groups.of(&series{src: src})
			return !isNew
		})
	}
	// The read equals that of the workers, so that it shares their downloads and cached responses.
	r := &reading{}
	r.cols = model.Columns{Context: ctx, Fill: s.workers[0].cols.Fill, Histograms: &r.hists}
	return read.Check(footprint.Project(len(list), func(i int) (bytes int) {
		if r.cols.Reset(); readWindows(list[i], &r.cols, &s.workers[0].windows) != nil {
			return 0 // the evaluation reports the error
		}
		s.useFloats(r)
		w := &r.win
		w.locate(s.when, s.width)
		for k, hi := range w.hi {
			if n := w.count(w.lo[k], hi); s.stale && n > 0 && !isAbsent(w.v[hi-1]) || !s.stale && n > 1 {
				bytes += size
			}
		}
		return bytes
	}))
}

// retainedBytes returns the memory that the query certainly retains for each value of a selector, or, if by
// is not nil, for each value of a group.
func (ev *evaluation) retainedBytes(vs *parser.VectorSelector) (size int, by *grouping) {
	relabeled := false
	var child parser.Expr = vs
	for _, parent := range slices.Backward(ancestors(ev.q.Stmt.Expr, vs)) {
		var retains, passes bool
		switch e := parent.(type) {
		case *parser.ParenExpr, *parser.UnaryExpr, *parser.MatrixSelector:
			passes = true
		case *parser.Call:
			name := e.Func.Name
			retains = name == "histogram_quantile"
			relabeled = relabeled || strings.HasPrefix(name, "label_")
			passes = valueFunctions[name] != nil || strings.HasPrefix(name, "label_") || rangeFunctions[name] != nil && name != "absent_over_time"
		case *parser.AggregateExpr:
			if f, ok := folds[e.Op]; ok && !relabeled && !newGrouping(e).keepsNames() {
				return f.bytes(), new(newGrouping(e))
			}
			retains = e.Op == parser.QUANTILE
		case *parser.BinaryExpr:
			if m := e.VectorMatching; e.LHS.Type() == parser.ValueTypeVector && e.RHS.Type() == parser.ValueTypeVector {
				retains = !e.Op.IsSetOperator() && (m.Card == parser.CardOneToMany) == (child == e.LHS)
			} else {
				passes = !filters(e)
			}
		}
		if retains {
			return valueBytes, nil
		}
		if child = parent; !passes {
			return 0, nil
		}
	}
	return ev.resultBytes, nil
}
