package embedded

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/strandline-db/strandline/query/live"
)

// Update is the result of a live query at one time.
type Update struct {
	Time    time.Time
	Samples []Sample
	// Corrected means that late samples have changed the result. It replaces the earlier update with the same Time.
	Corrected bool
	// Gap means that earlier updates were skipped because the loop was too slow, or have changed too late to be
	// corrected. A caller that keeps a history should read it again with QueryRange.
	Gap bool
}

// Watch evaluates a PromQL expression once per step, which must be at least 100ms, for as long as the caller ranges over
// the result. An evaluation that fails yields its error, and the loop continues. The loop ends when ctx is canceled,
// and after yielding ErrClosed or the error of an invalid expression.
func (db *DB) Watch(ctx context.Context, expr string, step time.Duration) iter.Seq2[Update, error] {
	return func(yield func(Update, error) bool) {
		follower, err := db.core.Live.Hub.Unrestricted().Follow(ctx, live.Request{Query: expr, Step: step, Client: client})
		if err != nil {
			if ctx.Err() == nil {
				yield(Update{}, cmp.Or(db.checkOpen(), err))
			}
			return
		}
		defer follower.Close()

		for {
			update, err := nextUpdate(ctx, follower)
			if ctx.Err() != nil {
				return
			}
			if errors.Is(err, live.ErrClosed) {
				yield(Update{}, ErrClosed)
				return
			}
			if !yield(update, err) {
				return
			}
		}
	}
}

func nextUpdate(ctx context.Context, follower *live.Follower) (Update, error) {
	result, err := follower.Next(ctx)
	if err != nil {
		return Update{}, err
	}
	samples, err := copyVector(result.Vector)
	if err != nil {
		return Update{}, err
	}
	gap := result.Missed != live.Dropped{} || result.Changed != nil
	return Update{Time: result.Time, Samples: samples, Corrected: result.Corrected, Gap: gap}, nil
}
