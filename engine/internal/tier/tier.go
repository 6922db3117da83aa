package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	minBackoff = 10 * time.Second
	MaxBackoff = 10 * time.Minute
	// ResealInterval is the minimum time between two seals of a window because of late samples, so that
	// an import does not upload the window after every flush. A window that has doubled does not wait.
	ResealInterval = time.Hour
	// requestTimeout limits a request without a body.
	requestTimeout = time.Minute
	tick           = time.Second
)

// Env is the configuration and the dependencies of a Tier. All of them must be safe for concurrent use.
type Env struct {
	Bucket    *block.Bucket // nil without an object store
	Owner     Owner         // likewise
	Name      string        // of the store, for messages
	TierAfter time.Duration // 0 downloads all blocks
	Passive   bool          // changes nothing
	Clock     clock.Clock
	Ages      *timing.AgeClock
	Logger    *slog.Logger
	Jobs      *budget.Jobs
	Shards    Shards

	Flush     func(ctx context.Context, shard int) error
	Failed    func() bool
	Leads     func(shard int) bool
	Commit    func(ctx context.Context, shard int, ops [][]byte) error // also in read-only mode
	Confirmer func() Confirmer                                         // called only after Start
}

// Shards are the local replicas.
type Shards interface {
	All() []*shard.Shard // the list only grows
	Layout() model.Layout
}

// Confirmer is the part of engine.Peers that the tier uses.
type Confirmer interface {
	ConfirmObject(ctx context.Context, shard int, seal uint64, o shard.ObjectRef) error
	ConfirmLocal(ctx context.Context, shard int) error
}

// Owner provides the store ID under which objects may be written; see replicator.Owner.
type Owner interface {
	StoreID() string
	Confirm(context.Context) (storeID string, _ error)
}

// Tier moves blocks to the object store and back. None of its errors stops the engine, and nothing
// but Purge waits for it. It is safe for concurrent use.
type Tier struct {
	env       *Env
	shards    [datadir.MaxShards]atomic.Pointer[shardState] // see shard
	audit     audit
	Failures  atomic.Int64
	Replaced  atomic.Int64 // see engine.TierStatus.Replaced
	described sync.Map     // bucket.Key to block.Meta; see describe
	started   atomic.Bool  // other nodes can send requests before the engine is open
}

// New returns a Tier that has no goroutines. The caller must call Run periodically.
func New(env *Env) *Tier { return &Tier{env: env} }

// shardState is the tier's state for one shard.
type shardState struct {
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
func (t *Tier) shard(i int) *shardState {
	if t.shards[i].Load() == nil {
		t.shards[i].CompareAndSwap(nil, &shardState{turn: make(timing.Mutex, 1), sealed: map[int64]time.Time{}})
	}
	return t.shards[i].Load()
}

// Start must be called once the engine is open, and before Run.
func (t *Tier) Start() {
	if err := t.unconfigured(); err != nil {
		t.env.Logger.Error("the object-store tier is unavailable", "err", err)
	}
	t.audit.dueAt = t.env.Clock.Now().Add(FirstAudit)
	t.started.Store(true)
}

// Run is the tier's periodic task. It maintains the shards that are not waiting after a failure, and always returns nil.
func (t *Tier) Run(ctx context.Context) error {
	if t.env.Passive {
		return nil
	}
	t.auditNext(ctx)
	for i := range t.env.Shards.All() {
		st := t.shard(i)
		st.mu.Lock()
		due := !t.env.Clock.Now().Before(st.mu.retryAt)
		st.mu.Unlock()
		if due {
			_ = t.Maintain(ctx, i) // logged, and reported by Failure
		}
	}
	return nil
}

// Maintain runs the work of one shard, and records the outcome.
func (t *Tier) Maintain(ctx context.Context, i int) error {
	st := t.shard(i)
	if err := st.turn.LockContext(ctx); err != nil {
		return err
	}
	defer st.turn.Unlock()
	start := t.env.Clock.Now()
	err := t.step(ctx, i)
	if ctx.Err() != nil {
		return err
	}
	now := t.env.Clock.Now()
	st.mu.Lock()
	if st.mu.err = err; err == nil {
		st.mu.backoff = 0
	} else { // an attempt that fails late must not keep a core busy
		// A slow attempt raises the delay, so the next one doubles the previous delay instead of counting failures.
		st.mu.backoff = max(clock.Backoff(st.mu.backoff+minBackoff/2, MaxBackoff, 2), min(2*now.Sub(start), ResealInterval))
	}
	backoff := st.mu.backoff
	st.mu.retryAt = now.Add(backoff)
	st.mu.Unlock()
	if err != nil {
		t.Failures.Add(1)
		t.env.Logger.Warn("the object-store tier is not making progress; no data has been removed", "shard", i, "retry_in", backoff, "err", err)
	}
	return err
}

func (t *Tier) step(ctx context.Context, i int) error {
	env, s := t.env, t.env.Shards.All()[i]
	if env.Passive || env.Failed() {
		return nil
	}
	if env.TierAfter > 0 {
		err := s.SyncObjects(ctx, true)
		if env.Leads(i) {
			err = errors.Join(err, t.sealDue(ctx, i))
		}
		return err
	}
	before := s.Stats().Objects
	if before.Blocks > 0 && env.Bucket == nil {
		return nil // see unconfigured
	}
	err := s.SyncObjects(ctx, false)
	if after := s.Stats().Objects; after.Blocks < before.Blocks {
		env.Logger.Info("downloaded blocks from the object store", "shard", i, "bytes", before.Bytes-after.Bytes, "remaining_bytes", after.Bytes)
	}
	if t.release(ctx, i) {
		return nil
	}
	return err
}

// release removes the seals of a shard once every replica has turned the tier off and has all blocks on
// its disk. Only then can the objects be deleted. It reports whether it has removed any.
func (t *Tier) release(ctx context.Context, i int) bool {
	env, seals := t.env, t.env.Shards.All()[i].Seals()
	if len(seals) == 0 || !env.Leads(i) || t.Uses(i) != nil {
		return false
	}
	var ops [][]byte
	for _, s := range seals {
		ops = append(ops, shard.AppendUnsealOp(nil, s))
	}
	err := env.Confirmer().ConfirmLocal(ctx, i)
	if err == nil {
		err = t.commit(ctx, i, ops...)
	}
	if err != nil {
		env.Logger.Debug("the objects of a shard are still in use", "shard", i, "err", err)
		return false
	}
	env.Logger.Info("the shard no longer uses the object-store tier", "shard", i)
	return true
}

// Uses returns why the local replica of a shard needs the tier, or nil.
func (t *Tier) Uses(i int) error {
	if t.env.TierAfter > 0 {
		return errors.New("object-store.tier-after is set")
	}
	if n := t.env.Shards.All()[i].Stats().Objects.Blocks; n > 0 {
		return fmt.Errorf("%d blocks have not been downloaded yet", n)
	}
	return nil
}

// commit commits operations for one shard and flushes it, because blocks follow the seals in the manifest.
func (t *Tier) commit(ctx context.Context, i int, ops ...[]byte) error {
	if err := t.env.Commit(ctx, i, ops); err != nil {
		return err
	}
	return t.env.Flush(ctx, i)
}

// abandon removes the open seal of a shard, if there is one.
func (t *Tier) abandon(ctx context.Context, i int) error {
	if s, ok := t.env.Shards.All()[i].OpenSeal(); ok && t.env.Leads(i) {
		return t.commit(ctx, i, shard.AppendUnsealOp(nil, s))
	}
	return nil
}

// sealDue moves the windows of a shard that are due to the object store, one at a time.
func (t *Tier) sealDue(ctx context.Context, i int) error {
	env, now := t.env, t.env.Clock.Now()
	if err := t.abandon(ctx, i); err != nil { // its uploader has crashed or is no longer the leader
		return err
	}
	due, err := env.Shards.All()[i].DueSeals(env.Ages.Now(now).Add(-env.TierAfter).UnixMilli())
	if err != nil {
		return err
	}
	foreign, err := t.foreignWindows(ctx, i, due)
	errs := []error{err}
	for _, w := range append(due, foreign...) {
		if w.Late && now.Sub(t.shard(i).sealed[w.MinT]) < ResealInterval || !env.Leads(i) {
			continue
		}
		err := t.seal(ctx, i, w.TimeRange)
		if err == nil {
			t.shard(i).sealed[w.MinT] = env.Clock.Now()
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
func (t *Tier) foreignWindows(ctx context.Context, i int, due []shard.DueSeal) (foreign []shard.DueSeal, err error) {
	if t.env.Owner == nil || t.env.Owner.StoreID() == "" {
		return nil, nil
	}
	for _, s := range t.env.Shards.All()[i].Seals() {
		if s.Block == nil || !t.Foreign(s.Block.Object.Key) || slices.ContainsFunc(due, func(w shard.DueSeal) bool { return w.MinT == s.MinT && !w.Late }) {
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

// Foreign reports whether an object is not known to be under the current store ID.
func (t *Tier) Foreign(key string) bool {
	k, _ := bucket.ParseKey(key)
	return t.env.Owner != nil && k.Store != t.env.Owner.StoreID()
}

// seal seals a window, uploads it, and adopts the object. After a failure, it removes the seal, so that
// compactions and purges do not wait for the store.
func (t *Tier) seal(ctx context.Context, i int, w model.TimeRange) error {
	env := t.env
	if env.Owner == nil {
		return fmt.Errorf("%w: no object store is configured", model.ErrUnavailable)
	}
	if !slices.ContainsFunc(env.Shards.All()[i].Seals(), func(s shard.Seal) bool { return s.MinT == w.MinT && s.Adopted > 0 }) {
		if err := t.checkBucket(ctx); err != nil {
			return err
		}
	}
	store, err := env.Owner.Confirm(ctx)
	if err != nil {
		return err
	}
	err = t.commit(ctx, i, shard.AppendSealOp(nil, w.MinT, w.MaxT))
	if s, ok := env.Shards.All()[i].OpenSeal(); err == nil && ok {
		err = t.upload(ctx, bucket.Key{Store: store, Kind: bucket.KindTier, Shard: i, Seq: s.Index, ID: bucket.NewID()})
	}
	if err != nil {
		_ = t.abandon(ctx, i) // otherwise the next run does it
	}
	return err
}

// upload stores the object of the open seal key.Seq, and adopts it.
func (t *Tier) upload(ctx context.Context, key bucket.Key) (err error) {
	env, s := t.env, t.env.Shards.All()[key.Shard]
	lost, release, err := t.substitute(ctx, key.Shard)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	u, err := budget.RunJob(ctx, env.Jobs, budget.JobTierUpload, key.Shard, func(ctx context.Context) (*shard.Upload, error) {
		return s.Upload(ctx, key.Seq, key.String())
	})
	if err == nil {
		defer func() { err = errors.Join(err, u.Close()) }()
		err = env.Confirmer().ConfirmObject(ctx, key.Shard, key.Seq, u.Object)
	}
	if err != nil { // No log entry names the object. If it cannot be deleted, garbage collection finds it.
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		_ = env.Bucket.Store().Delete(ctx, key.String())
		return err
	}
	if err := t.commit(ctx, key.Shard, u.Op); err != nil {
		return err
	}
	if !slices.ContainsFunc(s.Seals(), func(x shard.Seal) bool { return x.Index == key.Seq && x.Adopted > 0 }) {
		return nil // a later seal has replaced this one, or the window has expired
	}
	if lost != "" {
		t.Replaced.Add(1)
		env.Logger.Warn("replaced a missing tier object with a later version of its window, which includes the writes and deletes of another copy of the data directory",
			"shard", key.Shard, "missing", lost, "key", u.Object.Key)
	}
	env.Logger.Info("moved a block to the object store", "shard", key.Shard, "key", u.Object.Key, "bytes", u.Object.Size)
	return s.SyncObjects(ctx, true)
}

// Purge continues a purge that has returned shard.ErrSealed, and then waits a moment unless that has
// changed the shard. It fails at the deadline.
func (t *Tier) Purge(ctx context.Context, i int, deadline time.Time) error {
	before := t.env.Shards.All()[i].Manifest().NextBlock
	if err := cmp.Or(t.unconfigured(), t.Maintain(ctx, i)); err != nil {
		return fmt.Errorf("%w: %w", shard.ErrSealed, err)
	}
	if t.env.Shards.All()[i].Manifest().NextBlock != before || t.env.Shards.All()[i].Stats().Deletes == 0 {
		return nil
	}
	if t.env.Passive || t.env.Clock.Now().After(deadline) {
		return fmt.Errorf("%w; this continues in the background, so retry later", shard.ErrSealed)
	}
	if !clock.Sleep(ctx, t.env.Clock, tick) {
		return context.Cause(ctx)
	}
	return nil
}

// VerifyObject implements engine.Replicas.VerifyObject.
func (t *Tier) VerifyObject(ctx context.Context, i int, seal uint64, o shard.ObjectRef) (err error) {
	if !t.started.Load() {
		return fmt.Errorf("%w: the node is starting", model.ErrUnavailable)
	}
	if t.env.TierAfter == 0 {
		return errors.New("object-store.tier-after is not set")
	}
	if o.Key != "" {
		if err := t.stat(ctx, o); err != nil {
			return fmt.Errorf("%w; check that all nodes have the same object-store settings", err)
		}
	}
	if t.env.Shards.All()[i].Manifest().Applied < seal {
		if err := t.env.Flush(ctx, i); err != nil {
			return err
		}
	}
	_, release, err := t.substitute(ctx, i)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	sum, err := budget.RunJob(ctx, t.env.Jobs, budget.JobTierVerification, i, func(ctx context.Context) (uint64, error) {
		return t.env.Shards.All()[i].HashSeal(ctx, seal)
	})
	if err == nil && sum != o.Content {
		err = fmt.Errorf("its samples have the hash %016x, but those in the object have %016x", sum, o.Content)
	}
	return err
}
