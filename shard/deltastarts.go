package shard

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// A delta that arrives without a start timestamp gets the timestamp of the previous sample, so that a query can
// derive a rate from it. The leader chooses the start and writes it to the log, because Apply must not depend
// on the samples that a replica has in memory. It does so in Encode for its own writes, and in CompleteStarts for those
// of other nodes, whose replica may be behind or absent.

// maxDeltaInterval is the maximum distance to the previous sample, in milliseconds: two minutes, plus jitter.
// After a longer gap, the sender has more likely been idle.
const maxDeltaInterval = 130_000

// deltaStarts completes the start timestamps of one write operation.
type deltaStarts struct {
	head    *head            // nil if the operation is built without a shard, or for another node
	latest  map[uint64]int64 // the last timestamp without a start in the operation, by the hash of its series
	scratch model.Columns
}

func (d *deltaStarts) reset() {
	d.head = nil
	clear(d.latest)
}

// complete returns the start timestamp to store for a sample of a series.
func (d *deltaStarts) complete(it *Item, t, st int64) int64 {
	if !lacksStart(t, st) {
		return st
	}
	return d.infer(it, t)
}

// lacksStart reports whether a stored start timestamp is that of a delta whose start is unknown.
func lacksStart(t, st int64) bool { return st == temporality.Delta.Offset()+t-1 }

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
	return startAfter(previous, t)
}

// startAfter returns the start timestamp to store for a delta at t that follows a sample.
func startAfter(previous, t int64) int64 {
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

	active := s.active()
	if active.hasHistograms() {
		last := &active.more.inOrder.last
		if last.t == t && temporality.IsDelta(last.st) {
			return temporality.Start(last.st)
		}
		if latest := max(active.more.histMaxT, s.lastT); latest < t {
			return latest
		}
	}
	if s.lastT < t {
		return s.lastT
	}
	scratch.Reset()
	active.tail.Read(scratch)
	i, found := slices.BinarySearch(scratch.T, t)
	switch {
	case found && len(scratch.ST) > 0 && temporality.IsDelta(scratch.ST[i]):
		return temporality.Start(scratch.ST[i])
	case i > 0:
		return scratch.T[i-1]
	}
	return math.MinInt64
}

// CompleteStarts sets the unknown start timestamps of deltas in a write operation that was built with Op.DeferStarts.
// It does not modify op, and returns op itself if that is not a valid write or has no such deltas.
func (s *Shard) CompleteStarts(op []byte) []byte {
	c := startCompleter{shard: s, op: op, r: newReader(op)}
	if kind, _ := c.r.Byte(), c.r.Uvarint(); kind != opWrite {
		return op
	}
	for n := c.r.count(2); n > 0 && !c.r.Bad; n-- {
		c.series()
	}
	if c.r.Bad || c.out.body == nil {
		return op
	}
	return append(c.out.body, op[c.copied:]...)
}

// startCompleter is the state of CompleteStarts.
type startCompleter struct {
	shard   *Shard
	op      []byte
	r       *reader
	t       int64   // of the last sample or exemplar that was read
	out     writeOp // its body replaces op[:copied]
	copied  int
	scratch model.Columns
}

func (c *startCompleter) series() {
	r := c.r
	var key []byte
	no := uint32(r.Uvarint())
	if no == 0 {
		key = r.Bytes()
	}
	counts := r.Uvarint()
	for n := counts >> 3; n > 0 && !r.Bad; n-- {
		c.t += r.Varint()
		r.Float()
		if counts&1 == 0 {
			continue
		}
		if from := c.offset(); lacksStart(c.t, c.t-r.Varint()) {
			c.cut(from)
			c.out.startTime(c.t, c.start(no, key))
		}
	}
	for _, flag := range [...]uint64{4, 2} { // histograms, and exemplars, which are never deltas
		if counts&flag != 0 {
			c.blobs(no, key)
		}
	}
}

func (c *startCompleter) blobs(no uint32, key []byte) {
	r := c.r
	for n := r.Uvarint(); n > 0 && !r.Bad; n-- {
		c.t += r.Varint()
		if from := c.offset(); lacksStart(c.t, r.Varint()) {
			c.cut(from)
			c.out.body = binary.AppendVarint(c.out.body, c.start(no, key))
		}
		r.Bytes()
	}
}

func (c *startCompleter) offset() int { return len(c.op) - len(c.r.B) }

// cut copies the operation up to an offset, and omits the bytes that have been read since.
func (c *startCompleter) cut(from int) {
	c.out.body = append(c.out.body, c.op[c.copied:from]...)
	c.copied = c.offset()
}

// start returns the start timestamp of the current delta of a series, which has either a number or a key.
func (c *startCompleter) start(no uint32, key []byte) int64 {
	if no == 0 {
		no = c.shard.Number(key)
	}
	return startAfter(c.shard.head.precedingTime(no, c.t, &c.scratch), c.t)
}
