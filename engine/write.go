package engine

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// Write stores one sample durably. It returns an error if the sample is rejected; use errors.Is to
// distinguish model.ErrTooOld, ErrTooNew, ErrBadLabels and similar errors from the retryable errors
// of Append. To store many samples efficiently, use Append with a model.Batch.
//
// A series has one sample per millisecond. A later write with the same timestamp replaces the value without an
// error, so calls with time.Now cannot count events. Increment a counter in memory, and write its total periodically.
//
// Like Append, Write accepts any non-empty label set: only the server's protocols require a metric
// name. Timestamps may be arbitrarily far in the future unless Options.MaxFuture is set.
func (db *DB) Write(ctx context.Context, ls labels.Labels, t time.Time, v float64) error {
	var b model.Batch
	b.Add(ls, t, v)
	res, err := db.Append(ctx, &b)
	if err == nil && len(res.Rejected) > 0 {
		return res.Rejected[0].Err
	}
	return err
}
