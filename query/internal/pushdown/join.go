package pushdown

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query/internal/admit"
	"github.com/strandline-db/strandline/query/internal/allowance"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/execute"
	"github.com/strandline-db/strandline/query/internal/notes"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/query/internal/plan"
	"github.com/strandline-db/strandline/shard/model"
)

// The estimated size of a raw series on the network, in bytes.
const (
	rawBytesPerSeries = 256
	rawBytesPerStep   = 8
)

// Operands of up to minOperandLimit bytes are always small enough. maxOperandLimit leaves space for the
// rest of the request.
const (
	minOperandLimit = 64 << 10
	maxOperandLimit = model.MaxExtendedFragmentRequest - model.MaxFragmentRequest
)

// gatherJoin is like gather for an aggregation over joins. It fails if sending the operands to each node
// is unlikely to cost less than reading the large side.
func (p *push) gatherJoin(ctx context.Context, x *part) (*partial.Answer, error) {
	req := x.req
	sizes, err := p.measure(ctx, req)
	if err != nil {
		return nil, err
	}
	if 2*sizes.large < 3*sizes.small {
		return nil, fmt.Errorf("the join has no small side: it matches %d series with %d", sizes.large, sizes.small)
	}
	raw := sizes.large * int64(rawBytesPerSeries+rawBytesPerStep*req.Steps())
	available := int(min(max(raw/int64(max(sizes.nodes, 1)), minOperandLimit), maxOperandLimit))
	var summaries []*partial.Answer // costs and annotations
	for i := range x.Joins {
		operand, err := p.evaluateOperand(ctx, x, &x.Joins[i], available)
		if err != nil {
			return nil, err
		}
		available -= operand.bytes
		req.Operands = append(req.Operands, operand.series)
		summaries = append(summaries, &operand.summary)
	}
	merged, err := p.gather(ctx, req)
	if err != nil {
		return nil, err
	}
	total := partial.Merge(&req, append(summaries, &partial.Answer{Cost: merged.Cost, Notes: merged.Notes}))
	if total.Unfit != "" {
		return nil, unfitError(total.Unfit)
	}
	merged.Cost = total.Cost
	merged.Notes = total.Notes
	return merged, nil
}

// joinSizes are the numbers of series on the two sides of a fragment's joins, and the number of nodes that have them.
type joinSizes struct {
	large, small int64
	nodes        int
}

// measure returns the sizes for a fragment. They only decide how it is evaluated, so a repeated one reuses them.
func (p *push) measure(ctx context.Context, req partial.Request) (joinSizes, error) {
	known, release := p.historyOf(&req)
	defer release()
	if known.sizes.nodes > 0 {
		return known.sizes, nil
	}
	req.Measure = true
	merged, err := p.gather(ctx, req)
	if err != nil {
		return joinSizes{}, err
	}
	known.sizes = joinSizes{merged.Cost.Series, merged.Cost.OperandSeries, merged.Nodes}
	return known.sizes, nil
}

// operand is the result of the small side of a join.
type operand struct {
	series  []*partial.Series
	bytes   int            // of series, when they are encoded
	summary partial.Answer // only the cost and the annotations
}

// evaluateOperand evaluates the small side of a join as a query of its own. It fails as soon as the result exceeds maxBytes.
func (p *push) evaluateOperand(ctx context.Context, x *part, j *plan.Join, maxBytes int) (*operand, error) {
	stmt, err := p.Parser.Parse(ctx, p.query.Plan.Stmt.Request(j.Text))
	if err != nil {
		return nil, err
	}
	var tracing execute.Tracing
	if p.query.Tracer != nil {
		tracing = execute.StartTracing(j.Text, p.Clock)
	}
	var read allowance.LastCount
	planned := plan.New(ctx, stmt, p.query.Plan.Settings.ForOperand(), p.Parser)
	q := &execute.Query{Plan: planned, Local: planned.Local, Source: p.query.Source, Tracer: tracing.Tracer}
	q.Source.Allowance.Meter = &read
	q.Source.Recorder = &downsampled.Recorder{}
	pushed, err := p.Push(ctx, q, p.cache)
	if err != nil {
		return nil, err
	}

	out, builder := &operand{}, labels.NewBuilder(labels.EmptyLabels())
	columnar, err := exec.EachSpan(downsampled.WithRecorder(ctx, q.Source.Recorder), p.Executor.Columnar(q), func(span *exec.Span) error {
		if span.Histograms != nil {
			return errors.New("the small side of the join contains native histograms")
		}
		series := reduce(j, builder, span)
		out.series = append(out.series, series)
		out.bytes += series.Size()
		if out.bytes > maxBytes {
			return fmt.Errorf("the small side of the join is larger than %d bytes", maxBytes)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	var res execute.Result
	res.SetColumnar(q, columnar)
	pushed.AddTo(&res)

	x.operandOrder += res.Order
	x.operandTied = x.operandTied || res.Tied
	cost := res.Cost()
	cost.Metered = read.Load()
	if trace := tracing.Finish(admit.Cost{Series: cost.Series, Samples: cost.SamplesRead}, len(out.series)); trace != nil {
		trace.Name = fmt.Sprintf("send the small side of the join (%d bytes)", out.bytes)
		x.operandTraces = append(x.operandTraces, trace)
	}
	out.summary.Cost = cost
	out.summary.Notes, err = notes.Encode(q.Source.Recorder.Summary().Report(res.Warnings), j.Text)
	return out, err
}

// reduce returns a series of the operand without the labels and values that the join does not use.
func reduce(j *plan.Join, b *labels.Builder, span *exec.Span) *partial.Series {
	out := &partial.Series{Labels: span.Labels}
	if m := j.VectorMatching; m.On {
		b.Reset(span.Labels)
		out.Labels = b.Keep(slices.Concat(m.MatchingLabels, m.Include)...).Labels()
	}
	for i, v := range span.Values {
		if exec.Absent(v) {
			continue
		}
		if j.Op.IsSetOperator() {
			v = 1
		}
		out.Add(span.From+i, v)
	}
	return out
}
