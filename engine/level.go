package engine

import (
	"context"

	"github.com/strandline-db/strandline/engine/internal/datadir"
)

// Feature levels. Each new operation type, new meaning of an existing one, or new encoding gets the level after LevelNewest.
// It is used only after Committer.RequireLevel has succeeded, which ensures that older binaries cannot open the data directory of any
// node that might read it. FORMAT.md lists the levels.
const (
	// LevelFloor is the level that this binary uses unconditionally. It reads data of any lower level, and raises the level
	// before it writes.
	LevelFloor = datadir.LevelFloor
	// LevelNewest is the highest level that this binary supports.
	LevelNewest = datadir.LevelNewest
)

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

// RequireLevel implements Committer. The only other reader is the next process that opens the directory.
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
