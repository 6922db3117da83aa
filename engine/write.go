package engine

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// Write stores one sample durably. The error says also if it was refused, and why: errors.Is
// tells model.ErrTooOld, ErrTooNew, ErrBadLabels and the like from those of Append, after which
// the sample may be sent again. Many samples are cheaper in a model.Batch.
//
// Like Append it takes any set of labels that is not empty: a metric name is a demand of the
// server's protocols, not of the storage. A sample may lie anywhere in the future unless
// Options.MaxFuture is set, as in the server.
func (db *DB) Write(ctx context.Context, ls labels.Labels, t time.Time, v float64) error {
	var b model.Batch
	b.Add(ls, t, v)
	res, err := db.Append(ctx, &b)
	if err == nil && len(res.Rejected) > 0 {
		return res.Rejected[0].Err
	}
	return err
}
