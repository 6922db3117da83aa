package shard

import (
	"context"
	"fmt"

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

// preemptLocked cancels the work that runs without bs.maintain, before a change that does not continue the log.
func (bs *blockSet) preemptLocked() {
	bs.cancelCompactor(errPreempted)
	bs.stopDownload()
}
