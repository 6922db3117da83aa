package engine

import (
	"context"
	"fmt"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard/model"
)

// Feature levels. Each new operation type, new meaning of an existing one, or new encoding gets the level after LevelNewest.
// It is used only after requireLevel has succeeded, which ensures that older binaries cannot open the data directory of any
// node that might read it. FORMAT.md lists the levels.
const (
	// LevelFloor is the level that this binary uses unconditionally. It reads data of any lower level, and raises the level
	// before it writes.
	LevelFloor = datadir.LevelFloor
	// LevelNewest is the highest level that this binary supports.
	LevelNewest = datadir.LevelNewest
)

// Leveler is an optional interface of a Committer. Without it, no operation above LevelFloor is
// proposed.
//
// Cluster only.
type Leveler interface {
	// RequireLevel returns nil once every current and future reader of this log supports the level.
	// Later calls are cheap. Until then, it returns one of the errors of Commit, naming the node
	// that lacks support. It is safe for concurrent use.
	RequireLevel(ctx context.Context, level int) error
	// ConfirmedLevel returns the highest level to which every reader of this log is known to have raised its data directory.
	ConfirmedLevel() int
}

// requireLevel must succeed before an operation of a feature level is proposed. It is for the requests and settings of a
// person; see requireLevelUnlessHeld.
func (db *DB) requireLevel(ctx context.Context, level int) error {
	if db.caps.leveler == nil {
		return fmt.Errorf("%w: cannot determine whether all replicas support log entries of feature level %d", model.ErrUnavailable, level)
	}
	return db.caps.leveler.RequireLevel(ctx, level)
}

// raiseToFloor must succeed before a block, a rollup file or a WAL entry is written. Open calls it unless Options.Passive is set.
func (db *DB) raiseToFloor() error { return db.set.RaiseLevel(LevelFloor) }

// unlessBelowFloor returns a background task that does nothing while the data directory is below LevelFloor, so that a
// tool that only reads leaves it readable for the release that wrote it.
func (db *DB) unlessBelowFloor(task func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if db.set.Level() < LevelFloor {
			return nil
		}
		return task(ctx)
	}
}

// RequireLevel implements Leveler. The only other reader is the next process that opens the directory.
func (l *localLog) RequireLevel(_ context.Context, level int) error {
	return l.db.set.RaiseLevel(level)
}

// ConfirmedLevel implements Leveler.
func (l *localLog) ConfirmedLevel() int { return l.db.set.Level() }

// MaxLevel returns the highest level to which the data directory can be raised.
func (r *Replicas) MaxLevel() int { return r.db.set.MaxLevel() }

// Level returns the feature level that a binary must support to open this data directory.
func (r *Replicas) Level() int { return r.db.set.Level() }

// RaiseLevel durably raises the feature level, which never decreases. It fails with
// model.ErrUnavailable if the level is above MaxLevel, and also if the disk is full or has failed.
func (r *Replicas) RaiseLevel(level int) error { return r.db.set.RaiseLevel(level) }
