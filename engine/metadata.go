package engine

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// describeBytes is the approximate size of the metadata in one commit.
const describeBytes = 1 << 20

// describe stores the new and changed metadata. It drops entries that exceed metastore.MaxMetadataBytes.
func (db *DB) describe(ctx context.Context, mds []model.Metadata) ([]model.MetadataRejection, error) {
	changed, invalid, reserved := db.meta.Reserve(mds, db.opts.Logger)
	defer db.meta.Release(reserved)
	for len(changed) > 0 {
		n, size := 0, 0
		for ; n < len(changed) && size < describeBytes; n++ {
			size += changed[n].Size()
		}
		if err := db.committer.Describe(ctx, changed[:n]); err != nil {
			return nil, err
		}
		changed = changed[n:]
	}
	return invalid, nil
}

// metadataExpirer returns a function that removes the metadata of metrics without stored series. It spares
// entries added since its last call, whose samples may follow.
func (db *DB) metadataExpirer() func(context.Context) error {
	candidates, reader := db.meta.Metadata(""), model.Reader(db)
	if db.caps.reader != nil {
		reader = db.caps.reader.Reader()
	}
	return func(ctx context.Context) error {
		defer func() { candidates = db.meta.Metadata("") }()
		if len(candidates) == 0 || !db.committer.Leads(0) || db.opts.Passive || db.writable() != nil {
			return nil
		}
		ctx, read := db.opts.Budget.Hold(ctx, budget.Request{Client: "metadata expiry", What: "metric names"})
		defer read.Close()
		var err error
		// Most metrics have recent samples, so the indexes of older blocks are rarely needed.
		for _, minT := range []int64{db.opts.Clock.Now().Add(-time.Hour).UnixMilli(), -maxTime} {
			if len(candidates) > 0 && err == nil {
				var names []string
				names, err = reader.LabelValues(ctx, "__name__", &model.SelectRequest{MinT: minT, MaxT: maxTime})
				candidates = metastore.Expired(candidates, names)
			}
		}
		if err == nil {
			_, err = db.describe(ctx, candidates)
		}
		if err != nil && ctx.Err() == nil {
			db.opts.Logger.Warn("failed to expire metric metadata", "err", err)
		}
		return nil
	}
}
