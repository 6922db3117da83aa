package ingest

import (
	"context"
	"fmt"

	"github.com/strandline-db/strandline/server/internal/relabeler"
	"github.com/strandline-db/strandline/shard/model"
)

// Drop is a Metric, a Label of that metric, or a Label of all metrics.
type Drop = relabeler.Drop

// Drops is a set of metrics and labels that are removed from new samples.
type Drops = relabeler.Drops

// SetDrops replaces the drops for all later batches. They apply after the relabeling rules, and must not be
// changed afterwards. It is safe for concurrent use.
func (h *Handler) SetDrops(drops Drops) {
	h.relabeler.SetDrops(drops)
	h.dropper.SetDrops(drops)
	if !h.dropsSet.Swap(true) {
		close(h.dropsKnown)
	}
}

// awaitDrops waits for the first call of SetDrops, if Options.AwaitDrops requires it.
func (h *Handler) awaitDrops(ctx context.Context) error {
	if !h.o.AwaitDrops || h.dropsSet.Load() {
		return nil
	}
	select {
	case <-h.dropsKnown:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: the node is starting, and has not loaded the current drops yet", model.ErrOverloaded)
	}
}

// WithDrops returns an Appender that applies only the drops, and passes the result to next. It is for the
// samples that the server produces itself, to which the relabeling rules and the limits of requests do not apply.
func (h *Handler) WithDrops(next Appender) Appender { return droppingAppender{h, next} }

// KeyAfterDrops returns the key under which WithDrops stores a series, or nil if the series is dropped.
func (h *Handler) KeyAfterDrops(key []byte) []byte { return h.dropper.Key(key) }

type droppingAppender struct {
	h    *Handler
	next Appender
}

// Append implements Appender.
func (a droppingAppender) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	if err := a.h.awaitDrops(ctx); err != nil {
		return model.AppendResult{}, err
	}
	change, err := a.h.dropper.Relabel(ctx, b, func(int64) error { return nil })
	if err != nil {
		return model.AppendResult{}, err
	}
	defer change.Release()
	if change.LeavesNothing() {
		return change.Complete(model.AppendResult{}), nil
	}
	res, err := a.next.Append(ctx, change.Batch)
	if err != nil {
		return res, err
	}
	return change.Complete(res), nil
}
