package engine

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/shard"
)

// blockEncoding tracks whether blocks may use an encoding that needs a feature level. The level is requested only once
// a block would use the encoding, so that other stores can still be rolled back.
type blockEncoding struct {
	level   int
	message string            // is logged while the level cannot be raised
	hold    func() *LevelHold // of this node
	// expected, if set, reports whether the next flush will need the encoding.
	expected func() bool

	enabled atomic.Bool
	needed  atomic.Bool // a block would have used it

	// Only upgradeEncodings uses these.
	retryAt  time.Time
	reported string // the last error
}

// blockEncodings are the optional encodings of a DB.
type blockEncodings struct {
	histograms, dense, rollups blockEncoding
	// standalone is false for a cluster node, and for recoveries and other tools, which lack the server's settings.
	standalone bool
}

func (db *DB) initEncodings() {
	hasHistograms := func(s *shard.Shard) bool { return s.Stats().Histograms > 0 }
	db.encodings.histograms = blockEncoding{
		level:    LevelHistograms,
		message:  "native histograms are stored in the previous, larger format until the feature level can be raised",
		hold:     db.localLevelHold,
		expected: func() bool { return slices.ContainsFunc(db.shards(), hasHistograms) },
	}
	db.encodings.dense = blockEncoding{
		level:   LevelDenseBlocks,
		message: "blocks are stored in the previous, larger format until the feature level can be raised",
		hold:    db.upgradeHold, // Nearly every store needs this level, so embedders get the time for a rollback too.
	}
	db.encodings.rollups = blockEncoding{
		level:   LevelSharedRollups,
		message: "rollups are stored in the previous, larger format until the feature level can be raised",
		hold:    db.upgradeHold,
	}
}

// useEncoding reports whether a block may use an encoding, and raises the level of a standalone store for it. In a cluster,
// it does not wait for the other nodes, because a flush must not depend on them.
func (db *DB) useEncoding(e *blockEncoding) bool {
	e.needed.Store(true)
	mayRaise := !e.enabled.Load() && db.encodings.standalone && e.hold().check(e.level) == nil
	if mayRaise && db.set.RaiseLevel(e.level) == nil {
		e.enabled.Store(true)
	}
	return e.enabled.Load()
}

// upgradeEncodings is the background task that requests the levels of the encodings that are needed. It never fails.
func (db *DB) upgradeEncodings(ctx context.Context) error {
	db.upgradeEncoding(ctx, &db.encodings.histograms)
	db.upgradeEncoding(ctx, &db.encodings.dense)
	db.upgradeEncoding(ctx, &db.encodings.rollups)
	return nil
}

func (db *DB) upgradeEncoding(ctx context.Context, e *blockEncoding) {
	if e.enabled.Load() || db.opts.Passive || db.opts.Clock.Now().Before(e.retryAt) {
		return
	}
	isNeeded := db.set.Level() >= e.level || e.needed.Load() || e.expected != nil && e.expected()
	if !isNeeded {
		return
	}
	err := e.hold().check(e.level)
	if err == nil {
		err = db.requireLevelUnlessHeld(ctx, e.level)
	}
	if err == nil {
		e.enabled.Store(true)
	}
	if err == nil || ctx.Err() != nil {
		return
	}
	e.retryAt = db.opts.Clock.Now().Add(warnTick)
	if err.Error() != e.reported {
		e.reported = err.Error()
		db.opts.Logger.Info(e.message, "level", e.level, "reason", err)
	}
}
