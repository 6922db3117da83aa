package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
)

const (
	minTierBackoff = 10 * time.Second
	maxTierBackoff = 10 * time.Minute
	// resealInterval is the minimum time between two seals of a window because of late samples, so that
	// an import does not upload the window after every flush. A window that has doubled does not wait.
	resealInterval = time.Hour
	// tierPurgeWait is how long Purge waits for other nodes to replace a shard's objects.
	tierPurgeWait = 5 * time.Minute
	// tierRequestTimeout limits a request without a body.
	tierRequestTimeout = time.Minute
)

// TierCommitter is an optional interface of a Committer. The object-store tier requires it.
type TierCommitter interface {
	// ConfirmObject returns nil if a quorum of a shard's replicas, counting the local one, agrees that
	// the object holds the samples of an open seal. See Replicas.VerifyObject.
	ConfirmObject(ctx context.Context, shard int, seal uint64, o ObjectRef) error
	// ConfirmLocal returns nil if no other replica of a shard uses the tier. See Replicas.UsesTier.
	ConfirmLocal(ctx context.Context, shard int) error
}

// ObjectRef identifies a block in the object store.
type ObjectRef = shard.ObjectRef

// ConfirmObject implements TierCommitter. There is no other replica.
func (*localLog) ConfirmObject(context.Context, int, uint64, ObjectRef) error { return nil }

// ConfirmLocal implements TierCommitter.
func (*localLog) ConfirmLocal(context.Context, int) error { return nil }

// objectTier moves blocks to the object store and back; see shard/TIER.md. None of its errors stops the
// engine, and nothing but Purge waits for it.
type objectTier struct {
	db        *DB
	shards    [maxShards]atomic.Pointer[shardTier] // see shard
	audit     tierAudit
	failures  atomic.Int64
	replaced  atomic.Int64 // see TierStatus.Replaced
	described sync.Map     // bucket.Key to block.Meta; see describe
	started   atomic.Bool  // other nodes can send requests before the engine is open
}

// shardTier is the tier's state for one shard.
type shardTier struct {
	turn timing.Mutex // held while the shard is processed
	// sealed is when this node last uploaded each window, by its start. It is guarded by turn.
	sealed map[int64]time.Time

	mu struct {
		sync.Mutex
		err     error // of the last run
		backoff time.Duration
		retryAt time.Time
	}
}

// shard returns the state of a shard, which a split may just have added.
func (t *objectTier) shard(i int) *shardTier {
	if t.shards[i].Load() == nil {
		t.shards[i].CompareAndSwap(nil, &shardTier{turn: make(timing.Mutex, 1), sealed: map[int64]time.Time{}})
	}
	return t.shards[i].Load()
}

// MaintainTier runs the work of the object-store tier that is due. It uploads old blocks of the shards
// that this node leads, and replaces local blocks with uploaded ones. If Objects.TierAfter is 0, it
// downloads them instead. The engine calls it in the background. Tests and tools may also call it.
func (db *DB) MaintainTier(ctx context.Context) error {
	var errs []error
	for i := range db.shards() {
		errs = append(errs, db.tier.maintain(ctx, i))
	}
	return errors.Join(errs...)
}

// start maintains the tier in the background until ctx is canceled.
func (t *objectTier) start(ctx context.Context) {
	if err := t.unconfigured(); err != nil {
		t.db.opts.Logger.Error("the object-store tier is unavailable", "err", err)
	}
	t.audit.dueAt = t.db.opts.Clock.Now().Add(firstAudit)
	if t.started.Store(true); !t.db.opts.Passive {
		t.db.wg.Go(func() { t.db.each(ctx, tick, t.run) })
	}
}

// run maintains the shards that are not waiting after a failure. It always returns nil.
func (t *objectTier) run(ctx context.Context) error {
	t.auditNext(ctx)
	for i := range t.db.shards() {
		st := t.shard(i)
		st.mu.Lock()
		due := !t.db.opts.Clock.Now().Before(st.mu.retryAt)
		st.mu.Unlock()
		if due {
			_ = t.maintain(ctx, i) // logged, and reported by Stats
		}
	}
	return nil
}

// maintain runs the work of one shard, and records the outcome.
func (t *objectTier) maintain(ctx context.Context, i int) error {
	st := t.shard(i)
	if err := st.turn.LockContext(ctx); err != nil {
		return err
	}
	defer st.turn.Unlock()
	start := t.db.opts.Clock.Now()
	err := t.step(ctx, i)
	if ctx.Err() != nil {
		return err
	}
	now := t.db.opts.Clock.Now()
	st.mu.Lock()
	if st.mu.err = err; err == nil {
		st.mu.backoff = 0
	} else { // an attempt that fails late must not keep a core busy
		st.mu.backoff = max(timing.Backoff(st.mu.backoff+minTierBackoff/2, minTierBackoff, maxTierBackoff), min(2*now.Sub(start), resealInterval))
	}
	backoff := st.mu.backoff
	st.mu.retryAt = now.Add(backoff)
	st.mu.Unlock()
	if err != nil {
		t.failures.Add(1)
		t.db.opts.Logger.Warn("the object-store tier is not making progress; no data has been removed", "shard", i, "retry_in", backoff, "err", err)
	}
	return err
}

func (t *objectTier) step(ctx context.Context, i int) error {
	db, s := t.db, t.db.shards()[i]
	if db.opts.Passive || db.failure.Load() != nil {
		return nil
	}
	if db.opts.Objects.TierAfter > 0 {
		err := s.SyncObjects(ctx, true)
		if db.committer.Leads(i) {
			err = errors.Join(err, t.sealDue(ctx, i))
		}
		return err
	}
	before := s.Stats().Objects
	if before.Blocks > 0 && db.bucket == nil {
		return nil // see unconfigured
	}
	err := s.SyncObjects(ctx, false)
	if after := s.Stats().Objects; after.Blocks < before.Blocks {
		db.opts.Logger.Info("downloaded blocks from the object store", "shard", i, "bytes", before.Bytes-after.Bytes, "remaining_bytes", after.Bytes)
	}
	if t.release(ctx, i) {
		return nil
	}
	return err
}

// release removes the seals of a shard once every replica has turned the tier off and has all blocks on
// its disk. Only then can the objects be deleted. It reports whether it has removed any.
func (t *objectTier) release(ctx context.Context, i int) bool {
	db, seals := t.db, t.db.shards()[i].Seals()
	if len(seals) == 0 || db.caps.tier == nil || !db.committer.Leads(i) || t.uses(i) != nil {
		return false
	}
	var ops []Op
	for _, s := range seals {
		ops = append(ops, Op{Shard: i, Bytes: shard.AppendUnsealOp(nil, s)})
	}
	err := db.caps.tier.ConfirmLocal(ctx, i)
	if err == nil {
		err = t.commit(ctx, ops...)
	}
	if err != nil {
		db.opts.Logger.Debug("the objects of a shard are still in use", "shard", i, "err", err)
		return false
	}
	db.opts.Logger.Info("the shard no longer uses the object-store tier", "shard", i)
	return true
}

// uses returns why the local replica of a shard needs the tier, or nil.
func (t *objectTier) uses(i int) error {
	if t.db.opts.Objects.TierAfter > 0 {
		return errors.New("object-store.tier-after is set")
	}
	if n := t.db.shards()[i].Stats().Objects.Blocks; n > 0 {
		return fmt.Errorf("%d blocks have not been downloaded yet", n)
	}
	return nil
}

// commit commits operations for one shard and flushes it, because blocks follow the seals in the manifest.
func (t *objectTier) commit(ctx context.Context, ops ...Op) error {
	if err := t.db.claimSpace(0); err != nil {
		return err
	}
	if err := t.db.committer.Commit(ctx, ops); err != nil {
		return err
	}
	return t.db.flushShard(ctx, ops[0].Shard)
}

// abandon removes the open seal of a shard, if there is one.
func (t *objectTier) abandon(ctx context.Context, i int) error {
	if s, ok := t.db.shards()[i].OpenSeal(); ok && t.db.committer.Leads(i) {
		return t.commit(ctx, Op{Shard: i, Bytes: shard.AppendUnsealOp(nil, s)})
	}
	return nil
}

// sealDue moves the windows of a shard that are due to the object store, one at a time.
func (t *objectTier) sealDue(ctx context.Context, i int) error {
	db, now := t.db, t.db.opts.Clock.Now()
	if err := t.abandon(ctx, i); err != nil { // its uploader has crashed or is no longer the leader
		return err
	}
	due, err := db.shards()[i].DueSeals(db.ages.Now(now).Add(-db.opts.Objects.TierAfter).UnixMilli())
	if err != nil {
		return err
	}
	foreign, err := t.foreignWindows(ctx, i, due)
	errs := []error{err}
	for _, w := range append(due, foreign...) {
		if w.Late && now.Sub(t.shard(i).sealed[w.MinT]) < resealInterval || !db.committer.Leads(i) {
			continue
		}
		err := t.seal(ctx, i, w.TimeRange)
		if err == nil {
			t.shard(i).sealed[w.MinT] = db.opts.Clock.Now()
			continue
		}
		errs = append(errs, fmt.Errorf("failed to move the samples of shard %d between %s to %s: %w", i, model.Span(w.MinT, w.MaxT), t.name(), err))
		if !errors.Is(err, objstore.ErrNotFound) && !errors.Is(err, objstore.ErrArchived) { // which affect only one window
			break
		}
	}
	return errors.Join(errs...)
}

// foreignWindows returns the windows of a shard whose objects are under an earlier store ID, except for
// those that are certain to be sealed anyway. They must be copied, because another copy of the data
// directory may own that ID, and would delete them according to its own retention and deletes.
func (t *objectTier) foreignWindows(ctx context.Context, i int, due []shard.DueSeal) (foreign []shard.DueSeal, err error) {
	if t.db.replicator == nil || t.db.replicator.Owner.StoreID() == "" {
		return nil, nil
	}
	for _, s := range t.db.shards()[i].Seals() {
		if s.Block == nil || !t.foreign(s.Block.Object.Key) || slices.ContainsFunc(due, func(w shard.DueSeal) bool { return w.MinT == s.MinT && !w.Late }) {
			continue
		}
		if _, readErr := t.successors(ctx, i, s); readErr == nil {
			foreign = append(foreign, shard.DueSeal{TimeRange: model.TimeRange{MinT: s.MinT, MaxT: s.MaxT}})
		} else if err = readErr; !shard.IsUnreadable(err) {
			break
		}
	}
	return foreign, err
}

// foreign reports whether an object is not known to be under the current store ID.
func (t *objectTier) foreign(key string) bool {
	k, _ := bucket.ParseKey(key)
	return t.db.replicator != nil && k.Store != t.db.replicator.Owner.StoreID()
}

// seal seals a window, uploads it, and adopts the object. After a failure, it removes the seal, so that
// compactions and purges do not wait for the store.
func (t *objectTier) seal(ctx context.Context, i int, w model.TimeRange) error {
	db := t.db
	if db.caps.tier == nil || db.replicator == nil {
		return fmt.Errorf("%w: the Committer does not support the object-store tier", model.ErrUnavailable)
	}
	if err := db.requireLevel(ctx, LevelObjects); err != nil {
		return err
	}
	if !slices.ContainsFunc(db.shards()[i].Seals(), func(s shard.Seal) bool { return s.MinT == w.MinT && s.Adopted > 0 }) {
		if err := t.checkBucket(ctx); err != nil {
			return err
		}
	}
	store, err := db.replicator.Owner.Confirm(ctx)
	if err != nil {
		return err
	}
	err = t.commit(ctx, Op{Shard: i, Bytes: shard.AppendSealOp(nil, w.MinT, w.MaxT)})
	if s, ok := db.shards()[i].OpenSeal(); err == nil && ok {
		err = t.upload(ctx, bucket.Key{Store: store, Kind: bucket.KindTier, Shard: i, Seq: s.Index, ID: bucket.NewID()})
	}
	if err != nil {
		_ = t.abandon(ctx, i) // otherwise the next run does it
	}
	return err
}

// upload stores the object of the open seal key.Seq, and adopts it.
func (t *objectTier) upload(ctx context.Context, key bucket.Key) (err error) {
	db, s := t.db, t.db.shards()[key.Shard]
	lost, release, err := t.substitute(ctx, key.Shard)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	u, err := s.Upload(ctx, key.Seq, key.String())
	if err == nil {
		defer func() { err = errors.Join(err, u.Close()) }()
		err = db.caps.tier.ConfirmObject(ctx, key.Shard, key.Seq, u.Object)
	}
	if err != nil { // No log entry names the object. If it cannot be deleted, garbage collection finds it.
		ctx, cancel := context.WithTimeout(ctx, tierRequestTimeout)
		defer cancel()
		_ = db.opts.Objects.Store.Delete(ctx, key.String())
		return err
	}
	if err := t.commit(ctx, Op{Shard: key.Shard, Bytes: u.Op}); err != nil {
		return err
	}
	if !slices.ContainsFunc(s.Seals(), func(x shard.Seal) bool { return x.Index == key.Seq && x.Adopted > 0 }) {
		return nil // a later seal has replaced this one, or the window has expired
	}
	if lost != "" {
		t.replaced.Add(1)
		db.opts.Logger.Warn("replaced a missing tier object with a later version of its window, which includes the writes and deletes of another copy of the data directory",
			"shard", key.Shard, "missing", lost, "key", u.Object.Key)
	}
	db.opts.Logger.Info("moved a block to the object store", "shard", key.Shard, "key", u.Object.Key, "bytes", u.Object.Size)
	return s.SyncObjects(ctx, true)
}

// purge continues a purge that has returned shard.ErrSealed, and then waits a moment unless that has
// changed the shard. It fails at the deadline.
func (t *objectTier) purge(ctx context.Context, i int, deadline time.Time) error {
	before := t.db.shards()[i].Manifest().NextBlock
	if err := cmp.Or(t.unconfigured(), t.maintain(ctx, i)); err != nil {
		return fmt.Errorf("%w: %w", shard.ErrSealed, err)
	}
	if t.db.shards()[i].Manifest().NextBlock != before || t.db.shards()[i].Stats().Deletes == 0 {
		return nil
	}
	if t.db.opts.Passive || t.db.opts.Clock.Now().After(deadline) {
		return fmt.Errorf("%w; this continues in the background, so retry later", shard.ErrSealed)
	}
	return timing.Sleep(ctx, t.db.opts.Clock, tick)
}

// VerifyObject returns nil if the local replica of a shard has the same samples for an open seal as an
// object that another replica has uploaded, and can access the object. It must have applied the seal.
func (r *Replicas) VerifyObject(ctx context.Context, i int, seal uint64, o ObjectRef) (err error) {
	t := r.db.tier
	if !t.started.Load() {
		return fmt.Errorf("%w: the node is starting", model.ErrUnavailable)
	}
	if r.db.opts.Objects.TierAfter == 0 {
		return errors.New("object-store.tier-after is not set")
	}
	if o.Key != "" {
		if err := t.stat(ctx, o); err != nil {
			return fmt.Errorf("%w; check that all nodes have the same object-store settings", err)
		}
	}
	if r.db.shards()[i].Manifest().Applied < seal {
		if err := r.db.flushShard(ctx, i); err != nil {
			return err
		}
	}
	_, release, err := t.substitute(ctx, i)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	sum, err := r.db.shards()[i].HashSeal(ctx, seal)
	if err == nil && sum != o.Content {
		err = fmt.Errorf("its samples have the hash %016x, but those in the object have %016x", sum, o.Content)
	}
	return err
}

// UsesTier returns an error if the tier is enabled on this node, or if the local replica of a shard has
// blocks that are only in the object store.
func (r *Replicas) UsesTier(i int) error { return r.db.tier.uses(i) }
