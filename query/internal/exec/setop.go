package exec

import (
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
	p := &presence{ev: ev, signature: ev.newProjection(newSignature(e.VectorMatching)), steps: ev.newLabelSteps()}
	if e.Op == parser.LOR {
		return &concatenation{&mapped{from: left, fn: p.add}, &mapped{from: right, fn: p.filter(false), finish: p.steps.release}}
	}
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

// concatenation returns the series of several nodes, one node after another.
type concatenation []node

func (*concatenation) traits() traits { return traits{alike: true, repeats: true} }

func (c *concatenation) next(ctx context.Context) ([]series, error) {
	for ; len(*c) > 0; *c = (*c)[1:] {
		if batch, err := (*c)[0].next(ctx); err != nil || len(batch) > 0 {
			return batch, err
		}
	}
	return nil, nil
}
