package transfer

import (
	"context"

	"github.com/strandline-db/strandline/shard/model"
)

// Filter changes or omits samples between a source and a Sender. Its methods are called from one goroutine.
// It must not modify a batch, and must copy the samples that it holds back.
type Filter interface {
	// Add passes the result for a batch to emit, now or in a later call.
	Add(ctx context.Context, b *model.Batch, emit func(*model.Batch) error) error
	// Flush emits all samples that were held back.
	Flush(ctx context.Context, emit func(*model.Batch) error) error
}

// sink returns the function that receives the batches of a part, and one that returns when the server has
// acknowledged them all. w becomes a sample that was sent.
func (r *Run) sink(ctx context.Context, w *Witness) (emit func(*model.Batch) error, flush func() error) {
	send := func(b *model.Batch) error {
		w.see(b)
		return r.Sender.Send(b)
	}
	if r.Filter == nil {
		return send, r.Sender.Flush
	}
	emit = func(b *model.Batch) error { return r.Filter.Add(ctx, b, send) }
	flush = func() error {
		if err := r.Filter.Flush(ctx, send); err != nil {
			return err
		}
		return r.Sender.Flush()
	}
	return emit, flush
}
