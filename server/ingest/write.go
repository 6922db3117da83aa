package ingest

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/server/internal/relabeler"
	"github.com/strandline-db/strandline/server/internal/reqtrace"
	"github.com/strandline-db/strandline/shard/model"
)

// This file is the path of a decoded batch, for every protocol. Each stage is implemented in the file or the package
// that its comment names.

// append stores a batch. The indexes in the result refer to b.
func (r *Request) append(b *model.Batch) (model.AppendResult, error) {
	if r.copyTo != nil {
		return r.appendCopy(b)
	}
	return r.runStages(&stagedBatch{Batch: b})
}

// runStages passes a batch through all stages.
func (r *Request) runStages(w *stagedBatch) (res model.AppendResult, err error) {
	h := r.h
	b := w.Batch
	defer w.release()

	// 1. The labels that the request sets, such as extra_label (scope.go).
	if err := r.enforce(w, &r.beforeRules); err != nil {
		return res, err
	}

	// 2. The cost of relabeling (budget.go).
	if err := r.chargeRelabeling(w.Batch); err != nil {
		return res, err
	}

	// 3. A message from a queue is merged with others, and that batch passes the remaining stages (messages.go).
	if r.messages != nil {
		return w.complete(res), r.messages.add(w.Batch)
	}

	ctx, cancel := context.WithTimeout(r.Context(), h.o.RequestTimeout)
	defer cancel()
	ctx, endSpan := reqtrace.Span(ctx, "store")
	defer func() { endSpan(err) }()

	// 4. Relabeling rules and drops (drops.go, package relabeler).
	if err := h.awaitDrops(ctx); err != nil {
		return res, err
	}
	relabeled, err := h.relabeler.Relabel(ctx, w.Batch, r.reserveForRelabeling)
	if err != nil {
		return res, err
	}
	w.apply(relabeled)
	if err := r.renameReplicas(ctx, w); err != nil { // replica.go
		return res, err
	}

	// 5. The client's scope (scope.go).
	if err := r.enforce(w, &r.afterRules); err != nil {
		return res, err
	}

	// 6. The label that is reserved for the rules of teams (teamlabel.go).
	if err := r.rejectTeamLabel(w); err != nil {
		return res, err
	}

	// 7. Samples that are only for new series (newseries.go), overlap with stored ones (overlap.go) or replace estimates
	// (downsampled.go).
	r.omitExistingSeries(ctx, w)
	if err := r.skipOverlap(ctx, w); err != nil {
		return res, err
	}
	r.replaced += h.replacedEstimates(ctx, w.Batch)

	// 8. Live samples from a clock that is ahead (future.go), or from a second sender of their series (sharedseries.go).
	if err := r.rejectFuture(w); err != nil {
		return res, err
	}
	r.rejectOtherSenders(ctx, w)

	// 9. The owner of the metadata (metadata.go), the client's series quota, and the storage (client.go).
	owned, err := r.withMetadataOwner(w.Batch)
	if err != nil {
		return res, err
	}
	if !w.leftNothing {
		res, err = r.client.append(ctx, r.appender, owned)
		if err != nil {
			return res, err
		}
	}
	if err := h.checkGate(); err != nil { // The server can have become a standby since the request began.
		return model.AppendResult{}, err
	}
	r.inspectIrregular(ctx, w.Batch, res.Irregular)
	if c := &r.client; h.o.SenderObserver != nil && c.isContinuous && r.push == nil {
		h.o.SenderObserver.Observe(c.team, c.credential, c.scope, c.connection, w.Batch, res.Rejected)
	}

	// 10. Metrics, the log and the response headers.
	res = w.complete(res)
	r.count(&res, relabeled.Dropped)
	r.countRejectedExemplars(b, &res, relabeled.Dropped)
	h.refusals.noteAll(r.Context(), b, res.Rejected)
	return res, nil
}

// stagedBatch is a batch as the stages so far have left it.
type stagedBatch struct {
	*model.Batch
	changes     []relabeler.Change // in the order of the stages
	rejected    []model.Rejection  // by rejectSamples, which follows all changes
	leftNothing bool

	onlyNewSeries bool // see AppendToNewSeries
}

func (w *stagedBatch) apply(c relabeler.Change) {
	if c.Batch == w.Batch {
		return
	}
	w.Batch = c.Batch
	w.changes = append(w.changes, c)
	w.leftNothing = c.LeavesNothing()
}

// complete returns the result for the original batch, including what the stages have rejected.
func (w *stagedBatch) complete(res model.AppendResult) model.AppendResult {
	if len(w.rejected) > 0 {
		res.Rejected = append(res.Rejected, w.rejected...)
		slices.SortStableFunc(res.Rejected, func(x, y model.Rejection) int { return cmp.Compare(x.Series, y.Series) })
		res.Rejected = slices.CompactFunc(res.Rejected, func(x, y model.Rejection) bool { return x.Series == y.Series })
	}

	for _, c := range slices.Backward(w.changes) {
		res = c.Complete(res)
	}
	return res
}

func (w *stagedBatch) release() {
	for _, c := range w.changes {
		c.Release()
	}
}

// chargeRelabeling charges the request for the work of labelmap rules. A batch without a body, from a scrape or of
// merged messages, has no size to compare that with.
func (r *Request) chargeRelabeling(b *model.Batch) error {
	cost := r.h.relabeler.Cost(b.Series...)
	if cost == 0 || r.budget.decoded == 0 {
		return nil
	}
	if err := r.budget.expandLabelMap(cost); err != nil {
		return fmt.Errorf("labelmap in write-relabel-configs: %w", err)
	}
	return nil
}

func (r *Request) reserveForRelabeling(total int64) error {
	return r.budget.grow(&r.relabelMemory, total)
}

// count adds a stored batch to the totals of the request and of the Handler.
func (r *Request) count(res *model.AppendResult, dropped relabeler.Dropped) {
	r.applied = mergeApplied(r.applied, res.Applied)
	r.dropped.Samples += dropped.Samples
	r.dropped.Histograms += dropped.Histograms
	r.dropped.Exemplars += dropped.Exemplars
	r.dropped.Merged += dropped.Merged
	r.h.metrics.samples.Add(float64(res.Samples))
	r.h.metrics.histograms.Add(float64(res.Histograms))
	r.h.metrics.exemplars.Add(float64(res.Exemplars))
}

// countRejectedExemplars counts the exemplars of b that are outside the accepted time range. The storage skips them
// without rejecting their series, because an exemplar can be much older than its sample. If a series was rejected, the
// response is already an error.
func (r *Request) countRejectedExemplars(b *model.Batch, res *model.AppendResult, dropped relabeler.Dropped) {
	if len(b.Exemplars) == 0 || len(res.Rejected) > 0 {
		return
	}
	rejected := -res.Exemplars - dropped.Exemplars
	for _, s := range b.Series {
		for _, e := range b.Exemplars[s.EFrom:s.ETo] {
			if !e.IsSummary() {
				rejected++
			}
		}
	}
	if rejected > 0 {
		r.rejectedExemplars += rejected
		r.h.metrics.rejectedExemplars.Add(float64(rejected))
	}
}

// mergeApplied returns the highest index of each shard in a and b.
func mergeApplied(a, b model.Applied) model.Applied {
	if len(a) == 0 {
		return b
	}
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(x, y model.ShardIndex) int { return cmp.Or(x.Shard-y.Shard, cmp.Compare(y.Index, x.Index)) })
	return slices.CompactFunc(all, func(x, y model.ShardIndex) bool { return x.Shard == y.Shard })
}
