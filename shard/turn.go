package shard

import (
	"context"
	"fmt"
	"sync"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// turn is a lock that is held for long, while a disk writes or another node sends: whoever
// waits for it can give up.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

// take waits for the turn, to be given back, or for ctx.
func (t turn) take(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	resume := budget.JobOf(ctx).Wait("another job of the shard")
	defer resume()
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t turn) give() { <-t }

// lock takes bs.maintain. It fails if the shard is closed, because its directory may have been opened again.
func (bs *blockSet) lock(ctx context.Context) error {
	if err := bs.maintain.take(ctx); err != nil {
		return err
	}
	if bs.closed {
		bs.maintain.give()
		return model.ErrClosed
	}
	return nil
}

// errPreempted means that another change of the blocks has canceled background work. The work is still due.
var errPreempted = fmt.Errorf("%w: interrupted by another change of the shard's blocks", model.ErrUnavailable)

// preemption lets a split, during which writes wait, cancel a repair that is fetching blocks.
type preemption struct {
	mu struct {
		sync.Mutex
		waiting bool                    // a split is waiting for the turn
		cancel  context.CancelCauseFunc // of the last holder that can be preempted
	}
}

func (p *preemption) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if change(); p.mu.waiting && p.mu.cancel != nil {
		p.mu.cancel(errPreempted)
	}
}

// takePreemptibly takes bs.maintain, and returns a context that seize cancels.
func (bs *blockSet) takePreemptibly(ctx context.Context) (_ context.Context, release func(), _ error) {
	if err := bs.lock(ctx); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	bs.preempt.update(func() { bs.preempt.mu.cancel = cancel })
	return ctx, func() { cancel(nil); bs.maintain.give() }, nil
}

// seize takes bs.maintain, and cancels the holders that used takePreemptibly until it has succeeded.
func (bs *blockSet) seize(ctx context.Context) error {
	p := &bs.preempt
	p.update(func() { p.mu.waiting = true })
	defer p.update(func() { p.mu.waiting = false })
	return bs.lock(ctx)
}
