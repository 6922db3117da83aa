package waste

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

const (
	changePrefix = "drop-changes/"
	// orphanedChangeAge is the age at which any node deletes the record of a change.
	orphanedChangeAge = 24 * time.Hour
	// maxDeletedChanges is the maximum number of records that are deleted together.
	maxDeletedChanges = 100
)

// dropChange is the latest start or undo of a drop. It is stored together with the change itself, so that the
// stale markers are written even if a node restarts or fails.
type dropChange struct {
	DropTarget
	Undone bool      `json:"undone,omitempty"`
	Time   time.Time `json:"time"`
	Node   string    `json:"node,omitempty"` // that made the change; empty in standalone mode
}

var changeTable = recordtable.JSON[dropChange](changePrefix)

func decodeDropChange(value []byte) (c dropChange, ok bool) {
	ok = json.Unmarshal(value, &c) == nil && c.DropTarget != (DropTarget{})
	return c, ok
}

// lookback is how long a series without a stale marker remains in query results.
func (s *Service) lookback() time.Duration { return s.o.Query.Options().LookbackDelta }

// isRecent reports whether series that a change has ended can still be in query results. The time of a change
// is in the future if the clock of its node is ahead.
func (s *Service) isRecent(c dropChange) bool { return time.Since(c.Time).Abs() < s.lookback() }

// changeRecord returns the record for the start or undo of d.
func (s *Service) changeRecord(d Drop, undone bool) model.Change {
	key := changePrefix + strings.TrimPrefix(dropKey(d), dropPrefix)
	put, _ := changeTable.Put(key, dropChange{DropTarget: d.DropTarget, Undone: undone, Time: d.Created, Node: s.o.Node.NodeName()}) // cannot fail
	return put
}

// deleteExpiredChanges deletes some records that are no longer needed. It keeps those of other nodes for
// longer, in case the clock of this node is ahead.
func (s *Service) deleteExpiredChanges(ctx context.Context) {
	deletion := &model.RecordChange{}
	for _, r := range s.o.Storage.Records(changePrefix) {
		c, ok := decodeDropChange(r.Value)
		expired := ok && !s.isRecent(c) && (c.Node == s.o.Node.NodeName() || time.Since(c.Time) > orphanedChangeAge)
		if expired && len(deletion.Changes) < maxDeletedChanges {
			deletion.Guards = append(deletion.Guards, model.Guard{Key: r.Key, Rev: r.Rev})
			deletion.Changes = append(deletion.Changes, model.Change{Key: r.Key, Delete: true})
		}
	}
	if len(deletion.Changes) > 0 {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		_ = s.o.Storage.ChangeRecords(ctx, deletion) // Expired records have no effect, and the next call retries.
	}
}

// recentChanges returns the changes that may require stale markers, newest first.
func (s *Service) recentChanges() (changes []dropChange) {
	observed := s.o.Drops.observedChanges(s.lookback()) // first, so that the records of these changes are found
	recorded := map[dropChange]bool{}                   // without time and node
	for _, r := range s.o.Storage.Records(changePrefix) {
		if c, ok := decodeDropChange(r.Value); ok && s.isRecent(c) {
			changes = append(changes, c)
			recorded[dropChange{DropTarget: c.DropTarget, Undone: c.Undone}] = true
		}
	}
	// A change has no record if the configuration has caused it, or a node of an earlier release has made it.
	for _, c := range observed {
		if !recorded[dropChange{DropTarget: c.DropTarget, Undone: c.Undone}] {
			c.Node = s.o.Node.NodeName()
			changes = append(changes, c)
		}
	}
	changes = slices.DeleteFunc(changes, func(c dropChange) bool { return c.Undone && c.Label == "" }) // They end no series.
	slices.SortStableFunc(changes, func(a, b dropChange) int { return b.Time.Compare(a.Time) })
	return changes
}
