package engine

import (
	"encoding/binary"
	"time"

	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/varint"
)

// The WAL value that records the oldest unflushed write of each shard; see FORMAT.md.
const (
	unflushedStream wal.StreamID = 0
	unflushedKey                 = "unflushed"
)

// unflushedWrite is the oldest write of a shard that is only in the WAL. The zero value means that there is none.
type unflushedWrite struct {
	index uint64    // the write has been flushed once the manifest reaches this log index
	at    time.Time // by this node's clock, when the write was first seen
}

// flushAges tracks the age of unflushed writes across restarts, at which the flush timers start again. It is not safe
// for concurrent use.
type flushAges struct {
	writes   []unflushedWrite // by shard
	recorded bool             // the WAL has the current writes
}

// loadFlushAges returns the writes that earlier runs have recorded.
func (db *DB) loadFlushAges() *flushAges {
	value, _ := db.log.Value(unflushedStream, unflushedKey)
	ages := &flushAges{writes: decodeUnflushed(value), recorded: true}
	ages.writes = ages.writes[:min(len(ages.writes), len(db.shards()))]

	now := db.opts.Clock.Now()
	for i := range ages.writes {
		w := &ages.writes[i]
		last := db.log.Last(wal.StreamID(i))
		if w.index <= db.shards()[i].Manifest().Applied || w.index > last {
			*w = unflushedWrite{}
			continue
		}

		// A replica applies its log only after it has reached a leader. An earlier flush would leave most of it.
		w.index = last

		age := now.Sub(w.at)
		if age < 0 { // The clock is wrong, or was wrong before. An early flush is harmless.
			age = db.opts.FlushInterval
		}
		w.at = now.Add(-age) // with a monotonic reading, so that later changes of the clock have no effect
	}
	return ages
}

// updateFlushAges records the first write after each flush. It sets the time of a shard's last flush back to that of
// its oldest unflushed write, if an earlier run has left one.
func (db *DB) updateFlushAges(ages *flushAges, flushed []time.Time) error {
	if db.opts.Passive {
		return nil
	}

	now := db.opts.Clock.Now()
	for i, s := range db.shards()[:len(flushed)] {
		if i == len(ages.writes) {
			ages.writes = append(ages.writes, unflushedWrite{})
		}
		w := &ages.writes[i]
		durable := s.Manifest().Applied
		applied := s.Applied()

		switch {
		case applied <= durable:
		case w.index <= durable:
			*w = unflushedWrite{index: applied, at: now}
			ages.recorded = false
		case applied >= w.index && w.at.Before(flushed[i]):
			flushed[i] = w.at
		}
	}

	if ages.recorded || db.urgentlyWritable() != nil {
		return nil
	}
	ages.recorded = true
	return db.log.SetValue(unflushedStream, unflushedKey, encodeUnflushed(ages.writes))
}

func encodeUnflushed(writes []unflushedWrite) (b []byte) {
	for _, w := range writes {
		b = binary.AppendUvarint(b, w.index)
		if w.index > 0 {
			b = binary.AppendVarint(b, w.at.UnixMilli())
		}
	}
	return b
}

// decodeUnflushed returns nil if the value is invalid.
func decodeUnflushed(b []byte) (writes []unflushedWrite) {
	r := varint.Reader{B: b}
	for len(r.B) > 0 {
		w := unflushedWrite{index: r.Uvarint()}
		if w.index > 0 {
			w.at = time.UnixMilli(r.Varint())
		}
		if r.Bad {
			return nil
		}
		writes = append(writes, w)
	}
	return writes
}
