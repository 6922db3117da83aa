package query

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/strandline-db/strandline/shard/model"
)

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
			return ctx, done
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
		if s := e.active.slots; len(s.local)+len(s.objects) > 0 || s.moved.Load() != 0 {
			t.Error("a slot was not released")
		}
	})
}
