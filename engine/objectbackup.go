package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard/model"
)

// Continuous backup has three independent loops. logShipper uploads committed log entries and the
// metadata, stateUploader uploads manifests and their files, and backupAuditor checks the result. In a
// cluster, the record objectState specifies which node does so for each shard, and how far it has come.

const (
	// finalShipTimeout limits the upload of the remaining log entries in Close.
	finalShipTimeout = 5 * time.Second

	minRetryDelay      = 2 * time.Second
	maxShipRetryDelay  = 15 * time.Second
	maxAuditRetryDelay = time.Minute
	maxStateRetryDelay = 5 * time.Minute
)

// streamProgress describes the backup of one shard. The metadata has only Shipper, Shipped and Time, and
// uses the revision of the records as its index. Times are Unix milliseconds.
type streamProgress struct {
	Shipper string `json:"shipper,omitempty"` // the node that uploads the log; "" before the first attempt
	Start   uint64 `json:"start,omitempty"`   // the bucket has all entries above Start, up to Shipped
	Shipped uint64 `json:"shipped,omitempty"`
	Time    int64  `json:"time,omitempty"`  // no entry above Shipped was acknowledged before it
	Limit   uint64 `json:"limit,omitempty"` // the bucket has no entry or state above it
	// LastSplit is that of the shard's partition at Shipped; see model.Layout.LastSplit.
	LastSplit int `json:"lastSplit,omitempty"`
	// The counters of objectState that the last section of this shard follows.
	segmentCounts
	// Broken is the recovery point while the chain is incomplete, or 0 if there has never been one.
	Broken int64 `json:"broken,omitempty"`

	Uploader string          `json:"uploader,omitempty"` // the node that uploads states
	State    *publishedState `json:"state,omitempty"`    // the last one, or the parent's last before the split
}

type publishedState struct {
	Index  uint64 `json:"index"`
	Time   int64  `json:"time"`
	Blocks string `json:"blocks"` // see blocksDigest
}

// complete reports whether the shard can be restored up to Shipped.
func (p *streamProgress) complete() bool { return p.State != nil && p.State.Index >= p.Start }

// objectBackup runs the background work for the object store that storeOwner and continuous backup need.
type objectBackup struct {
	log    *logShipper    // nil unless Objects.BackupKeep is set
	states *stateUploader // likewise
	audit  *backupAuditor // likewise

	shipping, uploading, auditing retryState
	stop                          context.CancelFunc
	wg                            sync.WaitGroup
}

// prepareObjects must be called after the WAL is opened and before anything is appended to it.
func (db *DB) prepareObjects() {
	if db.opts.Objects.Store == nil || db.meta == nil { // Check opens the WAL without the metadata.
		return
	}
	db.owner, db.gc = newStoreOwner(db), &objectCollector{db: db}
	if db.opts.Objects.BackupKeep > 0 && !db.opts.Passive {
		db.objects.log, db.objects.states = newLogShipper(db), newStateUploader(db)
		db.objects.audit = newBackupAuditor(db)
		db.meta.observe = db.objects.log.noteMeta
	}
}

// startObjects starts the loops. Their first request follows one tick after Open.
func (db *DB) startObjects() {
	if db.owner == nil || db.opts.Passive {
		return
	}
	b := &db.objects
	ctx, cancel := context.WithCancel(db.life)
	b.stop = cancel
	b.wg.Go(func() { db.gc.run(ctx) })
	every := func(r *retryState, maxDelay time.Duration, failed string, due func(failing bool) bool, fn func(context.Context) error) {
		b.wg.Go(func() {
			db.each(ctx, tick, func(ctx context.Context) error {
				if db.owner.starting() || !due(r.failure.Load() != nil) || r.delay > 0 && !timing.Elapsed(db.opts.Clock, r.last, r.delay) {
					return nil
				}
				if err := fn(ctx); ctx.Err() == nil {
					r.record(db, err, maxDelay, failed)
				}
				return nil
			})
		})
	}
	claimDue := func(failing bool) bool {
		last := db.owner.verified.Load()
		return failing || last == nil || last.key.Store != db.owner.storeID() || timing.Elapsed(db.opts.Clock, last.at, claimInterval)
	}
	if b.log == nil {
		every(&b.shipping, maxStateRetryDelay, "failed to verify access to the object store", claimDue, func(ctx context.Context) error {
			_, err := db.owner.confirm(ctx)
			return err
		})
		return
	}
	b.log.noteRecovered()
	b.wg.Go(func() { db.each(ctx, tick, func(context.Context) error { b.log.saveTimes(); return nil }) })
	every(&b.shipping, maxShipRetryDelay, "failed to upload log entries to the object store",
		func(failing bool) bool { return b.log.due() || claimDue(failing) },
		func(ctx context.Context) error { return b.log.ship(ctx, false) })
	every(&b.uploading, maxStateRetryDelay, "failed to upload blocks to the object store",
		func(bool) bool { return b.shipping.failure.Load() == nil },
		func(ctx context.Context) error { return b.states.uploadDue(ctx, false) })
	every(&b.auditing, maxAuditRetryDelay, "failed to audit the backup in the object store",
		func(failing bool) bool { return failing || b.audit.due() }, b.audit.run)
}

// stopObjects stops the loops and uploads the remaining log entries. It needs the Committer.
func (db *DB) stopObjects() {
	b := &db.objects
	if b.stop == nil {
		return
	}
	b.stop()
	b.wg.Wait()
	if b.log == nil || db.failure.Load() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(db.life, finalShipTimeout)
	defer cancel()
	var err error
	if db.opts.Replicate == nil && !db.ObjectStatus().Restorable { // The log is useless without the first states.
		err = db.SyncObjects(ctx)
	} else if b.log.anyPending() {
		err = b.log.ship(ctx, true)
	}
	if err != nil {
		b.log.saveTimes()
		db.opts.Logger.Warn("failed to upload the last log entries to the object store; the backup continues after the next start", "err", err)
	}
}

// SyncObjects brings the continuous backup up to date without waiting for its next interval. It uploads the
// applied log entries, the metadata, and the changed blocks of the shards that this node uploads. It fails
// with model.ErrUnavailable if one of this node's shards cannot be restored up to the time of the call yet.
func (db *DB) SyncObjects(ctx context.Context) error {
	b := &db.objects
	if b.log == nil {
		return errors.New("continuous backup is not enabled; set Objects.BackupKeep")
	}
	if db.life.Err() != nil {
		return model.ErrClosed
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(db.life, cancel)()
	bounds := b.log.bounds()
	for pass := 0; ; pass++ { // The first shipment starts the chains, and a later one can find a gap.
		if err := b.log.ship(ctx, true); err != nil {
			return err
		}
		s, done := db.owner.current(), pass > 0
		for i := range bounds.last {
			p := s.stream(i)
			done = done && (!db.owner.holds(i) || p.complete() && p.Shipped >= bounds.of(i))
		}
		if done {
			return nil
		}
		if pass == 2 {
			return fmt.Errorf("%w: the backup is waiting for an upload by another node; retry later", model.ErrUnavailable)
		}
		if err := b.states.uploadDue(ctx, true); err != nil {
			return err
		}
	}
}

// retryState is the backoff and the last error of a loop. Only failure may be read by others.
type retryState struct {
	failure atomic.Pointer[objectFailure] // nil after a success
	last    time.Time
	delay   time.Duration
	logged  time.Time
}

type objectFailure struct {
	err   error
	since time.Time
}

func (r *retryState) record(db *DB, err error, maxDelay time.Duration, failed string) {
	previous := r.failure.Load()
	if err == nil {
		if r.delay = 0; r.failure.Swap(nil) != nil {
			db.opts.Logger.Info("uploads to the object store have resumed", "object_store", db.opts.Objects.Name, "failing_since", previous.since)
		}
		return
	}
	r.last, r.delay = db.opts.Clock.Now(), timing.Backoff(r.delay, minRetryDelay, maxDelay)
	f := &objectFailure{fmt.Errorf("%s: %w", failed, err), r.last}
	if previous != nil {
		f.since = previous.since
	}
	r.failure.Store(f)
	if previous == nil || timing.Elapsed(db.opts.Clock, r.logged, claimInterval) {
		r.logged = r.last
		db.opts.Logger.Warn(failed+"; retrying", "object_store", db.opts.Objects.Name, "err", err)
	}
}

// putObject uploads an object. It has no deadline, because the store fails a transfer that makes no progress.
func (db *DB) putObject(ctx context.Context, key bucket.Key, r io.ReaderAt, size int64) error {
	if err := db.opts.Objects.Store.Put(ctx, key.String(), r, size); err != nil {
		return fmt.Errorf("failed to upload %s: %w", key, err)
	}
	return nil
}

// putEncoded uploads the result of encode.
func (db *DB) putEncoded(ctx context.Context, key bucket.Key, encode func() ([]byte, error)) error {
	b, err := encode()
	if err != nil {
		return err
	}
	return db.putObject(ctx, key, bytes.NewReader(b), int64(len(b)))
}

// bucketFormat must be called after the contents of an object are determined, so that the level covers them.
func (db *DB) bucketFormat() bucket.Format {
	l := db.layout()
	f := bucket.Format{Shards: l.Shards, PairLabel: db.pairLabel, Level: int(db.level.Load())}
	if l.Shards > l.Base {
		f.BaseShards = l.Base
	}
	return f
}
