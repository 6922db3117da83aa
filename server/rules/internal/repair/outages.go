package repair

import (
	"cmp"
	"slices"
)

// maxOutages limits Record.Outages. Above it, the oldest ones are discarded.
const maxOutages = 16

// ObserveOutages records the long outages of the storage that this node has observed. The Record keeps them, because a node
// forgets them when it restarts, which can precede their repair.
func (l *Ledger) ObserveOutages(outages []Span, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addOutagesLocked(outages, now)
}

// addOutagesLocked merges outages that overlap, because each node observes slightly different times. It discards those
// whose following slots no repair can reach.
func (l *Ledger) addOutagesLocked(added []Span, now int64) {
	all := slices.Concat(l.mu.outages, added)
	slices.SortFunc(all, func(a, b Span) int { return cmp.Compare(a.From, b.From) })

	var merged []Span
	for _, s := range all {
		if last := len(merged) - 1; last >= 0 && s.From <= merged[last].To {
			merged[last] = merged[last].Union(s)
		} else {
			merged = append(merged, s)
		}
	}

	oldest := now - l.window - evaluationHistory
	merged = slices.DeleteFunc(merged, func(s Span) bool { return s.To < oldest })
	l.mu.outages = merged[max(0, len(merged)-maxOutages):]
}
