package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

// Starting is an engine that takes writes while it opens. Safe for concurrent use.
type Starting struct {
	early  earlyLog
	opened chan struct{} // closed once db and err are set
	db     *DB
	err    error
}

// Start is Open in the background. The caller must Wait, and close the DB.
func Start(dir string, o *Options) *Starting {
	s := &Starting{opened: make(chan struct{}), early: earlyLog{begun: make(chan struct{})}}
	go func() {
		defer close(s.opened)
		s.db, s.err = open(dir, o, &s.early)
	}()
	return s
}

// Wait returns what Open would. The DB has all that Append has stored.
func (s *Starting) Wait() (*DB, error) {
	<-s.opened
	return s.db, s.err
}

// Append is that of DB, before Wait has returned and after. While series are loaded and the log is
// replayed it needs neither: the batch goes to the log with its labels, and is replayed last. A batch
// waits for the DB if something of it might be refused, and so do all with Options.Replicate or
// Options.SeriesLimits. Until then Options.MaxSeries goes by the series of the last flush.
func (s *Starting) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	for begun := s.early.begun; ; begun = nil {
		select {
		case <-s.opened:
			if s.err != nil {
				return model.AppendResult{}, fmt.Errorf("%w: %v", model.ErrClosed, s.err)
			}
			return s.db.Append(ctx, b)
		case <-begun:
			if res, err := s.early.append(b); !errors.Is(err, errNotEarly) {
				return res, err
			}
		case <-ctx.Done():
			return model.AppendResult{}, fmt.Errorf("%w: the storage is still opening", model.ErrOverloaded)
		}
	}
}

// earlyBytes bounds what is written during a start, which it makes longer.
const earlyBytes = 128 << 20

// errNotEarly: a batch must wait for the DB. Nothing of it is stored.
var errNotEarly = errors.New("not while the storage opens")

// earlyLog appends to the log of a DB whose shards are not loaded yet.
type earlyLog struct {
	begun chan struct{} // closed once db and cut are set
	db    *DB
	cut   int64 // the latest retention cut of the manifests
	gate  struct {
		sync.RWMutex // held for reading by each append
		ended        bool
	}
	mu struct {
		sync.Mutex
		next   []uint64 // log index, by shard
		series []int    // as if each that came was new, by shard
		bytes  int
	}
}

// begin opens the log of a DB whose shards are prepared, if it can take early writes.
func (e *earlyLog) begin(db *DB) error {
	if e == nil || db.opts.Replicate != nil || db.opts.SeriesLimits.any() {
		return nil
	}
	if err := db.openLog(); err != nil {
		return err
	}
	e.db, e.cut = db, math.MinInt64
	for i, s := range db.shards {
		series, err := s.FlushedSeries()
		if err != nil {
			return nil // Load tells what is wrong
		}
		e.cut = max(e.cut, s.Manifest().Cut)
		e.mu.next, e.mu.series = append(e.mu.next, db.log.Last(wal.StreamID(i))+1), append(e.mu.series, series)
	}
	db.checkDisk()
	close(e.begun)
	return nil
}

// end waits for the appends under way, lets no more in, and tells whether there were any.
func (e *earlyLog) end() (written bool) {
	if e == nil {
		return false
	}
	e.gate.Lock()
	defer e.gate.Unlock()
	e.gate.ended = true
	return e.mu.bytes > 0
}

func (e *earlyLog) append(b *model.Batch) (res model.AppendResult, err error) {
	e.gate.RLock()
	defer e.gate.RUnlock()
	db := e.db
	if e.gate.ended || b == nil || db.writable() != nil || len(db.meta.fresh(b.Metadata, func(int, *model.Metadata) error { return nil })) > 0 {
		return res, errNotEarly
	}
	a, lim := db.newAppender(), db.limits()
	lim.MinT = max(lim.MinT, e.cut)
	db.routeAll(a, b, &res)
	var entries []wal.Entry
	for k := range a.ops {
		op := &a.ops[k]
		unusual := op.Add(b, a.items[k], &lim)
		if op.Outcome(&Result{}, &lim, &res); len(unusual)+len(res.Rejected) > 0 {
			return res, errNotEarly
		}
		if !op.Empty() { // without a limit of series: it is acknowledged before apply could refuse any
			entries = append(entries, wal.Entry{Stream: wal.StreamID(k), Term: 1, Data: append(shard.PayloadHeader(nil), op.Bytes(&shard.Limits{})...)})
		}
	}
	pending, err := e.enter(entries, a, lim.MaxSeries)
	if errors.Is(err, errNotEarly) {
		return res, err
	}
	if err == nil {
		err = pending.Wait()
	}
	if err != nil {
		return model.AppendResult{}, db.fail(err)
	}
	for _, x := range entries {
		res.Applied = append(res.Applied, model.ShardIndex{Shard: int(x.Stream), Index: x.Index})
	}
	return res, nil
}

// enter gives entries their places in the log, if there is room for them and their series.
func (e *earlyLog) enter(entries []wal.Entry, a *appender, maxSeries int) (wal.Pending, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	size := 0
	for _, x := range entries {
		if size += len(x.Data); maxSeries > 0 && e.mu.series[x.Stream]+len(a.items[x.Stream]) > maxSeries {
			return wal.Pending{}, errNotEarly
		}
	}
	if size == 0 || size > maxLogBatch || e.mu.bytes+size > earlyBytes {
		return wal.Pending{}, errNotEarly
	}
	e.mu.bytes += size
	for i, x := range entries {
		entries[i].Index = e.mu.next[x.Stream]
		e.mu.next[x.Stream]++
		e.mu.series[x.Stream] += len(a.items[x.Stream])
	}
	return e.db.log.Begin(entries)
}
