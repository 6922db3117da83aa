package replicator

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	tick = time.Second
	// FinalShipTimeout limits the upload of the remaining log entries in Stop.
	FinalShipTimeout = 5 * time.Second

	minRetryDelay      = 2 * time.Second
	maxShipRetryDelay  = 15 * time.Second
	MaxAuditRetryDelay = time.Minute
	MaxStateRetryDelay = 5 * time.Minute
)

// Replicator runs the background work for an object store. It is safe for concurrent use.
type Replicator struct {
	Owner     *Owner
	Collector *Collector
	Shipper   *Shipper // nil without continuous backup

	env    *Env
	states *stateUploader // nil without continuous backup
	audit  *backupAuditor // likewise

	shipping, uploading, auditing retryState
	stop                          context.CancelFunc
	wg                            sync.WaitGroup
}

// New must be called after the WAL is opened and before anything is appended to it. A passive Replicator
// makes no backup, and must not be started.
func New(env *Env, passive bool) *Replicator {
	b := &Replicator{env: env, Owner: newOwner(env)}
	if b.Collector = NewCollector(b.Owner); env.BackupKeep > 0 && !passive {
		b.Shipper = newShipper(b.Owner)
		b.audit = &backupAuditor{env: env, owner: b.Owner, log: b.Shipper, last: env.Clock.Now(), contents: contentChecker{env: env}}
		b.states = &stateUploader{env: env, owner: b.Owner, log: b.Shipper, audit: b.audit, uploading: make(timing.Mutex, 1), nodes: map[string]seenNode{}}
		b.states.grow()
	}
	return b
}

// Start starts the loops. Their first request follows after one tick.
func (b *Replicator) Start(ctx context.Context) {
	ctx, b.stop = context.WithCancel(ctx)
	b.wg.Go(func() { b.Collector.run(ctx) })
	every := func(r *retryState, maxDelay time.Duration, failed string, due func(failing bool) bool, fn func(context.Context) error) {
		b.wg.Go(func() {
			for clock.Sleep(ctx, b.env.Clock, tick) {
				if b.Owner.starting() || !due(r.failure.Load() != nil) || !b.env.elapsed(r.last, clock.Backoff(minRetryDelay, maxDelay, r.failures)) {
					continue
				}
				if err := fn(ctx); ctx.Err() == nil {
					r.record(b.env, err, failed)
				}
			}
		})
	}
	claimDue := func(failing bool) bool {
		last := b.Owner.verified.Load()
		return failing || last == nil || last.key.Store != b.Owner.StoreID() || b.env.elapsed(last.at, ClaimInterval)
	}
	if b.Shipper == nil {
		every(&b.shipping, MaxStateRetryDelay, "failed to verify access to the object store", claimDue, func(ctx context.Context) error {
			_, err := b.Owner.Confirm(ctx)
			return err
		})
		return
	}
	b.Shipper.noteRecovered()
	b.wg.Go(func() {
		for clock.Sleep(ctx, b.env.Clock, tick) {
			b.Shipper.SaveTimes()
		}
	})
	every(&b.shipping, maxShipRetryDelay, "failed to upload log entries to the object store",
		func(failing bool) bool { return b.Shipper.due() || claimDue(failing) },
		b.asJob(budget.JobContinuousBackup, func(ctx context.Context) error { return b.Shipper.Ship(ctx, false) }))
	every(&b.uploading, MaxStateRetryDelay, "failed to upload blocks to the object store",
		func(bool) bool { return b.shipping.failure.Load() == nil },
		func(ctx context.Context) error { return b.states.uploadDue(ctx, false) })
	every(&b.auditing, MaxAuditRetryDelay, "failed to audit the backup in the object store",
		func(failing bool) bool { return failing || b.audit.due() }, b.asJob(budget.JobBackupAudit, b.audit.run))
}

// asJob returns a function that runs fn as a job.
func (b *Replicator) asJob(kind budget.JobKind, fn func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error { return b.env.Jobs.Run(ctx, kind, budget.NoShard, fn) }
}

// Stop stops the loops and uploads the remaining log entries, so the Node must still work. It does nothing
// if b is nil or was not started.
func (b *Replicator) Stop(ctx context.Context) {
	if b == nil || b.stop == nil {
		return
	}
	b.stop()
	b.wg.Wait()
	if b.Shipper == nil || b.env.Failed() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, FinalShipTimeout)
	defer cancel()
	var err error
	if !b.env.Replicated && !b.Status().Restorable { // The log is useless without the first states.
		err = b.Sync(ctx)
	} else if b.Shipper.anyPending() {
		err = b.Shipper.Ship(ctx, true)
	}
	if err != nil {
		b.Shipper.SaveTimes()
		b.env.Logger.Warn("failed to upload the last log entries to the object store; the backup continues after the next start", "err", err)
	}
}

// Sync implements engine.DB.SyncObjects. It requires continuous backup.
func (b *Replicator) Sync(ctx context.Context) error {
	bounds := b.Shipper.bounds()
	for pass := 0; ; pass++ { // The first shipment starts the chains, and a later one can find a gap.
		if err := b.Shipper.Ship(ctx, true); err != nil {
			return err
		}
		s, done := b.Owner.current(), pass > 0
		for i := range bounds.last {
			p := s.stream(i)
			done = done && (!b.Owner.holds(i) || p.complete() && p.Shipped >= bounds.of(i))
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
	failure  atomic.Pointer[objectFailure] // nil after a success
	last     time.Time
	failures int // consecutive
	logged   time.Time
}

type objectFailure struct {
	err   error
	since time.Time
}

func (r *retryState) record(env *Env, err error, failed string) {
	previous := r.failure.Load()
	if err == nil {
		if r.failures = 0; r.failure.Swap(nil) != nil {
			env.Logger.Info("uploads to the object store have resumed", "object_store", env.Name, "failing_since", previous.since)
		}
		return
	}
	r.last, r.failures = env.Clock.Now(), r.failures+1
	f := &objectFailure{fmt.Errorf("%s: %w", failed, err), r.last}
	if previous != nil {
		f.since = previous.since
	}
	r.failure.Store(f)
	if previous == nil || env.elapsed(r.logged, ClaimInterval) {
		r.logged = r.last
		env.Logger.Warn(failed+"; retrying", "object_store", env.Name, "err", err)
	}
}

// storeChangeNotice is how long Status reports a change of the store ID.
const storeChangeNotice = 24 * time.Hour

// UnreachableLimit is how long requests can fail before the backup no longer counts as restorable.
const UnreachableLimit = 10 * time.Minute

const logGap = "its log has a gap, so only earlier times can be restored until the current blocks are uploaded"

// Status is engine.ObjectStatus.
type Status struct {
	Store              string
	Since              time.Time
	Previous, Reason   string
	Backup, Restorable bool
	Problem            string
	ProblemSince       time.Time
	RecoveryPointAge   time.Duration
	Err                error
	FailingSince       time.Time
	Gaps               int64
	GCFailing          bool
	GCErr              error
	GCFailed           time.Time
	DeletionWarning    string
}

// Status makes no request.
func (b *Replicator) Status() *Status {
	s := b.Owner.current()
	held, _ := b.Garbage()
	st := &Status{Store: s.Store, Since: b.Owner.started, Backup: b.Shipper != nil, DeletionWarning: held.Warning}
	if f := b.Collector.failure.Load(); f != nil {
		st.GCFailing, st.GCErr, st.GCFailed = true, f.err, f.since
	}
	if s.Store != "" {
		st.Since = time.UnixMilli(s.Since)
	}
	if b.env.Clock.Now().Sub(st.Since) < storeChangeNotice {
		st.Previous, st.Reason = s.Previous, s.Reason
	}
	for _, r := range []*retryState{&b.auditing, &b.uploading, &b.shipping} {
		if f := r.failure.Load(); f != nil {
			st.Err, st.FailingSince = f.err, f.since
		}
	}
	if b.Shipper == nil {
		return st
	}
	now := b.Shipper.now()
	point := now
	st.Restorable, st.Gaps = true, b.Shipper.gaps.Load()
	l, gap := b.env.Shards.Layout(), int64(-1)
	for i := metaStream; i < max(l.Shards, s.shards()); i++ { // A restore needs all shards, not only this node's.
		switch p := s.stream(s.covering(l, i)); {
		// A restore needs a shard's first state, and a log segment that was written after it.
		case i == metaStream && p.Shipped == 0, i != metaStream && (p.State == nil || p.Chains == 0 && p.Broken == 0):
			st.Restorable, point = false, min(point, st.Since.UnixMilli())
		case i != metaStream && !p.complete():
			gap = max(p.Broken, s.Since)
			point = min(point, gap)
		case i < l.Shards && b.Shipper.holds(i):
			point = min(point, b.Shipper.stream(i).oldestPending(p, now))
		}
	}
	if st.Problem, st.ProblemSince = b.backupProblem(s); st.Problem != "" {
		st.Restorable, point = false, min(point, st.Since.UnixMilli())
	} else if gap >= 0 {
		st.Restorable, st.Problem, st.ProblemSince = false, logGap, time.UnixMilli(gap)
	}
	st.RecoveryPointAge = time.Duration(now-point) * time.Millisecond
	return st
}

// backupProblem describes why the backup cannot be restored, or returns "". A restore needs all shards, so
// every node reports the findings of all nodes.
func (b *Replicator) backupProblem(s *objectState) (problem string, since time.Time) {
	for i := metaStream; i < s.shards(); i++ {
		if f := b.env.auditFinding(s.Store, i); f.Problem != "" {
			return f.Problem, time.UnixMilli(f.Since)
		}
	}
	for _, r := range []*retryState{&b.shipping, &b.auditing} {
		if f := r.failure.Load(); f != nil && b.env.Clock.Now().Sub(f.since) >= UnreachableLimit {
			return "its objects cannot be verified, because requests keep failing", f.since
		}
	}
	return "", time.Time{}
}
