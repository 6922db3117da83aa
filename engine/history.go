package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// historyLimit is the series limit of an operation that creates historical series.
	historyLimit = shard.HistoryLimit
	// maxActiveLimit is the highest series limit of an operation that creates active series.
	maxActiveLimit = historyLimit - 1
	// importPause is the time without a write of history after which the historical series are evicted.
	importPause = 5 * time.Second
)

// storeHistory is store for a batch of an import. Series that would be inactive by now are stored as historical ones.
func (db *DB) storeHistory(ctx context.Context, b *model.Batch) (res model.AppendResult, err error) {
	if err := db.recordImport(ctx, b); err != nil {
		return res, err
	}
	cutoff := db.writeTime().Add(-db.opts.IdleAfter).UnixMilli()
	active, old := divideSeries(b, func(i int) bool { return !b.EndsBefore(i, cutoff) })
	if err := db.storeActive(ctx, b, active, &res); err != nil {
		return res, err
	}
	if model.IsLimitedHistory(ctx) {
		if old, err = db.admitHistory(b, old, &res); err != nil {
			return res, err
		}
	}
	err = db.storeHistorical(ctx, b, old, &res)
	return res, err
}

// storeActive stores the series at some positions within the series limits, and adds the outcome to res.
func (db *DB) storeActive(ctx context.Context, b *model.Batch, positions []int, res *model.AppendResult) error {
	if len(positions) == 0 {
		return nil
	}
	more, err := db.store(ctx, subset(b, positions))
	if err != nil {
		return err
	}
	addResult(res, &more, func(series int) int { return positions[series] })
	return nil
}

// storeHistorical stores the series at some positions as historical ones, and adds the outcome to res.
func (db *DB) storeHistorical(ctx context.Context, b *model.Batch, positions []int, res *model.AppendResult) error {
	if len(positions) == 0 {
		return nil
	}
	more, err := db.storeWithLimit(ctx, subset(b, positions), historyLimit)
	if err != nil {
		return err
	}
	// The client waits instead of this call, which would occupy one of the slots that all writes share.
	if slices.ContainsFunc(more.Rejected, exceedsLimit) {
		return model.ErrHistoryFull
	}
	addResult(res, &more, func(series int) int { return positions[series] })
	return nil
}

func exceedsLimit(r model.Rejection) bool { return errors.Is(r.Err, model.ErrSeriesLimit) }

// admitHistory returns the positions of the historical series that the series limits allow, and adds the others to res.
func (db *DB) admitHistory(b *model.Batch, positions []int, res *model.AppendResult) (admitted []int, _ error) {
	keys := make([][]byte, len(positions))
	for i, position := range positions {
		keys[i] = b.Series[position].Key
	}
	rejected, err := db.limiter.AdmitHistory(keys, db.opts.Clock.Now(), db.opts.IdleAfter)
	if err != nil {
		return nil, err
	}
	for i, position := range positions {
		if err := rejected[i]; err != nil {
			res.Rejected = append(res.Rejected, model.Rejection{Series: position, Err: err})
		} else {
			admitted = append(admitted, position)
		}
	}
	return admitted, nil
}

// divideSeries returns the positions of the series for which isActive is true, and those of the others. All entries
// with one key are in the same list, so that they keep their order.
func divideSeries(b *model.Batch, isActive func(position int) bool) (active, others []int) {
	activeKeys := map[uint64]bool{}
	for i := range b.Series {
		if isActive(i) {
			activeKeys[model.HashKey(b.Series[i].Key)] = true
		}
	}
	for i := range b.Series {
		if len(activeKeys) > 0 && activeKeys[model.HashKey(b.Series[i].Key)] {
			active = append(active, i)
		} else {
			others = append(others, i)
		}
	}
	return active, others
}

// subset returns a batch with the series at some positions. It shares the columns of b.
func subset(b *model.Batch, positions []int) *model.Batch {
	part := *b
	part.Series = make([]model.BatchSeries, len(positions))
	for i, position := range positions {
		part.Series[i] = b.Series[position]
	}
	return &part
}

// LimitHistory returns the operation that the leader of a shard proposes instead of op, so that imports and other
// writes do not use each other's capacity. otherFull reports whether HistoryFull is true on another replica.
func (r *Replicas) LimitHistory(i int, op []byte, otherFull func() bool) []byte {
	return r.db.limitHistory(i, op, otherFull)
}

// HistoryFull reports whether this node must flush before it can store more series of an import.
func (r *Replicas) HistoryFull() bool { return r.db.historyFull() }

// historyFull is also true when samples accumulate, well before appendable rejects all writes for that reason.
func (db *DB) historyFull() bool {
	return db.limiter.HistoryFull() || db.limiter.ExcessSampleBytes() > db.opts.HeadBytes
}

// limitHistory implements Replicas.LimitHistory. otherFull is nil on a standalone node.
func (db *DB) limitHistory(i int, op []byte, otherFull func() bool) []byte {
	limit, isWrite := shard.MaxSeriesOf(op)
	switch {
	case !isWrite || i >= len(db.shards()):
		return op
	case limit == historyLimit:
		if db.historyFull() || otherFull != nil && otherFull() {
			return shard.WithMaxSeries(op, knownSeriesOnly)
		}
		db.historyWritten.Store(new(db.opts.Clock.Now()))
		return op
	case limit <= knownSeriesOnly || limit >= maxActiveLimit:
		return op
	}
	s := db.shards()[i]
	if db.historyWritten.Load() == nil && s.History().Series == 0 {
		return op
	}
	// Apply would count the historical series against the limit, including those of operations in flight, so the
	// leader checks it instead. The operations that pass can exceed the limit by their own new series.
	if active, _ := s.SeriesUsage(); uint64(active) >= limit {
		return shard.WithMaxSeries(op, knownSeriesOnly)
	}
	return shard.WithMaxSeries(op, maxActiveLimit)
}

// historyEvictions returns the operations that evict the historical series from the shards that this node leads, if
// their memory is full or the imports have paused. Until then, an import can refer to its series by number.
// Live writes to a historical series also cause the eviction, because the limits count it only once it is created again.
func (db *DB) historyEvictions() (ops []Op) {
	db.limiter.ExpireHistory(db.opts.Clock.Now())
	if written := db.historyWritten.Load(); written != nil && db.opts.Clock.Now().Sub(*written).Abs() >= importPause {
		db.historyWritten.CompareAndSwap(written, nil)
	}
	due := db.historyWritten.Load() == nil || db.limiter.HistoryFull()
	for i, s := range db.shards() {
		if h := s.History(); h.Series > 0 && (due || h.InUse) && db.committer.Leads(i) && db.writable() == nil {
			ops = appendDrop(ops, i, s.HistoricalSeries())
		}
	}
	return ops
}
