package query

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// label_replace and label_join fail or merge series if they give two series the same labels, and those may be on different
// nodes. A fragment therefore applies the functions to the labels of every selected series, and returns the hashes as
// join keys. Unless all are different, the querying node reads the raw samples.

// maxRelabeledBytes is the longest label value that a labelFunction produces.
const maxRelabeledBytes = 1 << 20

// labelFunction is a call of label_replace or label_join.
type labelFunction struct {
	target  string
	sources []string
	text    string // the replacement or the separator
	pattern string // only for label_replace
	isJoin  bool
}

// relabel checks a call of label_replace or label_join. Its result must depend only on the stored labels, so it cannot be
// combined with a join or use the labels that other functions drop.
func (s *separable) relabel(call *parser.Call) bool {
	if !s.mayRelabel || len(s.joins) > 0 {
		return false
	}
	var args []string
	for _, arg := range call.Args[1:] {
		literal, ok := arg.(*parser.StringLiteral)
		if !ok {
			return false
		}
		args = append(args, literal.Val)
	}
	f := labelFunction{target: args[0], text: args[1], sources: args[2:], isJoin: call.Func.Name == "label_join"}
	if !f.isJoin {
		f.sources = args[2:3]
		f.pattern = args[3]
	}
	if isReserved(f.target) || slices.ContainsFunc(f.sources, isReserved) {
		return false
	}
	s.noJoins = true
	s.drops = true // the keys omit the metric name
	s.relabels = slices.Insert(s.relabels, 0, f)
	return s.expr(call.Args[0])
}

// relabeler applies label functions to the labels of stored series. It is not safe for concurrent use.
type relabeler struct {
	functions []labelFunction
	patterns  []*regexp.Regexp // by function
	builder   *labels.Builder
}

// newRelabeler returns the relabeler for the expression of a fragment.
func newRelabeler(expr parser.Expr) (*relabeler, error) {
	s := separable{noJoins: true, mayRelabel: true}
	if !s.expr(expr) {
		return nil, errUnfit
	}
	r := &relabeler{functions: s.relabels, builder: labels.NewBuilder(labels.EmptyLabels())}
	for _, f := range r.functions {
		pattern, err := regexp.Compile("^(?s:" + f.pattern + ")$")
		if err != nil {
			return nil, err
		}
		r.patterns = append(r.patterns, pattern)
	}
	return r, nil
}

func (r *relabeler) apply(ls labels.Labels) (labels.Labels, error) {
	r.builder.Reset(ls)
	for i, f := range r.functions {
		values := make([]string, len(f.sources))
		size := 0
		for k, name := range f.sources {
			values[k] = r.builder.Get(name)
			size += len(f.text) + len(values[k])
		}
		if !f.isJoin {
			size += strings.Count(f.text, "$") * len(values[0])
		}
		if size > maxRelabeledBytes {
			return ls, fmt.Errorf("%w: a label function may produce a very long value", errUnfit)
		}
		if f.isJoin {
			r.builder.Set(f.target, strings.Join(values, f.text))
		} else if match := r.patterns[i].FindStringSubmatchIndex(values[0]); match != nil {
			r.builder.Set(f.target, string(r.patterns[i].ExpandString(nil, f.text, values[0], match)))
		}
	}
	return r.builder.Labels(), nil
}
