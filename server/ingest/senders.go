package ingest

import (
	"log/slog"
	"math/bits"
	"math/rand/v2"
	"runtime"
	"sync"

	"golang.org/x/time/rate"
)

const (
	// The table of senders has senderBuckets buckets of 128 bytes.
	senderBuckets    = 1 << 15
	sendersPerBucket = 3
	// A series whose bucket is full replaces another in one of evictionOdds writes. If it always did, too
	// many series would evict each other before any of them was written by the same sender again.
	evictionOdds = 4
	// maxSenderChanges is twice the number of senders of one series that are certain to be detected.
	maxSenderChanges = 1 << 12
)

// senders detects series that several senders write to. It is safe for concurrent use.
type senders struct {
	log    *slog.Logger
	logged rate.Sometimes
	mu     struct {
		sync.Mutex
		buckets *[senderBuckets]senderBucket // allocated when it is first used
	}
}

type senderBucket struct {
	entries [sendersPerBucket]senderHistory
	_       [8]byte // aligns buckets with cache lines
}

// senderHistory finds a cycle of any length in the senders of a series with Brent's algorithm: each sender
// is compared with an anchor, which is replaced after 1, 2, 4, ... changes of the sender.
type senderHistory struct {
	series       uint64 // hash of the key; 0 if the entry is unused
	last, anchor uint64
	// These are the low bits of the latest timestamp of each sender, in milliseconds.
	lastT, anchorT int32
	changes        uint32
}

func newSenders(log *slog.Logger) *senders {
	return &senders{log: log, logged: rate.Sometimes{Interval: tellEvery}}
}

// FirstAlternating records the sender of each sample. It returns the index of the first sample whose series another
// sender has written since an earlier write of this one, or -1. Neither a restart nor a retry causes that, so it logs
// the warning. With more than two senders, it reports only some of their writes. Other requests wait for it, so pass at
// most a few hundred samples.
func (r *Request) FirstAlternating(ids []SampleID, senders []uint64, warning func(i int) string) int {
	s := r.h.senders
	first := s.record(ids, senders)
	if first >= 0 {
		s.logged.Do(func() { s.log.WarnContext(r.Context(), warning(first)+" (logged at most once per minute)") })
	}
	return first
}

func (s *senders) record(ids []SampleID, senders []uint64) (first int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.buckets == nil {
		s.mu.buckets = new([senderBuckets]senderBucket)
	}
	buckets := s.mu.buckets
	var prefetched uint64
	for _, id := range ids { // No branch depends on these loads, so their cache misses overlap.
		b := &buckets[id.series%senderBuckets]
		prefetched += b.entries[0].series + b.entries[sendersPerBucket-1].series
	}
	runtime.KeepAlive(prefetched)
	first = -1
	for i, id := range ids {
		if buckets[id.series%senderBuckets].record(id, senders[i]) && first < 0 {
			first = i
		}
	}
	return first
}

func (b *senderBucket) record(id SampleID, sender uint64) (alternates bool) {
	first := senderHistory{series: id.series, last: sender, lastT: int32(id.ms)}
	for i := range b.entries {
		switch h := &b.entries[i]; h.series {
		case id.series:
			return h.record(sender, int32(id.ms))
		case 0:
			*h = first
			return false
		}
	}
	if i := rand.IntN(evictionOdds * sendersPerBucket); i < sendersPerBucket {
		b.entries[i] = first
	}
	return false
}

func (h *senderHistory) record(sender uint64, t int32) (alternates bool) {
	if sender == h.last {
		if t-h.lastT > 0 {
			h.lastT = t
		}
		return false
	}
	if h.changes > 0 && sender == h.anchor {
		if t-h.anchorT <= 0 { // a retry
			return false
		}
		alternates, h.changes = true, 0
	}
	h.changes = h.changes%maxSenderChanges + 1
	if bits.OnesCount32(h.changes) == 1 {
		h.anchor, h.anchorT = h.last, h.lastT
	}
	h.last, h.lastT = sender, t
	return alternates
}
