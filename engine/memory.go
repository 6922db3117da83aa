package engine

import (
	"encoding/binary"
	"fmt"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

// Memory differs between replicas and between runs, so Apply must not depend on it. New series are
// checked against Options.SeriesBytes before they are logged: by the node that receives a write, and
// in a cluster also by the leader of the shard.

// seriesOverhead is an estimate of the bytes that a new series needs in addition to its labels.
const seriesOverhead = 256

// knownSeriesOnly is the series limit of an operation that must not create series. Zero would mean
// no limit.
const knownSeriesOnly = 1

var errSeriesMemory = fmt.Errorf("%w: not enough memory for new series (drop labels at the sender, or raise the memory limit)", model.ErrSeriesLimit)

var errHeadFull = fmt.Errorf("%w: samples are arriving faster than they can be flushed to disk; retry later", model.ErrOverloaded)

func seriesCost(key []byte) int64 { return seriesOverhead + int64(len(key)) }

// seriesLimitError returns the error for a new series that Apply rejected. The result of Apply does
// not specify whether the limit was that of the sender or that of the leader.
func seriesLimitError(o *Options) error {
	if o.MaxSeries <= 0 {
		return errSeriesMemory
	}
	err := fmt.Errorf("%w: %d, divided evenly among the shards (drop labels at the sender, or raise max-series)", model.ErrSeriesLimit, o.MaxSeries)
	if o.Replicate != nil && o.SeriesBytes > 0 {
		return fmt.Errorf("%w, or the leader of the shard is low on memory (raise its memory limit)", err)
	}
	return err
}

// seriesUsage is what counts against Options.MaxSeries and Options.SeriesBytes.
type seriesUsage struct {
	fullest int64 // active series in the shard that has the most
	bytes   int64 // of all series in memory, without their samples
}

func (db *DB) seriesUsage() seriesUsage {
	u := seriesUsage{bytes: db.symbols.Bytes()}
	for _, s := range db.shards() {
		series, bytes := s.SeriesUsage()
		u.fullest, u.bytes = max(u.fullest, series), u.bytes+bytes
	}
	return u
}

// freeSeriesBytes returns the memory that is left for new series. Options.SeriesBytes must be set.
func (db *DB) freeSeriesBytes() int64 {
	return db.opts.SeriesBytes - db.seriesUsage().bytes
}

// excessSampleBytes returns the memory of the samples in the head that does not fit in the share of the
// series. Unlike HeadBytes, it counts the newest samples of each series, which are large for histograms.
func (db *DB) excessSampleBytes() int64 {
	if db.opts.SeriesBytes <= 0 {
		return 0
	}
	var samples int64
	for _, s := range db.shards() {
		samples += s.SampleBytes()
	}
	if samples -= db.opts.SeriesBytes / 2; samples <= 0 {
		return 0
	}
	return samples - max(0, db.freeSeriesBytes())
}

// rejectOverMemory adds the new series that do not fit in memory to rejected, by position in the
// batch. Concurrent writes do not reserve memory, so they can exceed the limit by their own size.
func (db *DB) rejectOverMemory(ops []shard.Op, rejected map[int]error) map[int]error {
	if db.opts.SeriesBytes <= 0 {
		return rejected
	}
	var cost int64
	for k := range ops {
		for it := range ops[k].New {
			cost += seriesCost(it.Key)
		}
	}
	if cost == 0 {
		return rejected
	}
	free := db.freeSeriesBytes()
	if cost <= free {
		return rejected
	}
	if rejected == nil {
		rejected = map[int]error{}
	}
	noMemory := fmt.Errorf("%w: series use %d bytes, and their share of the memory limit is %d; samples of active series are still accepted",
		errSeriesMemory, db.opts.SeriesBytes-free, db.opts.SeriesBytes)
	admitted := map[uint64]bool{} // a batch can repeat a series
	for k := range ops {
		if !db.holds(k) { // all its series look new, and they use the memory of other nodes
			continue
		}
		for it := range ops[k].New {
			switch {
			case admitted[it.Hash], rejected[it.Series] != nil, db.shards()[k].Knows(it):
			case seriesCost(it.Key) <= free:
				free -= seriesCost(it.Key)
				admitted[it.Hash] = true
			default:
				rejected[it.Series] = noMemory
			}
		}
	}
	return rejected
}

// LimitNewSeries returns op, or a copy of it that creates no series if this node has no memory left
// for them. A leader calls it before it proposes an operation, because the sender may have no
// replica, or one that lags. The limit is part of the operation, so all replicas have the same result.
func (r *Replicas) LimitNewSeries(op []byte) []byte {
	if r.db.opts.SeriesBytes <= 0 || r.db.freeSeriesBytes() > 0 {
		return op
	}
	return shard.WithMaxSeries(op, knownSeriesOnly)
}

// memoryUse expresses the memory of the series as a series limit, at their current average size.
func (db *DB) memoryUse() LimitUse {
	u := LimitUse{Setting: "memory limit"}
	for _, s := range db.shards() {
		series, _ := s.SeriesUsage()
		u.Series += int(series)
	}
	used := max(1, db.seriesUsage().bytes)
	u.Limit = max(1, int(float64(u.Series)*float64(db.opts.SeriesBytes)/float64(used)))
	return u
}

// A standalone node acknowledges writes while it starts, before it can count the series in its WAL.
// If it relied on the last flush alone, every crash would admit more series. So it records its
// seriesUsage as a value in the WAL whenever that has changed by a step: two uvarints.
const (
	usageStream wal.StreamID = 0
	usageKey                 = "series-usage"
	usageSteps               = 64 // per limit
)

func (db *DB) usageStep() seriesUsage {
	return seriesUsage{int64(max(0, db.opts.MaxSeries) / len(db.shards()) / usageSteps), db.opts.SeriesBytes / usageSteps}
}

// recordedUsage returns the seriesUsage in the WAL, which is zero if there is none.
func (db *DB) recordedUsage() seriesUsage {
	b, _ := db.log.Value(usageStream, usageKey)
	fullest, n := binary.Uvarint(b)
	bytes, _ := binary.Uvarint(b[max(0, n):])
	return seriesUsage{int64(fullest), int64(bytes)}
}

// recordUsage writes u to the WAL if it differs from the recorded usage by more than a step.
// It skips the write while another one is in progress, or if the disk is full.
func (db *DB) recordUsage(u seriesUsage) error {
	if db.opts.Replicate != nil || db.urgentlyWritable() != nil || !db.recordingUsage.CompareAndSwap(false, true) {
		return nil
	}
	defer db.recordingUsage.Store(false)
	old, step := db.recordedUsage(), db.usageStep()
	differs := func(a, b, step int64) bool { return max(a-b, b-a) > step }
	if !(db.opts.MaxSeries > 0 && differs(u.fullest, old.fullest, step.fullest)) && !(db.opts.SeriesBytes > 0 && differs(u.bytes, old.bytes, step.bytes)) {
		return nil
	}
	return db.log.SetValue(usageStream, usageKey, binary.AppendUvarint(binary.AppendUvarint(nil, uint64(u.fullest)), uint64(u.bytes)))
}
