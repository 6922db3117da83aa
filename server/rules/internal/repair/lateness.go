package repair

// A sender that is always late leaves the last minutes outdated at any time, including that of an edit or a deletion. This file
// distinguishes that from a backlog, which is an incident that an operator must know about if it cannot be repaired.

const (
	// lagTolerance is how much later than usual samples must be to count as a backlog. It exceeds the longest wait of a group,
	// and the delay of the stale markers of a removed target.
	lagTolerance = 90 * second
	// A lag becomes usual once it has recurred in usualRepeats more periods. Some exporters have new samples only every five minutes.
	latenessPeriod = 360 * second
	usualRepeats   = 2
	// A lag has ended if no samples have had it for settleTime. settleResolution limits the saves until then.
	settleTime       = 45 * second
	settleResolution = 15 * second
)

// Lateness has the longest lags of a group's input. A lag is the time from a slot until the arrival of its samples.
type Lateness struct {
	Usual int64 `json:"usual,omitempty"`
	// Start is that of the current period. It is 0 until samples are later than lagTolerance.
	Start    int64 `json:"start,omitempty"`
	Current  int64 `json:"current,omitempty"`
	Previous int64 `json:"previous,omitempty"`
	Repeats  int   `json:"repeats,omitempty"` // consecutive periods with the lag of the one before
}

func (l *Lateness) isBacklog(lag int64) bool { return lag > l.Usual+lagTolerance }

func (l *Lateness) add(lag, now int64) {
	if l.Start == 0 && lag <= lagTolerance {
		return
	}

	if l.Start == 0 {
		l.Start = now
	}
	l.Current = max(l.Current, lag)
}

// advance ends the current period if it is over.
func (l *Lateness) advance(now int64) {
	if l.Start == 0 || now-l.Start < latenessPeriod {
		return
	}
	if l.Current <= lagTolerance {
		*l = Lateness{}
		return
	}

	next := Lateness{Usual: min(l.Usual, l.Current), Start: now, Previous: l.Current}
	if l.Previous != 0 && max(l.Current, l.Previous)-min(l.Current, l.Previous) <= lagTolerance {
		next.Repeats = min(l.Repeats+1, usualRepeats)
	}
	if next.Repeats == usualRepeats {
		next.Usual = l.Current
	}
	*l = next
}

// Backlog describes samples that were later than usual, and whose slots have not been repaired. The zero value is none.
type Backlog struct {
	From int64 `json:"from"` // the first slot
	Lag  int64 `json:"lag"`  // the longest one
}

func (b Backlog) union(other Backlog) Backlog {
	switch {
	case b.From == 0:
		return other
	case other.From == 0:
		return b
	}
	return Backlog{From: min(b.From, other.From), Lag: max(b.Lag, other.Lag)}
}

// Blocked has the slots that a backlog has outdated, and that a repair must not or cannot overwrite.
type Blocked struct {
	Unrepaired
	Lag     int64 `json:"lag"`               // of the backlog; the report is withdrawn if it becomes usual
	Settled int64 `json:"settled"`           // when that lag counts as ended
	Deleted bool  `json:"deleted,omitempty"` // the reason is a deletion for some of the slots
}

// Reported reports whether an operator must be notified.
func (b Blocked) Reported(now int64) bool { return b.Unrepaired.Reported(now) && now >= b.Settled }

func (b *Blocked) add(other Blocked, now int64) {
	if !other.Unrepaired.Reported(now) {
		return
	}
	if !b.Unrepaired.Reported(now) {
		*b = other
		return
	}

	b.Span = b.Union(other.Span)
	b.At = max(b.At, other.At)
	b.Lag = max(b.Lag, other.Lag)
	b.Settled = max(b.Settled, other.Settled)
	b.Deleted = b.Deleted || other.Deleted
}

func settledAfter(t int64) int64 { return t - t%settleResolution + settleResolution + settleTime }

// observeLagLocked records the arrival of samples for some evaluated slots.
func (l *Ledger) observeLagLocked(slots Span, arrivedAt, now int64) {
	lag := arrivedAt - slots.From
	l.mu.lateness.add(lag, now)

	blocked := &l.mu.blocked
	continues := lag > max(lagTolerance, blocked.Lag-lagTolerance) && lag <= blocked.Lag+lagTolerance
	if !blocked.Empty() && continues {
		blocked.Settled = max(blocked.Settled, settledAfter(arrivedAt))
	}

	// A new Ledger receives the arrivals of the last minutes again.
	if !l.mu.lateness.isBacklog(lag) || arrivedAt <= l.mu.inherited {
		return
	}
	l.mu.observed = max(l.mu.observed, arrivedAt)
	l.mu.backlog = l.mu.backlog.union(Backlog{From: slots.From, Lag: lag})
	l.reportEditedLocked(slots, lag, now)
}

// reportEditedLocked reports the slots of a backlog that have results of earlier definitions.
func (l *Ledger) reportEditedLocked(slots Span, lag, now int64) {
	for _, r := range l.mu.rules {
		if !r.Edited.Empty() && slots.From < r.Edited.To && slots.To >= r.Edited.From {
			l.blockLocked(Span{From: max(slots.From, r.Edited.From), To: r.Edited.To}, lag, false, now)
		}
	}
}

func (l *Ledger) blockLocked(s Span, lag int64, deleted bool, now int64) {
	found := Unrepaired{Span: s, At: now - now%unrepairedResolution}
	l.mu.blocked.add(Blocked{Unrepaired: found, Lag: lag, Settled: settledAfter(now), Deleted: deleted}, now)
}

// advanceLatenessLocked withdraws the report of a lag that has become usual.
func (l *Ledger) advanceLatenessLocked(now int64) {
	l.mu.lateness.advance(now)
	if !l.mu.lateness.isBacklog(l.mu.blocked.Lag) {
		l.mu.blocked = Blocked{}
	}
	if !l.mu.lateness.isBacklog(l.mu.backlog.Lag) || l.mu.outdated.Empty() {
		l.mu.backlog = Backlog{}
	}
}

func (l *Ledger) pendingBacklogLocked() Backlog { return l.mu.backlog.union(l.mu.runningBacklog) }
