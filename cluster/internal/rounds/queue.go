package rounds

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// fullSamples is the number of samples per shard that fills a round.
	fullSamples = 2000
	// sufficientFill is the fraction of a round from which it does not wait for the tick. An entry costs as much as about 300 samples.
	sufficientFill = 450.0 / fullSamples
	// fullBytes is the size per shard from which no further write is added to a round.
	fullBytes = 1 << 20
	// fewSamples is the number of samples that no round waits for. Such small writes involve other shards each time.
	fewSamples = 8
	// maxInFlight is the number of unfinished rounds at which the next one waits until it is full.
	maxInFlight = 2
	// stuckTicks is the age at which an unfinished round no longer delays others.
	stuckTicks = 10
	// busyTicks is for how long a Queue remains busy or crowded.
	busyTicks = 3
)

// Options configure a Queue.
type Options struct {
	// The ticks are Offset after the multiples of Tick.
	Tick, Offset time.Duration
	// BusyWrites is the number of concurrent writes from which they wait for the tick.
	BusyWrites int
	// CrowdedWrites, if not 0, is the number from which they wait even after the writers have returned. Many writers would
	// otherwise divide into groups that take turns.
	CrowdedWrites int
}

// Write is an element of a Queue.
type Write[T any] struct {
	Value  T
	Urgent bool // it starts a round immediately

	shards, samples int
	bytes           int // of the largest operation

	// The mutex of the Queue guards these.
	round *round // nil while the write is queued
	done  bool
}

// Count describes one operation of a write that has not been added yet. An operation without samples is urgent.
func (w *Write[T]) Count(samples, bytes int) {
	w.shards++
	w.samples += samples
	w.bytes = max(w.bytes, bytes)
	w.Urgent = w.Urgent || samples == 0
}

// fill returns the fraction of a round that the write fills.
func (w *Write[T]) fill() float64 {
	if w.Urgent {
		return 1
	}
	return max(float64(w.samples)/float64(w.shards*fullSamples), float64(w.bytes)/fullBytes)
}

type round struct {
	started time.Time
	pending int // writes
}

// Queue collects writes for rounds. It is safe for concurrent use, except for Next.
type Queue[T any] struct {
	o    Options
	wake chan struct{} // capacity 1
	mu   struct {
		sync.Mutex
		queued   []*Write[T]
		fill     float64   // of the queued writes
		nextTick time.Time // the first one after the oldest of them arrived
		inFlight []*round  // oldest first

		lastBusy, lastCrowded time.Time

		lastDone time.Time
		absent   int // samples of the writes that have just finished, and that no new write has replaced
		largest  int // samples of the largest of these writes
	}
}

// NewQueue returns an empty Queue.
func NewQueue[T any](o Options) *Queue[T] {
	return &Queue[T]{o: o, wake: make(chan struct{}, 1)}
}

// Add queues a write with at least one operation. It does not block, so the caller must limit the number of writes.
func (q *Queue[T]) Add(w *Write[T]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	first := len(q.mu.queued) == 0
	if first {
		q.mu.nextTick = now.Add(clock.UntilMultiple(now.Add(-q.o.Offset), q.o.Tick))
	}
	q.mu.queued = append(q.mu.queued, w)
	q.mu.fill += w.fill()
	if q.promptLocked(now) {
		q.mu.absent = max(0, q.mu.absent-w.samples)
	}
	q.updateLocked(now)
	if first || q.delayLocked(now) <= 0 {
		q.signal()
	}
}

// Next waits for the next round, and returns its writes in the order of Add. Once ctx has ended, it does not wait, and can
// return no writes.
func (q *Queue[T]) Next(ctx context.Context) []*Write[T] {
	q.mu.Lock()
	defer q.mu.Unlock()
	for ctx.Err() == nil {
		var due <-chan time.Time
		if len(q.mu.queued) > 0 {
			now := time.Now()
			q.updateLocked(now)
			delay := q.delayLocked(now)
			if delay <= 0 {
				break
			}
			due = time.After(delay)
		}
		q.mu.Unlock()
		select {
		case <-q.wake:
		case <-due:
		case <-ctx.Done():
		}
		q.mu.Lock()
	}
	return q.startLocked()
}

// Done reports that other writes must no longer wait for w. It must be called before the writer gets its response. A write that
// is still queued is removed. Further calls have no effect.
func (q *Queue[T]) Done(w *Write[T]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.done {
		return
	}
	w.done = true
	if w.round == nil {
		q.setQueuedLocked(slices.DeleteFunc(q.mu.queued, func(x *Write[T]) bool { return x == w }))
		return
	}
	now := time.Now()
	q.updateLocked(now)
	if !q.promptLocked(now) {
		q.forgetAbsentLocked()
	}
	q.mu.lastDone = now
	q.mu.largest = max(q.mu.largest, w.samples)
	q.mu.absent += w.samples
	w.round.pending--
	if w.round.pending == 0 && len(q.mu.queued) > 0 {
		q.signal()
	}
}

// Busy reports whether writes have recently been concurrent, so that another round is likely within a tick.
func (q *Queue[T]) Busy() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.busyLocked(time.Now())
}

// delayLocked returns how long the queued writes wait, unless another arrives or a round finishes.
func (q *Queue[T]) delayLocked(now time.Time) time.Duration {
	switch {
	case q.mu.fill >= 1:
		return 0
	case len(q.mu.inFlight) >= maxInFlight:
		return stuckTicks*q.o.Tick - now.Sub(q.mu.inFlight[0].started)
	case q.mu.fill >= sufficientFill || !q.busyLocked(now):
		return 0
	case now.Sub(q.mu.lastCrowded) < busyTicks*q.o.Tick:
	case len(q.mu.inFlight) == 0 && q.mu.absent <= max(q.mu.largest/3, fewSamples): // The sizes of writes vary.
		return 0
	}
	return q.mu.nextTick.Sub(now)
}

func (q *Queue[T]) busyLocked(now time.Time) bool {
	return now.Sub(q.mu.lastBusy) < busyTicks*q.o.Tick
}

// promptLocked reports whether a write that arrives now can be a reaction to the last response.
func (q *Queue[T]) promptLocked(now time.Time) bool { return now.Sub(q.mu.lastDone) < q.o.Tick/2 }

// updateLocked removes the rounds that have finished or are stuck, and records whether the Queue is busy or crowded.
func (q *Queue[T]) updateLocked(now time.Time) {
	q.mu.inFlight = slices.DeleteFunc(q.mu.inFlight, func(r *round) bool {
		return r.pending == 0 || now.Sub(r.started) >= stuckTicks*q.o.Tick
	})
	writes := len(q.mu.queued)
	for _, r := range q.mu.inFlight {
		writes += r.pending
	}
	if writes >= q.o.BusyWrites {
		q.mu.lastBusy = now
	}
	if q.o.CrowdedWrites > 0 && writes >= q.o.CrowdedWrites {
		q.mu.lastCrowded = now
	}
}

// startLocked moves queued writes to a new round.
func (q *Queue[T]) startLocked() (writes []*Write[T]) {
	r := &round{started: time.Now()}
	bytes := 0
	for _, w := range q.mu.queued {
		if bytes >= fullBytes {
			break
		}
		bytes += w.bytes
		w.round = r
		writes = append(writes, w)
	}
	r.pending = len(writes)
	q.mu.inFlight = append(q.mu.inFlight, r)
	q.setQueuedLocked(slices.Delete(q.mu.queued, 0, len(writes)))
	q.forgetAbsentLocked()
	return writes
}

func (q *Queue[T]) setQueuedLocked(writes []*Write[T]) {
	q.mu.queued = writes
	q.mu.fill = 0
	for _, w := range writes {
		q.mu.fill += w.fill()
	}
}

func (q *Queue[T]) forgetAbsentLocked() {
	q.mu.largest = 0
	q.mu.absent = 0
}

func (q *Queue[T]) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}
