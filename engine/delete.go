package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

var (
	// ErrBadDelete means that a delete request is invalid or cannot be encoded as a log entry.
	ErrBadDelete = errors.New("invalid delete request")
	// ErrDeletes means that too many earlier deletes have not been purged from disk yet.
	ErrDeletes = errors.New("too many deletions are pending; send POST /api/v1/admin/tsdb/clean_tombstones as an admin without a scope, and retry when it has completed")
)

// MaxPendingDeletes is the limit of Stats.Deletes, at which Delete fails with ErrDeletes. The first read of a block
// after a delete searches its index for each of them.
const MaxPendingDeletes = 128

const (
	maxDeleteOp  = 64 << 10 // bytes of matchers
	maxSelectors = 64
)

// Delete removes the samples and exemplars from minT to maxT (milliseconds, inclusive) of all
// series that match any of the selectors. Samples written later are not affected. When Delete
// returns, the delete is durable and reads no longer return the samples. Later compactions free the
// disk space; see Purge. It fails with ErrBadDelete, ErrDeletes or the errors of Committer.Commit,
// and is safe to retry.
func (db *DB) Delete(ctx context.Context, selectors [][]*labels.Matcher, minT, maxT int64) (err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return err
	}
	defer end(&err)
	if len(selectors) == 0 || minT > maxT {
		return nil
	}
	op, err := encodeDelete(selectors, minT, maxT)
	if err != nil {
		return err
	}
	for _, s := range db.shards() {
		if s.Stats().Deletes >= MaxPendingDeletes {
			return ErrDeletes
		}
	}
	err = db.opts.Jobs.Run(budget.OnRequest(ctx), budget.JobDelete, budget.NoShard, func(ctx context.Context) error {
		return db.orderAll(ctx, op)
	})
	if err != nil {
		return err
	}
	db.opts.Logger.Info("samples were deleted", "series", fmt.Sprint(selectors), "between", model.Span(minT, maxT))
	_ = db.dropSeries(ctx, (*shard.Shard).Emptied, nil) // the delete is durable, and Maintain retries this
	return nil
}

// CheckDelete returns ErrBadDelete if Delete would reject its arguments.
func CheckDelete(selectors [][]*labels.Matcher, minT, maxT int64) error {
	if len(selectors) == 0 || minT > maxT {
		return nil
	}
	_, err := encodeDelete(selectors, minT, maxT)
	return err
}

func encodeDelete(selectors [][]*labels.Matcher, minT, maxT int64) ([]byte, error) {
	series := make([]shard.Matchers, len(selectors))
	for i, ms := range selectors {
		series[i] = ms
	}
	op := shard.AppendDeleteOp(nil, series, minT, maxT)
	if len(selectors) > maxSelectors || len(op) > maxDeleteOp {
		return nil, fmt.Errorf("%w: %d selectors of %d bytes exceed the limit of %d selectors or %d bytes; split the request", ErrBadDelete, len(selectors), len(op), maxSelectors, maxDeleteOp)
	}
	if err := shard.CheckDeleteOp(op); err != nil {
		return nil, fmt.Errorf("%w: a selector is not valid UTF-8", ErrBadDelete)
	}
	return op, nil
}

// dropSeries drops the series that choose returns for each local replica, so that they no longer count against the
// series limits. sync is that of Purge.
func (db *DB) dropSeries(ctx context.Context, choose func(*shard.Shard) []uint32, sync func(context.Context) error) error {
	var ops []Op
	for i, s := range db.shards() {
		if db.holds(i) {
			ops = appendDrop(ops, i, choose(s))
		}
	}
	if len(ops) == 0 || db.writable() != nil { // no new series is accepted now anyway
		return nil
	}
	if err := db.committer.Commit(ctx, ops); err != nil || sync == nil {
		return err
	}
	return sync(ctx)
}

// Purge immediately removes deleted samples from the blocks and their indexes. In a cluster, each
// node purges in the background, and Purge waits only for this node. Blocks in the object-store tier
// are uploaded again, and their old objects are left to garbage collection. sync must block until this
// engine has applied every write that was acknowledged before the call; it may be nil if the engine
// is always up to date.
func (db *DB) Purge(ctx context.Context, sync func(context.Context) error) (err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return err
	}
	defer end(&err)
	if err := db.orderAll(ctx, shard.AppendPurgeOp(nil)); err != nil {
		return err
	}
	if sync != nil {
		if err := sync(ctx); err != nil {
			return err
		}
	}
	idle := func(s *shard.Shard) []uint32 { return s.Idle(db.flushesUntilIdle()) }
	if err := db.dropSeries(ctx, idle, sync); err != nil {
		return err
	}
	return db.purgeShards(budget.OnRequest(ctx))
}

// purgeShards purges every shard. A block that lacks disk space is retried as long as other blocks
// free some.
func (db *DB) purgeShards(ctx context.Context) error {
	blockBytes := func() int64 {
		b := db.Stats().BlockBytes
		return b[shard.Hot] + b[shard.Warm] + b[shard.Cold]
	}
	for deadline := db.opts.Clock.Now().Add(tierPurgeWait); ; {
		var postponed error
		before := blockBytes()
		for i := 0; i < len(db.shards()); i++ { // a split may add shards meanwhile
			if err := db.purgeShard(ctx, i, deadline); errors.Is(err, model.ErrUnavailable) {
				postponed = err
			} else if err != nil {
				return err
			}
		}
		if postponed == nil || blockBytes() >= before {
			return postponed
		}
	}
}

// purgeShard waits until the deadline for another node to replace the shard's objects.
func (db *DB) purgeShard(ctx context.Context, i int, deadline time.Time) (err error) {
	s := db.shards()[i]
	for done := s.Stats().Deletes == 0; !done && err == nil; {
		if err = db.claimSpace(s.FlushBytes()); err == nil {
			err = db.flushShard(ctx, i) // only deletes in the manifest are applied to blocks
		}
		if err == nil {
			done, err = s.Purge(ctx)
		}
		for errors.Is(err, shard.ErrSealed) {
			if err := db.tier.Purge(ctx, i, deadline); err != nil {
				return err
			}
			done, err = s.Purge(ctx)
		}
	}
	return err
}

// orderAll puts an operation about deletes into the log of each shard.
func (db *DB) orderAll(ctx context.Context, op []byte) error {
	if err := db.claimSpace(int64(len(op) * len(db.shards()))); err != nil {
		return err
	}
	return db.commitEverywhere(ctx, op)
}

// SampleBytes returns the average number of bytes per sample on disk, or 0 if there are no samples.
//
// Server only.
func (db *DB) SampleBytes() float64 {
	var bytes, samples int64
	for _, s := range db.shards() {
		for _, b := range s.Blocks() {
			bytes, samples = bytes+b.Local().Bytes, samples+b.Samples
		}
	}
	return float64(bytes) / float64(max(samples, 1))
}
