package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// appender is the scratch of one Append.
type appender struct {
	layout  model.Layout   // by which the items are routed
	items   [][]shard.Item // by shard
	ops     []shard.Op     // by shard
	commits []Op
}

func (db *DB) newAppender() *appender {
	a := &appender{}
	a.reset(db.set.Layout())
	return a
}

func (a *appender) reset(l model.Layout) {
	if a.layout != l {
		a.layout, a.items, a.ops = l, make([][]shard.Item, l.Shards), make([]shard.Op, l.Shards)
	}
	for i := range a.items {
		clear(a.items[i])
		a.items[i] = a.items[i][:0]
		a.ops[i].Reset()
	}
	clear(a.commits)
	a.commits = a.commits[:0]
}

// appenders hands out scratch. One whose commit was not waited for is not put back.
type appenders struct{ sync.Pool }

// maxTime bounds timestamps, so that arithmetic on them can't overflow.
const maxTime = math.MaxInt64 / 4

// Append stores a batch durably. If it returns no error, every sample that is not listed in the
// result's Rejected field survives a machine crash. A rejected series does not affect the rest of
// the batch; use the result's Err method to check for rejections. After an error
// (model.ErrOverloaded, ErrReadOnly, ErrFailed or ErrClosed), any part of the batch may have been
// stored, and it is safe to retry.
//
// A batch that encodes to more than model.MaxBatch bytes is stored in consecutive parts, so a
// reader may see only some of them.
//
// The batch and the memory it refers to must not be modified until Append returns, and may be
// reused afterwards. Append is safe for concurrent use.
func (db *DB) Append(ctx context.Context, b *model.Batch) (res model.AppendResult, err error) {
	if err := db.writable(); err != nil {
		return res, err
	}
	if db.limiter.ExcessSampleBytes()/2 > db.opts.HeadBytes {
		return res, errHeadFull
	}
	return db.AppendUrgent(ctx, b)
}

// AppendUrgent is like Append, for small batches that must be stored even when the disk is nearly
// full, such as the metrics that report free space. It may use half of Options.MinFreeBytes.
func (db *DB) AppendUrgent(ctx context.Context, b *model.Batch) (res model.AppendResult, err error) {
	if err := db.urgentlyWritable(); err != nil || b == nil {
		return res, err
	}
	if ctx == nil {
		ctx = context.Background()
	}
	if slices.ContainsFunc(b.Exemplars, model.Exemplar.IsSummary) {
		if err := db.requireLevel(ctx, LevelSummaries); err != nil {
			return res, err
		}
	}
	undescribed, err := db.describe(ctx, b.Metadata)
	if err != nil {
		return res, err
	}
	if res, err = db.store(ctx, b); err != nil {
		return model.AppendResult{}, err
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
	db.routeAll(a, b, &res)
	lim := db.limits()
	db.encode(a, b, &lim, &res)
	refused, done, err := db.limiter.Admit(ctx, a.ops)
	if err != nil {
		return res, err
	}
	if refused = db.limiter.RejectOverMemory(a.ops, refused); len(refused) > 0 {
		a.without(refused)
		db.encode(a, b, &lim, &res)
	}
	err = db.commitAll(ctx, a, b, &lim, &res)
	if done(); err == nil && len(refused) > 0 {
		err = db.storeKnown(ctx, b, refused, lim, &res)
	}
	if errors.Is(err, errLarge) {
		return db.storeHalves(ctx, b)
	}
	if err != nil { // a is lost to the pool: the commit may still read it
		return res, err
	}
	db.appenders.Put(a)
	if err := db.recordUsage(db.limiter.Usage()); err != nil {
		return res, db.fail(err)
	}
	return res, nil
}

// routeAll makes the sound series of a batch pending at their shards.
func (db *DB) routeAll(a *appender, b *model.Batch, res *model.AppendResult) {
	for i := range b.Series {
		if err := b.CheckSeries(i); err != nil {
			res.Rejected = append(res.Rejected, model.Rejection{Series: i, Err: err})
			continue
		}
		db.route(a, b, i)
	}
}

func (db *DB) route(a *appender, b *model.Batch, series int) {
	key := b.Series[series].Key
	hash := model.HashKey(key)
	k := db.set.Place(a.layout, key, hash)
	a.items[k] = append(a.items[k], shard.Item{Series: series, Hash: hash, Key: key})
}

// without takes series out of those that are pending; the rest are to be encoded again.
func (a *appender) without(refused map[int]error) {
	for k := range a.items {
		a.items[k] = slices.DeleteFunc(a.items[k], func(it shard.Item) bool { return refused[it.Series] != nil })
		a.ops[k].Reset()
	}
}

// commitAll commits the encoded operations, and resends with labels the series whose numbers no
// longer exist or that a split has moved. The retry bypasses the local head, because a lagging replica
// still has the old numbers.
func (db *DB) commitAll(ctx context.Context, a *appender, b *model.Batch, lim *shard.Limits, res *model.AppendResult) error {
	for attempts := 2; attempts > 0; attempts-- {
		if err := db.commit(ctx, a, lim); err != nil {
			return err
		}
		if a.countStored(lim, res); !a.pending() {
			return nil
		}
		if l := db.set.Layout(); l != a.layout {
			db.reroute(a, l)
			attempts = 3
		}
		for k := range a.ops {
			a.ops[k].Add(b, a.items[k], lim)
		}
	}
	return fmt.Errorf("%w: a shard leader did not accept the labels of a series; retry later", model.ErrOverloaded)
}

// reroute distributes the pending items by a newer layout.
func (db *DB) reroute(a *appender, l model.Layout) {
	items := slices.Concat(a.items...)
	a.reset(l)
	for _, it := range items {
		k := db.set.Place(l, it.Key, it.Hash)
		a.items[k] = append(a.items[k], it)
	}
}

// errLarge: operations take more than model.MaxBatch. None is committed.
var errLarge = errors.New("the batch is too large for one write")

// storeHalves stores what is too large for one write: the first half of the series, or of what
// the only one has, and then the second. A second try of what is stored already is harmless.
func (db *DB) storeHalves(ctx context.Context, b *model.Batch) (res model.AppendResult, err error) {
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
	if res, err = db.store(ctx, &first); err != nil {
		return res, err
	}
	more, err := db.store(ctx, &second)
	res.Samples += more.Samples
	res.Histograms += more.Histograms
	res.Exemplars += more.Exemplars
	res.Applied = append(res.Applied, more.Applied...)
	for _, r := range more.Rejected {
		res.Rejected = append(res.Rejected, model.Rejection{Series: at + r.Series, Err: r.Err})
	}
	return res, err
}

func (a *appender) pending() bool {
	return slices.ContainsFunc(a.items, func(is []shard.Item) bool { return len(is) > 0 })
}

func (db *DB) limits() shard.Limits {
	now := db.opts.Clock.Now()
	lim := shard.Limits{MinT: -maxTime, MaxT: maxTime, SeriesErr: db.seriesErr}
	db.retention.LimitWrites(&lim, now)
	if db.opts.MaxFuture > 0 {
		lim.MaxT = min(lim.MaxT, now.Add(db.opts.MaxFuture).UnixMilli())
	}
	if n := db.set.Layout().Round(); db.opts.MaxSeries > 0 { // see seriesLimit
		lim.MaxSeries = (db.opts.MaxSeries + n - 1) / n
	}
	return lim
}

// encode turns the pending items into operations, one a shard. Series whose label
// bytes are unusual are put into canonical form, which may belong to another shard.
func (db *DB) encode(a *appender, b *model.Batch, lim *shard.Limits, res *model.AppendResult) {
	var canon []shard.Item
	for k, s := range db.shards()[:len(a.ops)] {
		for _, it := range s.Encode(&a.ops[k], b, a.items[k], lim) {
			key, err := model.CanonicalKey(nil, it.Key)
			if err != nil {
				res.Rejected = append(res.Rejected, model.Rejection{Series: it.Series, Err: err})
				continue
			}
			it.Key, it.Hash = key, model.HashKey(key)
			canon = append(canon, it)
		}
	}
	for _, it := range canon {
		k := db.set.Place(a.layout, it.Key, it.Hash)
		db.shards()[k].Encode(&a.ops[k], b, []shard.Item{it}, lim)
	}
}

// seriesLimit returns a shard's series limit. While only some shards are split, these get half of the limit.
func (a *appender) seriesLimit(shard, limit int) int {
	if a.layout.Share(shard) > a.layout.Round() {
		return (limit + 1) / 2
	}
	return limit
}

// seal makes commits of the operations, and returns their bytes.
func (a *appender) seal(lim *shard.Limits) (size int) {
	a.commits = a.commits[:0]
	for k := range a.ops {
		if !a.ops[k].Empty() {
			a.commits = append(a.commits, Op{Shard: k, Bytes: a.ops[k].Bytes(&shard.Limits{MaxSeries: a.seriesLimit(k, lim.MaxSeries)})})
			size += len(a.commits[len(a.commits)-1].Bytes)
		}
	}
	return size
}

func (db *DB) commit(ctx context.Context, a *appender, lim *shard.Limits) error {
	size := a.seal(lim)
	if len(a.commits) == 0 {
		return nil
	}
	if size > model.MaxBatch {
		return errLarge
	}
	return db.commitOps(ctx, a.commits)
}

// countStored counts what was stored and makes pending again what must be sent with labels.
func (a *appender) countStored(lim *shard.Limits, res *model.AppendResult) {
	for k := range a.items {
		a.items[k] = a.items[k][:0]
	}
	for i := range a.commits {
		c := &a.commits[i]
		res.Applied = append(res.Applied, model.ShardIndex{Shard: c.Shard, Index: c.Index})
		a.items[c.Shard] = append(a.items[c.Shard], a.ops[c.Shard].Outcome(&c.Result, lim, res)...)
	}
	for k := range a.ops {
		if a.ops[k].Empty() {
			res.Rejected = append(res.Rejected, a.ops[k].Rejected...)
		}
		a.ops[k].Reset()
	}
}
