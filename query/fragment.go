package query

import (
	"context"

	"github.com/strandline-db/strandline/query/internal/admit"
	"github.com/strandline-db/strandline/query/internal/fragment"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/query/internal/pushdown"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

var _ model.FragmentFunc = (*Engine)(nil).Fragment

// Fragment implements model.FragmentFunc. It computes a partial aggregation over the series of r,
// for this engine or another node's. Fragments for other nodes have their own slots, so that
// nodes whose queries wait for each other's fragments cannot deadlock.
func (e *Engine) Fragment(ctx context.Context, r model.Reader, request []byte) (_ []byte, err error) {
	req, err := partial.ParseRequest(request)
	if err != nil {
		return nil, err
	}
	active := ActiveQuery{Expr: req.String(), Client: "fragment", Source: SourceFragment, Scope: req.Scope, Start: req.Start, End: req.End, Step: req.Step}
	ctx, end := startSpan(ctx, active.Expr, SourceFragment)
	defer func() { end(err) }()
	ctx, cancel := context.WithTimeout(ctx, e.opts.Timeout)
	defer cancel()

	local, enter := pushdown.IsLocal(ctx), e.admission.Enter
	if local {
		enter = e.admission.EnterPart
	}
	ctx, ticket, err := enter(ctx, active)
	if err != nil {
		return nil, failure(ctx, err)
	}
	defer budget.Of(ctx).Close()
	if !local { // otherwise, the query has been charged
		if _, err := budget.Of(ctx).ReserveParse(e.statements.ParsedBytes(req.Text) + ParsedBytes(req.Scope)); err != nil {
			ticket.Done(admit.Cost{}, err)
			return nil, err
		}
	}

	in := fragment.Input{Request: req, SplitLabel: req.ReplicaLabel, SubqueryStep: e.currentSubqueryStep()}
	if req.ReplicaLabel != "" && r.Placement().PairLabel == req.ReplicaLabel {
		r = e.deduplicated(r, req.ReplicaLabel) // r has all replicas of each of its series
		in.SplitLabel = ""
	}
	in.Reader = Scoped(r)
	out := e.fragments.Evaluate(ctx, in)
	ticket.Done(out.Cost, out.Err)
	if out.Response == nil {
		return nil, out.Err
	}
	return out.Response, nil
}

// deduplicated returns a PairReader over r, which shares its statistics with the engine's if the label is the same.
func (e *Engine) deduplicated(r model.Reader, label string) model.Reader {
	if e.pairs != nil && e.pairs.ReplicaLabel() == label {
		return e.pairs.Over(r)
	}
	return NewPairReader(r, label)
}
