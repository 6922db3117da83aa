package engine

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	tick         = time.Second
	warnTick     = 10 * time.Second
	maintainTick = time.Minute
	idleFlushes  = 2    // flushes without a sample after which a series leaves the head
	fewEnded     = 4096 // series of a shard that are not worth a flush of their own
	scarceRatio  = 0.1  // free fraction of SeriesBytes below which memory is reclaimed eagerly
)

// untilNextRun returns the pause of a periodic task. Frequent tasks run at multiples of tick, so that they share a wakeup. The
// others keep their exact intervals, which the clocks of the end-to-end tests recognize and shorten.
func (db *DB) untilNextRun(interval time.Duration) time.Duration {
	if interval >= maintainTick {
		return interval
	}
	return interval - tick + clock.UntilMultiple(db.opts.Clock.Now(), tick)
}

// each calls fn at an interval until ctx ends or fn fails.
func (db *DB) each(ctx context.Context, interval time.Duration, fn func(ctx context.Context) error) {
	for clock.Sleep(ctx, db.opts.Clock, db.untilNextRun(interval)) {
		if !db.runTask(ctx, fn) {
			return
		}
	}
}

// runTask runs a background task once. It returns false if the task has failed, which stops the engine.
func (db *DB) runTask(ctx context.Context, fn func(ctx context.Context) error) bool {
	if err := fn(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, model.ErrUnavailable) {
		_ = db.fail(err) // reported there
		return false
	}
	return true
}

// background runs the periodic tasks until ctx ends. Each has its own goroutine, because a compaction can take
// hours, during which the head must still be flushed.
func (db *DB) background(ctx context.Context) {
	db.wg.Go(func() { db.each(ctx, maintainTick, db.unlessBelowFloor(db.Maintain)) })
	db.wg.Go(func() { db.each(ctx, 30*time.Minute, db.metadataExpirer()) })
	db.wg.Go(func() { db.eachWhileActive(ctx, tick, db.unlessBelowFloor(db.sweep)) })
	if db.opts.Replicate != nil {
		db.wg.Go(func() { db.each(ctx, tick, db.announceDownsampled) })
	}
	db.wg.Go(func() { db.eachWhileActive(ctx, tick, db.tier.Run) })
	db.wg.Go(func() { db.eachWhileActive(ctx, warnTick, db.limiter.Warner(db.opts.Clock, db.opts.Logger)) })
	db.wg.Go(func() {
		db.eachWhileActive(ctx, warnTick, func(context.Context) error {
			db.disk.UpdateTiers(db.shards())
			db.opts.Jobs.LogProgress()
			return nil
		})
	})
	started := db.opts.Clock.Now()
	flushed := slices.Repeat([]time.Time{started}, len(db.shards()))
	ages := db.loadFlushAges()
	var growth walGrowth
	db.eachWhileActive(ctx, tick, db.unlessBelowFloor(func(ctx context.Context) error {
		// Without writes, nothing else would notice a removed data directory before the next flush.
		if err := db.log.CheckInPlace(); err != nil {
			return err
		}

		db.disk.Update(db.bucket)
		if db.opts.Replicate == nil && growth.crowdsDisk(db.log.ClosedBytes(), db.log.Stats().Bytes, db.opts.SegmentBytes, db.disk.Spare()) {
			clear(flushed) // Each shard stays due until it has been flushed.
			db.flushedEarly.Store(new(db.opts.Clock.Now()))
		}
		for len(flushed) < len(db.shards()) { // the split has flushed it
			flushed = append(flushed, db.opts.Clock.Now())
		}
		if db.opts.Clock.Now().Sub(started) >= db.opts.FlushInterval {
			db.ages.SetShortRuns(timing.ShortRuns{})
		}
		if err := db.updateFlushAges(ages, flushed); err != nil {
			return err
		}
		return db.flushDue(ctx, flushed)
	}))
}

// flushDue flushes the shards that are due, and updates their times in flushed. It skips a shard whose blocks are
// being changed, which remains due. The flushes use at most half of the cores, so that they do not delay requests.
func (db *DB) flushDue(ctx context.Context, flushed []time.Time) error {
	now := db.opts.Clock.Now()
	due := db.dueShards(now, flushed)
	for len(due) > 0 {
		n := db.concurrentFlushes(due)
		err := inParallel(ctx, db.flushWorkers(due[:n], cap(db.flushing)/2), 0, n, func(ctx context.Context, k int) error {
			return db.tryFlush(ctx, due[k], now, &flushed[due[k]])
		})
		if err != nil {
			return err
		}
		due = due[n:]
	}
	return nil
}

// dueShards returns the shards that should be flushed, given the times of their last flushes.
func (db *DB) dueShards(now time.Time, flushed []time.Time) (due []int) {
	full := shardsOverHeadBytes(db.shards(), db.opts.HeadBytes, db.opts.MemoryShort)
	crowded := db.limiter.ExcessSampleBytes() > db.opts.HeadBytes
	freeRatio := db.limiter.FreeRatio()
	historyFull := db.limiter.HistoryFull()
	for i, s := range db.shards()[:len(flushed)] {
		age := now.Sub(flushed[i])
		freesHistory := historyFull && s.History().Ended > 0
		if db.flushFreesSpace(s) || freesHistory || crowded || slices.Contains(full, i) || evictionDue(s, freeRatio, age) || age >= db.opts.FlushInterval {
			due = append(due, i)
		}
	}
	return due
}

// flushFreesSpace reports whether deleted samples wait for a flush to release their disk space.
func (db *DB) flushFreesSpace(s *shard.Shard) bool {
	deleted, purged := s.Unflushed()
	return purged || deleted && db.disk.ReadOnly()
}

// concurrentFlushes returns how many of the first due shards have the disk space to be flushed concurrently. It is
// at least 1.
func (db *DB) concurrentFlushes(due []int) int {
	var bytes int64
	for n, i := range due {
		bytes += db.shards()[i].FlushBytes()
		if n > 0 && !db.disk.CanFlush(bytes) {
			return n
		}
	}
	return len(due)
}

// flushWorkers returns the workers that flush some shards on at most the given number of CPU cores.
func (db *DB) flushWorkers(shards []int, cores int) *budget.Workers {
	if db.opts.MemoryShort != nil && db.opts.MemoryShort() {
		cores = 1
	}

	var largest int64
	for _, i := range shards {
		largest = max(largest, db.shards()[i].FlushBytes())
	}
	return db.opts.Jobs.NewWorkers(budget.WorkerOptions{Max: cores, Bytes: largest})
}

// tryFlush flushes a shard and sets flushed to now, unless the shard is busy, unavailable or lacks disk space.
func (db *DB) tryFlush(ctx context.Context, i int, now time.Time, flushed *time.Time) error {
	s := db.shards()[i]
	if s.Busy() {
		return nil
	}
	if !db.disk.CanFlush(s.FlushBytes()) && (!db.flushFreesSpace(s) || db.claimSpace(s.FlushBytes()) != nil) {
		return nil
	}
	err := db.flushShard(ctx, i)
	if errors.Is(err, model.ErrUnavailable) {
		return nil
	}
	if err != nil {
		return err
	}
	if now.Sub(*flushed) < db.opts.FlushInterval {
		db.flushedEarly.Store(&now)
	}
	*flushed = now
	return nil
}

// shardsOverHeadBytes returns the largest shards that must be flushed to bring the head below the limit. Shards
// therefore take turns, and blocks are nearly twice as large as if all were flushed together. Busy shards do not
// count against the limit, but are included if any shard is.
func shardsOverHeadBytes(shards []*shard.Shard, limit int64, memoryShort func() bool) (full []int) {
	var busy []int
	bytes, all := make([]int64, len(shards)), int64(0)
	for i, s := range shards {
		if s.Busy() {
			busy = append(busy, i)
		} else {
			bytes[i] = s.Stats().HeadBytes
			all += bytes[i]
		}
	}
	if all > limit/4 && memoryShort != nil && memoryShort() {
		limit = 0
	}
	if all > limit {
		full = busy
	}
	for all > limit {
		i := slices.Index(bytes, slices.Max(bytes))
		full, all, bytes[i] = append(full, i), all-bytes[i], 0
	}
	return full
}

// evictionDue reports whether a shard should be flushed early to evict its inactive series. If memory is scarce, the
// required fraction of such series falls with the free memory, from 1% to zero.
func evictionDue(s *shard.Shard, freeRatio float64, sinceFlush time.Duration) bool {
	st := s.Stats()
	return st.Ended > max(fewEnded, st.Series/4) ||
		freeRatio < scarceRatio && sinceFlush >= time.Minute && float64(st.Ended) > float64(st.Series)*freeRatio/10
}

// sweep drops series as soon as they are idle by the time of the data. Followers age their series too, so that a
// new leader continues where the old one stopped.
func (db *DB) sweep(ctx context.Context) error {
	db.symbols.SetScarce(db.limiter.FreeRatio() < scarceRatio)
	ops := db.historyEvictions()
	for i, s := range db.shards() {
		if s.Sweep(db.opts.Clock.Now(), db.opts.IdleAfter) && db.committer.Leads(i) && db.writable() == nil {
			ops = appendDrop(ops, i, s.Idle(db.flushesUntilIdle()))
		}
	}
	if len(ops) > 0 {
		_ = db.committer.Commit(ctx, ops) // Maintain tries again, and reports a failure
		db.activity.notify()
	}
	return nil
}

// flushesUntilIdle returns after how many flushes without a sample a series is idle, even if nothing
// else is written. Flushes tell the time only while they come at their interval.
func (db *DB) flushesUntilIdle() int {
	if at := db.flushedEarly.Load(); at != nil && db.opts.Clock.Now().Sub(*at) < db.opts.IdleAfter {
		return math.MaxInt
	}
	return max(idleFlushes, int(db.opts.IdleAfter/db.opts.FlushInterval)+1)
}

// appendDrop appends the operation that drops a shard's idle series, if it has any.
func appendDrop(ops []Op, i int, idle []uint32) []Op {
	if len(idle) > 0 {
		return append(ops, Op{Shard: i, Bytes: shard.AppendDropOp(nil, idle)})
	}
	return ops
}

// Flush writes the head to blocks, and truncates the WAL. It uses all CPU cores if there is memory for that. After
// ErrNoSpace, the remaining samples are still in the WAL.
func (db *DB) Flush(ctx context.Context) (err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return err
	}
	defer end(&err)

	// The fullest first: the cores end together, and old segments of the log go meanwhile.
	shards := db.shards()
	order, samples := make([]int, len(shards)), make([]int64, len(shards))
	for i, s := range shards {
		order[i], samples[i] = i, s.Stats().HeadSamples
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(samples[b], samples[a]) })

	return inParallel(ctx, db.flushWorkers(order, cap(db.flushing)), 0, len(order), func(ctx context.Context, k int) error {
		return db.flushShard(ctx, order[k])
	})
}

func (db *DB) flushShard(ctx context.Context, i int) error {
	if err := db.shards()[i].Await(ctx); err != nil { // not with the flushes of all others behind it
		return err
	}
	select {
	case db.flushing <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-db.flushing }()
	if err := db.disk.Check(db.shards()[i].FlushBytes()); err != nil {
		return err
	}
	err := db.committer.Flush(ctx, i)
	if err != nil && ctx.Err() == nil && db.calls.Err() == nil && !errors.Is(err, model.ErrUnavailable) {
		return db.fail(err)
	}
	return err
}

// Maintain runs the background work that is due: it applies retention, evicts idle series from
// memory, compacts blocks and moves them between tiers. The engine calls it every minute. Tests and
// tools may also call it.
func (db *DB) Maintain(ctx context.Context) (err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return err
	}
	defer end(&err)
	for {
		err := db.maintainOnce(ctx)
		if err != nil || !db.retention.SizeLimitUnblocked() {
			return err
		}
	}
}

// maintainOnce proposes the operations that are due, and then maintains each shard.
func (db *DB) maintainOnce(ctx context.Context) error {
	db.tryUpkeep(ctx)
	if f := db.failure.Load(); f != nil {
		return *f
	}
	now := db.opts.Clock.Now()
	// A block that two shards share is freed only when both have rewritten it, so they take turns.
	for _, i := range db.set.Layout().Family() {
		if err := db.shards()[i].Maintain(ctx, now); err != nil && !errors.Is(err, ErrNoSpace) {
			return err
		}
	}
	db.disk.UpdateTiers(db.shards())
	return nil
}

// tryUpkeep calls proposeUpkeep and logs a failure, after which the same work is due in the next run.
// A failure of the local log is reported by the committer.
func (db *DB) tryUpkeep(ctx context.Context) {
	if err := db.proposeUpkeep(ctx); err != nil && ctx.Err() == nil {
		db.opts.Logger.Warn("failed to commit maintenance operations such as retention cutoffs", "err", err)
	}
}

// proposeUpkeep puts into the log what changes the shards' contents: retention cuts,
// deduplication, and the dropping of idle series. In read-only mode, it proposes
// only retention cutoffs, because they free disk space.
func (db *DB) proposeUpkeep(ctx context.Context) error {
	db.proposing.Lock()
	defer db.proposing.Unlock()
	full := db.writable() != nil
	if db.failure.Load() != nil || db.opts.Passive {
		return nil
	}
	now, err := db.retention.Now(ctx)
	if err != nil {
		return db.fail(err)
	}
	expire, downsample, deleted := db.retention.Ops(ctx, now)
	var ops []Op
	for i, s := range db.shards() {
		if !db.committer.Leads(i) {
			continue
		}
		if op := expire[i]; op != nil {
			ops = append(ops, Op{Shard: i, Bytes: op})
		}
		if full {
			continue
		}
		if t, due := s.DueDedup(now, db.set.DedupLabel()); due {
			ops = append(ops, Op{Shard: i, Bytes: shard.AppendDedupOp(nil, t, db.set.PairLabel)})
		}
		if op := downsample[i]; op != nil {
			ops = append(ops, Op{Shard: i, Bytes: op})
		}
		ops = appendDrop(ops, i, s.Idle(db.flushesUntilIdle()))
	}
	if len(ops) == 0 {
		return nil
	}
	if err := db.claimSpace(0); err != nil {
		return err
	}
	deleted.Log() // first, because a commit that fails may still take effect
	if err := db.committer.Commit(ctx, ops); err != nil {
		return err
	}
	deleted.Count()
	return nil
}
