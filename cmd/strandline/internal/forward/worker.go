package forward

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// These are in milliseconds.
const (
	// sliceWidth is the time range that is read for all series before the cursor advances.
	sliceWidth = 15 * 60 * 1000
	// historySliceWidth replaces it for samples that were already old when they were written, as in an import.
	historySliceWidth = 6 * 60 * 60 * 1000
	// maxSkew is how far a shard may be ahead of the slowest one when it begins a slice.
	maxSkew = 30 * 60 * 1000
)

// errNotEmpty ends the read of a slice that is too wide to be sent.
var errNotEmpty = errors.New("the time range has samples")

// worker sends one shard to one destination until it is stopped or fails.
type worker struct {
	d    *destination
	tail *shard.Tail

	stopping chan struct{}
	cancel   context.CancelCauseFunc
	done     chan struct{}
	err      error // valid after done is closed

	// Only the worker's goroutine uses these.
	indexTime     int64  // when the tail was last restarted
	skipWidth     uint64 // of the next slice, while slices are empty
	peerWidth     uint64 // see nextPeerWidth
	sentDeletions uint64 // Role.SentDeletions at the last step
	isOutdated    bool   // the buffer of the tail must not be sent; see role.go
	isInterrupted bool   // sendTail has taken the buffer, but has not delivered it
	isPaced       bool   // the pending ranges are a replay; see replay.go
	sent          sentResults

	window atomic.Pointer[int64] // the start of the window of a replay that sendTail is sending, or nil

	mu struct {
		sync.Mutex
		cursor     cursor
		progressed bool // a step has succeeded
	}
}

// startWorker takes ownership of the tail.
func startWorker(d *destination, tail *shard.Tail, c cursor) *worker {
	w := &worker{d: d, tail: tail, stopping: make(chan struct{}), done: make(chan struct{})}
	w.mu.cursor = c
	if d.isPeer() {
		tail.IncludeDownsampled()
		w.isOutdated = c.Deletions > 0 // This replica may not have applied the last one.
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	w.cancel = cancel
	go func() {
		defer close(w.done)
		defer cancel(nil)
		defer tail.Close()
		w.err = w.run(ctx)
		if ctx.Err() != nil {
			w.err = context.Cause(ctx)
		}
	}()
	return w
}

// stop lets the worker send what is left, so that the next owner repeats as little as possible. It does not wait, and
// must not be called concurrently.
func (w *worker) stop() {
	if !isClosed(w.stopping) {
		close(w.stopping)
		time.AfterFunc(w.d.o.ticks(graceTicks), func() { w.cancel(nil) })
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (w *worker) progress() (c cursor, progressed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.cursor, w.mu.progressed
}

// checkpoint returns the cursor at the replica's current index. Saving that cursor during an outage keeps it precise,
// because a replica that restarts no longer knows the time ranges of individual entries.
func (w *worker) checkpoint() cursor {
	c, _ := w.progress()
	if w.d.o.Role().skips(c) {
		return c
	}
	index, written, err := w.tail.Written(c.Index)
	if err != nil { // the next tail determines them
		return c
	}
	return c.extend(index, written)
}

func (w *worker) advance(c cursor, progressed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.cursor = c
	w.mu.progressed = w.mu.progressed || progressed
}

func (w *worker) run(ctx context.Context) error {
	for ctx.Err() == nil {
		isLast := isClosed(w.stopping)
		pause, err := w.step(ctx)
		if errors.Is(err, errRoleUnconfirmed) {
			pause = w.d.o.tick
		} else if err != nil && !errors.Is(err, shard.ErrTailOverflow) {
			return err
		}
		if pause == 0 {
			continue
		}
		if isLast {
			return nil
		}
		select {
		case <-time.After(pause):
		case <-w.tail.Filling():
		case <-w.stopping:
		case <-ctx.Done():
		}
	}
	return nil
}

// step sends the oldest undelivered samples, and returns how long to wait for more.
func (w *worker) step(ctx context.Context) (pause time.Duration, err error) {
	if samples := w.tail.TakeDownsampled(); samples > 0 {
		w.d.dropDownsampled(samples)
	}
	role := w.d.o.Role()
	if w.d.isPeer() && !w.followPeer(role) {
		return w.d.o.tick, nil
	}
	if role.Passive {
		return w.passiveStep(ctx, role)
	}
	c, _ := w.progress()
	if c.Skipped {
		c = w.takeOver(c)
	}
	c.Cutoffs = earlierCutoffs(c.Cutoffs, w.tail.Cutoffs())
	w.advance(c, false)
	if w.awaitsHandover(role, c) {
		return w.d.o.tick, nil
	}
	if w.isOutdated && w.d.o.syncShards(ctx) != nil {
		return 0, errRoleUnconfirmed
	}
	if w.isOutdated || w.isInterrupted || w.tail.Overflowed() {
		w.isInterrupted = false
		w.isOutdated = false
		w.indexTime = w.d.o.Node.Now().UnixMilli()
		index, written, err := w.tail.Restart(c.Index)
		if err != nil {
			return 0, err
		}
		c = c.extend(index, written).updateSince(w.indexTime)
		w.isPaced = isReplay(c.Pending) && c.Pending[0].MinT < c.Since-sliceWidth
		w.advance(c, false)
	}
	if !w.d.isPeer() && c.Since-maxSkew > w.d.slowest.Load() {
		return w.d.o.tick, nil
	}
	if len(c.Pending) > 0 {
		return 0, w.sendPending(ctx, c)
	}
	if err := w.sendTail(ctx, c); err != nil {
		return 0, err
	}
	return w.d.sendInterval, nil
}

// sendTail sends the samples in the buffer of the tail.
func (w *worker) sendTail(ctx context.Context, c cursor) error {
	t := w.d.newTransmission(c, &w.sent)
	if err := t.acquire(ctx); err != nil {
		return err
	}
	defer t.release()
	c.Cutoffs = w.tail.Cutoffs()
	c.Since = w.d.o.Node.Now().UnixMilli()
	add := t.add
	if isReplay(w.checkpoint().Pending) {
		add = w.pacedAdd(t, c.Since)
		defer w.window.Store(nil)
	}
	w.isInterrupted = true
	index, err := w.tail.NextSorted(func(b *model.Batch) error { return add(ctx, b) })
	if err != nil {
		return err
	}
	if err := t.flush(ctx); err != nil {
		return err
	}
	w.isInterrupted = false
	c.Index = index
	c.After = index
	c.RepeatsUntil = 0
	w.advance(t.withUndelivered(c), true)
	return nil
}

// sendPending sends the beginning of the first pending range, or skips it without a read if it was imported.
func (w *worker) sendPending(ctx context.Context, c cursor) error {
	first := c.Pending[0].MinT
	if first >= c.Since-liveAge {
		return w.sendSlice(ctx, c)
	}
	withheld, err := w.d.withheldRanges(ctx, c.Since)
	if err != nil {
		return err
	}
	imported, found := rangeWith(withheld, first)
	if !found {
		return w.sendSlice(ctx, c)
	}
	for _, skipped := range rangesUpTo(slices.Clone(c.Pending), imported.MaxT) {
		c = w.d.noteWithheld(c, skipped)
	}
	w.advance(c.withoutUpTo(imported.MaxT).updateSince(w.indexTime), false)
	return nil
}

// sendSlice sends the beginning of the first pending range. A range can span centuries without samples, so the
// width doubles after an empty slice. A widened slice is only examined, and is halved if it has samples.
func (w *worker) sendSlice(ctx context.Context, c cursor) error {
	slice := c.Pending[0]
	normal := w.normalWidth(c)
	width := max(normal, w.skipWidth)
	if distance(slice.MinT, slice.MaxT) >= width {
		slice.MaxT = slice.MinT + int64(width-1)
	}
	if c.TookOver != 0 && slice.MinT <= c.TookOver { // A receiver may discard the new samples in a request that has repeats.
		slice.MaxT = min(slice.MaxT, c.TookOver)
	}
	isWide := distance(slice.MinT, slice.MaxT) >= normal
	if w.isPaced && !isWide {
		w.isPaced = w.awaitOthers(ctx, slice.MinT, w.indexTime)
	}
	t := w.d.newTransmission(c, &w.sent)
	if err := t.acquire(ctx); err != nil {
		return err
	}
	defer t.release()
	t.isBacklog = true
	t.mayRepeat = c.RepeatsUntil != 0 && slice.MinT <= c.RepeatsUntil
	isEmpty := true
	began := time.Now()
	err := w.read(ctx, c.After, slice, func(b *model.Batch) error {
		isEmpty = false
		if isWide {
			return errNotEmpty
		}
		return t.add(ctx, b)
	})
	if err == nil {
		err = t.flush(ctx)
	}
	if errors.Is(err, errNotEmpty) {
		w.skipWidth = distance(slice.MinT, slice.MaxT) / 2
		return nil
	}
	if err != nil {
		return err
	}
	if part, found := expiredPart(slice, c.Cutoffs, w.tail.Cutoffs(), w.d.sendsOneReplica); found && !w.d.isPeer() { // A peer gets what is stored.
		w.d.countExpired(part)
	}
	w.skipWidth = 0
	if isEmpty {
		w.skipWidth = min(2*width, 1<<62)
	} else {
		w.peerWidth = nextPeerWidth(normal, time.Since(began))
	}
	w.advance(t.withUndelivered(c.withoutUpTo(slice.MaxT).updateSince(w.indexTime)), !isEmpty)
	return nil
}

// normalWidth returns the width of the next slice that has samples.
func (w *worker) normalWidth(c cursor) uint64 {
	switch {
	case w.d.isPeer():
		return max(w.peerWidth, sliceWidth)
	case c.Pending[0].MinT < c.Since-historySliceWidth:
		return historySliceWidth
	}
	return sliceWidth
}

// read is shard.Tail.Read within the budget of reads.
func (w *worker) read(ctx context.Context, after uint64, within model.TimeRange, emit func(*model.Batch) error) error {
	ctx, read := w.d.o.Budget.Hold(ctx, budget.Request{Client: "remote write", What: w.d.Name})
	defer read.Close()
	return w.tail.Read(ctx, after, within, emit)
}
