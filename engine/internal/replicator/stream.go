package replicator

import (
	"cmp"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/engine/internal/bucket"
)

// applyMark is the interval of the entries after the previous mark, up to index.
type applyMark struct {
	index uint64
	interval
}

type applyMarks []applyMark

// from returns the marks of the entries from index on.
func (ms applyMarks) from(index uint64) applyMarks {
	return ms[sort.Search(len(ms), func(k int) bool { return ms[k].index >= index }):]
}

// add appends m, which replaces the last mark if both are in the same interval of the given length.
func (ms applyMarks) add(m applyMark, resolution int64) applyMarks {
	if n := len(ms); n > 0 && ms[n-1].latest/resolution == m.latest/resolution {
		ms, m.interval = ms[:n-1], interval{min(m.earliest, ms[n-1].earliest), max(m.latest, ms[n-1].latest)}
	}
	return append(ms, m)
}

// merge reduces the marks in place to a resolution, which it doubles until at most limit remain.
func (ms applyMarks) merge(resolution int64, limit int) (applyMarks, int64) {
	for ; ; resolution *= 2 {
		merged := ms[:0]
		for _, m := range ms {
			merged = merged.add(m, resolution)
		}
		if ms = merged; len(ms) <= limit {
			return ms, resolution
		}
	}
}

// keptEntries are encoded log entries that were truncated from the WAL before they were shipped.
type keptEntries struct {
	first, last uint64
	data        []byte
	split       int   // the number of shards after the last entry, if that is a split
	lastTime    int64 // of the last entry
	timing      bucket.Timing
}

// shipStream holds what the WAL does not know about the unshipped entries of one shard, or the unshipped
// changes of the metadata. It is safe for concurrent use.
type shipStream struct {
	maxMarks int
	wait     shipWait // guarded by Shipper.mu
	// lateDelete is the index of the last delete that this replica applied while it was behind.
	lateDelete atomic.Uint64

	mu struct {
		sync.Mutex
		last       uint64 // the last applied index
		bytes      int64  // applied since the last shipment started
		marks      applyMarks
		resolution int64         // of new marks, in milliseconds; it doubles whenever there are too many
		kept       []keptEntries // without gaps
	}
}

// note records that the entries up to index have been applied, and reports whether that is new.
func (s *shipStream) note(index uint64, bytes int, at interval) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if index <= s.mu.last {
		return false
	}
	s.mu.last, s.mu.bytes = index, s.mu.bytes+int64(bytes)
	s.mu.resolution = max(s.mu.resolution, 1)
	s.mu.marks = s.mu.marks.add(applyMark{index, at}, s.mu.resolution)
	if len(s.mu.marks) > s.maxMarks {
		s.mu.marks, s.mu.resolution = s.mu.marks.merge(2*s.mu.resolution, s.maxMarks*3/4)
	}
	return true
}

// forget drops what is known about the entries up to shipped, and returns the number of kept bytes freed.
func (s *shipStream) forget(shipped uint64) (freed int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// One mark stays, because a new store needs a time for the entries that are shipped again.
	if n := len(s.mu.marks) - len(s.mu.marks.from(shipped+1)); n > 1 {
		s.mu.marks, s.mu.resolution = slices.Clone(s.mu.marks[n-1:]), 1
	}
	for len(s.mu.kept) > 0 && s.mu.kept[0].last <= shipped {
		freed += int64(len(s.mu.kept[0].data))
		s.mu.kept = slices.Clone(s.mu.kept[1:])
	}
	return freed
}

// bound returns the last applied index for a shipment that starts now.
func (s *shipStream) bound() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.bytes = 0
	return s.mu.last
}

// snapshot returns the last applied index, the bytes applied since the last shipment, and the kept entries.
func (s *shipStream) snapshot() (last uint64, bytes int64, kept []keptEntries) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.last, s.mu.bytes, s.mu.kept
}

func (s *shipStream) marks() applyMarks {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.mu.marks)
}

// oldestPending returns the time of the oldest entry that is not shipped, or now if there is none.
func (s *shipStream) oldestPending(p *streamProgress, now int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	marks := s.mu.marks.from(p.Shipped + 1)
	if len(marks) == 0 {
		return now
	}
	return cmp.Or(marks[0].earliest, p.Time, marks[0].latest)
}
