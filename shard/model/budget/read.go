package budget

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// account is the usage of a read and all its parts.
type account struct {
	budget *Budget
	client *client
	id     uint64
	since  time.Time
	cancel context.CancelCauseFunc

	used    atomic.Int64 // reserved by the parts, including reservations that are waiting
	granted atomic.Int64 // taken from the budget; written under Budget.mu

	mayBorrow atomic.Bool  // see loan.go
	paused    atomic.Int32 // goroutines that wait for the end of a pause

	// The remaining fields are guarded by Budget.mu. The only field of Request that changes is What.
	Request
	parts   int
	peak    int64 // of granted, excluding workerBytes
	starved int   // reservations that wait for memory
	evicted error // the cause, if the read was canceled to free its memory
	state   State
	yielded time.Time // when the state became Sending

	workerBytes int64 // granted to the workers of all parts

	restartable, restarted bool // see Read.AllowRestart
	timedOut               bool // while it waited for memory
	hasEvicted             bool // it has evicted another read during its current wait for memory
	onTrial, failedTrial   bool // see trial.go
	repeatsTrial           bool // the previous attempt has failed its trial
	oversized              bool // it has required more memory than a read can have
	suspected              bool // evictSuspect has canceled this read or a previous attempt
}

// Read is the slot and the memory of one read. It is safe for concurrent use. A nil *Read has no
// limits.
type Read struct {
	account  *account
	parent   *Read
	ctx      context.Context
	bytes    atomic.Int64 // negative after Close
	objects  model.ObjectReads
	implicit bool // see Budget.Ensure

	moving  sync.Once
	moveErr error

	// These are guarded by Budget.mu.
	slot        *ticket
	workerBytes int64 // see grant.go
}

// closedBytes is so far below zero that late calls leave Read.bytes negative.
const closedBytes = math.MinInt64 / 2

type readKey struct{}

// Of returns the read of a context, or nil.
func Of(ctx context.Context) *Read {
	r, _ := ctx.Value(readKey{}).(*Read)
	return r
}

// ID identifies the read in Status and for Cancel.
func (r *Read) ID() uint64 {
	if r == nil {
		return 0
	}
	return r.account.id
}

// Bytes returns the memory that r has reserved, excluding its other parts.
func (r *Read) Bytes() int64 {
	if r == nil {
		return 0
	}
	return max(0, r.bytes.Load())
}

// Remaining returns how much more memory the read could reserve if no other read used any.
func (r *Read) Remaining() int64 {
	if r == nil {
		return math.MaxInt64
	}
	return r.account.limit() - r.account.used.Load()
}

// Check returns a *model.LimitError if n more bytes could never be reserved. It reserves nothing.
func (r *Read) Check(n int64) error {
	if n <= r.Remaining() {
		return nil
	}
	b := r.account.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.tooLarge(r.account)
}

// Reserve charges the read for n bytes that it is about to allocate. It may block, so the caller
// must not hold a lock that other reads or writes need. After an error, nothing is charged.
func (r *Read) Reserve(n int64) error {
	if r == nil || n <= 0 {
		return nil
	}
	if err := r.Check(n); err != nil {
		return err
	}
	if r.bytes.Add(n) < 0 {
		r.bytes.Add(-n)
		return context.Canceled
	}
	a := r.account
	var err error
	if a.used.Add(n) > a.granted.Load() {
		err = a.budget.grow(r.ctx, a)
	}
	if err == nil {
		err = r.pauseIfLarge()
	}
	if err != nil {
		r.Release(n)
		return err
	}

	r.announce(n)
	return nil
}

// TryReserve is like Reserve, but reports false instead of waiting or failing.
func (r *Read) TryReserve(n int64) bool {
	if r == nil || n <= 0 {
		return true
	}
	a, b := r.account, r.account.budget
	if r.bytes.Add(n) < 0 {
		r.bytes.Add(-n)
		return false
	}
	if a.used.Add(n) <= a.granted.Load() {
		return true
	}
	b.mu.Lock()
	done, err := b.tryGrow(a)
	b.mu.Unlock()
	if !done || err != nil {
		r.Release(n)
	}
	return done && err == nil
}

// Release returns n bytes that were reserved with r. It does nothing after Close.
func (r *Read) Release(n int64) {
	if r == nil || n <= 0 {
		return
	}
	for {
		have := r.bytes.Load()
		if have <= 0 {
			return
		}
		if take := min(n, have); r.bytes.CompareAndSwap(have, have-take) {
			r.account.release(take)
			return
		}
	}
}

// Yield returns the read's slot, if it has one, and keeps its memory. A read yields before it waits
// for its client, and again whenever the client has made progress, so that it does not count as stalled.
func (r *Read) Yield() {
	if r == nil {
		return
	}
	b := r.account.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	r.releaseSlot()
	r.account.state, r.account.yielded = Sending, b.opts.Clock.Now()
	r.account.restartable = false
	r.account.setTrial(false)
	b.stopContending(r.account)
}

// Close releases the read's slot and memory. Closing the last part of a read cancels its context. It
// may be called more than once.
func (r *Read) Close() {
	if r == nil {
		return
	}
	n := r.bytes.Swap(closedBytes)
	if n < 0 {
		return
	}
	a := r.account
	a.release(n)
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	r.releaseSlot()
	r.addWorkerBytes(-r.workerBytes)
	a.parts--
	if a.parts == 0 {
		a.budget.close(a)
	}
}
