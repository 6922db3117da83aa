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
}

// Rule is the state of a recording rule.
type Rule struct {
	Definition uint64 `json:"id"`
	Since      int64  `json:"since"` // the first slot with this definition
	// Series has the hashes of the series that the rule has most recently begun to write. Another writer can use the
	// same metric and timestamps, so only these are known to be the rule's own if it no longer returns them.
	Series []uint64 `json:"series,omitempty"`
	peak   int      // the largest number of results
}

// Unrepaired has the outdated slots that were too old to be repaired.
type Unrepaired struct {
	Span
	At int64 `json:"at"` // when that was last found
}

// Reported reports whether an operator must be notified.
func (u Unrepaired) Reported(now int64) bool { return !u.Empty() && now-u.At < reportedFor }

func (u *Unrepaired) add(s Span, now int64) {
	if !u.Reported(now) {
		u.Span = Span{}
	}
	s.To += unrepairedResolution - s.To%unrepairedResolution
	u.Span = u.Union(s)
	u.At = now - now%unrepairedResolution
}

// DecodeRecord returns the zero value if the encoding is invalid.
func DecodeRecord(value []byte) (r Record) {
	if json.Unmarshal(value, &r) != nil {
		return Record{}
	}
	return r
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
	r := Record{Final: min(l.mu.next, now) - finalAge, Unrepaired: l.mu.unrepaired}
	if s := l.mu.outdated.Union(l.mu.running).Union(l.mu.postponed); !s.Empty() {
		r.Final = min(r.Final, s.From)
	}
	r.Final -= r.Final % savePeriod
	share := maxSavedSeries / max(1, len(l.mu.rules))
	saved := &l.mu.saved
	isSaved := func(current, stored Rule) bool {
		hasNewSeries := len(current.Series) <= share && len(current.Series) != len(stored.Series)
		return current.Definition == stored.Definition && current.Since == stored.Since &&
			(!hasNewSeries || now-l.mu.savedAt < seriesSavePeriod)
	}
	advances := r.Final > saved.Final && now-l.mu.savedAt >= finalAge
	if !advances && r.Final >= saved.Final && r.Unrepaired == saved.Unrepaired && slices.EqualFunc(l.mu.rules, saved.Rules, isSaved) {
		return Record{}, false
	}

	l.expireMissedLocked(now)
	r.Missed = slices.Clone(l.mu.missed)
	for _, rule := range l.mu.rules {
		rule.Series = slices.Clone(rule.Series[max(0, len(rule.Series)-share):])
		r.Rules = append(r.Rules, rule)
	}
	return r, true
}

// Saved records that a result of Unsaved is stored.
func (l *Ledger) Saved(r Record, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.saved = r
	l.mu.savedAt = now
}
