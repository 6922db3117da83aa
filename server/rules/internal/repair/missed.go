package repair

import (
	"cmp"
	"slices"
)

const (
	// maxMissedSpans limits Record.Missed. Above it, the evaluated slots between the two oldest spans also count as missed.
	maxMissedSpans = 16
	// maxMissedLead is how long before the window a span can start. Only the samples before it show which series it has interrupted.
	maxMissedLead = 24 * 3600 * second
)

// addMissedLocked records slots that may have no live evaluation.
func (l *Ledger) addMissedLocked(added Span, now int64) {
	if added.From > added.To {
		return
	}

	l.expireMissedLocked(now)
	all := append(l.mu.missed, added)
	slices.SortFunc(all, func(a, b Span) int { return cmp.Compare(a.From, b.From) })

	all = Join(all, 1)
	if len(all) > maxMissedSpans {
		all = slices.Replace(all, 0, 2, all[0].Union(all[1]))
	}
	l.mu.missed = all
}

// Join merges the sorted spans that are at most a distance apart.
func Join(spans []Span, distance int64) (joined []Span) {
	for _, s := range spans {
		if last := len(joined) - 1; last >= 0 && s.From-joined[last].To <= distance {
			joined[last] = joined[last].Union(s)
		} else {
			joined = append(joined, s)
		}
	}
	return joined
}

// expireMissedLocked discards the spans that no repair can reach.
func (l *Ledger) expireMissedLocked(now int64) {
	oldest := now - l.window - evaluationHistory
	l.mu.missed = slices.DeleteFunc(l.mu.missed, func(s Span) bool { return s.To < oldest })
	for i := range l.mu.missed {
		l.mu.missed[i].From = max(l.mu.missed[i].From, oldest-maxMissedLead)
	}
}
