package ingest

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// requestMemory is the maximum memory of one request, as a multiple of MaxBodyBytes. With the
	// body as received, this leaves an eighth of the default Options.Memory to other requests.
	requestMemory = 6
	// minRequestMemory applies instead if it is larger, so that a low MaxBodyBytes does not
	// reject ordinary requests.
	minRequestMemory = 32 << 20
	// reclaimStep is the minimum size of a reservation that waits for a Reclaimer.
	reclaimStep = 1 << 20

	// A request expands when labels that occur once in the body are repeated in many series.
	// Ordinary requests expand to less than 30 times their decoded size. The limit is freeExpansion
	// plus decodedExpansion bytes per decoded byte.
	freeExpansion    = 16 << 20
	decodedExpansion = 64
	// wireExpansion keeps compression and expansion from multiplying. Beyond unfold times
	// MaxBodyBytes, a request may expand to this many bytes per compressed byte.
	wireExpansion = 1024
	// labelMapExpansion replaces wireExpansion for the cost of labelmap rules, per decoded byte. Series with
	// fewer than 200 ordinary labels stay below it.
	labelMapExpansion = 4
)

// budget limits the memory and the CPU time of one request. A decoder calls reserve before it
// allocates memory, and expand before it does work that is not proportional to the bytes it has
// read. Both fail once the client has disconnected. A nil budget has no limits.
type budget struct {
	ctx     context.Context
	pool    *semaphore.Weighted // shared by all requests
	maxBody int64
	maxHeld int64 // maximum that one request can acquire from pool

	h         *Handler // for Options.SpareMemory
	usesSpare bool
	// If usesSpare is set, these are the maximum of reserved now, and when the server is least busy.
	maxNow, maxIdle int64

	wire, decoded int64 // size of the body as received, and decompressed so far
	expanded      int64
	mapped        int64 // the part of expanded that is for labelmap rules
	reserved      int64
	held          int64 // acquired from pool
}

// reserve reserves n bytes of memory until release. It fails with ErrTooLarge if the request can never
// succeed, and with model.ErrOverloaded if other requests hold the memory.
func (b *budget) reserve(n int64) error {
	if b == nil {
		return nil
	}
	limit := max(requestMemory*b.maxBody, minRequestMemory)
	if b.reserved+n > limit {
		return fmt.Errorf("%w: decoding it requires more than %d bytes of memory; send smaller batches or raise max-body-bytes", ErrTooLarge, limit)
	}
	acquire := min(n, b.maxHeld-b.held)
	if exceeds := b.reserved+n > max(b.maxHeld, minRequestMemory); exceeds || b.usesSpare || !b.pool.TryAcquire(acquire) {
		if err := b.reserveSpare(n, limit, exceeds); err != nil {
			return err
		}
		acquire = 0
	}
	b.reserved += n
	b.held += acquire
	b.h.reserved.Add(n)
	if b.usesSpare && n >= reclaimStep {
		if r, ok := b.h.o.SpareMemory.(Reclaimer); ok {
			r.Reclaim(b.ctx)
		}
	}
	return b.ctx.Err()
}

// ReservedBytes returns the memory that the requests in flight have reserved for decoding.
func (h *Handler) ReservedBytes() int64 { return h.reserved.Load() }

// reserveSpare reserves n bytes of Options.SpareMemory, if the request is large and no other is using that. limit
// is the maximum memory of a request. exceeds reports that the request would not fit in an unused pool either.
func (b *budget) reserveSpare(n, limit int64, exceeds bool) error {
	switch spare := b.h.o.SpareMemory; {
	case spare == nil && exceeds:
		return errNeverFits(max(b.maxHeld, minRequestMemory))
	case b.usesSpare:
	case spare == nil || b.reserved+n <= b.maxBody/4 || !b.h.spareInUse.CompareAndSwap(false, true):
		return errNoMemory
	case exceeds:
		free, idle := spare.SpareBytes(limit - b.reserved)
		b.usesSpare, b.maxNow, b.maxIdle = true, b.reserved+min(free, limit), b.reserved+b.h.spareHistory.add(time.Now(), max(0, idle))
	default: // Other requests hold the pool, so a failure is temporary.
		free, _ := spare.SpareBytes(0)
		b.usesSpare, b.maxNow, b.maxIdle = true, b.reserved+min(free, limit), unknownSpare
	}
	if rest := b.maxHeld - b.held; b.reserved+n > b.maxNow && rest > 0 {
		if !b.pool.TryAcquire(rest) {
			return errNoMemory
		}
		b.held, b.maxNow, b.maxIdle = b.maxHeld, b.maxNow+rest, b.maxIdle+rest
	}
	if b.reserved+n <= b.maxNow {
		return nil
	}
	// Most decoders reserve in steps, so they fail just above maxNow, whatever they need in total.
	// The margin keeps small variations of the free memory from making that failure temporary forever.
	if b.reserved+n > b.maxIdle-b.maxIdle/32 {
		return errNeverFits(b.maxNow)
	}
	return errNoMemory
}

// grow raises the reservation for a reusable buffer from *size to n bytes.
func (b *budget) grow(size *int64, n int64) error {
	if n <= *size {
		return nil
	}
	more := n - *size
	*size = n
	return b.reserve(more)
}

// release returns all reserved memory to the pool.
func (b *budget) release() {
	b.pool.Release(b.held)
	b.h.reserved.Add(-b.reserved)
	if b.usesSpare {
		b.h.spareInUse.Store(false)
	}
	b.reserved, b.held, b.usesSpare = 0, 0, false
}

func (b *budget) expansionLimit() int64 {
	return min(freeExpansion+decodedExpansion*b.decoded, max(freeExpansion, unfold*b.maxBody)+wireExpansion*b.wire)
}

// expand accounts for n bytes of series and samples, or for work that takes as long as storing them.
func (b *budget) expand(n int64) error {
	if b == nil {
		return nil
	}
	if b.expanded += n; b.expanded > b.expansionLimit() {
		return errExpansion(b.expansionLimit())
	}
	return b.ctx.Err()
}

// expandLabelMap is expand for the cost of labelmap rules. A streamed body is rejected only after the work up to
// its limit, so that limit must not grow with the compressed size.
func (b *budget) expandLabelMap(n int64) error {
	limit := max(freeExpansion, unfold*b.maxBody) + labelMapExpansion*b.decoded
	err := b.expand(n)
	if b.mapped += n; err == nil && b.mapped > limit {
		return errExpansion(limit)
	}
	return err
}

func errExpansion(limit int64) error {
	return fmt.Errorf("%w: it expands to more than %d bytes of labels and samples; send smaller batches, or fewer or shorter labels", ErrTooLarge, limit)
}
