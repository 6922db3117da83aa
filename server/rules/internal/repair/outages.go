package repair

import (
	"cmp"
	"slices"
)

const (
	// maxOutages limits Record.Outages. Above it, the oldest ones are discarded.
	maxOutages = 16
	// maxClockLead is how far in the future an outage can end. A later end comes from a clock that has been set back since.
	maxClockLead = 60 * second
)

// ObserveOutages records the long outages of the storage that this node has observed. The Record keeps them, because a node
// forgets them when it restarts, which can precede their repair.
func (l *Ledger) ObserveOutages(outages []Span, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addOutagesLocked(outages, now)
}

// addOutagesLocked also discards the outages that no repair can reach. It does not merge those that overlap: a node that has
// failed before the others observes an earlier start, and only the samples can show which one is correct.
func (l *Ledger) addOutagesLocked(added []Span, now int64) {
	oldest := now - l.window - evaluationHistory
	all := slices.Concat(l.mu.outages, added)
	all = slices.DeleteFunc(all, func(s Span) bool { return s.To < oldest || s.To > now+maxClockLead })

	slices.SortFunc(all, func(a, b Span) int { return cmp.Or(cmp.Compare(a.To, b.To), cmp.Compare(a.From, b.From)) })
	all = slices.Compact(all)
	l.mu.outages = all[max(0, len(all)-maxOutages):]
}
