package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// evaluation evaluates one query for all who subscribe to it. It is a task: what is
// not guarded belongs to its run.
type evaluation struct {
	hub   *Hub
	key   evalKey
	plan  *plan
	task  taskState
	fills filler
	held  atomic.Int64 // samples of backfills that are not taken yet
	known atomic.Int64 // in samples mode: all that was applied by then, Unix ms, has been told
	how   atomic.Pointer[string]
	reads atomic.Bool // the next run reads the storage, which may take its time
	// watching is set after the first refresh, from which on every change is corrected or reported.
	// Backfills wait for it, so that a new evaluation needs no notice.
	watching atomic.Bool

	owner     *owner
	account   account
	heldBytes atomic.Int64 // the memory of held

	sampler    *sampler // in samples mode, in place of all that follows
	src        source
	next       int64 // the first step not yet evaluated
	pace       pace
	late       span // what late samples may have changed
	correcting span // of that, what is being corrected: it goes before late
	rounds     rounds
	notices    notices
	newest     *Step    // in its newest revision
	wakes      []func() // scratch of publishAll
	events     []entry  // scratch of publish

	ready chan struct{} // closed once samples mode has its feed, or has failed to get it

	mu struct {
		sync.RWMutex
		ring       ring
		recent     recents
		series     registry
		last       int64 // the newest step evaluated, or given up
		subs       []*Subscription
		asking     []*Subscription // that wait for backfill
		filled     []*Step         // backfilled steps within the horizon, for run to remember
		pieces     pieces          // of backfills
		late       span            // what has changed since a backfill that is being computed began
		filledLate span            // the same of those in filled
		filling    atomic.Int32    // subscriptions in backfill
		idle       time.Time       // since when nobody is subscribed
		ended      error
		openErr    error // why samples mode has no feed
	}
}

// errHeavy: what is due reads the storage, and the run is not on a worker for that.
var errHeavy = errors.New("live: reading the storage requires a query worker")

// errFeedBehind: the feed may lack what was applied a while ago. Steps wait until it does not.
var errFeedBehind = fmt.Errorf("%w: this node cannot reach the leader of a shard; results are delayed until it can, so consider subscribing on another node", model.ErrUnavailable)

// source computes the steps of an evaluation. It belongs to the evaluation's run. In a light one it
// does not read the storage: where it would have to, it returns errHeavy, and readsStorage is true.
type source interface {
	// refresh takes in what was applied since the last call and says which times
	// before it may have changed. Steps from since on will be asked for.
	refresh(ctx context.Context, since int64) (span, error)
	// steps evaluates the query from from to to, both inclusive.
	steps(ctx context.Context, from, to int64) ([]*Step, error)
	// readsStorage reports whether the next run will read the storage.
	readsStorage() bool
	// bytes returns the approximate memory of the source.
	bytes() int64
	close()
}

// span is a range of times, both inclusive; empty if from is behind to.
type span struct{ from, to int64 }

var (
	none   = span{1, 0}
	always = span{math.MinInt64 / 2, math.MaxInt64 / 2}
)

func (s span) empty() bool { return s.from > s.to }

func (s *span) add(from, to int64) {
	if s.empty() {
		*s = span{from, to}
		return
	}
	s.from, s.to = min(s.from, from), max(s.to, to)
}

// samplesRing is how many times the ring is longer in samples mode.
const samplesRing = 16

func newEvaluation(h *Hub, key evalKey, p *plan, o *owner) *evaluation {
	e := &evaluation{hub: h, key: key, plan: p, owner: o}
	e.fills.e, e.fills.stepwise = e, none
	e.pace.chunk = catchUp
	e.late = none
	e.correcting = none
	e.notices.pending = none
	e.mu.late = none
	e.mu.filledLate = none
	e.ready = make(chan struct{})
	size := h.opts.Ring
	if key.samples {
		size *= samplesRing // of a few values each, and many at once
	}
	e.mu.ring = newRing(size, h.opts.RingValues)
	e.mu.series = newRegistry()
	e.start(h.opts.Clock.Now().UnixMilli())
	e.openAccount()
	return e
}

// start makes the next step the first one.
func (e *evaluation) start(now int64) {
	e.reads.Store(true)
	if e.key.samples {
		e.sampler = &sampler{e: e}
		e.setMode(ModeSamples)
		e.known.Store(now)
		return
	}
	close(e.ready)
	if c := e.plan.chain; c != nil {
		e.src = newIncremental(e, c)
		e.setMode(ModeIncremental)
	} else {
		e.useEngine()
	}
	e.mu.last = floor(now-e.hub.opts.delay(), e.key.step)
	e.next = e.mu.last + e.key.step
}

func (e *evaluation) mode() string { return *e.how.Load() }

func (e *evaluation) setMode(mode string) { e.how.Store(&mode) }

// subscribe adds a subscription; the caller holds the hub's lock.
func (e *evaluation) subscribe(req *Request) (*Subscription, error) {
	now := e.hub.opts.Clock.Now().UnixMilli()
	s := &Subscription{e: e, wake: req.Wake, after: req.After, jumped: true, changed: none, max: e.hub.opts.MaxSeries}
	if req.MaxSeries > 0 {
		s.max = min(s.max, req.MaxSeries)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if limit := e.hub.opts.MaxSubscribers; len(e.mu.subs) >= limit {
		return nil, full("subscribers per live query", limit, "live-max-connections")
	}
	e.placeLocked(s, req, now)
	s.at = len(e.mu.subs)
	e.mu.subs = append(e.mu.subs, s)
	e.mu.idle = time.Time{}
	if s.at == 0 {
		e.hub.sched.kick(e) // it may be new
	}
	return s, nil
}

// ahead is by how much another node's clock may be ahead for its revisions to be surpassed.
const ahead = time.Minute

// placeLocked puts the cursor where the request wants it.
func (e *evaluation) placeLocked(s *Subscription, req *Request, now int64) {
	s.seq = e.mu.ring.head
	from, again := e.chooseStart(s, req, now)
	if e.key.samples {
		s.since = min(from, now)
		if from < maxTime {
			s.fill = &fill{next: again, seam: maxTime, fix: none}
			e.mu.filling.Add(1)
		}
		return
	}
	last, step := e.mu.last, e.key.step
	s.since = req.After
	if s.since == 0 {
		s.since = min(from, last+step) - step
	}
	from = min(from, last+step)
	s.start, s.caught = min(from, again), s.seq
	switch {
	case req.After > 0: // The client may have missed notices, also on another node.
		s.changed = always
	case s.missing != nil: // The client may load these steps with a range query.
		s.oldest = s.missing.From
	default:
		s.oldest = s.start
	}
	f := &fill{next: from, seam: from - step, fix: none}
	if from <= last {
		var there bool
		if s.seq, there = e.mu.ring.first(from); !there {
			s.seq, f.seam = s.caught, last
		}
	}
	if again < from {
		s.stamp = e.mu.recent.stampResent(max(now, min(req.Seen, now+ahead.Milliseconds())))
		f.next, f.again = again, from-step
	}
	if f.next <= f.seam {
		s.fill = f
		e.mu.filling.Add(1)
	}
}

func (e *evaluation) unsubscribe(s *Subscription, why error) {
	if !s.ended.CompareAndSwap(nil, &why) {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.ended != nil {
		return
	}
	n := len(e.mu.subs) - 1
	e.mu.subs[s.at] = e.mu.subs[n]
	e.mu.subs[s.at].at = s.at
	e.mu.subs[n] = nil
	e.mu.subs = e.mu.subs[:n]
	if s.fill != nil {
		s.fill.backlog.release()
		s.fill = nil
		e.mu.filling.Add(-1)
	}
	if n == 0 {
		e.mu.subs = nil
		e.mu.idle = e.hub.opts.Clock.Now()
		e.hub.sched.kick(e) // so that it sees when to end
	}
}

func (e *evaluation) subscribers() int {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return len(e.mu.subs)
}

// abort ends an evaluation that may be running. Its next run releases the source.
func (e *evaluation) abort(why error) {
	if e.hub.remove(e, true) {
		e.end(kindOf(why))
		e.hub.sched.kick(e)
	}
}

// end ends all subscriptions of an evaluation that the hub has removed, and closes its account.
func (e *evaluation) end(why error) {
	e.mu.Lock()
	subs := e.mu.subs
	e.mu.subs, e.mu.asking, e.mu.ended = nil, nil, why
	e.mu.Unlock()
	for _, s := range subs {
		if s.ended.CompareAndSwap(nil, &why) && s.wake != nil {
			s.wake()
		}
	}
	e.closeAccount()
}

func (e *evaluation) hasEnded() bool {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.mu.ended != nil
}

// release frees the source and the steps of an evaluation that has ended, because subscriptions may
// still refer to it. It is idempotent.
func (e *evaluation) release() {
	e.mu.Lock()
	e.mu.ring.limit(0)
	e.mu.recent.at, e.mu.pieces = nil, pieces{}
	e.mu.Unlock()
	if e.sampler != nil {
		e.announceFeed(ErrClosed)
		e.sampler.close()
		return
	}
	e.src.close()
}

// announceFeed releases those who wait for the feed. err is why it is not there.
func (e *evaluation) announceFeed(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.openErr = err
	select {
	case <-e.ready:
	default:
		close(e.ready)
	}
}

func (e *evaluation) failure() error {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return cmp.Or(e.mu.ended, e.mu.openErr)
}

// lingered reports whether nobody has been subscribed for long enough.
func (e *evaluation) lingered(now time.Time) bool {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return !e.mu.idle.IsZero() && now.Sub(e.mu.idle) >= e.hub.opts.Linger
}

// lookInterval is how often an evaluation looks for late samples and for its end.
const lookInterval = time.Second

func (e *evaluation) state() *taskState { return &e.task }

func (e *evaluation) class() class {
	if e.mode() == ModeStepped || e.reads.Load() {
		return heavy
	}
	return light
}

// light reports whether the run must not read the storage.
func (e *evaluation) light() bool { return e.task.as == light }

// readsStorage reports whether the next run reads the storage.
func (e *evaluation) readsStorage() bool {
	if e.sampler == nil {
		return e.src.readsStorage()
	}
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.sampler.feed == nil || e.sampler.gapFrom > 0 || len(e.mu.asking) > 0
}

// run implements task.
func (e *evaluation) run(ctx context.Context, now time.Time) time.Time {
	if e.lingered(now) && e.hub.remove(e, false) {
		e.end(ErrClosed)
	}
	if e.hasEnded() {
		e.release()
		return time.Time{}
	}
	next := e.runDue(e.context(ctx), now)
	e.settle()
	reads := e.readsStorage()
	e.reads.Store(reads)
	if reads && e.light() {
		return now // as a heavy one
	}
	return next
}

// runDue does what is due, and returns when to do so again.
func (e *evaluation) runDue(ctx context.Context, now time.Time) time.Time {
	if e.sampler != nil {
		return e.sampler.run(ctx, now)
	}
	ms := now.UnixMilli()
	e.forget(ms)
	since := min(e.oldestNeeded(ms), e.next)
	changed, err := e.src.refresh(ctx, since)
	if errors.Is(err, errTooMuch) {
		e.src.close()
		changed, err = e.useEngine().refresh(ctx, since)
	}
	e.note(changed)
	e.markLate(changed, ms)
	if !e.watching.Swap(true) {
		e.hub.sched.kick(&e.fills)
	}
	if err == nil { // Otherwise, range queries would probably fail too.
		e.publishNotice(now)
	}
	done, held := true, false
	if err == nil || errors.Is(err, errFeedBehind) {
		done, held = e.correct(ctx, ms)
	}
	if e.light() && e.readsStorage() {
		return now // the rest as a heavy one, in order
	}
	if newest := floor(ms-e.hub.opts.delay(), e.key.step); newest >= e.next {
		held = e.advance(ctx, newest, err) || held
	}
	switch {
	case held:
		return now.Add(min(lookInterval, time.Duration(e.key.step)*time.Millisecond))
	case !done:
		return now // again, after the others
	}
	due := time.UnixMilli(e.next + e.hub.opts.delay())
	if late := now.Add(lookInterval); late.Before(due) {
		return late
	}
	return due
}

// publish gives an event to all subscribers; last is the newest step done.
func (e *evaluation) publish(en entry, last int64) {
	e.events = append(e.events[:0], en)
	e.publishAll(e.events, last)
}

// publishAll gives events to all subscribers, in one go.
func (e *evaluation) publishAll(ens []entry, last int64) {
	now := e.hub.opts.Clock.Now().UnixMilli()
	e.mu.Lock()
	for i := range ens {
		e.tellLocked(&ens[i], now)
	}
	e.mu.last = max(e.mu.last, last)
	e.wakes = e.wakes[:0]
	for _, s := range e.mu.subs {
		if s.armed.CompareAndSwap(true, false) && s.wake != nil {
			e.wakes = append(e.wakes, s.wake)
		}
	}
	e.mu.Unlock()
	clear(ens)
	if e.light() && !e.key.samples { // samples go out at once: their readers count milliseconds
		e.hub.sched.wakeAfter(e.wakes)
	} else {
		for _, wake := range e.wakes {
			wake()
		}
	}
	clear(e.wakes)
}

// tellLocked puts an event into the ring, and a step or its failure among the recent.
func (e *evaluation) tellLocked(en *entry, now int64) {
	en.known = e.mu.series.next
	r, old := &e.mu.recent, en.old
	en.old = nil
	if old != nil || en.changed != nil {
		e.mu.ring.lastChange = e.mu.ring.head
	}
	switch {
	case e.key.samples:
	case en.held:
	case en.err != nil: // later samples may mend it
		failed := &Step{T: en.t, failed: true}
		if old != nil {
			failed.Rev = old.Rev
		}
		r.put(failed, e.mu.ring.head)
	case en.step != nil && old == nil:
		en.at = r.stampResent(now)
		r.put(en.step, e.mu.ring.head)
	case en.step != nil:
		en.step.Rev = r.nextRevision(old, now)
		r.put(en.step, e.mu.ring.head)
	}
	e.mu.ring.push(*en)
}

// row is one value of a step whose series has no number yet.
type row struct {
	labels labels.Labels
	value  Value
	slot   **named // where its number is kept, if not nil
}

// number makes steps of rows, the i-th at times[i]. They are published before anything else.
func (e *evaluation) number(times []int64, rows [][]row) []*Step {
	steps := make([]*Step, len(times))
	e.mu.Lock()
	defer e.mu.Unlock()
	seq := e.mu.ring.head + uint64(len(times)) // the last of them will have it at most
	for i, t := range times {
		s := &Step{T: t, Values: make([]Value, len(rows[i]))}
		for j := range rows[i] {
			n := e.nameLocked(&rows[i][j])
			n.seq = max(n.seq, seq)
			s.Values[j] = rows[i][j].value
			s.Values[j].Series = n.ID
			if h := s.Values[j].H; h != nil {
				s.histogramBytes += 8 * h.Size() // JSON has the bounds of each bucket
			}
		}
		slices.SortFunc(s.Values, func(a, b Value) int { return int(a.Series) - int(b.Series) })
		steps[i] = s
	}
	return steps
}

// nameLocked returns the row's series.
func (e *evaluation) nameLocked(r *row) *named {
	if r.slot != nil && *r.slot != nil && !(*r.slot).gone {
		return *r.slot
	}
	n := e.mu.series.find(r.labels)
	if n == nil {
		n = e.mu.series.add(r.labels)
	}
	if r.slot != nil {
		*r.slot = n
	}
	return n
}

// equal compares the annotations of two steps, and their values bit for bit.
func equal(a, b *Step) bool {
	return a.failed == b.failed && slices.Equal(a.Warnings, b.Warnings) && slices.Equal(a.Infos, b.Infos) && slices.EqualFunc(a.Values, b.Values, same)
}

// same compares two values bit for bit.
func same(x, y Value) bool {
	if x.Series != y.Series || (x.H == nil) != (y.H == nil) {
		return false
	}
	if x.H != nil {
		return x.H == y.H || x.H.Equals(y.H)
	}
	return math.Float64bits(x.V) == math.Float64bits(y.V)
}
