package arrival

import (
	"cmp"
	"crypto/rand"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/clock"
)

// Group is a rule group whose input is tracked.
type Group struct {
	ID        uint64 // the same on all nodes, and not 0
	Schedule  Schedule
	Selectors []Selector
	Input     uint64 // if not 0, a digest that is equal only for groups with the same selectors
	NoWait    bool   // an explicit offset replaces its wait
}

// Schedule has the times at which a group is evaluated.
type Schedule struct {
	Slot     time.Time // any of them
	Interval time.Duration
	Offset   time.Duration // of the query times before the slots
}

// SlotFrom returns the first slot at or after t.
func (s Schedule) SlotFrom(t int64) int64 {
	from := time.UnixMilli(t)
	remaining := s.Slot.Sub(from) % s.Interval
	if remaining < 0 {
		remaining += s.Interval
	}
	return from.Add(remaining).UnixMilli()
}

// Selector selects some of the input of a group.
type Selector struct {
	Matchers []*labels.Matcher
	Scope    *scope.Scope
	// Offset and Reach are the minimum and the maximum age of the samples that a query reads. Reach is 0 for an alerting rule.
	Offset, Reach time.Duration
}

// Source is the writer of a batch. The zero value is a sender or a scrape.
type Source struct {
	Group  uint64        // the group that has computed the samples
	Offset time.Duration // of that group. Its results are late by this much on purpose.
	Waited time.Duration // how long that group has waited for its input
	Repair bool          // they correct earlier results, so nothing waits for them
}

// Tracker records the arrivals of the groups' input.
type Tracker struct {
	clock   clock.Clock
	id      string // of this process
	journal *journal
	index   atomic.Pointer[index] // nil until the first call of Watch
	scans   sync.Pool
	repeats repeats
	mu      struct {
		sync.Mutex
		histories map[uint64]*history
		byInput   map[uint64]*history // includes removed groups until their arrivals expire
		removed   map[uint64]*history // by ID, until their arrivals expire
		sequence  uint64
		peers     Cursors
		// unattributed covers the samples of the previous process, and those before the first call of Watch.
		unattributed span
		watchedSince int64
	}
}

// New returns a Tracker that keeps its journal in dir, unless that is empty.
func New(dir string, c clock.Clock) *Tracker {
	t := &Tracker{clock: c, id: rand.Text(), journal: openJournal(dir)}
	t.scans.New = func() any { return &scan{} }
	t.mu.byInput = map[uint64]*history{}
	t.mu.removed = map[uint64]*history{}
	t.mu.unattributed = t.journal.saved
	return t
}

// loadTime is how long after the first groups those of slower sources can be loaded.
const loadTime = 120 * second

// Watch replaces the groups. Those that remain keep their arrivals. A new one starts with the wait of a previous group
// with the same input, such as itself under another name.
func (t *Tracker) Watch(groups []Group) {
	now := t.clock.Now().UnixMilli()
	histories := make(map[uint64]*history, len(groups))
	var added []Group
	t.mu.Lock()
	for _, g := range groups {
		histories[g.ID] = t.mu.histories[g.ID]
		if histories[g.ID] == nil {
			histories[g.ID] = newHistory(g.ID, t.mu.byInput[g.Input])
			added = append(added, g)
		}
		histories[g.ID].noWait = g.NoWait
		if g.Input != 0 {
			t.mu.byInput[g.Input] = histories[g.ID]
			histories[g.ID].setInput(g.Input)
		}
	}
	t.mu.Unlock()
	x := newIndex(groups, histories)

	t.mu.Lock()
	defer t.mu.Unlock()
	for id, h := range t.mu.histories {
		if histories[id] == nil {
			t.mu.removed[id] = h
		}
	}
	t.mu.histories = histories
	if t.index.Swap(x) == nil {
		t.mu.watchedSince = now
	}
	if early := t.mu.unattributed; early != (span{}) && now-t.mu.watchedSince < loadTime {
		for _, g := range added {
			t.addLocked(histories[g.ID], Arrival{At: now, First: g.Schedule.SlotFrom(early.From), Last: early.Until, Assumed: true})
		}
	}
}

// Watches reports whether the last call of Watch included a group.
func (t *Tracker) Watches(group uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.histories[group] != nil
}

// Observe records a batch that has just been stored, except for the rejected series. The storage has been available since the given
// time, so no sample could have been stored earlier.
func (t *Tracker) Observe(b *model.Batch, rejected []model.Rejection, from Source, availableSince time.Time) {
	w := write{Source: from, now: t.clock.Now().UnixMilli(), availableSince: availableSince.UnixMilli()}
	if t.index.Load() == nil && t.observeEarly(b, w.now) {
		return
	}
	x := t.index.Load()
	if len(x.entries) == 0 {
		return
	}
	s := t.scans.Get().(*scan)
	defer t.scans.Put(s)
	defer s.reset()
	s.oldBefore = w.now - maxWait
	s.repeats = nil
	if from.Group == 0 {
		s.repeats = &t.repeats
	}
	s.run(x, b, rejected)
	if len(s.matches) > 0 {
		t.journal.cover(t.addMatches(s.matches, w), w.now)
	}
}

// observeEarly records a batch without its series. It returns false if the groups have become known.
func (t *Tracker) observeEarly(b *model.Batch, now int64) bool {
	oldest := now
	for _, at := range b.T {
		oldest = min(oldest, max(at, 0))
	}
	for i := range b.Hist {
		oldest = min(oldest, max(b.Hist[i].T, 0))
	}
	t.journal.cover(oldest, now)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.unattributed = t.mu.unattributed.union(span{From: oldest, Until: now})
	return t.index.Load() == nil
}

// addMatches records the arrivals of a write, and returns the first slot whose recorded results it can change.
func (t *Tracker) addMatches(matches []match, w write) (first int64) {
	first = w.now
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range matches {
		for _, samples := range []extent{m.old, m.recent} {
			for _, r := range m.entry.readers {
				if samples.empty() || r.history.id == w.Group {
					continue
				}
				a := w.arrivalFor(r, samples)
				t.addLocked(r.history, a)
				if w.Group != 0 && !w.Repair && r.offset == 0 {
					r.history.addUpstream(w.Group, w.upstreamFor(r, a), t.mu.sequence)
				}
				if a.Last >= a.First {
					first = min(first, a.First)
				}
			}
		}
	}
	return first
}

func (t *Tracker) addLocked(h *history, a Arrival) {
	t.mu.sequence++
	a.sequence = t.mu.sequence
	h.add(a)
}

// write describes a call of Observe.
type write struct {
	Source
	now, availableSince int64
}

// arrivalFor returns what some samples of the write mean for a reader.
func (w *write) arrivalFor(r reader, samples extent) Arrival {
	groupOffset := r.schedule.Offset.Milliseconds()
	offset := max(groupOffset+r.offset, w.Offset.Milliseconds())
	a := Arrival{At: w.now, First: r.schedule.SlotFrom(min(samples.minT+offset, w.now))}
	if r.reach > 0 && samples.minT+offset <= w.now {
		a.Last = samples.maxT + groupOffset + r.reach
	}

	canWait := w.Group == 0 && samples.minValueT >= w.now-maxWait
	if canWait && samples.minValueT <= w.now-offset {
		a.Wait = waitFor(max(0, w.now-max(samples.minValueT+offset, w.availableSince)))
	}
	return a
}

// upstreamFor returns how the results of the write delay a reader.
func (w *write) upstreamFor(r reader, a Arrival) Upstream {
	margin := min(second, r.schedule.Interval.Milliseconds()/4)
	return Upstream{At: w.now, Delay: w.now - w.Waited.Milliseconds() - a.First + margin}
}

// Wait returns how long a group must wait for its input, which is at most MaxWait.
func (t *Tracker) Wait(group uint64) time.Duration {
	now := t.clock.Now().UnixMilli()
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Duration(t.waitLocked(group, now, map[uint64]int64{})) * time.Millisecond
}

// catchUpTime is how much later than an upstream group a group shortens its wait, so that it does not overtake it.
const catchUpTime = 3 * second

// waitLocked includes the waits of the groups whose results a group reads. visited has the results so far, and ends cycles.
func (t *Tracker) waitLocked(group uint64, now int64, visited map[uint64]int64) int64 {
	wait, known := visited[group]
	h := t.mu.histories[group]
	if known || h == nil || h.noWait {
		return wait
	}
	wait = h.wait(now)
	visited[group] = wait
	for id, u := range h.upstream {
		wait = min(max(wait, t.waitLocked(id, now-catchUpTime, visited)+u.Delay), maxWait)
	}
	visited[group] = wait
	return wait
}

// Since returns the arrivals of a group that are new or have changed since a cursor, and the next cursor. The first cursor is 0.
// A removed group keeps its arrivals, for the group that continues its rules.
func (t *Tracker) Since(group, cursor uint64) ([]Arrival, uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := cmp.Or(t.mu.histories[group], t.mu.removed[group]); h != nil {
		return h.after(cursor), t.mu.sequence
	}
	return nil, cursor
}

// Expire discards old arrivals, and finds the steady lags among the others. It must be called every few seconds.
func (t *Tracker) Expire() {
	now := t.clock.Now().UnixMilli()
	t.mu.Lock()
	for _, h := range t.mu.histories {
		h.expire(now)
		h.updateSteady(now)
	}
	maps.DeleteFunc(t.mu.removed, func(_ uint64, h *history) bool {
		h.expire(now)
		return len(h.arrivals) == 0
	})
	for input, h := range t.mu.byInput {
		removed := t.mu.histories[h.id] != h
		if removed {
			h.expire(now)
		}
		if h.input != input || removed && len(h.arrivals) == 0 {
			delete(t.mu.byInput, input)
		}
	}
	loaded := t.index.Load() != nil && now-t.mu.watchedSince >= loadTime
	t.mu.Unlock()
	if loaded {
		t.journal.expire(now)
	}
}
