package exec

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/schema"
)

// matched is an operator between two vectors. The work on labels is done once for each pair of
// series that may meet, the work on values step by step. Whatever Prometheus takes for an error
// (two series of one match group at one step, on a side that may have one) is left to its engine.
func (ev *evaluation) matched(e *parser.BinaryExpr, left, right node, op operator, g grid) (node, error) {
	m := e.VectorMatching
	if m.FillValues.LHS != nil || m.FillValues.RHS != nil {
		return nil, unsupported("fill modifiers")
	}
	mayAlike := filters(e) && (left.alike() || right.alike()) || slices.ContainsFunc(m.Include, schema.IsMetadataLabel) ||
		slices.ContainsFunc(m.MatchingLabels, schema.IsMetadataLabel)
	return &list{mayAlike: mayAlike, make: func(ctx context.Context) ([]series, error) {
		l, err := ev.gather(ctx, left)
		if err != nil {
			return nil, err
		}
		r, err := ev.gather(ctx, right)
		if err != nil || len(l) == 0 || len(r) == 0 {
			return nil, err
		}
		j := &joiner{ev: ev, e: e, op: op, sig: newSignature(m), swap: m.Card == parser.CardOneToMany, steps: g.n}
		if j.swap {
			l, r = r, l
		}
		return j.join(l, r)
	}}, nil
}

// signature gives what must be equal in two series for them to match.
type signature struct {
	names []string
	on    bool
	buf   []byte
}

func newSignature(m *parser.VectorMatching) *signature {
	s := &signature{names: slices.Clone(m.MatchingLabels), on: m.On}
	if !m.On {
		s.names = append(s.names, reserved...)
	}
	slices.Sort(s.names)
	return s
}

func (s *signature) of(ls labels.Labels) []byte {
	if s.on {
		s.buf = ls.BytesWithLabels(s.buf, s.names...)
	} else {
		s.buf = ls.BytesWithoutLabels(s.buf, s.names...)
	}
	return s.buf
}

// joiner matches the series of the side that may have many of a group with the one of the other.
type joiner struct {
	ev    *evaluation
	e     *parser.BinaryExpr
	op    operator
	sig   *signature
	swap  bool // the many are those on the right
	steps int

	scratch histogram.FloatHistogram
}

// matchGroup is what has one signature.
type matchGroup struct {
	ones []int
	// met, for groups with several series on the side of the many: at which steps a series of
	// these labels has met one.
	met map[string][]bool
}

func (j *joiner) join(many, ones []series) ([]series, error) {
	groups := make(map[string]*matchGroup, len(ones))
	for i := range ones {
		sig := j.sig.of(ones[i].labels())
		x := groups[string(sig)]
		if x == nil {
			x = &matchGroup{}
			groups[string(sig)] = x
		}
		x.ones = append(x.ones, i)
	}
	for _, x := range groups {
		if !disjoint(ones, x.ones) {
			return nil, unsupported("duplicate series in a match group")
		}
	}
	of, members := make([]*matchGroup, len(many)), map[*matchGroup]int{}
	for i := range many {
		of[i] = groups[string(j.sig.of(many[i].labels()))]
		members[of[i]]++
	}
	var out []series
	b := labels.NewBuilder(labels.EmptyLabels())
	for i, x := range of {
		if x == nil {
			continue
		}
		for _, k := range x.ones {
			s := series{lbls: j.labels(b, many[i].labels(), ones[k].labels()), set: true}
			if members[x] > 1 && !j.meet(x, &s, &many[i], &ones[k]) {
				return nil, unsupported("multiple matches for a series")
			}
			left, right := &many[i], &ones[k]
			if j.swap {
				left, right = right, left
			}
			if left.hists == nil && right.hists == nil {
				s.vals = j.values(left.vals, right.vals)
			} else if err := j.histogramValues(&s, left, right); err != nil {
				return nil, err
			}
			out = append(out, s)
			if err := j.ev.hold(s.size()); err != nil {
				return nil, err
			}
		}
	}
	return join(withValues(out))
}

// disjoint reports whether no two of the series have a value at the same step.
func disjoint(all []series, some []int) bool {
	if len(some) < 2 {
		return true
	}
	taken := make([]bool, len(all[some[0]].vals))
	for _, i := range some {
		for k, v := range all[i].vals {
			if isAbsent(v) {
				continue
			}
			if taken[k] {
				return false
			}
			taken[k] = true
		}
	}
	return true
}

// meet notes at which steps two series meet. It is false if another pair of the group has done so
// that gives the same labels, or, where one may match one, any other pair.
func (j *joiner) meet(x *matchGroup, s *series, many, one *series) bool {
	key := ""
	if j.e.VectorMatching.Card != parser.CardOneToOne {
		key = string(s.lbls.Bytes(nil))
	}
	if x.met == nil {
		x.met = map[string][]bool{}
	}
	if x.met[key] == nil {
		x.met[key] = make([]bool, j.steps)
	}
	met := x.met[key]
	for i, v := range many.vals {
		if isAbsent(v) || isAbsent(one.vals[i]) {
			continue
		}
		if met[i] {
			return false
		}
		met[i] = true
	}
	return true
}

// values applies the operator where both have a value.
func (j *joiner) values(left, right []float64) []float64 {
	out := make([]float64, len(left))
	for i, l := range left {
		r := right[i]
		if isAbsent(l) || isAbsent(r) {
			out[i] = absent
			continue
		}
		v, keep := j.op(l, r)
		switch {
		case j.e.ReturnBool:
			v = truth(keep)
		case !keep:
			v = absent
		}
		out[i] = v
	}
	return out
}

// labels returns those of a result.
func (j *joiner) labels(b *labels.Builder, many, one labels.Labels) labels.Labels {
	m := j.e.VectorMatching
	b.Reset(many)
	if !filters(j.e) {
		b.Del(reserved...)
	}
	if m.Card == parser.CardOneToOne {
		if m.On {
			b.Keep(m.MatchingLabels...)
		} else {
			b.Del(m.MatchingLabels...)
		}
	}
	for _, name := range m.Include {
		if v := one.Get(name); v != "" {
			b.Set(name, v)
		} else {
			b.Del(name)
		}
	}
	return b.Labels()
}

// setOperation is and, or and unless.
func (ev *evaluation) setOperation(e *parser.BinaryExpr, left, right node, g grid) node {
	return &list{mayAlike: e.Op == parser.LOR || left.alike(), make: func(ctx context.Context) ([]series, error) {
		l, err := ev.gather(ctx, left)
		if err != nil {
			return nil, err
		}
		r, err := ev.gather(ctx, right)
		if err != nil {
			return nil, err
		}
		sig := newSignature(e.VectorMatching)
		if e.Op == parser.LOR {
			without(r, present(l, sig, g.n), sig, true)
			return join(withValues(append(l, r...)))
		}
		without(l, present(r, sig, g.n), sig, e.Op == parser.LUNLESS)
		return l, nil
	}}
}

// present tells at which steps there is a series of each signature.
func present(all []series, sig *signature, steps int) map[string][]bool {
	out := make(map[string][]bool, len(all))
	for i := range all {
		key := sig.of(all[i].labels())
		at := out[string(key)]
		if at == nil {
			at = make([]bool, steps)
			out[string(key)] = at
		}
		for k, v := range all[i].vals {
			if !isAbsent(v) {
				at[k] = true
			}
		}
	}
	return out
}

// without takes values out where a series of the same signature is present, or is not.
func without(all []series, present map[string][]bool, sig *signature, where bool) {
	for i := range all {
		at := present[string(sig.of(all[i].labels()))]
		for k := range all[i].vals {
			if (at != nil && at[k]) == where {
				all[i].vals[k] = absent
			}
		}
	}
}
