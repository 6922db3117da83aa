package shard

import (
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// A delta that arrives without a start timestamp gets the timestamp of the previous sample, so that a query can
// derive a rate from it. The proposer chooses the start and writes it to the log, because Apply must not depend
// on the samples that a replica has in memory.

// maxDeltaInterval is the maximum distance to the previous sample, in milliseconds: two minutes, plus jitter.
// After a longer gap, the sender has more likely been idle.
const maxDeltaInterval = 130_000

// deltaStarts completes the start timestamps of one write operation.
type deltaStarts struct {
	head    *head            // nil if the operation is built without a shard
	latest  map[uint64]int64 // the last timestamp without a start in the operation, by the hash of its series
	scratch model.Columns
}

func (d *deltaStarts) reset() {
	d.head = nil
	clear(d.latest)
}

// complete returns the start timestamp to store for a sample of a series.
func (d *deltaStarts) complete(it *Item, t, st int64) int64 {
	if st != temporality.Delta.Offset()+t-1 {
		return st
	}
	return d.infer(it, t)
}

func (d *deltaStarts) infer(it *Item, t int64) int64 {
	previous := int64(math.MinInt64)
	if d.head != nil {
		previous = d.head.precedingTime(it.no, t, &d.scratch)
	}
	if latest, ok := d.latest[it.Hash]; ok && latest < t {
		previous = max(previous, latest)
	}
	if d.latest == nil {
		d.latest = map[uint64]int64{}
	}
	d.latest[it.Hash] = t
	if previous < t-maxDeltaInterval {
		previous = 0
	}
	return temporality.Record(temporality.Delta, t, previous)
}

// precedingTime returns the timestamp of the last sample of a series before t, or math.MinInt64 if that is not among
// its newest samples. If the series has a delta at t, it returns the start of that, so that a retry changes nothing.
func (h *head) precedingTime(no uint32, t int64, scratch *model.Columns) int64 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	s := h.mu.byNo.get(no)
	if s == nil {
		return math.MinInt64
	}
	if s.active.hasHistograms() {
		last := &s.active.more.inOrder.last
		if last.t == t && temporality.IsDelta(last.st) {
			return temporality.Start(last.st)
		}
		if latest := max(s.active.more.histMaxT, s.lastT); latest < t {
			return latest
		}
	}
	if s.lastT < t {
		return s.lastT
	}
	scratch.Reset()
	s.active.tail.Read(scratch)
	i, found := slices.BinarySearch(scratch.T, t)
	switch {
	case found && len(scratch.ST) > 0 && temporality.IsDelta(scratch.ST[i]):
		return temporality.Start(scratch.ST[i])
	case i > 0:
		return scratch.T[i-1]
	}
	return math.MinInt64
}
