package mempool

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// throttle decides when to pause reads and jobs for a garbage collection.
//
// The memory limit of the Go runtime is soft. If the heap is nearly full, a collection may overshoot its goal by a tenth,
// and by any amount once the collector uses half of the CPU time. Everything that is allocated meanwhile counts as live,
// so the next collection begins above the limit. Reads and flushes allocate many times the memory that they keep.
type throttle struct {
	turn   chan struct{} // holds a token during pauseIfDue
	lowest int64         // the minimum of Heap.InUse since the last pause; 0 before the first
	paused atomic.Int64  // total duration of the pauses, in nanoseconds
}

// observe reports whether the heap has exceeded the limit with memory that a collection may free. If the limit is out
// of reach, it waits until the heap has grown.
func (t *throttle) observe(h Heap, limit int64) bool {
	t.lowest = min(t.lowest, h.InUse)
	// If the process survives beyond the usual limit of its container, frequent pauses protect nothing.
	beyondContainer := t.lowest - limit/9*10
	growth := max(limit/50, beyondContainer)
	return h.InUse > max(limit, t.lowest+growth)
}

// resumed records a pause, and the heap at its start and its end.
func (t *throttle) resumed(before, after Heap, d time.Duration) {
	// Garbage from the pause itself can survive it, and must not raise the threshold of the next one.
	t.lowest = after.InUse - int64(after.Allocated-before.Allocated)
	t.paused.Add(int64(d))
}

// makeRoom collects the garbage if an allocation would take the heap beyond the limit. Concurrent reads can allocate more
// than the headroom between two periodic measurements.
func (p *Pool) makeRoom(ctx context.Context, jobs Jobs, bytes int64) {
	if p.readHeap().InUse+bytes > p.Limit() {
		p.pauseIfDue(ctx, jobs, bytes)
	}
}

// pauseIfDue pauses reads and jobs for a complete garbage collection, if one is due once the caller has allocated a
// further number of bytes. Concurrent calls wait for each other.
func (p *Pool) pauseIfDue(ctx context.Context, jobs Jobs, bytes int64) {
	select {
	case p.throttle.turn <- struct{}{}:
		defer func() { <-p.throttle.turn }()
	case <-ctx.Done():
		return
	}

	before := p.readHeap()
	due := p.throttle.observe(Heap{InUse: before.InUse + bytes}, p.Limit())
	if !due || p.reads.Used()+jobs.Used() == 0 {
		return
	}

	began := p.clock.Now()
	resumeReads := p.reads.Pause()
	resumeJobs := jobs.Pause()
	p.freeGarbage()
	duration := p.clock.Now().Sub(began)
	p.throttle.resumed(before, p.readHeap(), duration)
	resumeJobs()
	resumeReads()

	// Writes are never paused, so their garbage could otherwise keep rules and flushes paused all the time.
	clock.Sleep(ctx, p.clock, duration/4)
}
