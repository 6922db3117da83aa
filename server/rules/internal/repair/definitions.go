package repair

import (
	"cmp"
	"slices"
)

const (
	// maxEarlierGroups limits Rule.Moved. The slots of older groups count as edited.
	maxEarlierGroups = 4
	// maxOverlap is how long before the removal of a rule the same rule can have started in another group, and still continue it.
	maxOverlap = 600 * second
)

// Definition identifies a recording rule.
type Definition struct {
	// Digest covers everything that determines its results, except for the times of its slots.
	Digest uint64 `json:"id"`
	// Metric is a digest of what an edit of the rule keeps. It is 0 in the records of release 0.7.0.
	Metric uint64 `json:"metric,omitempty"`
	// Layout is a digest of everything but its expression. Rules with the same one can overwrite each other's results. It is 0
	// in the records of release 0.8.0.
	Layout uint64 `json:"layout,omitempty"`
}

// Rule is the state of a recording rule.
type Rule struct {
	Definition
	Since int64 `json:"since"` // the first slot with this definition in this group
	// Moved has the times in which other groups have evaluated this definition. Each starts at a slot of its group.
	Moved []Span `json:"moved,omitempty"`
	// Edited has the time in which the rule had other definitions.
	Edited Span `json:"edited,omitzero"`
	// Revised is the last part of Edited, in which one group has evaluated definitions with the same Layout. It starts at a slot
	// of that group. The current definition replaces those of its results that a backlog has outdated.
	Revised Span `json:"revised,omitzero"`
	// Series has the hashes of the series that the rule has most recently begun to write. Another writer can use the
	// same metric and timestamps, so only these are known to be the rule's own if it no longer returns them.
	Series []uint64 `json:"series,omitempty"`
	peak   int      // the largest number of results
}

// firstRepairable returns the first slot with the rule's definition in any group.
func (r *Rule) firstRepairable() int64 {
	first := r.Since
	for _, s := range r.Moved {
		first = min(first, s.From)
	}
	return first
}

// HasSlot reports whether one of the groups that have evaluated the rule at an interval has a slot at t.
func (r *Rule) HasSlot(t, interval int64) bool {
	isSlotOf := func(s Span) bool { return !s.Empty() && (t-s.From)%interval == 0 }
	return (t-r.Since)%interval == 0 || isSlotOf(r.Revised) || slices.ContainsFunc(r.Moved, isSlotOf)
}

// lifetime returns the time from the rule's first result with any definition until its end.
func (r *Rule) lifetime(end int64) Span {
	return r.Edited.Union(Span{From: r.firstRepairable(), To: end})
}

func indexOfDigest(rules []Rule, digest uint64) int {
	return slices.IndexFunc(rules, func(r Rule) bool { return r.Digest == digest })
}

// Define sets the recording rules. One with a new digest is in effect from slot on.
func (l *Ledger) Define(definitions []Definition, slot, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()

	previous := l.mu.rules
	replaced := slices.DeleteFunc(slices.Clone(previous), func(r Rule) bool {
		return slices.ContainsFunc(definitions, func(d Definition) bool { return d.Digest == r.Digest })
	})

	l.mu.rules = make([]Rule, len(definitions))
	for i, d := range definitions {
		r := Rule{Definition: d, Since: slot}
		if known := indexOfDigest(previous, d.Digest); known >= 0 {
			r = previous[known]
			r.Definition = d
			r.Series = slices.Clone(r.Series)
		} else {
			r.Edited = editedTime(d, replaced, slot)
			r.revise(replaced, slot, l.schedule.Interval.Milliseconds())
		}
		l.mu.rules[i] = r
	}

	if pending := l.pendingBacklogLocked(); pending.From != 0 {
		l.reportEditedLocked(Span{From: pending.From, To: slot}, now)
	}
}

// editedTime returns the time until end in which a rule was one of some replaced ones.
func editedTime(d Definition, replaced []Rule, end int64) (edited Span) {
	for _, old := range replaced {
		if old.Metric == d.Metric || old.Metric == 0 {
			edited = edited.Union(old.lifetime(end))
		}
	}
	return edited
}

// revise sets Revised if one of some replaced rules, which were evaluated until end, differs only in its expression.
func (r *Rule) revise(replaced []Rule, end, interval int64) {
	i := slices.IndexFunc(replaced, func(old Rule) bool { return old.Layout != 0 && old.Layout == r.Layout })
	if i < 0 {
		return
	}

	old := replaced[i]
	r.Revised = Span{From: old.Since, To: end}
	if old.continuesRevised(interval) {
		r.Revised.From = old.Revised.From
	}
	r.Series = slices.Concat(old.Series, r.Series)
}

// continuesRevised reports whether the slots of the current definition directly follow those of Revised.
func (r *Rule) continuesRevised(interval int64) bool {
	return r.Revised.To == r.Since && (r.Since-r.Revised.From)%interval == 0
}

// Adopt continues the rules of a group that no longer has them, if this group has started them since. That is the case after
// a group was renamed or paused, or a rule was moved. It reports whether it has found any, and the caller must then pass the
// recent arrivals of both groups to Observe.
func (l *Ledger) Adopt(old Record, now int64) (adopted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	var end int64
	for i := range l.mu.rules {
		r := &l.mu.rules[i]
		until := old.Removed
		if until == 0 { // The group was removed while no node was running.
			until = r.Since - 1
		}
		if r.Since >= max(old.Removed, old.Final)-maxOverlap && r.adopt(old.Rules, until, l.schedule.Interval.Milliseconds()) {
			adopted = true
			end = max(end, until)
		}
	}
	if !adopted {
		return false
	}

	l.resumeLocked(old, end, now)
	return true
}

// adopt adds the time of the rule's predecessor, and reports whether there is one that it did not have.
func (r *Rule) adopt(candidates []Rule, until, interval int64) bool {
	earlier := slices.DeleteFunc(slices.Clone(candidates), func(old Rule) bool { return old.Since >= r.Since })

	i := indexOfDigest(earlier, r.Digest)
	if i < 0 {
		earlier = slices.DeleteFunc(earlier, func(old Rule) bool { return old.Metric == 0 }) // They can be unrelated.
		edited := editedTime(r.Definition, earlier, min(until, r.Since))
		if edited.Empty() || !r.Edited.Empty() {
			return false
		}
		r.Edited = edited
		r.revise(earlier, min(until, r.Since), interval)
		return true
	}

	old := earlier[i]
	if slices.ContainsFunc(r.Moved, func(s Span) bool { return s.From == old.Since }) {
		return false
	}
	r.Moved = slices.Concat(r.Moved, old.Moved, []Span{{From: old.Since, To: until}})
	slices.SortFunc(r.Moved, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	r.Moved = slices.CompactFunc(r.Moved, func(a, b Span) bool { return a.From == b.From })
	r.Edited = r.Edited.Union(old.Edited)
	r.Revised = cmp.Or(r.Revised, old.Revised)
	r.Series = slices.Concat(old.Series, r.Series)

	for len(r.Moved) > maxEarlierGroups {
		r.Edited = r.Edited.Union(r.Moved[0])
		r.Moved = r.Moved[1:]
	}
	return true
}

// RemovedSinceSave returns the saved Record with only the rules that the group has neither kept nor edited, and without reports.
func (l *Ledger) RemovedSinceSave(now int64) Record {
	l.mu.Lock()
	defer l.mu.Unlock()

	r := l.mu.saved
	r.Rules = slices.DeleteFunc(slices.Clone(r.Rules), func(old Rule) bool {
		return slices.ContainsFunc(l.mu.rules, func(current Rule) bool {
			return current.Digest == old.Digest || current.Metric == old.Metric && current.Since > old.Since
		})
	})
	r.Unrepaired = Unrepaired{}
	r.Removed = now
	return r
}

// movedUntilLocked returns the last time at which another group has evaluated one of the rules, or 0.
func (l *Ledger) movedUntilLocked() (until int64) {
	for i := range l.mu.rules {
		for _, moved := range l.mu.rules[i].Moved {
			until = max(until, moved.To)
		}
	}
	return until
}

// Part has the outdated slots that one group has evaluated.
type Part struct {
	Span
	Slot int64 // any slot of that group
	// Since has, by rule, the first time from which it is repaired, or 0 if the group has not evaluated it.
	Since []int64
}

// partsLocked divides outdated slots by the groups that have evaluated them. The last part is this group's own.
func (l *Ledger) partsLocked(outdated Span) (parts []Part) {
	interval := l.schedule.Interval.Milliseconds()

	// addEarlier adds the time in which another group with some slot has evaluated the rule at an index.
	addEarlier := func(rule int, slot int64, evaluated Span) {
		// The other group can have a slot between the late samples and the first outdated slot of this one.
		s := Span{From: outdated.From - interval + 1, To: min(outdated.To+interval-1, evaluated.To)}
		if max(s.From, evaluated.From) > s.To {
			return
		}

		k := slices.IndexFunc(parts, func(p Part) bool { return p.Span == s && (p.Slot-slot)%interval == 0 })
		if k < 0 {
			k = len(parts)
			parts = append(parts, Part{Span: s, Slot: slot, Since: make([]int64, len(l.mu.rules))})
		}
		parts[k].Since[rule] = evaluated.From
	}

	own := Part{Span: Span{From: outdated.From, To: min(outdated.To, l.mu.next-1)}, Slot: l.schedule.SlotFrom(outdated.From)}
	backlog := l.mu.runningBacklog
	for i, r := range l.mu.rules {
		own.Since = append(own.Since, r.Since)
		revised := Span{From: max(r.Revised.From, backlog.From-interval+1), To: r.Revised.To}
		if backlog.revises(r) && r.continuesRevised(interval) {
			own.Since[i] = revised.From
		} else if backlog.revises(r) {
			addEarlier(i, r.Revised.From, revised)
		}

		for _, moved := range r.Moved {
			addEarlier(i, moved.From, moved)
		}
	}
	return append(parts, own)
}
