package standby

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// activeAge is the age of its last sample from which a series in a backlog does not count as active. One that has not
// ended becomes active with its next sample.
const activeAge = time.Minute

// sampleReceiver stores the samples of one request of the peer.
type sampleReceiver struct {
	*Service
	isBacklog bool
}

// Append implements ingest.Appender.
func (r sampleReceiver) Append(ctx context.Context, b *model.Batch) (res model.AppendResult, err error) {
	wanted := b
	if v := r.view.Load(); v.Role == Primary {
		if wanted, err = r.withoutSuperseded(ctx, v, b); err != nil {
			return res, err
		}
	}
	activeFrom := int64(math.MinInt64)
	if r.isBacklog {
		activeFrom = r.o.Now().Add(-activeAge).UnixMilli()
	}
	if res, err = r.o.DB.AppendCopy(ctx, wanted, activeFrom); err != nil {
		return res, err
	}
	// Samples that are superseded, or older than this side's retention, count as delivered.
	res.Rejected = slices.DeleteFunc(res.Rejected, func(x model.Rejection) bool { return errors.Is(x.Err, model.ErrTooOld) })
	if len(res.Rejected) == 0 {
		countAll(b, &res)
	}
	return res, nil
}

// countAll sets the counts of a result to those of a whole batch.
func countAll(b *model.Batch, res *model.AppendResult) {
	res.Samples = len(b.T)
	res.Histograms = len(b.Hist)
	res.Exemplars = 0
	for _, e := range b.Exemplars {
		if e.IsSummary() {
			res.Samples += len(e.Summary().T)
		} else {
			res.Exemplars++
		}
	}
}
