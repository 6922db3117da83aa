package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline-db/strandline/engine/internal/limiter"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// SeriesLimits limit active series in addition to Options.MaxSeries. A new series that exceeds a limit is
// rejected with model.ErrSeriesLimit. Active series are never rejected. It has these fields:
//
//   - PerMetric (int) is the limit for each metric name, or 0 for none.
//   - Selectors ([]SelectorLimit) are the limits for groups of series.
//   - PerValue (ValueLimit) is the limit for each value of a label, such as a tenant.
type SeriesLimits = limiter.SeriesLimits

// ValueLimit limits the active series with each value of a label separately. It has these fields:
//
//   - Label (string) is the name of the label.
//   - Series (int) is the limit for each value, or 0 for none.
//   - Except ([]string) lists the values to which it does not apply.
//   - Setting (string) names the limit in errors and in LimitUse.
type ValueLimit = limiter.ValueLimit

// SelectorLimit limits a group of active series. It has these fields:
//
//   - Matchers ([]*labels.Matcher) select the series.
//   - Series (int) is their maximum number.
//   - Setting (string) names the limit in errors and in LimitUse. Default: series-limits.
type SelectorLimit = limiter.SelectorLimit

// LimitUse reports how many active series count against a limit. Its method Near reports whether at least 80% of
// the limit is used. It has these fields:
//
//   - Setting (string) names the setting that specifies the limit.
//   - Of (string) is the metric or selector, or "" for all series, extrapolated from the fullest shard.
//   - Series (int) is the number of active series, and Limit (int) their maximum.
type LimitUse = limiter.LimitUse

// SetSeriesLimits replaces the limits. Active series remain active.
//
// With Options.Replicate, the limits apply to the writes that this node receives and are based on
// its local shards. Concurrent writes to several nodes can therefore exceed a limit by the number
// of new series that they contain.
func (db *DB) SetSeriesLimits(limits SeriesLimits) { db.limiter.Set(limits) }

// LimitUses returns the usage of the total series limit, of the per-metric limit for the largest
// metrics, and of each selector limit. Options.SeriesBytes is reported as the number of series that
// fit in it.
func (db *DB) LimitUses() []LimitUse { return db.limiter.Uses() }

// LimitNewSeries returns op, or WithoutNewSeries(op) if this node has no memory left for series. A leader
// calls it before it proposes an operation, because the sender may have no replica, or one that lags.
func (r *Replicas) LimitNewSeries(op []byte) []byte {
	if r.db.opts.SeriesBytes <= 0 || r.db.limiter.FreeBytes() > 0 {
		return op
	}
	return WithoutNewSeries(op)
}

// SeriesMemory returns the memory of this node's series in bytes, and its limit in effect, or 0 if there is none.
func (r *Replicas) SeriesMemory() (used, limit int64) {
	return r.db.limiter.Usage().Bytes, r.db.limiter.MaxBytes()
}

// ChargeSeriesMemory adds memory that the caller uses per series to that of this node's series. A negative delta
// releases it.
//
// Cluster only.
func (r *Replicas) ChargeSeriesMemory(delta int64) { r.db.limiter.Charge(delta) }

// WithoutNewSeries returns a copy of a write operation that creates no series. A write that a model.Reserve has
// admitted, a write of history and any other operation are returned unchanged. A leader proposes the result while a replica
// has no memory left for series. The limit is part of the operation, so all replicas have the same result.
//
// Cluster only.
func WithoutNewSeries(op []byte) []byte {
	if shard.HasMaxSeries(op, reservedLimit) || shard.HasMaxSeries(op, historyLimit) {
		return op
	}
	return shard.WithMaxSeries(op, knownSeriesOnly)
}

// SetMaxSeries is DB.SetMaxSeries.
func (r *Replicas) SetMaxSeries(limit int) { r.db.SetMaxSeries(limit) }

// SetMaxSeries replaces Options.MaxSeries with a positive limit. Active series remain active.
func (db *DB) SetMaxSeries(limit int) {
	if limit != db.MaxSeries() {
		db.setMaxSeries(limit)
		db.opts.Logger.Info("series limit changed", "max_series", limit)
	}
}

// MaxSeries returns the limit of active series that is in effect, or 0 if there is none. It is
// Options.MaxSeries, unless a cluster derives the limit from its size.
func (db *DB) MaxSeries() int { return int(db.limiter.MaxSeries.Load()) }

func (db *DB) setMaxSeries(limit int) {
	err := seriesLimitError(&db.opts, limit)
	db.seriesErr.Store(&err)
	db.limiter.MaxSeries.Store(int64(max(0, limit)))
}

// knownSeriesOnly is the series limit of an operation that must not create series. Zero would mean
// no limit.
const knownSeriesOnly = 1

var errHeadFull = fmt.Errorf("%w: samples are arriving faster than they can be flushed to disk; retry later", model.ErrOverloaded)

// seriesLimitError returns the error for a new series that Apply rejected. The result of Apply does
// not specify whether the limit was that of the sender or that of the leader.
func seriesLimitError(o *Options, limit int) error {
	if limit <= 0 {
		return limiter.ErrMemory
	}
	err := fmt.Errorf("%w: %d, divided evenly among the shards (drop labels at the sender, or raise max-series)", model.ErrSeriesLimit, limit)
	if o.Replicate != nil && o.SeriesBytes > 0 {
		return fmt.Errorf("%w, or a node that stores the shard is low on memory (raise its memory limit)", err)
	}
	return err
}

// fullNodeError returns the error for a new series that a leader rejected because of a node's memory.
func fullNodeError(node string) error {
	return fmt.Errorf("%w: the series on node %s use their share of its memory limit; samples of active series are still accepted", limiter.ErrMemory, node)
}

// storeKnown handles the series that the limiter has rejected. In a cluster, they may exist although this node
// lags or has no replica of their shard, so they are committed with a limit that admits no new series.
func (db *DB) storeKnown(ctx context.Context, b *model.Batch, refused map[int]error, lim shard.Limits, res *model.AppendResult) error {
	series := slices.Sorted(maps.Keys(refused))
	if db.opts.Replicate == nil {
		for _, i := range series {
			res.Rejected = append(res.Rejected, model.Rejection{Series: i, Err: refused[i]})
		}
		return nil
	}
	a, had := newAppender(db.set), len(res.Rejected)
	for _, i := range series {
		a.route(b, i)
	}
	lim.MaxSeries = knownSeriesOnly
	a.encode(b, &lim, res)
	err := db.commitAll(ctx, a, b, &lim, res)
	for i, r := range res.Rejected[had:] {
		if errors.Is(r.Err, model.ErrSeriesLimit) {
			res.Rejected[had+i].Err = refused[r.Series]
		}
	}
	return err
}

// recordUsage writes the usage of a standalone node to the WAL if that is due, unless the disk is full.
func (db *DB) recordUsage(u limiter.Usage) error {
	if db.opts.Replicate != nil || db.urgentlyWritable() != nil {
		return nil
	}
	return db.limiter.RecordUsage(db.log, u)
}
