package budget

import (
	"context"
	"errors"
)

const (
	// maxUnpausedBytes is the size up to which a running read continues during a pause. Such a read may still be searching
	// the indexes, and until it has finished, every write has to save the previous state of its series for that read.
	maxUnpausedBytes = 2 << 20
	// admissionsPerPause is the number of reads that each client can begin during a pause.
	admissionsPerPause = 4
	// largeAllocationBytes is the minimum size of a reservation that is reported to the function of OnLargeAllocation.
	largeAllocationBytes = 1 << 20
)

// pause is the state of one call of Budget.Pause.
type pause struct {
	ended      chan struct{}
	admissions map[clientKey]int // guarded by Budget.mu
}

// Pause stops the reads of a process that allocates faster than the garbage collector frees memory. Large reads wait in
// Read.Reserve and Meter.GrowTo. New reads wait in Admit, except for a few of each client.
//
// resume must be called exactly once, and before the next call of Pause.
func (b *Budget) Pause() (resume func()) {
	p := &pause{ended: make(chan struct{}), admissions: map[clientKey]int{}}
	b.pause.Store(p)
	return func() {
		b.pause.Store(nil)
		close(p.ended)
	}
}

// OnLargeAllocation sets a function that Read.Reserve calls before a read allocates a large buffer. The function may
// block until the heap has space for that many bytes, or until ctx is canceled. It may call Pause.
func (b *Budget) OnLargeAllocation(makeRoom func(ctx context.Context, bytes int64)) {
	b.makeRoom.Store(&makeRoom)
}

// announce calls the function of OnLargeAllocation if n is large.
func (r *Read) announce(n int64) {
	if n < largeAllocationBytes {
		return
	}
	if makeRoom := r.account.budget.makeRoom.Load(); makeRoom != nil {
		(*makeRoom)(r.ctx, n)
	}
}

// Pause is like Budget.Pause for the jobs that Used covers, except for those that block writes.
func (js *Jobs) Pause() (resume func()) { return js.memory.Pause() }

// wait returns at the end of the pause. It fails if the read is canceled first.
func (p *pause) wait(r *Read) error {
	r.account.paused.Add(1)
	defer r.account.paused.Add(-1)
	select {
	case <-p.ended:
		return nil
	case <-r.ctx.Done():
		return context.Cause(r.ctx)
	}
}

// pauseAdmission delays a new read during a pause. It requires Budget.mu, and unlocks it while it waits.
func (r *Read) pauseAdmission() error {
	a, b := r.account, r.account.budget
	p := b.pause.Load()
	if p == nil {
		return nil
	}
	key := clientKey{a.Class, a.Client}
	p.admissions[key]++
	if p.admissions[key] <= admissionsPerPause {
		return nil
	}
	a.state = Queued
	b.mu.Unlock()
	err := p.wait(r)
	b.mu.Lock()
	a.state = Holding
	if errors.Is(err, context.DeadlineExceeded) {
		b.failures.QueueTimeout++
	}
	return err
}

// pauseIfLarge delays a running read during a pause.
func (r *Read) pauseIfLarge() error {
	if r == nil {
		return nil
	}
	p := r.account.budget.pause.Load()
	if p == nil || r.account.used.Load() <= maxUnpausedBytes {
		return nil
	}
	job := JobOf(r.ctx)
	if job == nil {
		return p.wait(r)
	}
	if !job.kind.traits().blocksWrites {
		_ = p.wait(r) // A job checks for cancellation where it can stop safely.
	}
	return nil
}
