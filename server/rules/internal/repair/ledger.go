package repair

import (
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/server/rules/internal/arrival"
)

const (
	second = 1000
	// evaluationHistory is how long the start of an evaluation is kept. It exceeds the retention of arrivals.
	evaluationHistory = 240 * second
	// A repair begins when no late samples have arrived for quietTime, or after maxDeferral.
	quietTime   = 3 * second
	maxDeferral = 15 * second
	// minPause is the minimum time between two repairs of a group, and failurePause that after an error.
	minPause     = 8 * second
	failurePause = 30 * second
	// minSeries is the number of new series that a rule remembers even if its results are smaller.
	minSeries = 256
)

// Span is a range of slots, both ends inclusive. The zero value is empty.
type Span struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// Empty reports whether s is the zero value.
func (s Span) Empty() bool { return s == Span{} }

// Contains reports whether a slot is in the span.
func (s Span) Contains(slot int64) bool { return s.From <= slot && slot <= s.To }

// Union returns the smallest span that covers both.
func (s Span) Union(other Span) Span {
	switch {
	case s.Empty():
		return other
	case other.Empty():
		return s
	}
	return Span{From: min(s.From, other.From), To: max(s.To, other.To)}
}

// evaluation is one live evaluation of a group.
type evaluation struct{ slot, started int64 }

// Ledger tracks the outdated results of a running group.
type Ledger struct {
	schedule arrival.Schedule
	window   int64
	openedAt int64
	mu       struct {
		sync.Mutex
		rules       []Rule
		evaluations []evaluation
		next        int64 // the first slot whose evaluation has not finished
		overloaded  bool  // the last evaluation took longer than the interval

		outdated, running   Span
		firstMark, lastMark int64 // when outdated was first and last extended
		notBefore           int64 // for the next repair
		pace                pace

		missed []Span // see Record.Missed
		// postponed becomes outdated at postponedUntil.
		postponed      Span
		postponedUntil int64

		// backlog is a part of outdated, and runningBacklog of running.
		backlog, runningBacklog Backlog
		// observed is Record.Observed. An earlier Ledger has handled the arrivals until inherited.
		observed, inherited int64

		unrepaired Unrepaired
		saved      Record
		savedAt    int64
	}
}

// NewLedger returns the Ledger of a group that starts at a slot. saved is the group's last Record, or the zero value. Results
// that are older than window are not repaired.
func NewLedger(s arrival.Schedule, window time.Duration, definitions []Definition, saved Record, slot, now int64) *Ledger {
	l := &Ledger{schedule: s, window: window.Milliseconds(), openedAt: now}
	l.mu.saved = saved
	l.mu.rules = saved.Rules
	l.mu.next = slot

	l.Define(definitions, slot, now)
	l.resumeLocked(saved, slot-1, now)
	return l
}

// resumeLocked takes over the work that is left in the Record of a group that was evaluated until end at the latest.
func (l *Ledger) resumeLocked(saved Record, end, now int64) {
	if saved.Unrepaired.Reported(now) {
		l.mu.unrepaired.merge(saved.Unrepaired)
	}

	l.mu.inherited = max(l.mu.inherited, saved.Observed)
	l.mu.observed = max(l.mu.observed, saved.Observed)
	if saved.Backlog.From != 0 {
		l.mu.backlog = l.mu.backlog.union(saved.Backlog)
		l.reportEditedLocked(Span{From: saved.Backlog.From, To: end}, now)
	}

	for _, s := range saved.Missed {
		l.addMissedLocked(s, now)
	}
	if from := saved.Final; from != 0 {
		l.addMissedLocked(Span{From: from, To: end}, now)
		if oldest := now - l.window; from+maxUnsaved >= oldest { // Older slots have probably been evaluated.
			from = max(from, oldest)
		}
		l.markLocked(Span{From: from, To: max(l.mu.next, end)}, now)
	}
}

// Begin records the start of a live evaluation. The slots that it skips are outdated.
func (l *Ledger) Begin(slot, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slot > l.mu.next {
		l.addMissedLocked(Span{From: l.mu.next, To: slot - 1}, now)
		l.markLocked(Span{From: l.mu.next, To: slot}, now)
	}
	l.mu.next = slot
	l.mu.evaluations = slices.DeleteFunc(l.mu.evaluations, func(e evaluation) bool { return now-e.started > evaluationHistory })
	l.mu.evaluations = append(l.mu.evaluations, evaluation{slot: slot, started: now})
}

// End records the end of the evaluation that Begin has started. failed means that a recording rule lacks results because of an outage.
func (l *Ledger) End(failed bool, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	current := l.mu.evaluations[len(l.mu.evaluations)-1]
	if failed {
		l.addMissedLocked(Span{From: current.slot, To: l.schedule.SlotFrom(current.slot+1) - 1}, now)
		l.markLocked(Span{From: current.slot, To: current.slot}, now)
	}
	l.mu.next = l.schedule.SlotFrom(current.slot + 1)
	l.mu.overloaded = now-current.started > l.schedule.Interval.Milliseconds()
}

// AddSeries records the hashes of the series that the recording rule at an index has begun to write. total is the number of its series.
func (l *Ledger) AddSeries(rule int, hashes []uint64, total int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &l.mu.rules[rule]
	for _, hash := range hashes {
		if len(r.Series) >= minSeries || !slices.Contains(r.Series, hash) {
			r.Series = append(r.Series, hash)
		}
	}
	r.peak = max(r.peak, total)
	if excess := len(r.Series) - max(minSeries, 2*r.peak); excess > 0 {
		r.Series = r.Series[excess:]
	}
}

// Observe marks the evaluations that had begun before their input arrived. It must be called every few seconds.
func (l *Ledger) Observe(arrivals []arrival.Arrival, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range arrivals {
		if a.Assumed {
			a.First = max(a.First, now-l.window)
		}
		// A group that waits for its input can start before the last slot of the one that it continues.
		begun := max(l.begunLocked(a.At), min(a.At, l.movedUntilLocked()))
		slots := Span{From: a.First, To: min(a.Last, begun)}
		if slots.From <= slots.To && !a.Assumed {
			l.mu.pace.observe(a)
			l.observeLagLocked(slots, a.At, now)
		}
		l.markLocked(slots, now)
	}
	if l.mu.outdated.Empty() { // No rule was in effect at the slots of the backlog.
		l.mu.backlog = Backlog{}
	}

	if !l.mu.postponed.Empty() && now >= l.mu.postponedUntil {
		l.markLocked(l.mu.postponed, now)
		l.mu.postponed = Span{}
	}
}

// begunLocked returns the time up to which the evaluations of slots had begun at t. An earlier owner may not have waited.
func (l *Ledger) begunLocked(t int64) int64 {
	unknown := l.mu.next - 1
	for _, e := range slices.Backward(l.mu.evaluations) {
		if e.started <= t {
			return e.slot
		}
		unknown = e.slot - 1
	}
	return min(unknown, t)
}

// markLocked adds slots to the outdated ones, as far as a rule was in effect. Those before the window remain unrepaired.
func (l *Ledger) markLocked(s Span, now int64) {
	if s.From > s.To {
		return
	}
	since := s.To + 1
	for _, r := range l.mu.rules {
		since = min(since, r.firstRepairable())
		if l.mu.backlog.revises(r) {
			since = min(since, max(l.mu.backlog.From, r.Revised.From))
		}
	}
	s.From = l.schedule.SlotFrom(max(s.From, since))
	if oldest := l.schedule.SlotFrom(now - l.window); s.From < oldest && s.From <= s.To {
		l.mu.unrepaired.addExpired(Span{From: s.From, To: min(s.To, oldest)}, now)
		s.From = oldest
	}
	if s.From > s.To {
		return
	}
	if l.mu.outdated.Empty() {
		l.mu.firstMark = now
	}
	l.mu.lastMark = now
	l.mu.outdated = l.mu.outdated.Union(s)
}

// Pending returns the first evaluated slot that is outdated or is being repaired, or 0.
func (l *Ledger) Pending() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.mu.outdated.Union(l.mu.running); s.From < l.mu.next {
		return s.From
	}
	return 0
}

// Due reports whether a repair should start. A group that cannot keep up with its current slots gets none.
func (l *Ledger) Due(now int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	evaluated := !l.mu.outdated.Empty() && l.mu.outdated.From < l.mu.next
	idle := l.mu.running.Empty() && !l.mu.overloaded && now >= max(l.mu.notBefore, l.mu.pace.notBefore)
	settled := now-l.mu.lastMark >= quietTime || now-l.mu.firstMark >= maxDeferral
	return evaluated && idle && settled
}

// Task is one repair.
type Task struct {
	Span
	Parts   []Part // must be repaired in this order
	Rules   []Rule // must not be modified
	Missed  []Span // see Record.Missed
	started int64
}

// Start takes the outdated slots that have been evaluated. Due must have returned true. The caller must call Finish.
func (l *Ledger) Start(now int64) Task {
	l.mu.Lock()
	defer l.mu.Unlock()

	// The slots that were evaluated since a backlog can have read outdated results of the same group.
	all := l.mu.outdated
	if l.mu.backlog.From != 0 && now-all.To < evaluationHistory {
		all.To = max(all.To, l.mu.next-1)
	}

	l.mu.running = Span{From: all.From, To: min(all.To, l.mu.next-1)}
	l.mu.runningBacklog = l.mu.backlog
	l.mu.outdated = Span{}
	l.mu.backlog = Backlog{}
	l.mu.pace.start(now)
	l.markLocked(Span{From: l.mu.next, To: all.To}, now)
	if oldest := now - l.window - evaluationHistory; all.From < oldest { // The repair was delayed.
		l.mu.unrepaired.addExpired(Span{From: all.From, To: min(all.To, oldest)}, now)
		l.mu.running.From = min(oldest, l.mu.running.To)
	}

	return Task{
		Span:    l.mu.running,
		Parts:   l.partsLocked(Span{From: l.mu.running.From, To: all.To}),
		Rules:   slices.Clone(l.mu.rules),
		Missed:  slices.Clone(l.mu.missed),
		started: now,
	}
}

// Outcome is the result of a Task.
type Outcome struct {
	Failed bool
	// Extended means that it has changed the series of its last slot. The next slot may then lack a stale marker, or have
	// read a series that has ended.
	Extended bool
	// Blocked has the slots that differ, but could not be overwritten. Deleted means that a deletion is among the reasons.
	Blocked Span
	Deleted bool
	// Postponed has the slots that stay gaps until an overdue input series counts as ended at PostponedUntil.
	Postponed      Span
	PostponedUntil int64
}

// Finish ends a Task.
func (l *Ledger) Finish(t Task, o Outcome, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()

	backlog := l.mu.runningBacklog
	l.mu.running = Span{}
	l.mu.runningBacklog = Backlog{}
	l.mu.notBefore = now + max(minPause, now-t.started) // A group spends at most half of its time on repairs.
	if o.Failed {
		l.mu.notBefore += failurePause
		l.mu.backlog = l.mu.backlog.union(backlog)
		l.markLocked(t.Span, now)
		return
	}

	if o.Extended {
		next := l.schedule.SlotFrom(t.To + 1)
		l.markLocked(Span{From: next, To: next}, now)
	}
	if !o.Postponed.Empty() {
		l.mu.postponed = l.mu.postponed.Union(o.Postponed)
		l.mu.postponedUntil = max(l.mu.postponedUntil, o.PostponedUntil)
	}

	// Other slots also differ if they were complete, and some of their input has been deleted since. A short backlog is only
	// reported after an edit, because another writer of the same series can block every repair.
	isSignificant := backlog.Lag > longLag || slices.ContainsFunc(t.Rules, backlog.revises)
	if isSignificant && o.Blocked.To >= backlog.From {
		l.mu.unrepaired.add(Span{From: max(o.Blocked.From, backlog.From), To: o.Blocked.To + second}, now)
		l.mu.unrepaired.Deleted = l.mu.unrepaired.Deleted || o.Deleted
	}
}
