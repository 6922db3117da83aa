package exec

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/functions"
)

// sortKey has what is needed to compare a series.
type sortKey struct {
	series *series
	value  float64 // at its first step
	label  string  // the value of the first label that the function names
}

// sortKeyBytes is the memory of a sortKey.
const sortKeyBytes = 32

// sorted returns the node of sort, sort_desc, sort_by_label or sort_by_label_desc.
func (ev *evaluation) sorted(e *parser.Call, from node, g grid) node {
	from = sortableOnly(e, from)
	if g.end != g.start {
		ev.notes.Add(annotations.NewSortInRangeQueryWarning(e.PositionRange()))
		if ev.sortsMatrix && isRoot(e, ev.q.Stmt.Expr) {
			return from
		}
	}

	from = ev.merged(from, g)
	return ev.list(traits{alike: from.traits().alike}, func(ctx context.Context) ([]series, error) {
		all, err := ev.gather(ctx, from)
		if err != nil {
			return nil, err
		}
		defer ev.pools.series.put(all)
		return ev.sort(e, all)
	})
}

// isRoot reports whether a call is the whole expression, apart from parentheses.
func isRoot(e *parser.Call, root parser.Expr) bool {
	if paren, ok := root.(*parser.ParenExpr); ok {
		return isRoot(e, paren.Expr)
	}
	return root == parser.Expr(e)
}

// sortableOnly applies the effect of a sort function on native histograms.
func sortableOnly(e *parser.Call, from node) node {
	if !functions.Is(e, functions.ReturnsHistograms) {
		return withoutHistograms(from)
	}
	return &mapped{from: from, fn: func(s *series) error {
		if s.hists != nil {
			return histogramFallback(e, fallbackResult)
		}
		return nil
	}}
}

// sort returns the series in a new slice, ordered by their first step, and then by a sort function.
func (ev *evaluation) sort(e *parser.Call, all []series) ([]series, error) {
	names := make([]string, len(e.Args)-1)
	for i, arg := range e.Args[1:] {
		names[i] = text(arg)
	}
	if err := ev.charge(len(all) * sortKeyBytes); err != nil {
		return nil, err
	}

	keys := make([]sortKey, len(all))
	for i := range all {
		s := &all[i]
		keys[i] = sortKey{series: s, value: s.vals[0]}
		if len(names) == 0 {
			continue
		}

		ls := ev.prepared.labelsOf(s)
		if err := ev.charge(int(ls.ByteSize())); err != nil {
			return nil, err
		}
		keys[i].label = ls.Get(names[0])
	}

	// The comparisons are not consistent for NaN, or for labels such as 1 and 01. The order of those and of ties equals
	// that of Prometheus only because the input and the algorithm are the same.
	compare := sortComparison(e.Func.Name, names)
	slices.SortFunc(keys, func(a, b sortKey) int {
		if a.series.from != b.series.from {
			return cmp.Compare(a.series.from, b.series.from)
		}
		return compare(a, b)
	})

	out := ev.pools.series.get(cap(all))
	for _, key := range keys {
		out = append(out, *key.series)
	}
	return out, nil
}

// sortComparison returns the comparison of a sort function with the given label names. Only the sign of its result is
// meaningful, and it can be positive for equal series.
func sortComparison(function string, names []string) func(a, b sortKey) int {
	switch function {
	case "sort":
		return func(a, b sortKey) int { return precedence(a.value < b.value || math.IsNaN(b.value)) }
	case "sort_desc":
		return func(a, b sortKey) int { return precedence(a.value > b.value || math.IsNaN(b.value)) }
	case "sort_by_label":
		return func(a, b sortKey) int { return compareByLabels(a, b, names) }
	}
	return func(a, b sortKey) int { return -compareByLabels(a, b, names) }
}

// compareByLabels compares the named labels in natural order, and then all labels.
func compareByLabels(a, b sortKey, names []string) int {
	if a.label != b.label {
		return precedence(naturalLess(a.label, b.label))
	}

	x, y := a.series.labels(), b.series.labels()
	for i := 1; i < len(names); i++ {
		if first, second := x.Get(names[i]), y.Get(names[i]); first != second {
			return precedence(naturalLess(first, second))
		}
	}
	return labels.Compare(x, y)
}

// precedence converts the result of a less function to that of a comparison.
func precedence(less bool) int {
	if less {
		return -1
	}
	return 1
}
