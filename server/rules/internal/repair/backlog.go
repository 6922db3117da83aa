package repair

// Only a backlog makes a repair replace the results of an earlier definition, or report the results that it cannot replace.
// A Ledger also repairs slots as a precaution, which must do neither.

const (
	// ordinaryLag is the lag up to which late samples are no backlog. They are too frequent to save the Record for them.
	ordinaryLag = 15 * second
	// longLag exceeds the longest wait of a group, and the delay of the stale markers of a removed target.
	longLag = 90 * second
	// unsavedTime is how long before its end a Ledger can have received samples without saving its Record.
	unsavedTime = 10 * second
)

// Backlog describes late samples whose slots have not been repaired. The zero value is none.
type Backlog struct {
	From int64 `json:"from"` // the first slot
	Lag  int64 `json:"lag"`  // the longest time from a slot until the arrival of its samples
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

// revises reports whether the backlog has outdated results of a rule's earlier definitions that a repair can replace.
func (b Backlog) revises(r Rule) bool { return b.From != 0 && b.From < r.Revised.To }

// observeLagLocked records the arrival of samples for some evaluated slots.
func (l *Ledger) observeLagLocked(slots Span, arrivedAt, now int64) {
	lag := arrivedAt - slots.From

	// A new Ledger receives the arrivals of the last minutes again. The previous one has handled them, or its group has waited.
	isHandled := arrivedAt <= l.mu.inherited || lag <= longLag && arrivedAt < l.openedAt-unsavedTime
	if lag <= ordinaryLag || isHandled {
		return
	}

	l.mu.observed = max(l.mu.observed, arrivedAt)
	l.mu.backlog = l.mu.backlog.union(Backlog{From: slots.From, Lag: lag})
	l.reportEditedLocked(slots, now)
}

// reportEditedLocked reports the slots of a backlog that have results of earlier definitions which no repair can replace.
func (l *Ledger) reportEditedLocked(slots Span, now int64) {
	for _, r := range l.mu.rules {
		lost := r.Edited
		if r.Revised.To >= lost.To {
			lost.To = r.Revised.From
		}
		if lost.From < lost.To && slots.From < lost.To && slots.To >= lost.From {
			l.mu.unrepaired.add(Span{From: max(slots.From, lost.From), To: lost.To}, now)
		}
	}
}

func (l *Ledger) pendingBacklogLocked() Backlog { return l.mu.backlog.union(l.mu.runningBacklog) }
