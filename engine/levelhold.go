package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/engine/internal/datadir"
)

// levelHoldDuration is how long after an upgrade only an explicit action raises the feature level.
const levelHoldDuration = 7 * 24 * time.Hour

// LevelHold is the period after an upgrade in which traffic and background work do not raise the feature level, so that a
// rollback stays possible. They use the earlier formats or wait. Settings and requests that need a higher level still raise it.
//
// Server only.
type LevelHold struct {
	// Level is the highest level that the previous version is known to support. The hold applies above it.
	Level int       `json:"level"`
	Until time.Time `json:"until"`
}

// LevelHold returns the hold of this node, or nil if it has none.
func (r *Replicas) LevelHold() *LevelHold { return r.db.localLevelHold() }

// FeatureLevel returns the feature level of the data directory, and the hold in effect or nil. If a node of the cluster is
// unreachable, it returns an error together with the results for the other nodes.
//
// Server only.
func (db *DB) FeatureLevel(ctx context.Context) (level int, hold *LevelHold, err error) {
	err = db.call(ctx, func(ctx context.Context) (err error) {
		hold, err = db.committer.Peers().LevelHold(ctx)
		return err
	})
	return db.set.Level(), hold, err
}

// RaiseLevel permanently raises the feature level, also during a LevelHold. It fails with model.ErrUnavailable if a node or
// Options.MaxLevel does not permit the level.
//
// Server only.
func (db *DB) RaiseLevel(ctx context.Context, level int) error {
	return db.call(ctx, func(ctx context.Context) error { return db.committer.RequireLevel(ctx, level) })
}

// localLevelHold returns nil for other programs than the server, because they cannot show or end a hold.
func (db *DB) localLevelHold() *LevelHold {
	if !db.opts.RecordCreation {
		return nil
	}
	level := max(CreationLevel(db), db.set.Level(), LevelFloor)
	return upgradeHold(db.release, level, db.opts.Clock.Now())
}

// upgradeHold returns the hold that follows an upgrade to a release, or nil if there is none. level needs no hold.
func upgradeHold(release datadir.Release, level int, now time.Time) *LevelHold {
	until := time.UnixMilli(release.UpgradedAt).Add(levelHoldDuration).UTC()
	if release.UpgradedAt == 0 || !now.Before(until) {
		return nil
	}

	level = max(level, release.PreviousMaxLevel)
	if level >= release.MaxLevel {
		return nil
	}
	return &LevelHold{Level: level, Until: until}
}

// check returns an error if the hold, which may be nil, applies to a level.
func (h *LevelHold) check(level int) error {
	if h == nil || level <= h.Level {
		return nil
	}
	return fmt.Errorf("feature level %d is postponed until %s, so that the upgrade can be rolled back; to enable it now, run `strandline feature-level raise`",
		level, h.Until.Format(time.RFC3339))
}

// requireLevelUnlessHeld is Committer.RequireLevel for a level that no person has requested. The caller must work without it.
func (db *DB) requireLevelUnlessHeld(ctx context.Context, level int) error {
	if db.set.Level() < level {
		hold, err := db.committer.Peers().LevelHold(ctx)
		if err != nil {
			return err
		}
		if err := hold.check(level); err != nil {
			return err
		}
	}
	return db.committer.RequireLevel(ctx, level)
}

func (db *DB) logLevelHold() {
	if hold := db.localLevelHold(); hold != nil && !db.opts.Passive {
		db.opts.Logger.Info("only an explicit action raises the feature level in the week after an upgrade, so that it can be rolled back; see `strandline feature-level`",
			"level", hold.Level, "until", hold.Until)
	}
}
