package budget

import "sync/atomic"

// maxUnpausedBytes is the size up to which a read can continue during a pause. It is enough for a simple rule, or for a
// compressed status response.
const maxUnpausedBytes = 2 << 20

// pause is the state of one call of Budget.Pause.
type pause struct {
	ended     chan struct{}
	allowance int64                 // bytes per class
	reserved  [classes]atomic.Int64 // by small reads, during the pause
}

// Pause makes Read.Reserve and Meter.GrowTo wait until resume is called, which must happen exactly once and before the
// next call of Pause. It is for a process that allocates faster than the garbage collector frees memory.
//
// Small reads continue until those of their class have reserved allowance bytes in total, including released memory.
func (b *Budget) Pause(allowance int64) (resume func()) {
	p := &pause{ended: make(chan struct{}), allowance: allowance}
	b.pause.Store(p)
	return func() {
		b.pause.Store(nil)
		close(p.ended)
	}
}

// Pause is like Budget.Pause for the jobs that Used covers, except for those that block writes.
func (js *Jobs) Pause(allowance int64) (resume func()) { return js.memory.Pause(allowance) }

// awaitResume waits for the end of the current pause, if it applies to a read that has just reserved n bytes. A canceled
// read does not wait, so that it can release its memory.
func (r *Read) awaitResume(n int64) {
	if r == nil {
		return
	}
	a := r.account
	p := a.budget.pause.Load()
	if p == nil || a.blocksWrites.Load() {
		return
	}
	if a.used.Load() <= maxUnpausedBytes && p.reserved[a.Class].Add(n) <= p.allowance {
		return
	}
	select {
	case <-p.ended:
	case <-r.ctx.Done():
	}
}
