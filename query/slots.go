package query

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard/model"
)

// objectReadsPerSlot limits the reads that use the object store or wait to do so, because a read keeps its
// memory while it waits.
const objectReadsPerSlot = 4

// Slots limits the number of concurrent reads. A read that has to wait for the object store moves to a
// second set of slots, so that a slow store cannot starve reads of local data. It is safe for concurrent use.
type Slots struct {
	local, objects chan struct{}
	moved          atomic.Int64 // reads that hold or wait for a slot in objects
}

// NewSlots returns n slots for reads of local data, and n for reads that use the object store.
func NewSlots(n int) *Slots {
	return &Slots{local: make(chan struct{}, n), objects: make(chan struct{}, n)}
}

// Acquire waits for a slot, and fails only if ctx is done. The read must use the returned context, which
// has its own model.ObjectReads, and must call release once when it has ended.
func (s *Slots) Acquire(ctx context.Context) (_ context.Context, release func(), _ error) {
	select {
	case s.local <- struct{}{}:
	case <-ctx.Done():
		return ctx, nil, context.Cause(ctx)
	}
	x := &slot{s: s, held: s.local}
	x.reads.BeforeWait = x.move
	return model.WithObjectReads(ctx, &x.reads), x.release, nil
}

type slot struct {
	s     *Slots
	reads model.ObjectReads

	moving sync.Once // guards the fields below
	held   chan struct{}
	moved  bool
	err    error
}

func (x *slot) move(ctx context.Context) error {
	x.moving.Do(func() {
		s := x.s
		if limit := int64(objectReadsPerSlot * cap(s.objects)); s.moved.Add(1) > limit {
			s.moved.Add(-1)
			x.err = fmt.Errorf("%w: %d queries are already waiting for the object store", model.ErrOverloaded, limit)
			return
		}
		<-s.local
		x.held, x.moved = nil, true
		select {
		case s.objects <- struct{}{}:
			x.held = s.objects
		case <-ctx.Done():
			x.err = fmt.Errorf("waiting for other queries that use the object store: %w", context.Cause(ctx))
		}
	})
	return x.err
}

func (x *slot) release() {
	x.moving.Do(func() {})
	if x.held != nil {
		<-x.held
	}
	if x.moved {
		x.s.moved.Add(-1)
	}
}
