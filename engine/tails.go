package engine

import (
	"time"

	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// TailRecordPrefix is the prefix for records that refer to log indexes of this store. The backups and restores of all
// versions omit them, because a restored store has another log.
//
// Server only.
const TailRecordPrefix = replicator.RecordPrefix + "tails/"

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
	return t.db.caps.replicaStaleness(i) < maxTailStaleness && t.db.caps.holds(i)
}

// Open opens a Tail of one of the shards in Layout.
func (t Tails) Open(i, maxBytes int) *shard.Tail { return t.db.shards()[i].OpenTail(maxBytes) }
