package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// maxTime bounds timestamps, so that arithmetic on them can't overflow.
const maxTime = math.MaxInt64 / 4

// Append stores a batch durably. If it returns no error, every sample that is not listed in the
// result's Rejected field survives a machine crash. A rejected series does not affect the rest of
// the batch; use the result's Err method to check for rejections. After an error
// (model.ErrOverloaded, ErrReadOnly, ErrFailed, ErrClosed or that of ctx), any part of the batch may
// have been stored, and it is safe to retry.
//
// A series has one sample per millisecond: a later sample with the same timestamp replaces the earlier one.
//
// A batch that encodes to more than model.MaxBatch bytes is stored in consecutive parts, so a
// reader may see only some of them.
//
// With a context from model.WithReserve, a bounded number of new series is stored beyond the series limits.
// With one from model.WithHistory, series whose samples are all older than Options.IdleAfter count against no
// limit, and Append fails with model.ErrHistoryFull while too many of them are in memory.
//
// The batch and the memory it refers to must not be modified until Append returns, and may be
// reused afterwards. Append is safe for concurrent use.
func (db *DB) Append(ctx context.Context, b *model.Batch) (res model.AppendResult, err error) {
	return db.appendIf(ctx, b, db.appendable, db.storeWritten)
}

// appendable returns the reason why Append rejects writes, or nil.
func (db *DB) appendable() error {
	err := db.writable()
	if tolerate := db.tolerateLowDisk.Load(); err != nil && tolerate != nil && (*tolerate)() {
		err = db.urgentlyWritable()
	}
	if err != nil {
		return err
	}
	if db.limiter.ExcessSampleBytes()/2 > db.opts.HeadBytes {
		return errHeadFull
	}
	return nil
}

// AppendUrgent is like Append, for small batches that must be stored even when the disk is nearly
// full, such as the metrics that report free space. It may use half of Options.MinFreeBytes.
//
// Server only.
func (db *DB) AppendUrgent(ctx context.Context, b *model.Batch) (res model.AppendResult, err error) {
	return db.appendIf(ctx, b, db.urgentlyWritable, db.storeWritten)
}

// storeFunc stores the series of a batch.
type storeFunc func(context.Context, *model.Batch) (model.AppendResult, error)

// storeWritten is the storeFunc for the writes and imports of clients.
func (db *DB) storeWritten(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	if model.IsHistory(ctx) {
		return db.storeHistory(ctx, b)
	}
	return db.store(ctx, b)
}

// appendIf stores a batch unless check fails.
func (db *DB) appendIf(ctx context.Context, b *model.Batch, check func() error, store storeFunc) (res model.AppendResult, err error) {
	if ctx == nil {
		ctx = context.Background()
	}
	if err := db.enter(ctx); err != nil {
		return res, err
	}
	defer db.leave(ctx, &err)
	if err := check(); err != nil || b == nil {
		return res, err
	}
	if slices.ContainsFunc(b.Exemplars, model.Exemplar.IsSummary) {
		if err := db.recordDownsampled(ctx); err != nil {
			return res, err
		}
	}
	undescribed, err := db.describe(ctx, metastore.WithoutTombstones(b.Metadata))
	if err != nil {
		return res, err
	}
	if err := db.declareDeltas(ctx, b); err != nil {
		return res, err
	}
	if res, err = store(ctx, b); err != nil {
		return model.AppendResult{}, err
	}
	if reserve, ok := model.ReserveOf(ctx); ok {
		if err := db.storeInReserve(ctx, reserve, b, &res); err != nil {
			return model.AppendResult{}, err
		}
	}
	res.Undescribed = undescribed
	slices.SortStableFunc(res.Rejected, func(x, y model.Rejection) int { return x.Series - y.Series })
	res.Rejected = slices.CompactFunc(res.Rejected, func(x, y model.Rejection) bool { return x.Series == y.Series })
	return res, nil
}

// store stores a batch's series, in one write to each shard's log if they fit.
func (db *DB) store(ctx context.Context, b *model.Batch) (res model.AppendResult, err error) {
	a := db.appenders.Get().(*appender)
	a.reset(db.set.Layout())
	a.routeAll(b, &res)
	lim := db.limits()
	a.deferStarts(db.leads)
	a.encode(b, &lim, &res)
	refused, done, err := db.limiter.Admit(ctx, a.ops)
	if err != nil {
		return res, err
	}
	if refused = db.limiter.RejectOverMemory(a.ops, refused); len(refused) > 0 {
		a.without(refused)
		a.encode(b, &lim, &res)
	}
	err = db.commitAll(ctx, a, b, &lim, &res)
	if done(); err == nil && len(refused) > 0 {
		err = db.storeKnown(ctx, b, refused, lim, &res)
	}
	if errors.Is(err, errLarge) {
		return storeHalves(ctx, b, db.store)
	}
	if err != nil { // a is not reused, because the commit may still read it
		return res, err
	}
	db.appenders.Put(a)
	if err := db.recordUsage(db.limiter.Usage()); err != nil {
		return res, db.fail(err)
	}
	return res, nil
}

// commitAll commits the encoded operations, and resends with labels the series whose numbers no
// longer exist or that a split has moved. The retry bypasses the local head, because a lagging replica
// still has the old numbers.
func (db *DB) commitAll(ctx context.Context, a *appender, b *model.Batch, lim *shard.Limits, res *model.AppendResult) error {
	retry := false
	for attempts := 2; attempts > 0; attempts-- {
		if size := a.finish(lim); len(a.commits) > 0 {
			if size > model.MaxBatch {
				return errLarge
			}
			for i := range a.commits {
				a.commits[i].Retry = retry
			}
			if err := db.commitWithinDisk(ctx, a.commits, int64(size)); err != nil {
				return err
			}
		}
		a.countStored(lim, res)
		if !a.pending() {
			return nil
		}
		retry = true
		if l := db.set.Layout(); l != a.layout {
			a.reroute(l)
			attempts = 3
		}
		for k := range a.ops {
			a.ops[k].Add(b, a.items[k], lim)
		}
	}
	return fmt.Errorf("%w: a shard leader did not accept the labels of a series; retry later", model.ErrOverloaded)
}

// errLarge means that the operations exceed model.MaxBatch. None of them is committed.
var errLarge = errors.New("the batch is too large for one write")

// storeHalves stores a batch that is too large for one write in two halves: of its series or, if it has only
// one, of that series' samples. Storing a sample twice has no effect.
func storeHalves(ctx context.Context, b *model.Batch, store func(context.Context, *model.Batch) (model.AppendResult, error)) (res model.AppendResult, err error) {
	first, second := *b, *b
	at := len(b.Series) / 2
	if at > 0 {
		first.Series, second.Series = b.Series[:at], b.Series[at:]
	} else {
		x, y := b.Series[0], b.Series[0]
		x.To, x.HTo, x.ETo = (x.From+x.To)/2, (x.HFrom+x.HTo)/2, (x.EFrom+x.ETo)/2
		y.From, y.HFrom, y.EFrom = x.To, x.HTo, x.ETo
		first.Series, second.Series = []model.BatchSeries{x}, []model.BatchSeries{y}
	}
	if res, err = store(ctx, &first); err != nil {
		return res, err
	}
	more, err := store(ctx, &second)
	addResult(&res, &more, func(series int) int { return at + series })
	return res, err
}

// addResult adds the result of a part of a batch to res. position maps the part's series to those of the batch.
func addResult(res, more *model.AppendResult, position func(series int) int) {
	res.Samples += more.Samples
	res.Histograms += more.Histograms
	res.Exemplars += more.Exemplars
	res.Applied = append(res.Applied, more.Applied...)
	res.Irregular = append(res.Irregular, more.Irregular...)
	for _, r := range more.Rejected {
		res.Rejected = append(res.Rejected, model.Rejection{Series: position(r.Series), Err: r.Err})
	}
}

// writeTime returns the time against which the timestamps of new samples are checked.
func (db *DB) writeTime() time.Time {
	if now := db.writeClock.Load(); now != nil {
		return (*now)()
	}
	return db.opts.Clock.Now()
}

func (db *DB) limits() shard.Limits {
	now := db.writeTime()
	lim := shard.Limits{MinT: -maxTime, MaxT: maxTime, SeriesErr: *db.seriesErr.Load()}
	db.retention.LimitWrites(&lim, now)
	if db.opts.MaxFuture > 0 {
		lim.MaxT = min(lim.MaxT, now.Add(db.opts.MaxFuture).UnixMilli())
	}
	if n, limit := db.set.Layout().Round(), db.MaxSeries(); limit > 0 { // see seriesLimit
		lim.MaxSeries = min((limit+n-1)/n, maxActiveLimit)
	}
	return lim
}
