package transfer

import (
	"context"
	"errors"
	"strconv"

	"github.com/strandline-db/strandline/shard/model"
)

// Stream is a source, such as a compressed file, whose parts can only be read in order.
type Stream interface {
	// ReadPart emits the samples of the next part, in batches that are valid until emit returns. If
	// emit is nil, it skips the part. complete is false if the part has invalid input that was omitted.
	ReadPart(emit func(*model.Batch) error) (last, complete bool, err error)
}

// Stream is Do for a Stream. It uses only the Sender, the Filter and the State, which is nil if the source cannot
// be read again. If reading fails, the samples before the failure are still sent.
func (r *Run) Stream(ctx context.Context, source Stream) error {
	for n, last := 1, false; !last; n++ {
		var w Witness
		emit, flush := r.sink(ctx, &w)
		name, rejected := "part "+strconv.Itoa(n), r.Sender.rejections()
		if r.State != nil && r.State.Has(name) {
			emit = nil
		}
		var complete bool
		var err error
		last, complete, err = source.ReadPart(emit)
		if sendErr := flush(); sendErr != nil && !errors.Is(err, sendErr) {
			err = errors.Join(err, sendErr)
		}
		if err == nil && r.State != nil && emit != nil && !last && complete && r.Sender.rejections() == rejected {
			err = r.State.Add(name, w)
		}
		if err != nil {
			return err
		}
	}
	if r.State == nil || r.State.Len() == 0 {
		return context.Cause(ctx)
	}
	return r.State.Forget()
}
