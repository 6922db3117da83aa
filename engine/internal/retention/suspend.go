package retention

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/units"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// SuspendedKey is the record that protects a restored or recovered store from the size limit. It is a suspension in JSON.
//
// The limit applies per node, so it was chosen for a placement of the shards. Moves and healing respect it, but a
// restore or a recovery can give a node more shards than any node had before. A limit then deletes nothing until
// the blocks of every member have been within it, or until it was lowered and a grace period has passed. The record
// is never removed, because a copy is often started with a generous limit before it gets the original's.
const SuspendedKey = "retention/size-limit-suspended"

var suspensionTable = recordtable.JSON[suspension](SuspendedKey)

// suspension determines the size limits that may delete samples. The zero value allows none.
type suspension struct {
	// Baseline is the limit below which a grace period starts. It is 0 until the store has a limit.
	Baseline int64 `json:"baseline,omitempty"`
	// Enforced reports that Baseline and all larger limits delete samples.
	Enforced bool `json:"enforced,omitempty"`
	// Grace is the grace period of a limit below Baseline.
	Grace gracePeriod `json:"grace,omitzero"`
}

func (s suspension) enforces(limit int64) bool { return s.Enforced && limit >= s.Baseline }

func (s suspension) isLoweredBy(limit int64) bool { return 0 < limit && limit < s.Baseline }

// withBaseline sets a missing baseline to the smallest of the limits, so that none of them counts as lowered.
func (s suspension) withBaseline(limits ...int64) suspension {
	limits = slices.DeleteFunc(limits, func(limit int64) bool { return limit <= 0 })
	if s.Baseline == 0 && len(limits) > 0 {
		s.Baseline = slices.Min(limits)
	}
	return s
}

// next returns the state for the recorded limit. allFit reports that every member is within that limit.
func (s suspension) next(limit int64, allFit bool, now time.Time) suspension {
	clockWasAhead := s.Grace.Since > now.Add(GraceDuration).UnixMilli()
	switch {
	case allFit:
		return suspension{Baseline: limit, Enforced: true}
	case !s.isLoweredBy(limit):
		s.Grace = gracePeriod{}
	case s.Grace.Policy.Bytes != limit || clockWasAhead:
		s.Grace = gracePeriod{Policy: policyID{Bytes: limit}, Since: now.UnixMilli()}
	case !now.Before(s.Grace.end()):
		return suspension{Baseline: limit, Enforced: true}
	}
	return s
}

// Suspension returns the change that suspends the size limit.
func Suspension() model.Change {
	change, _ := suspensionTable.Put(SuspendedKey, suspension{}) // The zero value cannot fail.
	return change
}

// PrepareRestore changes the records of a backup so that retention does not delete the restored samples
// immediately. It suspends the size limit even if the backup has none, because the configuration may have one. rev is the
// revision of the records, and the result has the new one.
func PrepareRestore(records []model.Record, rev uint64) ([]model.Record, uint64) {
	// The backup may be restored to undo the reduction that was confirmed.
	records = slices.DeleteFunc(records, func(r model.Record) bool { return r.Key == ConfirmationKey })

	slices.SortFunc(records, func(a, b model.Record) int { return strings.Compare(a.Key, b.Key) })
	rev++
	return append(records, model.Record{Key: SuspendedKey, Value: Suspension().Value, Rev: rev}), rev
}

// suspension returns the recorded state and its revision. A store without the record enforces every limit.
func (m *Manager) suspension() (s suspension, rev uint64) {
	record := m.env.Records.Record(SuspendedKey)
	if record.Rev == 0 {
		return suspension{Enforced: true}, 0
	}
	if json.Unmarshal(record.Value, &s) != nil {
		return suspension{}, record.Rev
	}
	return s, record.Rev
}

// enforcedLimit returns the size limit that deletes samples now if limit is recorded.
func (m *Manager) enforcedLimit(limit int64) int64 {
	if s, _ := m.suspension(); !s.enforces(limit) {
		return noLimit
	}
	return limit
}

// eventualLimit is like enforcedLimit, but for the time after a grace period.
func (m *Manager) eventualLimit(limit int64) int64 {
	if s, _ := m.suspension(); s.isLoweredBy(limit) {
		return limit
	}
	return m.enforcedLimit(limit)
}

// exceeds reports whether this node's blocks exceed a size limit.
func (m *Manager) exceeds(limit int64) bool { return limit > 0 && m.RetainedBytes() > limit }

// updateSuspension records the next state of a suspension. previous is the limit that was recorded before limit.
func (m *Manager) updateSuspension(ctx context.Context, previous, limit int64, peers map[string]*Report) error {
	old, rev := m.suspension()
	if rev == 0 {
		return nil
	}
	var fitsIn int64
	if limit > 0 && !old.enforces(limit) && !m.exceeds(limit) {
		fitsIn = limit
	}
	m.updateReport(func(r *Report) { r.FitsIn = fitsIn })
	allFit := fitsIn > 0
	for _, r := range peers {
		allFit = allFit && r != nil && r.FitsIn == limit
	}
	s := old.withBaseline(previous, limit, m.Settings().Bytes).next(limit, allFit, m.env.Ages.Latest())
	if s == old {
		return nil
	}
	change, err := suspensionTable.Put(SuspendedKey, s)
	if err != nil {
		return err
	}
	return m.env.ChangeUrgently(ctx, &model.RecordChange{
		Guards:  []model.Guard{{Key: SuspendedKey, Rev: rev}},
		Changes: []model.Change{change},
	})
}

// addSuspensionWarning reports a size limit that this node exceeds, but that deletes nothing at present.
func (m *Manager) addSuspensionWarning(w *Warnings, limit int64) {
	s, _ := m.suspension()
	if s.enforces(limit) || !m.exceeds(limit) {
		return
	}
	s = s.withBaseline(limit)
	if s.isLoweredBy(limit) {
		if s.Grace.Policy.Bytes != limit { // a dry run
			s = s.next(limit, false, m.env.Ages.Latest())
		}
		w.Deleting = append(w.Deleting, fmt.Sprintf("retention-bytes was lowered to %s after a restore or a recovery, and will delete the oldest samples at %s. "+
			"To keep them, set it to at least %s and reload.",
			units.Base2Bytes(limit), s.Grace.end().UTC().Format(time.RFC3339), units.Base2Bytes(s.Baseline)))
		return
	}
	w.Blocked = append(w.Blocked, fmt.Sprintf("retention-bytes (%s) is suspended, because this node exceeds it after a restore or a recovery. "+
		"It deletes no samples, so the disk can fill up. It applies again when every node is within it: raise it, or add nodes and run `strandline cluster rebalance`. "+
		"To delete the oldest samples instead, set retention-bytes below %s on every node; that takes effect after one hour.",
		units.Base2Bytes(limit), units.Base2Bytes(s.Baseline)))
}
