package transport

import (
	"context"
	"sync"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// Ticker sends heartbeats and wakes goroutines at the multiples of a period. It is idle while nothing is scheduled.
//
// The multiples are those of the time of day at its creation. Nodes with synchronized clocks therefore receive the
// heartbeats of all peers while they are awake for their own. Only the CPU time depends on that.
type Ticker struct {
	Period time.Duration
	// Offset is less than Period, and differs between nodes. Work that they must not do simultaneously waits for
	// that long after a tick.
	Offset time.Duration
	start  time.Time
	mu     struct {
		sync.Mutex
		next *tick // nil while nothing is scheduled
	}
}

// tick is the work of one tick.
type tick struct {
	heartbeats []*heartbeat
	calls      []func()
	passed     chan struct{}
}

// NewTicker returns a Ticker with the given period.
func NewTicker(every time.Duration) *Ticker {
	now := time.Now()
	offset := every - clock.UntilMultiple(now, every)
	return &Ticker{Period: every, Offset: offset, start: now.Add(-offset)}
}

// nextLocked returns the next tick, and starts its timer if necessary.
func (t *Ticker) nextLocked() *tick {
	if t.mu.next == nil {
		t.mu.next = &tick{passed: make(chan struct{})}
		time.AfterFunc(t.Period-time.Since(t.start)%t.Period, t.tick)
	}
	return t.mu.next
}

// schedule sends a heartbeat at the next tick.
func (t *Ticker) schedule(h *heartbeat) {
	t.mu.Lock()
	defer t.mu.Unlock()
	next := t.nextLocked()
	next.heartbeats = append(next.heartbeats, h)
}

// call calls fn at the next tick. fn must not block.
func (t *Ticker) call(fn func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	next := t.nextLocked()
	next.calls = append(next.calls, fn)
}

// Wait returns at the next tick, or when ctx ends.
func (t *Ticker) Wait(ctx context.Context) {
	t.mu.Lock()
	next := t.nextLocked()
	t.mu.Unlock()
	select {
	case <-next.passed:
	case <-ctx.Done():
	}
}

func (t *Ticker) tick() {
	t.mu.Lock()
	due := t.mu.next
	t.mu.next = nil
	t.mu.Unlock()
	sendHeartbeats(due.heartbeats)
	for _, fn := range due.calls {
		fn()
	}
	close(due.passed)
}
