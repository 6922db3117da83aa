package query

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// objectReadsPerSlot is the number of reads that can use the object store or wait to do so.
const objectReadsPerSlot = 4

func TestObjectReadsDoNotStarveLocalQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := (&Options{MaxConcurrent: 1, MaxQueued: -1}).EnsureDefaults()
		e, err := New(struct{ model.Reader }{}, opts)
		if err != nil {
			t.Fatal(err)
		}
		enter := func() (context.Context, func(cost, error)) {
			ctx, done, err := e.active.enter(t.Context(), ActiveQuery{})
			if err != nil {
				t.Fatal(err)
			}
			return ctx, func(c cost, err error) {
				done(c, err)
				budget.Of(ctx).Close()
			}
		}
		running, finish := make(chan error, objectReadsPerSlot), make(chan struct{})
		for range objectReadsPerSlot {
			ctx, done := enter()
			go func() {
				defer done(cost{}, nil)
				running <- model.ObjectReadsOf(ctx).Wait(ctx)
				<-finish
			}()
			synctest.Wait()
		}
		if len(running) != 1 {
			t.Errorf("%d queries use the object store concurrently", len(running))
		}
		ctx, done := enter()
		if err := model.ObjectReadsOf(ctx).Wait(ctx); !errors.Is(err, model.ErrOverloaded) {
			t.Errorf("a query beyond the limit got %v", err)
		}
		done(cost{}, nil)
		close(finish)
		for range objectReadsPerSlot {
			if err := <-running; err != nil {
				t.Error(err)
			}
		}
		synctest.Wait()
		if len(e.active.budget.Status().Reads) > 0 {
			t.Error("a slot was not released")
		}
	})
}

func TestSlots(t *testing.T) {
	const n = 10
	s := NewSlots(n)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	var release func()
	for i := range n {
		var err error
		if _, release, err = s.Acquire(canceled); err != nil {
			t.Fatalf("slot %d: %v", i, err)
		}
	}
	if _, _, err := s.Acquire(canceled); !errors.Is(err, context.Canceled) {
		t.Errorf("a read beyond the limit got %v", err)
	}
	release()
	if _, _, err := s.Acquire(canceled); err != nil {
		t.Errorf("after a release: %v", err)
	}
}
