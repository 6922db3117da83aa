package engine

import (
	"context"
	"slices"

	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/shard/model"
)

// AppendCopy is like Append, for samples that another server has already acknowledged. No series limit rejects them.
// A new series is stored like one of an import (see model.WithHistory) if it exceeds a limit, or if all of its samples
// are older than activeFrom, in Unix milliseconds. The metadata must be entries as that server stores them.
//
// Server only.
func (db *DB) AppendCopy(ctx context.Context, b *model.Batch, activeFrom int64) (model.AppendResult, error) {
	copied := *b
	copied.Metadata = metastore.Copied(b.Metadata)
	return db.appendIf(ctx, &copied, db.appendable, func(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
		return db.storeCopy(ctx, b, activeFrom)
	})
}

func (db *DB) storeCopy(ctx context.Context, b *model.Batch, activeFrom int64) (res model.AppendResult, err error) {
	active, historical := divideSeries(b, func(i int) bool { return !b.EndsBefore(i, activeFrom) })
	if len(historical) > 0 {
		if err := db.recordImport(ctx, b); err != nil {
			return res, err
		}
	}
	if err := db.storeActive(ctx, b, active, &res); err != nil {
		return res, err
	}
	for _, r := range res.Rejected {
		if exceedsLimit(r) {
			historical = append(historical, r.Series)
		}
	}
	res.Rejected = slices.DeleteFunc(res.Rejected, exceedsLimit)
	slices.Sort(historical)
	err = db.storeHistorical(ctx, b, slices.Compact(historical), &res)
	return res, err
}
