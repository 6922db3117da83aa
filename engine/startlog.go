package engine

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/engine/internal/limiter"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal"
)

// earlyBytes bounds what is written during a start, which it makes longer.
const earlyBytes = 128 << 20

// earlyLog commits the early writes of a single node. They are acknowledged before apply could refuse
// a series, so it takes those alone that keep within the limits even if all their series are new.
type earlyLog struct {
	db *DB
	// How many more series the largest metric may have, and each selector.
	metricRoom   int
	selectorRoom []int
	gate         struct {
		sync.RWMutex // held for reading by each commit
		ended        bool
	}
	mu struct {
		sync.Mutex
		next   []uint64 // log index, by shard
		series []int    // estimate of the active series, including those of early writes, by shard
		memory int64    // estimate of the bytes of these series
		came   map[limiter.Scope]int
		bytes  int
	}
}

// beginEarlyLog lets a standalone server accept writes once its shards are prepared and its WAL is open.
func (db *DB) beginEarlyLog() {
	e := &earlyLog{db: db, selectorRoom: make([]int, len(db.opts.SeriesLimits.Selectors))}
	e.mu.came = map[limiter.Scope]int{}
	flushed := true
	for i, s := range db.shards() {
		series, err := s.FlushedSeries()
		if err != nil {
			return // Load reports the error
		}
		last := db.log.Last(wal.StreamID(i))
		e.mu.next, e.mu.series = append(e.mu.next, last+1), append(e.mu.series, series)
		flushed = flushed && last <= s.Manifest().Applied
	}
	if flushed { // or else the log may hold a flood, which each crash would let grow
		e.findRoom(&db.opts.SeriesLimits)
	}
	recorded, step := limiter.RecordedUsage(db.log), db.limiter.UsageStep()
	e.mu.memory = recorded.Bytes + step.Bytes
	if !flushed {
		for i, series := range e.mu.series {
			e.mu.series[i] = max(series, int(recorded.Fullest+step.Fullest))
		}
	}
	db.earlyLog = e
	db.early.begin(db, e.commit)
}

// findRoom goes by the manifests. What one has not counted may be all series of its shard.
func (e *earlyLog) findRoom(limits *SeriesLimits) {
	e.metricRoom = limits.PerMetric
	for k, l := range limits.Selectors {
		e.selectorRoom[k] = l.Series
	}
	for i, s := range e.db.shards() {
		active := s.Manifest().Active
		if active == nil {
			active = &shard.Active{LargestMetric: e.mu.series[i]}
		}
		e.metricRoom -= active.LargestMetric
		for k := range limits.Selectors {
			series, counted := active.Selectors[limits.Selectors[k].Selector()]
			if !counted {
				series = e.mu.series[i]
			}
			e.selectorRoom[k] -= series
		}
	}
}

func (e *earlyLog) room(x limiter.Scope) int {
	if x.Value != "" { // Its series are counted only when the shards have loaded, for which the write then waits.
		return 0
	}
	if x.Metric != "" {
		return e.metricRoom
	}
	return e.selectorRoom[x.Selector]
}

// end waits for the commits under way, lets no more in, and tells whether there were any.
func (e *earlyLog) end() (written bool) {
	if e == nil {
		return false
	}
	e.gate.Lock()
	defer e.gate.Unlock()
	e.gate.ended, e.mu.came = true, nil
	return e.mu.bytes > 0
}

func (e *earlyLog) commit(_ context.Context, a *appender, lim shard.Limits) error {
	e.gate.RLock()
	defer e.gate.RUnlock()
	size := a.finish(&shard.Limits{})
	if e.gate.ended || size == 0 || size+len(a.commits) > maxLogBatch {
		return errNotEarly
	}
	pending, err := e.enter(a, size, lim.MaxSeries)
	if err == nil {
		err = pending.Wait()
	}
	if err == nil {
		err = e.db.recordUsage(e.usage())
	}
	if err != nil && !errors.Is(err, errNotEarly) {
		return e.db.fail(err)
	}
	return err
}

func (e *earlyLog) usage() limiter.Usage {
	e.mu.Lock()
	defer e.mu.Unlock()
	return limiter.Usage{Fullest: int64(slices.Max(e.mu.series)), Bytes: e.mu.memory}
}

// enter gives commits their places in the log, if there is room for their bytes and their series.
func (e *earlyLog) enter(a *appender, size, maxSeries int) (wal.Pending, error) {
	brought := limiter.Count(&e.db.opts.SeriesLimits, a.items)
	var memory int64
	for _, items := range a.items {
		for _, it := range items {
			memory += limiter.SeriesCost(it.Key)
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	fits := e.mu.bytes+size <= earlyBytes
	if limit := e.db.limiter.MaxBytes(); limit > 0 {
		fits = fits && e.mu.memory+memory <= limit
	}
	for _, c := range a.commits {
		fits = fits && (maxSeries <= 0 || e.mu.series[c.Shard]+len(a.items[c.Shard]) <= a.seriesLimit(c.Shard, maxSeries))
	}
	for x, n := range brought {
		fits = fits && e.mu.came[x]+n <= e.room(x)
	}
	if !fits {
		return wal.Pending{}, errNotEarly
	}
	e.mu.bytes += size
	e.mu.memory += memory
	for x, n := range brought {
		e.mu.came[x] += n
	}
	entries := make([]wal.Entry, len(a.commits))
	for i := range a.commits {
		c := &a.commits[i]
		c.Index = e.mu.next[c.Shard]
		entries[i] = wal.Entry{Stream: wal.StreamID(c.Shard), Index: c.Index, Term: 1, Data: shard.JoinPayload(nil, c.Bytes)}
		e.mu.next[c.Shard]++
		e.mu.series[c.Shard] += len(a.items[c.Shard])
	}
	return e.db.log.Begin(entries)
}
