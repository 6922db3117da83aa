package budget

import "time"

// minCulpritAge is how long a read must have existed before CancelLargest considers it.
const minCulpritAge = 50 * time.Millisecond

// Capacity returns the memory for all reads in bytes, or math.MaxInt64 if there is no limit.
func (b *Budget) Capacity() int64 {
	if b == nil {
		return unlimited
	}
	return b.capacity.Load()
}

// Used returns the memory that all reads have reserved, in bytes.
func (b *Budget) Used() int64 {
	if b == nil {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.usedLocked()
}

func (b *Budget) usedLocked() int64 { return b.bytes[Client] + b.bytes[Peer] + b.bytes[Rule] }

// TakeRulePeak returns the capacity that the largest rule evaluation since the previous call has required. It
// ignores evaluations that have failed as too large.
func (b *Budget) TakeRulePeak() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	peak := b.rulePeak
	b.rulePeak = 0
	return peak / 3 * 4 // see clientLimit
}

// SetCapacity replaces Options.Bytes with capacity, of which only usable bytes can be reserved for now. A read
// that needs the rest waits, and is not rejected as too large. If the reads have reserved more than usable, the
// largest ones are evicted, starting with queries that can restart. The class Rule is never evicted.
func (b *Budget) SetCapacity(capacity, usable int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	grown := capacity > b.capacity.Load()
	b.capacity.Store(capacity)
	b.usable = min(usable, capacity)
	if grown {
		b.dispatchAll()
	}
	excess := b.usedLocked() - b.usable
	if excess <= 0 {
		return
	}
	for a := range b.accounts {
		if a.evicted != nil {
			excess -= a.granted.Load()
		}
	}
	for excess > 0 {
		victim := b.largest(func(a *account) bool { return a.restartable && !a.Periodic && a.granted.Load() > b.smallBytes() })
		if victim == nil {
			victim = b.largest(func(a *account) bool { return a.Class != Rule && a.granted.Load() > 0 })
		}
		if victim == nil {
			return
		}
		b.evict(victim, errEvicted, "series and writes")
		excess -= victim.granted.Load()
	}
}

// CancelLargest cancels the largest running read, and reports whether there is one. It is for a process whose
// heap is nearly full, because some read uses more memory than it has reserved. That may be another read, so a
// read that can restart gets a second attempt, and only then fails with a *model.LimitError. Small reads and
// the class Rule are canceled only if urgent is set and no other read is running. A read that is
// waiting during a pause is unlikely to grow, so it is also canceled only if urgent is set.
func (b *Budget) CancelLargest(urgent bool) bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.opts.Clock.Now()
	large := func(a *account) bool { return a.granted.Load() > b.smallBytes() }
	suspect := func(a *account) bool {
		waiting := a.paused.Load() > 0 || a.starved > 0
		if waiting && b.pause.Load() != nil && !urgent {
			return false
		}
		// A streamed response is computed while it is sent, and a live query has no slot.
		return (a.state == Running || large(a)) && now.Sub(a.since) >= minCulpritAge
	}
	victim := b.largest(func(a *account) bool { return suspect(a) && large(a) && a.Class != Rule })
	if victim == nil && urgent {
		victim = b.largest(suspect)
	}
	if victim == nil {
		return false
	}
	b.evictSuspect(victim, "the heap")
	return true
}

// evictSuspect evicts a read that may be too large. The second time, the read fails with a *model.LimitError
// instead of restarting. It requires b.mu.
func (b *Budget) evictSuspect(v *account, neededBy string) {
	cause := errEvicted
	if v.suspected {
		v.restartable = false
		v.mayBorrow.Store(false)
		cause = b.tooLarge(v)
	}
	v.suspected = true
	b.evict(v, cause, neededBy)
}

// largest returns the eligible read with the most memory that has not been evicted, or nil. It requires b.mu.
func (b *Budget) largest(eligible func(*account) bool) (largest *account) {
	for a := range b.accounts {
		if a.evicted == nil && eligible(a) && (largest == nil || a.granted.Load() > largest.granted.Load()) {
			largest = a
		}
	}
	return largest
}
