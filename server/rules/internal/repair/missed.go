package repair

import (
	"cmp"
	"slices"
)

const (
	// maxMissedSpans limits Record.Missed. Above it, the evaluated slots between the two closest spans also count as missed.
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

	for len(all) > 1 {
		i := closestPair(all)
		adjacent := all[i+1].From <= all[i].To+1
		if !adjacent && len(all) <= maxMissedSpans {
			break
		}
		all = slices.Replace(all, i, i+2, all[i].Union(all[i+1]))
	}
	l.mu.missed = all
}

// closestPair returns the index of the span that is closest to the next one.
func closestPair(sorted []Span) (closest int) {
	distance := func(i int) int64 { return sorted[i+1].From - sorted[i].To }
	for i := range len(sorted) - 1 {
		if distance(i) < distance(closest) {
			closest = i
		}
	}
	return closest
}

// expireMissedLocked discards the spans that no repair can reach.
func (l *Ledger) expireMissedLocked(now int64) {
	oldest := now - l.window - evaluationHistory
	l.mu.missed = slices.DeleteFunc(l.mu.missed, func(s Span) bool { return s.To < oldest })
	for i := range l.mu.missed {
		l.mu.missed[i].From = max(l.mu.missed[i].From, oldest-maxMissedLead)
	}
}
