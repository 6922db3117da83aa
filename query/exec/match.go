package exec

import (
	"cmp"
	"context"
	"slices"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/schema"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// join is an arithmetic or comparison operator between two vectors. It holds the "one" side of the
// matching and streams the "many" side, which is the left one in one-to-one matching. Labels are
// processed once per pair of series. If the matching fails, the query falls back, so that the
// Prometheus engine reports the error.
type join struct {
	ev        *evaluation
	e         *parser.BinaryExpr
	g         grid
	op        operator
	many, one node
	swap      bool // the many side is on the right
	narrowing narrowing

	signature grouping
	kept      grouping // the labels that the result has from the many side
	included  grouping // and from the one side

	groups map[string]*matchGroup // by signature; nil until the one side has been read
	held   int64                  // samples in groups
	gaps   int64                  // see evaluation.gaps
	bytes  int64                  // charged for groups and seen
	notes  annotations.Annotations
	seen   labelSteps // of the results, unless one-to-one matching already makes them unique

	rest, out []series     // rest is what remains of the last batch of the many side
	points    int          // in out
	batch     budget.Meter // for out
	base, buf []byte
	scratch   floatHistogram
}

// matchGroup is the series of the one side that have the same signature.
type matchGroup struct {
	ones    []series // with only the included labels
	present stepSet  // where they have values; maintained only if there are several
	matched stepSet  // where one has matched, in one-to-one matching
}

func (ev *evaluation) newJoin(e *parser.BinaryExpr, left, right node, op operator, g grid) (node, error) {
	m := e.VectorMatching
	if m.FillValues.LHS != nil || m.FillValues.RHS != nil {
		return nil, unsupported("fill modifiers")
	}
	j := &join{ev: ev, e: e, g: g, op: op, many: left, one: right, swap: m.Card == parser.CardOneToMany,
		signature: newSignature(m), kept: resultLabels(e), included: groupingOf(m.Include, false)}
	if j.swap {
		j.many, j.one = right, left
	}
	j.narrowing, j.batch.Read = ev.planNarrowing(e), ev.read
	return j, nil
}

// resultLabels selects the labels that the result of a join has from its many side.
func resultLabels(e *parser.BinaryExpr) grouping {
	m := e.VectorMatching
	by := groupingOf(m.Include, true)
	if m.Card == parser.CardOneToOne {
		by = groupingOf(m.MatchingLabels, !m.On)
	}
	if filters(e) {
		return by
	}
	return by.intersect(grouping{names: reserved, without: true})
}

func (j *join) traits() traits {
	return traits{repeats: true, alike: j.included.keepsNames() || filters(j.e) && j.many.traits().alike}
}

func (j *join) next(ctx context.Context) (_ []series, err error) {
	if j.groups == nil {
		if err := j.readOneSide(ctx); err != nil {
			return nil, err
		}
	}
	for {
		if j.batch.ReleaseTo(0); len(j.rest) == 0 {
			if j.rest, err = j.many.next(ctx); err != nil {
				return nil, err
			}
		}
		if len(j.rest) == 0 {
			j.ev.note(j.notes)
			j.ev.held, j.ev.gaps = j.ev.held-j.held, j.ev.gaps-j.gaps
			j.ev.release(j.bytes)
			j.groups, j.seen, j.out, j.notes, j.held, j.gaps, j.bytes = map[string]*matchGroup{}, nil, nil, nil, 0, 0, 0
			return nil, nil
		}
		// A series has a result for each series of its group, so a batch can grow many times over.
		for j.out, j.points = j.out[:0], 0; len(j.rest) > 0 && j.points < 2*batchPoints; j.rest = j.rest[1:] {
			if err := j.match(&j.rest[0]); err != nil {
				return nil, err
			}
		}
		if out, err := withValues(j.out), done(ctx); err != nil || len(out) > 0 {
			return out, err
		}
	}
}

func (j *join) readOneSide(ctx context.Context) (err error) {
	j.groups = map[string]*matchGroup{}
	held, gaps, bytes := j.ev.held, j.ev.gaps, j.ev.memory.Bytes()
	j.narrowing.narrowHeld()
	read := func() error { return each(ctx, j.one, j.addOne) }
	if j.swap {
		err = read()
	} else {
		j.notes, err = j.ev.collectNotes(read)
	}
	for _, g := range j.groups {
		if err == nil && len(g.ones) > 1 { // series that take turns, such as those of topk, need only one pass
			g.ones, err = j.ev.merge(g.ones, j.g)
		}
	}
	j.held, j.gaps, j.bytes = j.ev.held-held, j.ev.gaps-gaps, j.ev.memory.Bytes()-bytes
	j.narrowing.narrowStreamed(func(signature []byte) bool { return j.groups[string(signature)] != nil })
	return err
}

func (j *join) addOne(s *series) error {
	j.buf = j.signature.key(j.buf[:0], s)
	g := j.groups[string(j.buf)]
	if g == nil {
		g = &matchGroup{}
		j.groups[string(j.buf)] = g
	} else {
		if len(g.ones) == 1 {
			g.present.addSeries(&g.ones[0])
		}
		if g.present.addSeries(s) {
			return unsupported("duplicate series in a match group")
		}
	}
	if err := j.ev.retain(s); err != nil {
		return err
	}
	c := s.clone()
	j.buf = j.included.key(j.buf[:0], s)
	g.ones = append(g.ones, series{key: slices.Clone(j.buf), from: c.from, vals: c.vals, hists: c.hists})
	return nil
}

// match appends the results for a series of the many side to j.out.
func (j *join) match(s *series) error {
	j.buf = j.signature.key(j.buf[:0], s)
	g := j.groups[string(j.buf)]
	if g == nil {
		return nil
	}
	j.base = j.kept.key(j.base[:0], s)
	for k := range g.ones {
		many, one := *s, g.ones[k]
		many.clip(one.from, one.to())
		if one.clip(many.from, many.to()); len(many.vals) == 0 {
			continue
		}
		key := mergeKeys(make([]byte, 0, len(j.base)+len(one.key)), j.base, one.key)
		if j.matchesTwice(g, key, &many, &one) {
			return unsupported("multiple matches for a series")
		}
		out := series{key: key, from: many.from, vals: many.vals}
		if len(g.ones) > 1 || many.hists != nil || one.hists != nil { // s is still needed
			out.vals = make([]float64, len(many.vals))
		}
		left, right := &many, &one
		if j.swap {
			left, right = right, left
		}
		if left.hists == nil && right.hists == nil {
			j.values(out.vals, left.vals, right.vals)
		} else if err := j.histogramValues(&out, left, right); err != nil {
			return err
		}
		j.out, j.points = append(j.out, out), j.points+len(out.vals)
		matched := stepSetBytes(len(out.vals))
		j.bytes += int64(matched)
		if err := cmp.Or(j.ev.charge(matched), j.batch.Add(out.bytes())); err != nil {
			return err
		}
	}
	return nil
}

// matchesTwice records the steps at which two series match, and reports whether Prometheus would fail
// at one of them. That does not depend on the outcome of a comparison.
func (j *join) matchesTwice(g *matchGroup, result []byte, many, one *series) bool {
	if m := j.e.VectorMatching; m.Card == parser.CardOneToOne {
		if g.matched.add(many.from, many.vals, one.vals) {
			return true
		}
		if !slices.ContainsFunc(m.MatchingLabels, schema.IsMetadataLabel) {
			return false
		}
	}
	return j.seen.add(result, many.from, many.vals, one.vals)
}

// values applies the operator where both operands have a value. out may be one of them.
func (j *join) values(out, left, right []float64) {
	out, right = out[:len(left)], right[:len(left)]
	op, returnBool := j.e.Op, j.e.ReturnBool
	for i, l := range left {
		switch r := right[i]; {
		case isAbsent(l) || isAbsent(r):
			out[i] = absent
		case op == parser.MUL: // the most frequent operators avoid the call
			out[i] = l * r
		case op == parser.DIV:
			out[i] = l / r
		default:
			v, keep := j.op(l, r)
			if returnBool {
				v = truth(keep)
			} else if !keep {
				v = absent
			}
			out[i] = v
		}
	}
}
