package engine

import (
	"context"
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
)

// Feature levels. Each new operation type, new meaning of an existing one, or new encoding gets
// the next level. It is used only after requireLevel has succeeded, which ensures that older
// binaries cannot open the data directory of any node that might read it.
const (
	LevelFirst    = 0 // supported by every version
	LevelLowerCut = 1 // the retention cutoff may be lowered
	LevelDeletes  = 2 // samples may be deleted
	LevelRules    = 3 // retention rules and downsampling

	LevelHistograms = 4 // native histograms may be stored in columnar chunks
	LevelObjects    = 5 // blocks may be moved to an object store
	LevelSplits     = 6 // shards may be split
	LevelSummaries  = 7 // writes may contain downsampled data, and downsampling keeps late samples
	LevelDrops      = 8 // records may specify rules, and metrics and labels that every node must drop on ingestion
	LevelVerified   = 9 // downsampling keeps the samples for which estimates would mislead

	LevelWebhooksAndTemporality = 10 // stored rules may have webhooks, and start timestamps may record a temporality
	LevelDenseBlocks            = 11 // blocks and rollup files may use version 2 of their format, with shared timestamps
	LevelSharedRollups          = 12 // rollup files may use version 3 of their format, in which series share timestamps

	LevelNewest = LevelSharedRollups // highest level that this binary supports; equals datadir.LevelNewest
)

// Leveler is an optional interface of a Committer. Without it, no operation above LevelFirst is
// proposed.
//
// Cluster only.
type Leveler interface {
	// RequireLevel returns nil once every current and future reader of this log supports the level.
	// Later calls are cheap. Until then, it returns one of the errors of Commit, naming the node
	// that lacks support. It is safe for concurrent use.
	RequireLevel(ctx context.Context, level int) error
}

// requireLevel must succeed before an operation of a feature level is proposed. It is for the requests and settings of a
// person; see requireLevelUnlessHeld.
func (db *DB) requireLevel(ctx context.Context, level int) error {
	if db.caps.leveler == nil {
		return fmt.Errorf("%w: cannot determine whether all replicas support log entries of feature level %d", model.ErrUnavailable, level)
	}
	return db.caps.leveler.RequireLevel(ctx, level)
}

// enableLevel is requireLevel for exported methods.
func (db *DB) enableLevel(ctx context.Context, level int) error {
	return db.call(ctx, func(ctx context.Context) error { return db.requireLevel(ctx, level) })
}

// EnableDrops raises the feature level to LevelDrops, because an older binary would ignore drops. It fails
// with model.ErrUnavailable while a node does not support that level.
//
// Server only.
func (db *DB) EnableDrops(ctx context.Context) error { return db.enableLevel(ctx, LevelDrops) }

// EnableStoredRules is EnableDrops for the rules in records, which an older binary would not evaluate.
//
// Server only.
func (db *DB) EnableStoredRules(ctx context.Context) error { return db.enableLevel(ctx, LevelDrops) }

// EnableRuleWebhooks is EnableDrops for the webhooks of stored rules, which an older binary would not notify.
//
// Server only.
func (db *DB) EnableRuleWebhooks(ctx context.Context) error {
	return db.enableLevel(ctx, LevelWebhooksAndTemporality)
}

// EnableStandby is EnableDrops for the role in a standby pair, which an older binary would ignore.
//
// Server only.
func (db *DB) EnableStandby(ctx context.Context) error {
	return db.enableLevel(ctx, LevelWebhooksAndTemporality)
}

// DropsEnabled reports whether the data directory has reached LevelDrops.
//
// Server only.
func (db *DB) DropsEnabled() bool { return db.set.Level() >= LevelDrops }

// RequireLevel implements Leveler. The only other reader is the next process that opens the directory.
func (l *localLog) RequireLevel(_ context.Context, level int) error {
	return l.db.set.RaiseLevel(level)
}

// MaxLevel returns the highest level to which the data directory can be raised.
func (r *Replicas) MaxLevel() int { return r.db.set.MaxLevel() }

// Level returns the feature level that a binary must support to open this data directory.
func (r *Replicas) Level() int { return r.db.set.Level() }

// RaiseLevel durably raises the feature level, which never decreases. It fails with
// model.ErrUnavailable if the level is above MaxLevel, and also if the disk is full or has failed.
func (r *Replicas) RaiseLevel(level int) error { return r.db.set.RaiseLevel(level) }

// requiring returns a function that calls requireLevel.
func (db *DB) requiring(level int) func(context.Context) error {
	return func(ctx context.Context) error { return db.requireLevel(ctx, level) }
}
