package exec

import (
	"cmp"
	"context"
	"math"
	"strconv"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"
)

// buildHeld builds the node of an aggregation that is not a fold.
func (ev *evaluation) buildHeld(e *parser.AggregateExpr, from node, by grouping, g grid) (node, error) {
	if e.Op == parser.COUNT_VALUES {
		return ev.countValues(e, from, by, g)
	}
	param, err := ev.build(e.Param, g)
	if err != nil {
		return nil, err
	}
	is := from.traits().unsorted()
	if e.Op == parser.QUANTILE {
		is = traits{alike: by.keepsNames()}
	}
	return ev.list(is, func(ctx context.Context) ([]series, error) {
		params, err := scalarValues(ctx, param, g)
		if err != nil {
			return nil, err
		}
		if e.Op != parser.QUANTILE {
			return ev.selectK(ctx, from, by, params, e.Op == parser.TOPK)
		}
		out, err := ev.quantiles(ctx, from, by, params)
		ev.noteQuantiles(params, e.Param)
		return out, err
	}), nil
}

// noteQuantiles adds the warnings of Prometheus' engine about parameters out of range. As there, a
// NaN hides finite parameters that are out of range, but not infinite ones: math.Min and math.Max
// differ from the built-in functions in this.
func (ev *evaluation) noteQuantiles(params []float64, arg parser.Expr) {
	low, high, nan := math.MaxFloat64, -math.MaxFloat64, false
	for _, q := range params {
		low, high, nan = math.Min(low, q), math.Max(high, q), nan || math.IsNaN(q)
	}
	pos := arg.PositionRange()
	if nan {
		ev.notes.Add(annotations.NewInvalidQuantileWarning(math.NaN(), pos))
	}
	if high > 1 {
		ev.notes.Add(annotations.NewInvalidQuantileWarning(high, pos))
	}
	if low < 0 {
		ev.notes.Add(annotations.NewInvalidQuantileWarning(low, pos))
	}
}

// quantiles computes the quantile of each group at each step.
func (ev *evaluation) quantiles(ctx context.Context, from node, by grouping, params []float64) ([]series, error) {
	groups, members := ev.newGroups(by), [][]series(nil)
	err := each(ctx, from, func(s *series) error {
		k, isNew := groups.of(s)
		if isNew {
			members = append(members, nil)
			if err := ev.charge(groups.newBytes()); err != nil {
				return err
			}
		}
		values := series{from: s.from, vals: s.vals}
		if err := ev.retain(&values); err != nil {
			return err
		}
		members[k] = append(members[k], values.clone())
		return nil
	})
	if err != nil {
		return nil, err
	}
	ev.order += groups.order
	var vals []float64
	for k := range groups.list {
		out, active := &groups.list[k], newSweep(members[k])
		from, to := spanOf(members[k])
		if err := ev.holdGrowth(0, out.cover(from, to, len(params))); err != nil {
			return nil, err
		}
		for step := from; step < to; step++ {
			vals = vals[:0]
			if active.at(step, func(_ *series, v float64) { vals = append(vals, v) }); len(vals) > 0 {
				out.vals[step-from] = quantile(params[step], vals)
			}
		}
	}
	return groups.finish(), nil
}

// countValues makes a series of each value in a group, with the value as a label.
func (ev *evaluation) countValues(e *parser.AggregateExpr, from node, by grouping, g grid) (node, error) {
	label := e.Param.(*parser.StringLiteral).Val
	if !model.UTF8Validation.IsValidLabelName(label) {
		return nil, unsupported("invalid label name in count_values")
	}
	if !by.without {
		by = newGrouping(&parser.AggregateExpr{Grouping: append([]string{label}, by.names...)})
	}
	return ev.list(traits{alike: by.keepsNames()}, func(ctx context.Context) ([]series, error) {
		groups, at := ev.newGroups(by), map[uint64]int{}
		b := labels.NewBuilder(labels.EmptyLabels())
		err := each(ctx, from, func(s *series) error {
			clear(at) // the output series of each value of s
			for i, v := range s.vals {
				if isAbsent(v) {
					continue
				}
				id, step := math.Float64bits(v), s.from+i
				k, seen := at[id]
				if !seen {
					b.Reset(s.labels())
					b.Set(label, strconv.FormatFloat(v, 'f', -1, 64))
					var isNew bool
					if k, isNew = groups.of(&series{lbls: b.Labels(), set: true}); isNew {
						if err := cmp.Or(ev.charge(groups.newBytes()), ev.hold(g.n)); err != nil { // as in CheckCountValues
							return err
						}
					}
					at[id] = k
				}
				out := &groups.list[k]
				if err := ev.charge(valueBytes * out.cover(step, step+1, g.n)); err != nil {
					return err
				}
				_ = addToCount(out.vals[step-out.from:], nil, 0, s.vals[i:i+1]) // never fails
			}
			return nil
		})
		return groups.finish(), err
	}), nil
}
