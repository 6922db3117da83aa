package rules

import (
	"context"

	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/server/rules/internal/output"
	"github.com/strandline-db/strandline/shard/model"
)

// Appender stores batches. It is called concurrently; the batch is the caller's
// again when Append returns.
type Appender interface {
	Append(context.Context, *model.Batch) (model.AppendResult, error)
}

// limitedAppender enforces the series quota in the context of each call.
type limitedAppender struct{ next Appender }

// Append implements Appender.
func (a limitedAppender) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	return quota.Append(ctx, a.next, b)
}

// seriesReserve returns the reserve that one of the group's rules uses at a series limit.
func (g *GroupSpec) seriesReserve(rule *Spec) model.Reserve {
	r := model.Reserve{Use: model.ReserveRecordings, Untrusted: g.untrusted, Owner: g.Key()}
	if rule.Alerting {
		r.Use = model.ReserveAlerts
	}
	if g.untrusted {
		r.Owner = g.memoryParty().Key()
	}
	return r
}

// store writes the results of only this rule, with its reserve of series.
func (r *rule) store(ctx context.Context, to Appender, v *output.Results, t int64) error {
	writes := []output.Write{{Set: &r.wrote, Results: v}}
	output.StoreAll(model.WithReserve(ctx, r.reserve), to, writes, t, new(output.Written))
	return writes[0].Err
}
