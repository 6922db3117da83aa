package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// reservedLimit is the series limit of an operation whose series a reserve has admitted. No shard reaches it, so every
// version applies the operation in the same way. Leaders recognize it, and do not replace it when memory is short.
const reservedLimit = math.MaxInt32

// storeInReserve stores the series that a series limit has rejected, as far as they fit in a reserve, and updates res.
func (db *DB) storeInReserve(ctx context.Context, reserve model.Reserve, b *model.Batch, res *model.AppendResult) error {
	now := db.opts.Clock.Now()
	db.reserves.Touch(b.Series, now)
	var limited []model.Rejection
	var keys [][]byte
	// In the order of the batch, so that the two series of an alert are admitted together.
	slices.SortStableFunc(res.Rejected, func(x, y model.Rejection) int { return x.Series - y.Series })
	res.Rejected = slices.DeleteFunc(res.Rejected, func(r model.Rejection) bool {
		if !errors.Is(r.Err, model.ErrSeriesLimit) {
			return false
		}
		limited = append(limited, r)
		keys = append(keys, b.Series[r.Series].Key)
		return true
	})
	if len(limited) == 0 {
		return nil
	}

	retry := *b
	retry.Series = nil
	var positions []int // of retry.Series in b.Series
	for i, admitted := range db.reserves.Admit(reserve, keys, now) {
		r := limited[i]
		if admitted {
			retry.Series = append(retry.Series, b.Series[r.Series])
			positions = append(positions, r.Series)
		} else {
			r.Err = fmt.Errorf("%w; the series reserve is exhausted too", r.Err)
			res.Rejected = append(res.Rejected, r)
		}
	}
	more, err := db.storeWithLimit(ctx, &retry, reservedLimit)
	addResult(res, &more, func(series int) int { return positions[series] })
	return err
}

// storeWithLimit is store with reservedLimit or historyLimit instead of the series limits.
func (db *DB) storeWithLimit(ctx context.Context, b *model.Batch, limit int) (res model.AppendResult, err error) {
	a, lim := newAppender(db.set), db.limits()
	lim.MaxSeries = limit
	a.routeAll(b, &res)
	a.encode(b, &lim, &res)
	err = db.commitAll(ctx, a, b, &lim, &res)
	if errors.Is(err, errLarge) {
		return storeHalves(ctx, b, func(ctx context.Context, half *model.Batch) (model.AppendResult, error) {
			return db.storeWithLimit(ctx, half, limit)
		})
	}
	return res, err
}
