package repair

import (
	"encoding/json"
	"slices"
)

const (
	// Record.Final stays finalAge behind the evaluations, so that ordinary late samples never change it. It advances
	// in steps of savePeriod, so that all groups of a node save their records together.
	finalAge   = 120 * second
	savePeriod = 300 * second
	maxUnsaved = finalAge + savePeriod
	// maxSavedSeries limits the series in a Record, and seriesSavePeriod how often new ones are saved.
	maxSavedSeries   = 256
	seriesSavePeriod = 10 * second
	// reportedFor is how long unrepaired results are reported. It lasts until the morning after a backlog.
	reportedFor = 24 * 3600 * second
	// unrepairedResolution limits the saves while old samples keep arriving.
	unrepairedResolution = 60 * second
)

// Record is the stored state of a Ledger; see server/rules/FORMAT.md.
type Record struct {
	Final      int64      `json:"final"` // earlier slots need no repair
	Rules      []Rule     `json:"rules"`
	Unrepaired Unrepaired `json:"unrepaired,omitzero"`
	// Missed has the slots that may have no live evaluation, in order. That also applies to all slots from Final on.
	Missed []Span `json:"missed,omitempty"`

	Backlog  Backlog `json:"backlog,omitzero"`
	Observed int64   `json:"observed,omitempty"` // the last arrival of a backlog

	// Removed is when the rules were removed from their group, or 0. Such a Record exists only for Ledger.Adopt.
	Removed int64 `json:"removed,omitempty"`
}

// Unrepaired has the outdated slots that are too old to be repaired, or that a repair must not overwrite.
type Unrepaired struct {
	Span
	At      int64 `json:"at"`                // when that was last found
	Deleted bool  `json:"deleted,omitempty"` // the reason is a deletion for some of the slots
}

// Reported reports whether an operator must be notified.
func (u Unrepaired) Reported(now int64) bool { return !u.Empty() && now-u.At < reportedFor }

func (u *Unrepaired) add(s Span, now int64) {
	if !u.Reported(now) {
		*u = Unrepaired{}
	}
	u.Span = u.Union(s)
	u.At = now - now%unrepairedResolution
}

// addExpired adds slots that have left the window. It rounds their end up, because that advances with the window.
func (u *Unrepaired) addExpired(s Span, now int64) {
	s.To += unrepairedResolution - s.To%unrepairedResolution
	u.add(s, now)
}

// merge adds another report. It discards the older one if that had expired when the other was made.
func (u *Unrepaired) merge(other Unrepaired) {
	latest := max(u.At, other.At)
	switch {
	case !other.Reported(latest):
	case !u.Reported(latest):
		*u = other
	default:
		*u = Unrepaired{Span: u.Union(other.Span), At: latest, Deleted: u.Deleted || other.Deleted}
	}
}

// DecodeRecord returns the zero value if the encoding is invalid.
func DecodeRecord(value []byte) Record {
	var stored struct {
		Record
		Blocked Unrepaired `json:"blocked"` // a second report in release 0.8.0
	}
	if json.Unmarshal(value, &stored) != nil {
		return Record{}
	}

	stored.Unrepaired.merge(stored.Blocked)
	return stored.Record
}

// Encode returns the value for DecodeRecord.
func (r Record) Encode() []byte {
	value, _ := json.Marshal(r) // It has only numbers.
	return value
}

// Unsaved returns the current Record if it must be saved. The caller then calls Saved.
func (l *Ledger) Unsaved(now int64) (_ Record, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	r := Record{
		Final:      min(l.mu.next, now) - finalAge,
		Unrepaired: l.mu.unrepaired,
		Backlog:    l.pendingBacklogLocked(),
		Observed:   l.mu.observed,
	}
	if s := l.mu.outdated.Union(l.mu.running).Union(l.mu.postponed); !s.Empty() {
		r.Final = min(r.Final, s.From)
	}
	r.Final -= r.Final % savePeriod

	share := maxSavedSeries / max(1, len(l.mu.rules))
	if !l.progressChangedLocked(r, now) && !l.rulesChangedLocked(share, now) {
		return Record{}, false
	}

	l.expireMissedLocked(now)
	r.Missed = slices.Clone(l.mu.missed)
	for i := range l.mu.rules {
		rule := l.mu.rules[i]
		rule.Series = slices.Clone(rule.Series[max(0, len(rule.Series)-share):])
		r.Rules = append(r.Rules, rule)
	}
	return r, true
}

// progressChangedLocked reports whether the next owner of the group needs r instead of the saved Record.
func (l *Ledger) progressChangedLocked(r Record, now int64) bool {
	saved := &l.mu.saved
	advances := r.Final > saved.Final && now-l.mu.savedAt >= finalAge
	return advances || r.Final < saved.Final || r.Unrepaired != saved.Unrepaired || r.Backlog.From != saved.Backlog.From
}

// rulesChangedLocked reports whether the rules must be saved. A Record has at most share series of each.
func (l *Ledger) rulesChangedLocked(share int, now int64) bool {
	return !slices.EqualFunc(l.mu.rules, l.mu.saved.Rules, func(current, stored Rule) bool {
		hasNewSeries := len(current.Series) <= share && len(current.Series) != len(stored.Series)
		if hasNewSeries && now-l.mu.savedAt >= seriesSavePeriod {
			return false
		}

		sameHistory := current.Edited == stored.Edited && current.Revised == stored.Revised && slices.Equal(current.Moved, stored.Moved)
		return current.Definition == stored.Definition && current.Since == stored.Since && sameHistory
	})
}

// Saved records that a result of Unsaved is stored.
func (l *Ledger) Saved(r Record, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.saved = r
	l.mu.savedAt = now
}
