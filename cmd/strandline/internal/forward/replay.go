package forward

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// A replay writes hours of samples within seconds. Their write times then do not limit the skew between the shards, so
// a worker with such samples also waits for the timestamps of the other shards.
//
// It waits only for the samples that were written before its own. Otherwise, a sender whose clock is always behind
// would stop it.

// noSamples is the oldest timestamp of a shard that has nothing to send.
const noSamples = math.MaxInt64

// position is how far a shard was at one time.
type position struct {
	at     int64
	since  int64 // cursor.Since
	oldest int64 // timestamp of the undelivered samples
}

// holdsBack reports whether the shard may have undelivered samples that were written before a time, and that a receiver
// would reject after it has got the window at t.
func (p position) holdsBack(t, written int64) bool {
	return p.since < written && (p.at < written || p.oldest < t-maxSkew)
}

// isReplay reports whether sorted ranges are too wide to be sent regardless of the other shards.
func isReplay(ranges []model.TimeRange) bool {
	return len(ranges) > 0 && distance(ranges[0].MinT, ranges[len(ranges)-1].MaxT) > sliceWidth
}

// oldestUndelivered returns the timestamp up to which the worker has delivered all samples.
func (w *worker) oldestUndelivered() int64 {
	if t := w.window.Load(); t != nil {
		return *t
	}
	if pending := w.checkpoint().Pending; len(pending) > 0 {
		return pending[0].MinT
	}
	return noSamples
}

// awaitOthers waits until no shard holds back the window at t of the samples that were written before a time. It returns
// false if it has given up, so that a shard that fails delays the others only once per step.
//
// Waiting would be too slow for long histories, which a receiver accepts only with an out-of-order window anyway.
func (w *worker) awaitOthers(ctx context.Context, t, written int64) (inTime bool) {
	if t < written-historySliceWidth || w.d.isStrandline.Load() {
		return true
	}
	written += w.d.o.tick.Milliseconds() // A request reaches its shards at slightly different times.
	deadline := time.Now().Add(w.d.o.ticks(patienceTicks))
	for slices.ContainsFunc(*w.d.positions.Load(), func(p position) bool { return p.holdsBack(t, written) }) {
		if time.Now().After(deadline) || !clock.Sleep(ctx, clock.Real{}, w.d.o.tick/4) {
			return false
		}
	}
	return true
}

// pacedAdd returns a replacement of t.add for the windows of a tail that was taken at a time.
func (w *worker) pacedAdd(t *transmission, written int64) func(context.Context, *model.Batch) error {
	isPaced := true
	return func(ctx context.Context, b *model.Batch) error {
		if len(b.T)+len(b.Hist) == 0 || w.sent.hasOnlyCorrections(b) { // These cannot advance the receiver's time.
			return t.add(ctx, b)
		}
		oldest := timeRangeOf(b).MinT
		window := shard.TailWindowStart(oldest)
		current := w.window.Load()
		if current == nil && written-sliceWidth <= oldest && window <= written { // Only corrections were old.
			return t.add(ctx, b)
		}
		if current != nil && window <= *current {
			return t.add(ctx, b)
		}
		if err := t.flush(ctx); err != nil {
			return err
		}
		w.window.Store(&window)
		t.release() // The shard that is behind may need the buffer.
		isPaced = isPaced && w.awaitOthers(ctx, window, written)
		if err := t.acquire(ctx); err != nil {
			return err
		}
		return t.add(ctx, b)
	}
}
