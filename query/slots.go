package query

import (
	"context"
	"math"
	"strconv"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Slots limits the number of concurrent reads. A read that has to wait for the object store moves to a
// second set of slots, so that a slow store cannot starve reads of local data. It is safe for concurrent
// use. To limit memory too, use a budget.Budget instead.
type Slots struct {
	budget *budget.Budget
	reads  atomic.Int64
}

// NewSlots returns n slots for reads of local data, and n for reads that use the object store.
func NewSlots(n int) *Slots {
	return &Slots{budget: budget.New(budget.Options{Slots: n, Queued: math.MaxInt})}
}

// Acquire waits for a slot, and fails only if ctx is done. The read must use the returned context, which
// has its own model.ObjectReads, and must call release once when it has ended.
func (s *Slots) Acquire(ctx context.Context) (_ context.Context, release func(), _ error) {
	// Each read is its own client, because one client cannot use all slots.
	admitted, read, err := s.budget.Admit(ctx, budget.Request{Client: strconv.FormatInt(s.reads.Add(1), 10)})
	if err != nil {
		return ctx, nil, err
	}
	return model.WithObjectReads(ctx, model.ObjectReadsOf(admitted)), read.Close, nil
}
