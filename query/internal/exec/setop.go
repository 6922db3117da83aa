package exec

import (
	"cmp"
	"context"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"
)

// presence records the steps at which any series of each signature has a value. The set operators
// hold nothing else.
type presence struct {
	ev        *evaluation
	signature *projection
	steps     *labelSteps
}

func (ev *evaluation) newPresence(signature grouping) *presence {
	return &presence{ev: ev, signature: ev.newProjection(signature), steps: ev.newLabelSteps()}
}

func (p *presence) add(s *series) error {
	signature, before := p.signature.of(s), 0
	if steps := p.steps.get(signature); steps != nil {
		before = stepSetBytes(64 * len(steps.words))
	}
	p.steps.add(signature, s.from, s.vals, s.vals)
	return p.ev.charge(stepSetBytes(64*len(p.steps.get(signature).words)) - before)
}

// filter returns a function that keeps the values of a series where its signature is present, or
// where it is not.
func (p *presence) filter(present bool) func(*series) error {
	return func(s *series) error {
		steps := p.steps.get(p.signature.of(s))
		if steps == nil {
			if present {
				s.vals = nil
			}
			return nil
		}
		for i := range s.vals {
			if steps.has(s.from+i) != present {
				s.vals[i] = absent
			}
		}
		return nil
	}
}

// setOperation is and, or and unless.
func (ev *evaluation) setOperation(e *parser.BinaryExpr, left, right node) node {
	signature := newSignature(e.VectorMatching)
	if e.Op == parser.LOR {
		return ev.or(signature, left, right)
	}

	p := ev.newPresence(signature)
	narrowing := ev.planNarrowing(e)
	var notes annotations.Annotations
	finish := func() {
		ev.note(notes)
		p.steps.release()
	}
	return &mapped{from: left, fn: p.filter(e.Op == parser.LAND), finish: finish,
		prepare: func(ctx context.Context) (err error) {
			if err := narrowing.narrowHeld(ctx); err != nil {
				return err
			}
			notes, err = ev.collectNotes(func() error { return each(ctx, right, p.add) })
			if err != nil {
				return firstFailure(ctx, err, left)
			}
			return narrowing.narrowStreamed(ctx, p.steps.numbers.has)
		}}
}

// union is a chain of the operator or with one signature. It returns the series of one operand after another, so each
// series is filtered once, however long the chain is.
type union struct {
	operands []*mapped
	earlier  *presence // of the operands before the current one
}

// or returns the node of the operator or. It extends left if that is a chain with the same signature.
func (ev *evaluation) or(signature grouping, left, right node) node {
	u, isChain := left.(*union)
	if isChain && u.earlier.signature.by.equal(signature) {
		u.recordLast()
	} else {
		u = &union{earlier: ev.newPresence(signature)}
		u.operands = []*mapped{{from: left, fn: u.earlier.add}}
	}

	u.operands = append(u.operands, &mapped{from: right, fn: u.earlier.filter(false), finish: u.earlier.steps.release})
	return u
}

// recordLast makes the last operand hide the series of further ones.
func (u *union) recordLast() {
	last := u.operands[len(u.operands)-1]
	filter := last.fn

	// The series of one operand must not hide each other, so they are recorded separately until it ends.
	own := u.earlier.ev.newPresence(u.earlier.signature.by)
	last.fn = func(s *series) error { return cmp.Or(own.add(s), filter(s)) }
	last.finish = func() {
		u.earlier.steps.addAll(own.steps)
		own.steps.release()
	}
}

func (*union) traits() traits { return traits{alike: true, repeats: true} }

func (u *union) next(ctx context.Context) ([]series, error) {
	for ; len(u.operands) > 0; u.operands = u.operands[1:] {
		if batch, err := u.operands[0].next(ctx); err != nil || len(batch) > 0 {
			return batch, err
		}
	}
	return nil, nil
}
