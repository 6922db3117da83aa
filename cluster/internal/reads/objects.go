package reads

import (
	"context"
	"errors"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard/model"
)

// readMode returns the start of a request for samples.
func (r *remoteSelection) readMode(ctx context.Context) []byte {
	if !r.objects {
		return []byte{wire.ReadSamples}
	}
	omissions := model.ObjectOmissionsOf(ctx)
	return wire.PutUvarints(wire.PutBool([]byte{wire.ReadObjects}, omissions != nil), uint64(timeLeft(ctx)))
}

// timeLeft returns the time until a context's deadline, or 0 if it has none.
func timeLeft(ctx context.Context) time.Duration {
	if t, ok := ctx.Deadline(); ok {
		return max(1, time.Until(t))
	}
	return 0
}

// call requests samples and returns the pages of the response. ctx is the context of the read. The caller
// must hold r.inFlight.
func (r *remoteSelection) call(ctx context.Context, piece int, request []byte) (*wire.Decoder, error) {
	b, err := r.cursor.next(r.ctx, piece, append(r.readMode(ctx), request...))
	if errors.Is(err, wire.ErrNeedsObjects) && !r.objects {
		if err := model.ObjectReadsOf(ctx).Wait(ctx); err != nil {
			return nil, err
		}
		r.objects = true
		return r.call(ctx, piece, request)
	}
	d := wire.Decode(b)
	if err == nil && r.objects {
		d.ObjectReads(ctx)
	}
	return d, err
}

// rejectObjects returns a context in which reads that would wait for the object store fail.
func rejectObjects(ctx context.Context) context.Context {
	return model.WithObjectReads(ctx, &model.ObjectReads{BeforeWait: func(context.Context) error { return wire.ErrNeedsObjects }})
}

// allowObjects lets the reads of a selection wait for the object store. Requests that are made ahead of
// the reads outlive them, so all reads share one context. The caller must hold x.busy.
func (x *selection) allowObjects(terms wire.ObjectTerms) {
	if x.objects {
		return
	}
	ctx := model.WithObjectReads(x.cols.Context, &model.ObjectReads{})
	if terms.Partial {
		ctx = model.AllowOmissions(ctx)
	}
	if terms.Timeout > 0 {
		ctx, x.stopTimer = context.WithTimeout(ctx, terms.Timeout)
	}
	x.cols.Context, x.objects = ctx, true
}
