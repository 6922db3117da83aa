package exec

import (
	"context"
	"math"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
)

func (ev *evaluation) buildBinary(e *parser.BinaryExpr, g grid, use usage) (node, error) {
	use = usage{hints: use.hints || e.Op == parser.ADD || e.Op == parser.SUB}
	left, err := ev.buildFor(e.LHS, g, use)
	if err != nil {
		return nil, err
	}
	right, err := ev.buildFor(e.RHS, g, use)
	if err != nil {
		return nil, err
	}
	if e.Op.IsSetOperator() {
		return ev.setOperation(e, left, right), nil
	}
	op := operators[e.Op]
	if trims(e.Op) && ast.TypeOf(e.LHS) == parser.ValueTypeVector {
		left = &mapped{from: left, fn: func(s *series) error {
			if s.hists == nil {
				return &fallbackError{expr: e, reason: "the operator " + e.Op.String() + " on floats"}
			}
			return nil
		}}
	} else if op == nil {
		return nil, unsupported("the operator " + e.Op.String())
	}
	scalarLeft, scalarRight := ast.TypeOf(e.LHS) == parser.ValueTypeScalar, ast.TypeOf(e.RHS) == parser.ValueTypeScalar
	switch {
	case scalarLeft && scalarRight:
		return ev.scalars(left, right, op, e.Op.IsComparisonOperator(), g), nil
	case scalarRight:
		return ev.withScalar(e, left, right, op, false, g), nil
	case scalarLeft:
		return ev.withScalar(e, right, left, op, true, g), nil
	}
	return ev.newJoin(e, left, right, op, g)
}

func trims(op parser.ItemType) bool { return op == parser.TRIM_UPPER || op == parser.TRIM_LOWER }

// filters reports whether an operator only removes samples or buckets, and so keeps the metric name.
func filters(e *parser.BinaryExpr) bool {
	return e.Op.IsComparisonOperator() && !e.ReturnBool || trims(e.Op)
}

// operator works on two values. keep is false where a comparison does not hold; v is then of
// no meaning.
type operator func(l, r float64) (v float64, keep bool)

func arithmetic(fn func(l, r float64) float64) operator {
	return func(l, r float64) (float64, bool) { return fn(l, r), true }
}

func comparison(holds func(l, r float64) bool) operator {
	return func(l, r float64) (float64, bool) { return l, holds(l, r) }
}

var operators = map[parser.ItemType]operator{
	parser.ADD:   arithmetic(func(l, r float64) float64 { return l + r }),
	parser.SUB:   arithmetic(func(l, r float64) float64 { return l - r }),
	parser.MUL:   arithmetic(func(l, r float64) float64 { return l * r }),
	parser.DIV:   arithmetic(func(l, r float64) float64 { return l / r }),
	parser.POW:   arithmetic(math.Pow),
	parser.MOD:   arithmetic(math.Mod),
	parser.ATAN2: arithmetic(math.Atan2),
	parser.EQLC:  comparison(func(l, r float64) bool { return l == r }),
	parser.NEQ:   comparison(func(l, r float64) bool { return l != r }),
	parser.GTR:   comparison(func(l, r float64) bool { return l > r }),
	parser.LSS:   comparison(func(l, r float64) bool { return l < r }),
	parser.GTE:   comparison(func(l, r float64) bool { return l >= r }),
	parser.LTE:   comparison(func(l, r float64) bool { return l <= r }),
}

// outcomes says for which relations of two values a comparison holds. It saves a call of the operator per value.
type outcomes struct{ less, equal, greater, unordered bool }

// outcomesOf returns the outcomes of a comparison, whose operands are exchanged if swap is set.
func outcomesOf(op operator, swap bool) (o outcomes) {
	_, o.less = op(0, 1)
	_, o.equal = op(0, 0)
	_, o.greater = op(1, 0)
	_, o.unordered = op(math.NaN(), 0)
	if swap {
		o.less, o.greater = o.greater, o.less
	}
	return o
}

// filter removes the values for which the comparison with the same element of others does not hold.
func (o outcomes) filter(vals, others []float64) {
	others = others[:len(vals)]
	for i, v := range vals {
		holds := o.unordered
		switch other := others[i]; {
		case v > other:
			holds = o.greater
		case v < other:
			holds = o.less
		case v == other:
			holds = o.equal
		}
		if !holds {
			vals[i] = absent
		}
	}
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// scalars is an operator between two scalars; comparisons of these have the modifier bool.
func (ev *evaluation) scalars(left, right node, op operator, compares bool, g grid) node {
	return ev.list(traits{}, func(ctx context.Context) ([]series, error) {
		l, err := scalarValues(ctx, left, g)
		if err != nil {
			return nil, err
		}
		r, err := scalarValues(ctx, right, g)
		if err != nil {
			return nil, err
		}
		for i := range l {
			v, keep := op(l[i], r[i])
			if l[i] = v; compares {
				l[i] = truth(keep)
			}
		}
		return []series{{set: true, vals: l}}, nil
	})
}

// withScalar is an operator between a vector and a scalar, which stands on the left if swap.
func (ev *evaluation) withScalar(e *parser.BinaryExpr, vector, scalar node, op operator, swap bool, g grid) node {
	var with []float64
	compares := e.Op.IsComparisonOperator()
	var kept outcomes
	if compares {
		kept = outcomesOf(op, swap)
	}

	if operand := e.LHS; !scales(e.Op, swap) {
		if swap {
			operand = e.RHS
		}
		vector = floatsOnly(vector, operand)
	}
	n := &mapped{from: vector, prepare: func(ctx context.Context) (err error) {
		with, err = scalarValues(ctx, scalar, g)
		if swap {
			return err
		}
		return firstFailure(ctx, err, vector)
	}}
	n.fn = func(s *series) error {
		if s.hists != nil {
			for i, h := range s.eachHistogram {
				scale(h, e.Op, with[i])
			}
			return nil
		}
		if compares && !e.ReturnBool {
			kept.filter(s.vals, with[s.from:])
			return nil
		}

		for i, v := range s.vals {
			if isAbsent(v) {
				continue
			}
			l, r := v, with[s.from+i]
			if swap {
				l, r = r, l
			}
			res, keep := op(l, r)
			if e.ReturnBool {
				res = truth(keep)
			}
			s.vals[i] = res
		}
		return nil
	}
	if filters(e) {
		return n
	}
	return ev.nameless(n)
}
