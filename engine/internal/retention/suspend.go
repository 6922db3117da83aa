package retention

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/units"

	"github.com/strandline-db/strandline/shard/model"
)

// SuspendedKey is the record that suspends the size limit.
//
// The limit applies per node, so it was chosen for a placement of the shards. Moves and healing respect it, but a
// restore or a recovery can give a node more shards than any node had before. The limit then deletes nothing until
// the blocks of every member fit, or until all members agree on a smaller one. A larger limit does not end the
// suspension, because raising a limit must never delete samples.
const SuspendedKey = GracePrefix + "size-limit-suspended"

// Suspension returns the change that suspends the size limit.
func Suspension() model.Change { return model.Change{Key: SuspendedKey, Value: []byte("{}")} }

// PrepareRestore changes the records of a backup so that retention does not delete the restored samples
// immediately. It removes a grace period, which may have ended, and suspends the size limit. rev is the revision
// of the records, and the result has the new one.
func PrepareRestore(records []model.Record, rev uint64) ([]model.Record, uint64) {
	records = slices.DeleteFunc(records, func(r model.Record) bool { return strings.HasPrefix(r.Key, GracePrefix) })
	slices.SortFunc(records, func(a, b model.Record) int { return strings.Compare(a.Key, b.Key) })
	var data []byte
	for _, r := range records {
		if strings.HasPrefix(r.Key, PolicyPrefix) {
			data = append(data, r.Value...)
		}
	}
	if p := decodePolicy(data); p != nil && p.bytes < 0 {
		return records, rev
	}
	rev++
	return append(records, model.Record{Key: SuspendedKey, Value: Suspension().Value, Rev: rev}), rev
}

func (m *Manager) suspended() bool { return m.env.Records.Record(SuspendedKey).Rev != 0 }

// lowersLimit reports whether a size limit is replaced by a smaller one.
func lowersLimit(from, to int64) bool { return 0 < to && to < from }

// enforcedLimit returns the size limit that deletes samples if limit is recorded.
func (m *Manager) enforcedLimit(limit int64) int64 {
	if m.suspended() && !lowersLimit(m.Policy().bytes, limit) {
		return noLimit
	}
	return limit
}

// exceeds reports whether this node's blocks exceed a size limit.
func (m *Manager) exceeds(limit int64) bool { return limit > 0 && m.RetainedBytes() > limit }

// resumeSizeLimit ends a suspension of the recorded limit once every member has reported that its blocks fit.
func (m *Manager) resumeSizeLimit(ctx context.Context, limit int64, peers map[string]*Report) error {
	var fitsIn int64
	awaitsLimit := limit < 0 && m.Settings().Bytes > 0
	if m.suspended() && !m.exceeds(limit) && !awaitsLimit {
		fitsIn = limit
	}
	m.updateReport(func(r *Report) { r.FitsIn = fitsIn })
	if fitsIn == 0 {
		return nil
	}
	for _, r := range peers {
		if r == nil || r.FitsIn != limit {
			return nil
		}
	}
	return m.env.Records.ChangeUrgently(ctx, &model.RecordChange{Changes: []model.Change{{Key: SuspendedKey, Delete: true}}})
}

// suspensionWarnings reports a size limit that this node exceeds, but that deletes nothing.
func (m *Manager) suspensionWarnings(limit int64) []string {
	if m.enforcedLimit(limit) > 0 || !m.exceeds(limit) {
		return nil
	}
	return []string{fmt.Sprintf("retention-bytes (%s) is suspended, because this node exceeds it after a restore or a recovery. "+
		"It deletes no samples, so the disk can fill up. It applies again when every node is within it: raise it, or add nodes and run `strandline cluster rebalance`. "+
		"To delete the oldest samples instead, set a smaller retention-bytes on every node.", units.Base2Bytes(limit))}
}
