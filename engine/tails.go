package engine

import (
	"fmt"
	"math"
	"time"

	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/wal"
)

// TailRecordPrefix is the prefix for records that refer to log indexes of this store. The backups and restores of all
// versions omit them, because a restored store has another log.
//
// Server only.
const TailRecordPrefix = "objects/tails/"

// recoveredPrefix is the prefix of one record per recovery. Its value is a JSON array with the last log index of each shard.
const recoveredPrefix = TailRecordPrefix + "recovered/"

var recoveredTable = recordtable.JSON[[]uint64](recoveredPrefix)

// maxTailStaleness is how far a replica may be behind its leader for Tails.Current. It outlasts an election.
const maxTailStaleness = 15 * time.Second

// Tails gives access to the samples that are written to this node's replicas. It is safe for concurrent use.
//
// Server only.
type Tails struct{ db *DB }

// Tails returns the Tails of the database. Every Tail must be closed before the database.
//
// Server only.
func (db *DB) Tails() Tails { return Tails{db} }

// Layout returns the assignment of series to shards, as far as this node knows.
func (t Tails) Layout() model.Layout { return t.db.set.Layout() }

// Leads reports whether this node leads a shard. A standalone server leads all shards.
func (t Tails) Leads(i int) bool { return t.db.leads(i) }

// Current reports whether this node has a complete replica of a shard that has recently been up to date. A replica
// can be removed at any time, so only a result that was obtained after Open applies to a Tail.
func (t Tails) Current(i int) bool {
	return t.db.replicaStaleness(i) < maxTailStaleness && t.db.holds(i)
}

// Open opens a Tail of one of the shards in Layout.
func (t Tails) Open(i, maxBytes int) *shard.Tail { return t.db.shards()[i].OpenTail(maxBytes) }

// SetRecorded calls shard.Shard.SetRecorded on the current shards.
func (t Tails) SetRecorded(names map[string]bool) {
	for _, s := range t.db.shards() {
		s.SetRecorded(names)
	}
}

// OpenedIndex returns the index at which this node's log of a shard ended when the database was opened, before it
// accepted any write. It returns false for a shard that a split has added since then.
func (t Tails) OpenedIndex(i int) (uint64, bool) {
	if i >= len(t.db.openedAt) || i >= t.Layout().Base && t.db.openedAt[i] == 0 {
		return 0, false
	}
	return t.db.openedAt[i], true
}

// noteLogEnds must follow checkLogReaches.
func (db *DB) noteLogEnds() {
	for i := range db.shards() {
		db.openedAt = append(db.openedAt, db.log.Last(wal.StreamID(i)))
	}
}

// RecoveredIndex returns the lowest index at which a recovery has ended a shard's log after the records had the revision
// rev, or math.MaxUint64 if there was no recovery. The indexes above it may have been reused for other entries.
func (t Tails) RecoveredIndex(i int, rev uint64) uint64 {
	layout := t.Layout()
	lowest := uint64(math.MaxUint64)
	for _, r := range recoveredTable.List(t.db) {
		if r.Rev <= rev {
			continue
		}
		ends := r.Value
		if len(ends) < layout.Base {
			return 0
		}
		ancestor := i
		for ancestor >= len(ends) { // the recovery has also lost the split that created the shard
			ancestor = layout.Parent(ancestor)
		}
		lowest = min(lowest, ends[ancestor])
	}
	return lowest
}

// RecordRecovery records the end of each shard's log for Tails.RecoveredIndex. Only a Committer that has not started
// yet, and that is the only member, may call it, after Settle.
func (r *Replicas) RecordRecovery() error {
	// The lost replicas may have had any sample.
	return recordRecovery(r.db.meta, r.db.shards(), []model.TimeRange{r.db.periodSince(math.MinInt64)})
}

// recordRecovery records the ends of the logs and the periods of lost samples. It changes nothing unless a record can
// refer to a log index.
func recordRecovery(meta *metastore.Store, shards []*shard.Shard, lost []model.TimeRange) error {
	if len(meta.Records(TailRecordPrefix)) == 0 {
		return nil
	}
	ends := make([]uint64, len(shards))
	for i, s := range shards {
		ends[i] = s.Applied()
	}
	change, err := recoveredTable.Put(fmt.Sprint(recoveredPrefix, meta.Revision()), ends)
	if err != nil {
		return err
	}
	changes := []model.Change{change}
	if len(lost) > 0 {
		changes = append(changes, lossRecord(lost))
	}
	_, err = meta.ChangeRecords(0, []model.RecordChange{{Changes: changes}})
	return err
}
