package limiter

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

// Memory differs between replicas and between runs, so Apply must not depend on it. New series are
// checked against engine.Options.SeriesBytes before they are logged: by the node that receives a write, and
// in a cluster also by the leader of the shard, for all of its replicas.

// Estimates of memory, in bytes. See shard.Memory.
const (
	seriesOverhead   = 256 // of a series with a typical number of labels, without their text
	bareSeriesBytes  = 96
	labelUseBytes    = 3  // for each series that has a label
	shardLabelBytes  = 56 // for each shard that has a label
	symbolEntryBytes = 24 // for each distinct label, in addition to its text
)

// ErrMemory rejects a new series that exceeds SeriesBytes.
var ErrMemory = fmt.Errorf("%w: not enough memory for new series (drop labels at the sender, or raise the memory limit)", model.ErrSeriesLimit)

// SeriesCost quickly estimates the memory of a new series, as if it shared no label with another one.
func SeriesCost(key []byte) int64 { return seriesOverhead + int64(len(key)) }

// sharedLabels estimates the memory of new series that share labels, as those of one target do. It maps
// the hash of each label to the last shard that was charged for it.
type sharedLabels map[uint64]int

// add returns the cost of one more series. The series of a shard must be added consecutively.
func (s sharedLabels) add(shard int, key []byte) int64 {
	cost := bareSeriesBytes
	for len(key) > 0 {
		_, _, rest, _ := model.NextKeyLabel(key)
		label := key[:len(key)-len(rest)]
		hash := model.HashKey(label)
		last, known := s[hash]
		if !known {
			cost += symbolEntryBytes + len(label)
		}
		if !known || last != shard {
			cost, s[hash] = cost+shardLabelBytes, shard
		}
		cost, key = cost+labelUseBytes, rest
	}
	return int64(cost)
}

// Usage is what counts against MaxSeries and SeriesBytes.
type Usage struct {
	Fullest int64 // active series in the shard that has the most
	Bytes   int64 // of the series in memory that are not historical, without their samples
}

// Usage returns the current usage.
func (l *Limiter) Usage() Usage {
	u := Usage{Bytes: l.Symbols.Bytes()}
	for _, s := range l.Shards.All() {
		series, bytes := s.SeriesUsage()
		u.Fullest, u.Bytes = max(u.Fullest, series), u.Bytes+bytes
	}
	u.Bytes = l.withoutHistory(u.Bytes) + l.charged.Load()
	return u
}

// Charge adds memory outside the shards to Usage.Bytes. A negative delta releases it.
func (l *Limiter) Charge(delta int64) { l.charged.Add(delta) }

// LimitBytes sets the memory for series to a value between 1 and SeriesBytes, and that for their newest samples.
func (l *Limiter) LimitBytes(series, samples int64) {
	l.samples.Store(max(1, samples))
	l.lowered.Store(min(max(1, series), l.SeriesBytes.Load()))
}

// MaxBytes returns the memory for series that is in effect, or 0 if there is no limit.
func (l *Limiter) MaxBytes() int64 { return cmp.Or(l.lowered.Load(), l.SeriesBytes.Load()) }

// FreeBytes returns the memory that is left for new series. SeriesBytes must be set.
func (l *Limiter) FreeBytes() int64 {
	return l.MaxBytes() - l.Usage().Bytes
}

// FreeRatio returns the fraction of MaxBytes that is left for new series, or 1 if there is no limit.
func (l *Limiter) FreeRatio() float64 {
	if l.SeriesBytes.Load() <= 0 {
		return 1
	}
	return float64(max(0, l.FreeBytes())) / float64(l.MaxBytes())
}

// SampleBytes returns the memory of the samples in the head.
func (l *Limiter) SampleBytes() (bytes int64) {
	for _, s := range l.Shards.All() {
		bytes += s.SampleBytes()
	}
	return bytes
}

// ExcessSampleBytes returns the memory of the samples in the head that does not fit in the share of the
// series. Unlike HeadBytes, it counts the newest samples of each series, which are large for histograms.
func (l *Limiter) ExcessSampleBytes() int64 {
	if l.SeriesBytes.Load() <= 0 {
		return 0
	}
	excess := l.SampleBytes() - cmp.Or(l.samples.Load(), l.SeriesBytes.Load()/2)
	if excess <= 0 {
		return 0
	}
	return excess - max(0, l.FreeBytes())
}

// RejectOverMemory adds the new series that do not fit in memory to rejected, by position in the
// batch. Concurrent writes do not reserve memory, so they can exceed the limit by their own size.
func (l *Limiter) RejectOverMemory(ops []shard.Op, rejected map[int]error) map[int]error {
	if l.SeriesBytes.Load() <= 0 {
		return rejected
	}
	var cost int64
	for k := range ops {
		for it := range ops[k].New {
			cost += SeriesCost(it.Key)
		}
	}
	if cost == 0 {
		return rejected
	}
	limit := l.MaxBytes()
	free := limit - l.Usage().Bytes
	if cost <= free {
		return rejected
	}
	if rejected == nil {
		rejected = map[int]error{}
	}
	noMemory := fmt.Errorf("%w: series use %d bytes, and their share of the memory limit is %d; samples of active series are still accepted",
		ErrMemory, limit-free, limit)
	admitted := map[uint64]bool{} // a batch can repeat a series
	labels := sharedLabels{}
	for k := range ops {
		if !l.Holds(k) { // all its series look new, and they use the memory of other nodes
			continue
		}
		for it := range ops[k].New {
			if admitted[it.Hash] || rejected[it.Series] != nil || l.Shards.All()[k].Knows(it) {
				continue
			}
			if free >= 0 {
				free -= labels.add(k, it.Key)
			}
			if free >= 0 {
				admitted[it.Hash] = true
			} else {
				rejected[it.Series] = noMemory
			}
		}
	}
	return rejected
}

// memoryUse expresses the memory of the series as a series limit, at their current average size.
func (l *Limiter) memoryUse() LimitUse {
	u := LimitUse{Setting: "memory limit"}
	for _, s := range l.Shards.All() {
		series, _ := s.SeriesUsage()
		u.Series += int(series)
	}
	used := max(1, l.Usage().Bytes)
	u.Limit = max(1, int(float64(u.Series)*float64(l.MaxBytes())/float64(used)))
	return u
}

// A standalone node acknowledges writes while it starts, before it can count the series in its WAL.
// If it relied on the last flush alone, every crash would admit more series. So it records its
// Usage as a value in the WAL whenever that has changed by a step: two uvarints.
const (
	usageStream wal.StreamID = 0
	usageKey                 = "series-usage"
	usageSteps               = 64 // per limit
)

// UsageStep returns the maximum difference between the current and the recorded usage.
func (l *Limiter) UsageStep() Usage {
	return Usage{l.MaxSeries.Load() / int64(len(l.Shards.All())) / usageSteps, l.SeriesBytes.Load() / usageSteps}
}

// WAL is the part of a wal.Log that stores the Usage.
type WAL interface {
	Value(wal.StreamID, string) ([]byte, bool)
	SetValue(wal.StreamID, string, []byte) error
}

// RecordedUsage returns the Usage in the WAL, which is zero if there is none.
func RecordedUsage(log WAL) Usage {
	b, _ := log.Value(usageStream, usageKey)
	fullest, n := binary.Uvarint(b)
	bytes, _ := binary.Uvarint(b[max(0, n):])
	return Usage{int64(fullest), int64(bytes)}
}

// RecordUsage writes u to the WAL if it differs from the recorded usage by more than a step.
// It skips the write while another one is in progress.
func (l *Limiter) RecordUsage(log WAL, u Usage) error {
	if !l.recording.CompareAndSwap(false, true) {
		return nil
	}
	defer l.recording.Store(false)
	old, step := RecordedUsage(log), l.UsageStep()
	differs := func(a, b, step int64) bool { return max(a-b, b-a) > step }
	if !(l.MaxSeries.Load() > 0 && differs(u.Fullest, old.Fullest, step.Fullest)) && !(l.SeriesBytes.Load() > 0 && differs(u.Bytes, old.Bytes, step.Bytes)) {
		return nil
	}
	return log.SetValue(usageStream, usageKey, binary.AppendUvarint(binary.AppendUvarint(nil, uint64(u.Fullest)), uint64(u.Bytes)))
}
