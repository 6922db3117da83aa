package mover

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/strandline-db/strandline/cluster/placement"
)

// tracedSteps is the maximum number of traced steps per phase, because a blocked phase repeats the same calls for
// hours.
const tracedSteps = 10

// moveTrace is the trace of a move: one span, with a child span per phase. A coordinator that takes over a move
// starts a new trace.
type moveTrace struct {
	tracer      trace.Tracer
	move, phase trace.Span // nil if there is no trace
	plan        string
	index       int // of the move in the plan
	in          placement.Phase
	steps       int // of the phase
}

// step returns the context for the next step of a move.
func (t *moveTrace) step(ctx context.Context, m *placement.Map, index int) context.Context {
	x := &m.Moves[index]
	if t.move == nil {
		t.plan, t.index, t.in = m.Plan.ID, index, ""
		_, t.move = t.tracer.Start(ctx, "move", trace.WithAttributes(attribute.String("strandline.plan", m.Plan.ID),
			attribute.Int("strandline.shard", x.Shard), attribute.String("strandline.from", x.From), attribute.String("strandline.to", x.To)))
	}
	if t.in != x.Phase {
		if t.phase != nil {
			t.phase.End()
		}
		t.in, t.steps = x.Phase, 0
		_, t.phase = t.tracer.Start(trace.ContextWithSpan(ctx, t.move), string(x.Phase))
	}
	if x.Error != "" {
		t.phase.SetAttributes(attribute.String("strandline.waited", x.Error))
	}
	if t.steps++; t.steps > tracedSteps {
		return ctx
	}
	return trace.ContextWithSpan(ctx, t.phase)
}

// follow ends the trace if its move has ended according to the map.
func (t *moveTrace) follow(m *placement.Map) {
	switch {
	case t.move == nil:
	case m.Plan == nil || m.Plan.ID != t.plan || t.index >= len(m.Moves):
		t.end("the plan no longer exists")
	case m.Moves[t.index].Phase == placement.PhaseUndone:
		t.end("the move was rolled back")
	case m.Moves[t.index].Ended():
		t.end("")
	}
}

// end ends the trace, if there is one. unfinished is the reason if the move has not completed.
func (t *moveTrace) end(unfinished string) {
	if t.move == nil {
		return
	}
	if unfinished != "" {
		t.move.SetStatus(codes.Error, unfinished)
	}
	t.phase.End()
	t.move.End()
	t.move, t.phase = nil, nil
}
