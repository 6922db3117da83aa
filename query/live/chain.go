package live

import (
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/schema"

	"github.com/strandline-db/strandline/query/internal/accum"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/shard/model"
)

// chain is an expression that can be computed from the samples as they come: a plain
// selector, perhaps a range function over it, perhaps aggregations and one function of
// native histograms over that.
type chain struct {
	matchers []*labels.Matcher
	window   int64                // ms: the range, or the lookback without a function
	fn       *exec.WindowFunction // nil: the newest sample counts
	keepName bool
	aggs     []agg
	fields   model.HistogramFields // that the Prometheus engine would read

	usesStarts bool // fn depends on start timestamps
}

// agg is one aggregation or function of native histograms, the innermost first.
type agg struct {
	op       parser.ItemType
	without  bool
	grouping []string

	fn   exec.HistogramFunc // nil for an aggregation
	args []float64
}

// chainOf returns the expression as a chain; nil if it is none.
func chainOf(expr parser.Expr, lookback int64) *chain {
	c := &chain{}
	for {
		switch e := unwrap(expr).(type) {
		case *parser.AggregateExpr:
			switch e.Op {
			case parser.SUM, parser.COUNT, parser.AVG, parser.MIN, parser.MAX, parser.GROUP:
			default:
				return nil
			}
			c.aggs = append(c.aggs, agg{op: e.Op, without: e.Without, grouping: slices.Clone(e.Grouping)})
			expr = e.Expr
			continue
		case *parser.Call:
			if exec.HistogramFuncOf(e.Func.Name) != nil {
				if expr = c.addHistogramFunction(e); expr == nil {
					return nil
				}
				continue
			}
			if len(e.Args) != 1 {
				return nil
			}
			m, ok := e.Args[0].(*parser.MatrixSelector)
			if !ok || m.RangeExpr != nil {
				return nil
			}
			if c.fn = exec.NewWindowFunction(e.Func.Name, m.Range); c.fn == nil {
				return nil
			}
			c.keepName, c.window = c.fn.KeepsName, m.Range.Milliseconds()
			expr = m.VectorSelector
		case *parser.VectorSelector:
			c.keepName, c.window = true, lookback
		}
		break
	}
	sel, ok := unwrap(expr).(*parser.VectorSelector)
	if !ok || !plain(sel) {
		return nil
	}
	c.matchers = sel.LabelMatchers
	if slices.Reverse(c.aggs); c.readsClassicBuckets() {
		return nil
	}
	return c
}

// output is a series of the result, or a group on the way to it.
type output struct {
	labels labels.Labels
	into   *output // of the next aggregation; nil: the result
	named  *named  // its number in the result

	pass  uint64 // the computation that the rest is of
	acc   accumulator
	value float64
	hist  *histogram.FloatHistogram // replaces value if set

	memory *histogramMemory // allocated for the first histogram
}

// output returns the series of a level that ls leads to. Level 0 holds what the function
// gives, each other what an aggregation does.
func (s *incremental) output(level int, ls labels.Labels) *output {
	switch {
	case level > 0:
		ls = s.chain.aggs[level-1].group(ls)
	case !s.chain.keepName:
		ls = ls.DropReserved(schema.IsMetadataLabel)
	}
	key := string(ls.Bytes(nil))
	o := s.levels[level][key]
	if o == nil {
		o = &output{labels: ls}
		s.levels[level][key] = o
		if level < len(s.chain.aggs) {
			o.into = s.output(level+1, ls)
		}
	}
	return o
}

// fold computes the values of the next level. It returns false if the query engine must do that.
func (s *incremental) fold(list []*output, a *agg) (groups []*output, ok bool) {
	if a.fn != nil {
		return s.apply(list, a)
	}
	for _, o := range list {
		g := o.into
		if g.pass != s.pass {
			g.pass, g.acc = s.pass, accumulator{}
			groups = append(groups, g)
		}
		if a.op != parser.COUNT && a.op != parser.GROUP && !g.addHistogram(a.op, o.hist) {
			return nil, false
		}
		g.acc.add(a.op, o.value)
	}
	for _, g := range groups {
		g.value = g.acc.value(a.op)
		g.finishHistogram(a.op)
	}
	return groups, true
}

// group returns the labels of the group that ls falls into.
func (a *agg) group(ls labels.Labels) labels.Labels {
	if a.fn != nil {
		return ls.DropReserved(schema.IsMetadataLabel)
	}
	if len(a.grouping) == 0 && !a.without {
		return labels.EmptyLabels()
	}
	b := labels.NewBuilder(ls)
	if a.without {
		b.Del(a.grouping...)
		return b.Labels().DropReserved(schema.IsMetadataLabel)
	}
	return b.Keep(a.grouping...).Labels()
}

// accumulator aggregates the values of one group at one step.
type accumulator struct {
	n       float64
	extreme float64 // minimum or maximum
	sum     accum.Sum
	mean    exec.Mean
	hists   *nativehist.Sum // set if the values are native histograms
}

func (a *accumulator) add(op parser.ItemType, v float64) {
	a.n++
	switch {
	case op == parser.AVG:
		a.mean.Add(v)
	case a.n == 1:
		a.sum.Total, a.extreme = v, v
	case op == parser.SUM:
		a.sum = a.sum.Add(v)
	case op == parser.MIN:
		a.extreme = accum.Min(a.extreme, v)
	case op == parser.MAX:
		a.extreme = accum.Max(a.extreme, v)
	}
}

func (a *accumulator) value(op parser.ItemType) float64 {
	switch op {
	case parser.SUM:
		return a.sum.Value()
	case parser.AVG:
		return a.mean.Value()
	case parser.COUNT:
		return a.n
	case parser.GROUP:
		return 1
	}
	return a.extreme
}
