package assign

import (
	"context"
	"sync"
	"time"
)

// planner makes one decision at a time in the background, so that a slow plan does not delay the renewal of leases.
// One goroutine uses it.
type planner struct {
	decide  func(snapshot) *decision
	running *sync.WaitGroup // outlives the term, so that the next one does not wait for an obsolete plan
	result  chan *decision  // nil unless a plan is in progress
}

func (p *planner) busy() bool { return p.result != nil }

// start begins a plan. The planner must not be busy.
func (p *planner) start(s snapshot) {
	result := make(chan *decision, 1)
	p.result = result
	p.running.Go(func() { result <- p.decide(s) })
}

// poll returns the new decision, or nil if no plan has finished.
func (p *planner) poll() *decision {
	select {
	case d := <-p.result:
		p.result = nil
		return d
	default:
		return nil
	}
}

// await is like poll, but waits for at most the timeout.
func (p *planner) await(ctx context.Context, timeout time.Duration) *decision {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case d := <-p.result:
		p.result = nil
		return d
	case <-timer.C:
	case <-ctx.Done():
	}
	return nil
}
