package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alecthomas/units"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/diskspace"
	"github.com/strandline-db/strandline/engine/internal/feed"
	"github.com/strandline-db/strandline/engine/internal/limiter"
	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/engine/internal/retention"
	"github.com/strandline-db/strandline/engine/internal/shardset"
	"github.com/strandline-db/strandline/engine/internal/splitter"
	"github.com/strandline-db/strandline/engine/internal/tier"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

var (
	// ErrWrongDirectory means that a configured directory belongs to another store, has another role,
	// or cannot be shown to belong to this store. Nothing in it was changed.
	ErrWrongDirectory = datadir.ErrWrongDirectory
	// ErrTierMissing means that none of a tier's blocks is in the tier's directory.
	ErrTierMissing = datadir.ErrTierMissing

	// ErrNoSpace reports that an operation was postponed for lack of disk space. Nothing was lost, and
	// the engine keeps running. It wraps model.ErrUnavailable.
	ErrNoSpace = shard.ErrNoSpace
)

// DB is an open engine. All methods are safe for concurrent use.
type DB struct {
	opts Options
	dir  string

	// Storage.
	claim      *datadir.Claim
	disk       *diskspace.Monitor
	log        *wal.Log
	set        *shardset.Set
	openedAt   []uint64 // see Tails.OpenedIndex
	meta       *metastore.Store
	symbols    shard.Symbols
	indexCache *block.Cache
	bucket     *block.Bucket   // nil without Objects.Store
	release    datadir.Release // the zero value during a recovery
	corrupt    chan Damage     // quarantined blocks, for a Committer that can repair them

	// Writes and reads.
	early           *early       // nil unless opened by Start
	earlyLog        *earlyLog    // nil unless opened by Start on a standalone node
	loaded          atomic.Bool  // the shards have been loaded
	committer       Committer    // nil until startCommitter, which precedes all background work but not the calls of Replicas
	applying        sync.RWMutex // held for reading while the local log applies a batch
	appenders       appenders
	limiter         *limiter.Limiter
	reserves        *limiter.Reserves
	writeClock      atomic.Pointer[func() time.Time] // see Replicas.SetWritePolicy
	tolerateLowDisk atomic.Pointer[func() bool]      // see Replicas.SetWritePolicy
	seriesErr       atomic.Pointer[error]            // see seriesLimitError
	historyWritten  atomic.Pointer[time.Time]        // when this node last proposed historical series; nil after importPause
	metadataRefused atomic.Int64                     // see Replicas.StoreMetadata
	orders          orders
	feeds           *feed.Feeds

	// Background work.
	activity     activity
	ages         *timing.AgeClock
	retention    *retention.Manager
	proposing    timing.Mutex              // serializes the changes of retention, and the operations that result
	flushing     chan struct{}             // limits concurrent flushes to one per core
	flushedEarly atomic.Pointer[time.Time] // when a shard was last flushed before its interval; nil: never
	splitter     *splitter.Splitter
	replicator   *replicator.Replicator // nil without Objects.Store
	shipper      *replicator.Shipper    // nil without continuous backup
	tier         *tier.Tier
	stopTracking func() // nil without Options.PostponeCrashingJobs
	scrubber     *scrubber
	backingUp    sync.Mutex // held during a backup
	collector    *collector // nil without a registerer

	// Lifecycle.
	failure  atomic.Pointer[error]
	life     context.Context // of background work, until Close
	stop     context.CancelFunc
	calls    context.Context // of exported methods, until Close
	endCalls context.CancelFunc
	entering sync.RWMutex   // held for reading while a call is added to wg, and for writing during endCalls
	wg       sync.WaitGroup // background work and calls in progress
	released atomic.Bool    // the files are closed, or are being closed
	closed   sync.Once
	closeErr error
}

// Open opens the data directory dir, which it creates if necessary, and replays the WAL. It locks
// the data and tier directories, and verifies that they belong together before it changes any file.
// It fails with ErrWrongDirectory or ErrTierMissing if they do not.
//
// Flushes and maintenance run in the background. If a program repeatedly exits before they are due, Open does that
// work itself, once per Options.FlushInterval, unless Options.LongRunning is set.
//
// Relative paths refer to the working directory at the time of the call.
func Open(dir string, o *Options) (*DB, error) {
	dir, opts, err := o.resolve(dir)
	if err != nil {
		return nil, err
	}
	return open(dir, opts, nil)
}

// newDB returns a DB without open files. The options must have their defaults.
func newDB(dir string, o Options) *DB {
	o.ensureDiskDefaults(dir)
	if o.Jobs == nil {
		o.Jobs = budget.NewJobs(budget.JobOptions{Reads: o.Budget, Clock: o.Clock, Logger: o.Logger})
	}
	disk := &diskspace.Monitor{FS: o.FS, Dirs: [3]string{dir, cmp.Or(o.WarmDir, dir), cmp.Or(o.ColdDir, dir)}, MinFreeBytes: o.MinFreeBytes, Logger: o.Logger}
	db := &DB{opts: o, dir: dir, disk: disk, corrupt: make(chan Damage, maxDamage), flushing: make(chan struct{}, runtime.GOMAXPROCS(0)),
		proposing: make(timing.Mutex, 1)}
	disk.StoredBytes = db.storedBytes
	db.calls, db.endCalls = context.WithCancel(context.Background())
	db.set = shardset.New(shardset.Options{FS: o.FS, Dir: dir, Shards: o.Shards, PairLabel: o.PairLabel, MaxLevel: o.MaxLevel, Logger: o.Logger,
		ClaimSpace: db.claimSpace, Stop: db.fail, AddShard: db.addShard})
	db.limiter = &limiter.Limiter{Shards: db.set, Holds: db.holds, Symbols: &db.symbols}
	db.limiter.SeriesBytes.Store(o.SeriesBytes)
	if o.InitialSeriesBytes > 0 && o.SeriesBytes > 0 {
		db.limiter.LimitBytes(o.InitialSeriesBytes, o.InitialSeriesBytes/2)
	}
	db.reserves = &limiter.Reserves{SeriesBytes: db.limiter.SeriesBytes.Load, UsedBytes: func() int64 { return db.limiter.Usage().Bytes }, Expiry: 2 * o.IdleAfter}
	db.setMaxSeries(o.MaxSeries)
	db.splitter = db.newSplitter()
	return db
}

func open(dir string, o Options, early *early) (_ *DB, err error) {
	db := newDB(dir, o)
	db.early = early
	if err := db.opts.Validate(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			db.earlyLog.end()
			err = errors.Join(db.withSpaceAdvice(err), db.closeFiles())
		}
	}()
	db.indexCache, db.orders.maxBytes = db.opts.newBlockCache(), int(db.opts.IndexCacheBytes/2)
	if db.claim, err = datadir.Acquire(dir, db.opts.dirs(), false, "is another strandline running on it?"); err != nil {
		return nil, err
	}
	db.release = db.claim.CurrentRelease()
	db.bucket = db.opts.newBucket(dir)
	db.scrubber = newScrubber(&db.opts, dir, db.shards)
	if err := db.openFiles(); err != nil {
		return nil, db.opts.withRecoveryAdvice(err, db.dir)
	}
	db.logLevelHold()
	db.SetSeriesLimits(db.opts.SeriesLimits)
	db.appenders.New = func() any { return newAppender(db.set) }
	if err := db.registerMetrics(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	db.life, db.stop = ctx, cancel
	db.disk.Update(db.bucket)
	overdue, retry := db.countShortRun()
	db.startRetention(ctx)
	if db.replicator != nil && !db.opts.Passive {
		db.replicator.Start(ctx)
	}
	if overdue || retry {
		db.catchUp(ctx, retry)
	}
	db.tier.Start()
	db.wg.Go(func() { db.background(ctx) })
	db.wg.Go(func() { db.scrubber.run(ctx) })
	db.wg.Go(func() { db.splitter.Run(ctx) })
	return db, nil
}

// openFiles opens the files of the data directory, and replays the WAL.
func (db *DB) openFiles() error {
	if err := db.loadFiles(); err != nil {
		return err
	}
	if err := db.CheckRetentionRules(db.opts.RetentionRules); err != nil { // against the directory's replica label
		return err
	}
	if err := db.claim.Mark(); err != nil {
		return err
	}

	// A tool may only read, so it raises the level when it first writes.
	if !db.opts.Passive {
		if err := db.raiseToFloor(); err != nil {
			return err
		}
	}
	return db.openStored()
}

// openStored opens the metadata, the shards and the log.
func (db *DB) openStored() (err error) {
	_ = db.claimSpace(0) // opening writes a little, and reports its own errors
	if db.opts.PostponeCrashingJobs {
		db.stopTracking = db.opts.Jobs.TrackCrashes(db.opts.FS, path.Join(db.dir, activeJobsName))
	}
	if db.opts.Replicate != nil {
		db.meta, err = metastore.OpenReplica(db.opts.FS, db.dir, db.opts.Logger)
	} else if err = metastore.CheckPresent(db.opts.FS, db.dir); err == nil {
		db.meta, err = metastore.Open(db.opts.FS, db.dir)
	}
	if err != nil {
		return err
	}
	if kept, trimmed := db.meta.Trimmed(); trimmed {
		db.opts.Logger.Warn("discarded stored metric metadata that exceeds the limit", "kept", kept)
	}
	db.ages = timing.NewAgeClock(db.meta.Age(), db.opts.Clock.Now())
	return db.openData()
}

// loadFiles reads the format of a folder that nothing has been broken off in.
func (db *DB) loadFiles() error {
	if err := datadir.CheckRestored(db.opts.FS, db.dir); err != nil {
		return err
	}
	if datadir.Exists(db.opts.FS, path.Join(db.dir, recoveringName)) {
		return fmt.Errorf("data directory %s: %w", db.dir, ErrHalfRecovered)
	}
	return db.set.Load()
}

// openData opens the shards and the log.
func (db *DB) openData() (err error) {
	if err := db.openShards(); err != nil {
		return err
	}
	if err := db.openLog(); err != nil {
		return err
	}
	return db.startCommitter()
}

// openLog opens the WAL, unless it is already open. It requires only the manifests of the shards.
func (db *DB) openLog() (err error) {
	if db.log != nil {
		return nil
	}
	if db.log, err = wal.Open(path.Join(db.dir, "wal"), db.logOptions(db.opts.FS)); err != nil {
		return err
	}
	if err := db.checkLogReaches(); err != nil {
		return err
	}
	if err := db.recordCreation(); err != nil {
		return err
	}
	db.noteLogEnds()
	db.initRetention()
	db.prepareObjects()
	return nil
}

// replicatedPace is the pace of a replica's log: its groups, and the leaders of those that
// others lead, append without knowing of each other, yet one request has entries in many.
const replicatedPace = 4 * time.Millisecond

func (db *DB) logOptions(fsys vfs.FS) *wal.Options {
	o := &wal.Options{FS: fsys, Logger: db.opts.Logger, SegmentSize: db.opts.SegmentBytes, Failpoint: db.opts.Failpoint}
	o.BeforeTruncate = func(s wal.StreamID, upto uint64) { db.shipper.Keep(s, upto) }
	if db.opts.Replicate != nil {
		o.Pace, o.Quarantine = replicatedPace, true
		o.Reserve = db.opts.MinFreeBytes / 2
	}
	return o
}

// startCommitter replays the WAL and sets the Committer. With Options.Replicate, the Committer replays it.
func (db *DB) startCommitter() (err error) {
	if db.opts.Replicate != nil {
		db.committer, err = db.opts.Replicate(&Replicas{db: db})
		return err
	}

	if err := db.replay(nil); err != nil {
		return err
	}
	if err := db.checkLogReaches(); err != nil { // A split may have filled a shard.
		return err
	}
	// The writes that Starting.Append has accepted during the replay are only in the WAL.
	if db.earlyLog.end() {
		if err := db.replay(nil); err != nil {
			return err
		}
	}
	// The possible loss has been logged, and no other replica could supply the entries.
	if err := db.log.ClearDoubt(); err != nil {
		return err
	}

	db.committer = newLocalLog(db)
	if err := db.splitter.RepeatLost(); err != nil {
		return errors.Join(err, db.committer.Close())
	}
	return nil
}

// checkLogReaches compares the manifests with the WAL, and makes the WAL continue after a manifest that is ahead of
// it. If that is due to lost segments, a standalone server fails, and a replica records that entries may be missing.
func (db *DB) checkLogReaches() error {
	for i, s := range db.shards() {
		id, m := wal.StreamID(i), s.Manifest()
		base, last := db.log.Base(id), db.log.Last(id)
		if err := checkLogStart(&m, base); err != nil && db.opts.Replicate == nil {
			return err
		}
		if m.Applied <= base || m.Applied <= last && !m.Installed {
			continue
		}
		if err := checkLogEnd(&m, last); err != nil {
			if db.opts.Replicate == nil {
				return err
			}
			db.opts.Logger.Error("acknowledged entries may be missing", "err", err)
			if err := db.log.SetDoubt(err.Error()); err != nil {
				return err
			}
		}
		if err := db.log.Reset(id, m.Applied); err != nil {
			return err
		}
	}
	return nil
}

func (db *DB) shardOptions(i int) shard.Options {
	o := db.opts.dirs().ShardDirs(db.dir, i)
	o.Jobs = db.opts.Jobs
	o.Budget = db.opts.Budget
	o.Logger = db.opts.Logger
	o.IndexCache = db.indexCache
	o.Symbols = &db.symbols
	o.Failpoint = db.opts.Failpoint
	o.WarmAfter = db.opts.WarmAfter
	o.ColdAfter = db.opts.ColdAfter
	o.Reserve = max(0, db.opts.MinFreeBytes)
	o.DisableRollups = db.opts.DisableRollups
	o.BeforeWrite = db.raiseToFloor
	o.Bucket = db.bucket
	o.InitialLayout = func() (int, string) { return db.set.Base(), db.set.PairLabel }
	o.Levels = func() (int, int, int) { return db.set.Level(), CreationLevel(db), CreationDefaults(db) }
	o.FlushFiles = db.opts.flushFiles(db.set.Stored)
	o.Headroom = db.disk.Headroom()
	o.Reclaim = db.disk.ReleaseBallast
	if db.opts.Replicate != nil {
		o.Damaged = func(block string, err error) {
			select {
			case db.corrupt <- Damage{Shard: i, Block: block, Err: err}:
			default: // the next start finds it again
			}
		}
	}
	return o
}

// openShards opens the shards. If one fails, those that are open are closeFiles' all the same. Files are
// synced one shard after another, since what could not be synced for one must not be for the next.
func (db *DB) openShards() error {
	db.set.Publish(make([]*shard.Shard, db.set.Stored))
	errs := make([]error, len(db.shards()))
	for i := range db.shards() {
		if db.shards()[i], errs[i] = shard.Prepare(db.shardOptions(i)); errs[i] != nil && !db.opts.canRefetch(errs[i]) {
			return errs[i]
		}
	}
	switch {
	case db.opts.Replicate != nil && db.early != nil && errors.Join(errs...) == nil:
		return nil // see Replicas.Load
	case db.opts.Replicate != nil: // what a replica misses is fetched from other nodes
		return db.loadShards(errs)
	}
	// Loading deletes the files that a manifest does not list, so an outdated manifest must be detected first.
	if err := db.checkLayout(); err != nil {
		return err
	}
	if err := db.openLog(); err != nil {
		return err
	}
	if db.early != nil && !db.set.LacksSplit() && db.splitter.Plan().Target <= db.set.Stored { // the WAL has no split to replay
		db.beginEarlyLog()
	}
	return db.loadShards(errs)
}

// loadShards reads what is stored, on all cores. errs are those of preparing each shard.
func (db *DB) loadShards(errs []error) error {
	var g errgroup.Group
	g.SetLimit(runtime.GOMAXPROCS(0))
	for i, s := range db.shards() {
		if s != nil {
			g.Go(func() error { errs[i] = s.Load(); return nil })
		}
	}
	_ = g.Wait() // none returns an error
	for i, err := range errs {
		if err != nil {
			if db.shards()[i], err = db.openEmpty(i, err); err != nil {
				return err
			}
		}
	}
	db.feeds = feed.New(db.shards)
	db.loaded.Store(true)
	return nil
}

// canRefetch reports whether a shard that failed to open with err can be restored from another replica.
func (o *Options) canRefetch(err error) bool {
	var damage *model.CorruptionError
	return o.Replicate != nil && errors.As(err, &damage) && !errors.Is(err, model.ErrVersion)
}

// openEmpty quarantines a shard that failed to open and opens it empty, if another replica can restore it.
func (db *DB) openEmpty(i int, cause error) (*shard.Shard, error) {
	if !db.opts.canRefetch(cause) {
		return nil, cause
	}
	db.opts.Logger.Error("failed to open a shard; starting it empty so that it can be restored from another replica", "shard", i, "err", cause)
	o := db.shardOptions(i)
	if err := shard.Quarantine(o); err != nil {
		return nil, err
	}
	return shard.Open(o)
}

// urgentlyWritable is like writable, for writes that may use half of Options.MinFreeBytes.
func (db *DB) urgentlyWritable() error {
	if err := db.writable(); db.disk.Critical() || !errors.Is(err, model.ErrReadOnly) {
		return err
	}
	return nil
}

// writable returns the reason why writes are rejected, or nil.
func (db *DB) writable() error {
	if f := db.failure.Load(); f != nil {
		return *f
	}
	if db.disk.ReadOnly() {
		return fmt.Errorf("%w: less than %s of disk space is free (min-free-bytes)", model.ErrReadOnly, units.Base2Bytes(db.opts.MinFreeBytes))
	}
	return nil
}

// claimSpace replaces writable for operations that free disk space. It succeeds in read-only mode,
// and releases the ballast if necessary.
func (db *DB) claimSpace(bytes int64) error {
	if f := db.failure.Load(); f != nil {
		return *f
	}
	return db.disk.Claim(bytes)
}

// fail stops the engine permanently, and calls Options.OnFailure once.
func (db *DB) fail(cause error) error {
	if !errors.Is(cause, model.ErrFailed) {
		cause = fmt.Errorf("%w: %w", model.ErrFailed, cause)
	}
	if db.failure.CompareAndSwap(nil, &cause) {
		db.opts.Logger.Error("storage has failed and cannot continue", "err", cause)
		if db.opts.OnFailure != nil {
			db.opts.OnFailure(cause)
		}
	}
	return cause
}

func (db *DB) failed() bool { return db.failure.Load() != nil }
