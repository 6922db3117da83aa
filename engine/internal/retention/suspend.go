package retention

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/units"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

const (
	// SuspendedKey is the record that protects a restored or recovered store from the size limit. It is a suspension in JSON.
	//
	// The limit applies per node, so it was chosen for a placement of the shards. Moves and healing respect it, but a
	// restore or a recovery can give a node more shards than any node had before. A limit then deletes nothing until
	// the blocks of every member have been within it, or an admin confirms it. Both remove the record.
	SuspendedKey = "retention/size-limit-suspended"

	// RestoredKey is the record of a restore whose overdue samples have not been examined or confirmed yet.
	RestoredKey = "retention/restored"
)

var (
	suspensionTable = recordtable.JSON[suspension](SuspendedKey)
	restoredTable   = recordtable.JSON[bool](RestoredKey)
)

// suspension determines the size limits that may delete samples. The zero value allows none.
type suspension struct {
	// Enforced reports that Baseline and all larger limits delete samples. Only earlier releases set these fields.
	Enforced bool  `json:"enforced,omitempty"`
	Baseline int64 `json:"baseline,omitempty"`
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
	slices.SortFunc(records, func(a, b model.Record) int { return strings.Compare(a.Key, b.Key) })
	rev++

	restored, _ := restoredTable.Put(RestoredKey, true) // A bool cannot fail.
	for _, change := range []model.Change{restored, Suspension()} {
		records = append(records, model.Record{Key: change.Key, Value: change.Value, Rev: rev})
	}
	return records, rev
}

// isSuspended reports whether a size limit deletes nothing because of a restore or a recovery.
func (m *Manager) isSuspended(limit int64) bool {
	row := suspensionTable.Get(m.env.Records, SuspendedKey)
	enforced := row.Rev == 0 || row.Value.Enforced && limit >= row.Value.Baseline
	return limit > 0 && !enforced
}

// enforcedLimit returns the size limit that deletes samples now if limit is recorded.
func (m *Manager) enforcedLimit(limit int64) int64 {
	if m.isSuspended(limit) {
		return noLimit
	}
	return limit
}

// updateSuspension ends a suspension if every member is within the recorded size limit.
func (m *Manager) updateSuspension(ctx context.Context, limit int64, peers map[string]*Report) error {
	var fitsIn int64
	if m.isSuspended(limit) && m.RetainedBytes() <= limit {
		fitsIn = limit
	}
	m.updateReport(func(r *Report) { r.FitsIn = fitsIn })

	allFit := fitsIn > 0
	for _, r := range peers {
		allFit = allFit && r != nil && r.FitsIn == limit
	}
	if !allFit {
		return nil
	}
	return m.env.ChangeUrgently(ctx, &model.RecordChange{Changes: []model.Change{{Key: SuspendedKey, Delete: true}}})
}

// addSuspensionWarning reports a size limit that this node exceeds, but that deletes nothing at present.
func (m *Manager) addSuspensionWarning(w *Warnings, limit int64) {
	if !m.isSuspended(limit) || m.RetainedBytes() <= limit {
		return
	}

	w.Blocked = append(w.Blocked, fmt.Sprintf("retention-bytes (%s) is suspended, because this node exceeds it after a restore or a recovery. "+
		"It deletes no samples, so the disk can fill up. It applies again when every node is within it: raise it, or add nodes and run `strandline cluster rebalance`. "+
		"To delete the oldest samples instead, run `strandline retention confirm`.", units.Base2Bytes(limit)))
}
