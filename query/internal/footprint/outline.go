package footprint

import (
	"math"
	"slices"
	"strings"

	"github.com/grafana/regexp"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/shard/model"
)

// labelCopies is the number of copies of a new label set that exist at a time: the result of the operation
// that creates it, and that of the next one.
const labelCopies = 2

// outline is a series without its values.
type outline struct {
	labels     labels.Labels
	minT, maxT int64 // the steps at which it can have a value, in milliseconds
}

// always is the outline of a series that no selector determines.
func always() outline { return outline{minT: math.MinInt64 / 2, maxT: math.MaxInt64 / 2} }

// outlineOf returns the outline of a stored series, which must have samples.
func outlineOf(ls labels.Labels, c *model.Columns) outline {
	s := outline{labels: ls, minT: math.MaxInt64, maxT: math.MinInt64}
	if n := len(c.T); n > 0 {
		s.extend(outline{minT: c.T[0], maxT: c.T[n-1]})
	}
	if n := len(c.Hist); n > 0 {
		s.extend(outline{minT: c.Hist[0].T, maxT: c.Hist[n-1].T})
	}
	return s
}

func (s *outline) extend(other outline) {
	s.minT, s.maxT = min(s.minT, other.minT), max(s.maxT, other.maxT)
}

// operation predicts the series of an expression that creates labels, or that is inside such an expression.
// It runs when the last selector below it has been read, which is before the engine evaluates it. It
// cannot know which values a filter drops, so it assumes that none are dropped.
type operation struct {
	e       *Evaluation
	node    parser.Node
	steps   int
	copied  bool       // the enclosing operator has a result for each series
	parent  *operation // nil for the outermost one
	side    int        // the index in parent.inputs; negative if the parent ignores the series
	waiting int        // operands with selectors that have not finished
	inputs  [2][]outline
}

// newOperation returns the operation for a node, or nil if no labels depend on it.
func (e *Evaluation) newOperation(node parser.Node, g grid, path []ancestor, parent *operation) *operation {
	if parent == nil && !createsLabels(node) {
		return nil
	}
	op := &operation{e: e, node: node, steps: g.steps, copied: isCopied(path), parent: parent}
	if parent != nil {
		op.side = sideOf(parent.node, node)
	}
	switch {
	case parent == nil:
	case op.side < 0: // a scalar, whose operand can have operations of its own
		return e.newOperation(node, g, path, nil)
	case !hasSelector(node):
		parent.inputs[op.side] = []outline{always()}
		return nil
	default:
		parent.waiting++
	}
	return op
}

func createsLabels(node parser.Node) bool {
	switch n := node.(type) {
	case *parser.Call:
		return functions.Is(n, functions.Relabels)
	case *parser.BinaryExpr:
		return n.VectorMatching != nil && len(n.VectorMatching.Include) > 0
	}
	return false
}

// isCopied reports whether the innermost operator of a path allocates points for each series of its operand.
func isCopied(path []ancestor) bool {
	for _, a := range slices.Backward(path) {
		switch a.Node.(type) {
		case *parser.Call, *parser.BinaryExpr:
			return true
		case *parser.AggregateExpr, *parser.SubqueryExpr:
			return false
		}
	}
	return false
}

func sideOf(parent, child parser.Node) int {
	if e, ok := child.(parser.Expr); !ok || ast.TypeOf(e) != parser.ValueTypeVector && ast.TypeOf(e) != parser.ValueTypeMatrix {
		return -1
	}
	switch p := parent.(type) {
	case *parser.BinaryExpr:
		if p.VectorMatching != nil && child == parser.Node(p.RHS) && ast.TypeOf(p.LHS) == parser.ValueTypeVector {
			return 1
		}
	case *parser.Call:
		if functions.Is(p, functions.SelectsSeries) && child != parser.Node(p.Args[0]) { // only matchers
			return -1
		}
	}
	return 0
}

// hasSelector reports whether the series of an expression derive from any selector.
func hasSelector(node parser.Node) bool {
	if _, ok := node.(*parser.VectorSelector); ok {
		return true
	}
	for child := range parser.ChildrenIter(node) {
		if sideOf(node, child) >= 0 && hasSelector(child) {
			return true
		}
	}
	return false
}

// finish charges for the series of the operation, and passes them to its parent.
func (op *operation) finish() error {
	out, err := op.apply(op.inputs[0])
	op.inputs = [2][]outline{}
	p := op.parent
	if err != nil || p == nil {
		return err
	}
	p.inputs[op.side] = out
	p.waiting--
	if p.waiting > 0 {
		return nil
	}
	return p.finish()
}

func (op *operation) apply(in []outline) ([]outline, error) {
	switch n := op.node.(type) {
	case *parser.VectorSelector:
		return shift(in, n.OriginalOffset.Milliseconds(), op.e.lookback, n.Timestamp), nil
	case *parser.MatrixSelector:
		return shift(in, 0, max(0, n.Range.Milliseconds()-op.e.lookback), nil), nil
	case *parser.SubqueryExpr:
		return shift(in, n.OriginalOffset.Milliseconds(), n.Range.Milliseconds(), n.Timestamp), nil
	case *parser.AggregateExpr:
		if n.Param == nil || n.Op == parser.QUANTILE {
			return group(in, n.Grouping, n.Without), nil
		}
	case *parser.BinaryExpr:
		return op.binary(n)
	case *parser.Call:
		switch {
		case n.Func.Name == "label_replace":
			return op.replace(in, n.Args)
		case n.Func.Name == "label_join":
			return op.concatenate(in, n.Args)
		case functions.Is(n, functions.ReadsBuckets):
			return group(in, []string{labels.BucketLabel}, true), nil
		case functions.Is(n, functions.Absent):
			return []outline{always()}, nil
		}
	}
	return in, nil
}

// shift converts the times of samples to those of the steps that see them.
func shift(all []outline, offset, width int64, at *int64) []outline {
	for i := range all {
		all[i].minT += offset
		all[i].maxT += offset + width
		if at != nil {
			all[i].extend(always())
		}
	}
	return all
}

// groupOf returns a function that hashes the labels by which series are grouped or matched.
func groupOf(names []string, without bool) func(labels.Labels) uint64 {
	names = slices.Sorted(slices.Values(names))
	var buf []byte
	return func(ls labels.Labels) (hash uint64) {
		if without {
			hash, buf = ls.HashWithoutLabels(buf, names...)
		} else {
			hash, buf = ls.HashForLabels(buf, names...)
		}
		return hash
	}
}

func group(all []outline, names []string, without bool) []outline {
	hash, at, out := groupOf(names, without), map[uint64]int{}, all[:0]
	for _, s := range all {
		key := hash(s.labels)
		if i, seen := at[key]; seen {
			out[i].extend(s)
			continue
		}
		at[key] = len(out)
		s.labels = s.labels.MatchLabels(!without, names...)
		out = append(out, s)
	}
	return out
}

func text(e parser.Expr) string {
	if s, ok := e.(*parser.StringLiteral); ok {
		return s.Val
	}
	return ""
}

func (op *operation) replace(all []outline, args parser.Expressions) ([]outline, error) {
	re, err := regexp.Compile("^(?s:" + text(args[4]) + ")$")
	if err != nil {
		return nil, nil // the engine reports the error
	}
	template := text(args[2])
	for i := range all {
		source := all[i].labels.Get(text(args[3]))
		match := re.FindStringSubmatchIndex(source)
		if match == nil {
			continue
		}
		value := func() string { return string(re.ExpandString(nil, template, source, match)) }
		if err := op.set(&all[i], text(args[1]), Expansion(template, match), value); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (op *operation) concatenate(all []outline, args parser.Expressions) ([]outline, error) {
	separator, values := text(args[2]), make([]string, len(args)-3)
	for i := range all {
		size := 0
		for k := range values {
			values[k] = all[i].labels.Get(text(args[3+k]))
			size += len(separator) + len(values[k])
		}
		if err := op.set(&all[i], text(args[1]), size, func() string { return strings.Join(values, separator) }); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// maxValueBytes is the size from which labels.Labels cannot store a value.
const maxValueBytes = 1 << 24

// set charges for a copy of the labels of s with a new value of at most size bytes. It computes the value
// only if an enclosing operation needs it.
func (op *operation) set(s *outline, name string, size int, value func() string) error {
	err := op.e.memory.Add(labelCopies * (int(s.labels.ByteSize()) + len(name) + size))
	if err == nil && op.parent != nil && size < maxValueBytes {
		s.labels = labels.NewBuilder(s.labels).Set(name, value()).Labels()
	}
	return err
}

func (op *operation) binary(e *parser.BinaryExpr) ([]outline, error) {
	many, one, m := op.inputs[0], op.inputs[1], e.VectorMatching
	switch {
	case e.Op == parser.LOR:
		return append(many, one...), nil
	case m == nil:
		return many, nil
	case m.Card == parser.CardOneToMany:
		many, one = one, many
	}
	if len(m.Include) == 0 {
		return many, nil
	}
	// The series of the one side yield different results only if their included labels differ.
	signature, included := groupOf(m.MatchingLabels, !m.On), groupOf(m.Include, false)
	groups, at := map[uint64][]outline{}, map[[2]uint64]int{}
	for _, s := range one {
		key := [2]uint64{signature(s.labels), included(s.labels)}
		if i, seen := at[key]; seen {
			groups[key[0]][i].extend(s)
			continue
		}
		at[key] = len(groups[key[0]])
		groups[key[0]] = append(groups[key[0]], s)
	}
	var out []outline
	for _, s := range many {
		results, err := op.match(s, groups[signature(s.labels)], m.Include)
		if err != nil {
			return nil, err
		}
		out = append(out, results...)
	}
	return out, nil
}

// match charges for the results of a series of the many side. It returns them only if an enclosing
// operation needs them.
func (op *operation) match(s outline, ones []outline, include []string) (out []outline, _ error) {
	further := EngineSeries + Point*min(op.steps, Preallocated) // the selector has charged for the first result
	if op.copied {
		further *= 2
	}
	results := 0
	for _, one := range ones {
		result := outline{minT: max(s.minT, one.minT), maxT: min(s.maxT, one.maxT)}
		if result.minT > result.maxT {
			continue
		}
		size := int(s.labels.ByteSize())
		for _, name := range include {
			size += len(name) + len(one.labels.Get(name))
		}
		// The engine caches each result, under a key that consists of both label sets.
		bytes := labelCopies*size + int(s.labels.ByteSize()+one.labels.ByteSize()) + min(results, 1)*further
		if err := op.e.memory.Add(bytes); err != nil {
			return nil, err
		}
		if op.parent != nil {
			b := labels.NewBuilder(s.labels)
			for _, name := range include {
				b.Set(name, one.labels.Get(name))
			}
			result.labels = b.Labels()
			out = append(out, result)
		}
		results++
		if results == op.steps { // a second match at one step is an error
			break
		}
	}
	return out, nil
}
