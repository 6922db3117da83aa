package engine

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/diskspace"
	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// maxShards is the maximum number of shards of a store.
const maxShards = datadir.MaxShards

// Options configure an engine. A nil *Options or a zero field selects the default.
type Options struct {
	FS         vfs.FS      // default: the operating system's file system
	Clock      clock.Clock // default: the system clock
	Logger     *slog.Logger
	Budget     *budget.Budget        // for reads whose context has no budget.Read; default: no limit
	Jobs       *budget.Jobs          // runs the jobs of this engine only; default: a new registry
	Registerer prometheus.Registerer // nil: no metrics

	// Shards is the number of hash partitions in a new data directory. An existing directory keeps
	// its number, which only DB.Split changes. Default: 8.
	Shards int
	// PairLabel is the label that distinguishes the replicas of an HA pair. A new data directory
	// ignores it when assigning series to shards, so that both replicas of a series are in the same
	// shard. An existing directory keeps the label it was created with. If the two are equal,
	// samples older than WarmAfter are deduplicated on disk, as described in package pair. Default:
	// none.
	PairLabel string
	// Retention is how long samples are kept. Negative: forever. A change of the retention
	// settings that deletes more than a tenth of the samples waits for DB.ConfirmRetention; see Stats.Withheld.
	//
	// The store records Retention, RetentionRules and RetentionBytes. A zero field keeps the recorded value,
	// which in a new store is 395 days, no rules and no size limit. In a cluster, a change that may delete
	// more samples requires the same values on every node. See DB.SetRetention and DB.RetentionWarnings.
	Retention time.Duration
	// RetentionRules override Retention for matching series; the first matching rule applies. An empty
	// slice that is not nil removes the recorded rules.
	RetentionRules []model.RetentionRule
	// Passive is for tools that open a server's directory without its settings. The engine then leaves
	// the retention cutoff and the retention rules as they are, and starts no deduplication. It raises the feature level
	// of an older directory only if the tool writes.
	Passive bool
	// RetentionBytes bounds the blocks, including those in the object-store tier: samples more than a
	// day ahead of the clock go first, then the oldest. Negative: no bound.
	RetentionBytes int64
	// RetentionDiskPercent gives a new store a size limit of this percentage of its file system, unless RetentionBytes is
	// set. In an existing store, it can only raise the recorded limit. Zero: no such limit. Server only.
	RetentionDiskPercent int
	// WarmAfter and ColdAfter are the ages at which data moves to the warm and cold tiers.
	// Defaults: 7 and 30 days.
	WarmAfter, ColdAfter time.Duration
	// DisableRollups stops the engine from building and reading rollups. Results do not change, but
	// queries over long ranges are slower.
	DisableRollups bool
	// MaxLevel, if set, is the maximum to which the feature level may be raised, so that an older
	// version can still open the data directory. Features that require a higher level fail or wait.
	// In a cluster, it applies to all nodes. It does not lower a level that has already been reached.
	// It must be at least LevelFloor.
	MaxLevel *int
	// WarmDir and ColdDir place these tiers in other directories, which no other store may use.
	// Default: inside the data directory.
	WarmDir, ColdDir string
	// BackupDir is the default for BackupOptions.Dir. Open verifies that it is not a directory of
	// another store.
	BackupDir string
	// BackupRate is the maximum rate, in bytes per second, at which DB.Backup reads blocks. Default: no limit.
	BackupRate int64
	// Objects configures continuous backup and the object-store tier. Default: neither.
	Objects ObjectOptions
	// NodeName is the name of the cluster node. It identifies the owner of a directory in errors.
	NodeName string
	// FlushInterval is the maximum time that samples stay in the head, including earlier runs. Default: 2 hours.
	FlushInterval time.Duration
	// LongRunning declares that short runs are restarts or crashes. Open then never makes up for background work,
	// and retention trusts a clock that has jumped only after 24 hours of running time. If many samples are
	// overdue by then, their deletion waits for DB.ConfirmRetention. Replicate implies it.
	LongRunning bool
	// HeadBytes is the approximate maximum size of the compressed samples in memory. Exceeding it
	// triggers an early flush. Default: 48 MiB.
	HeadBytes int64
	// MemoryShort reports whether the process is low on memory. If it is, the head is flushed as
	// soon as it reaches a quarter of HeadBytes; flushing less would create blocks that are too
	// small. It is called every second. If nil, memory is never considered low.
	MemoryShort func() bool
	// MaxSeries is the maximum number of active series. It is enforced per shard, so a new series
	// may be rejected slightly before the total is reached. Default: 10 million. Negative: no
	// limit.
	MaxSeries int
	// SeriesBytes limits the memory of the series in the head, without their samples. A new series is
	// rejected with model.ErrSeriesLimit above the limit. Active series are never rejected. The
	// newest samples of the series may use half as much again. While samples exceed that by twice
	// HeadBytes, Append fails with model.ErrOverloaded. 0: no limit.
	SeriesBytes int64
	// InitialSeriesBytes lowers SeriesBytes until DB.LimitSeriesBytes is called, which includes the writes that
	// Starting accepts. 0: SeriesBytes.
	InitialSeriesBytes int64
	// SeriesLimits limit the active series per metric and per selector. See DB.SetSeriesLimits.
	SeriesLimits SeriesLimits
	// IdleAfter is how long a series stays active without a new sample, measured by the timestamps
	// of other series' samples. An idle series is evicted from memory and read from blocks.
	// Default: 15 minutes.
	IdleAfter time.Duration
	// IndexCacheBytes is the maximum size of the index cache. The cache for the order of selected
	// series may use half as much again. Default: 32 MiB.
	IndexCacheBytes int64
	// MaxOpenFiles is the maximum number of block files that are open for reading and flushing.
	// Other blocks are opened on demand. Default: 512.
	MaxOpenFiles int
	// PieceSeries is the approximate number of series per piece of a model.Stream. Default: 8,192.
	PieceSeries int
	// MaxFuture is how far in the future a sample's timestamp may be. 0: no limit.
	MaxFuture time.Duration
	// MinFreeBytes is the minimum free disk space. Below it, writes are rejected with
	// model.ErrReadOnly until space is freed. Default: 256 MiB, or an eighth of a file system smaller
	// than 2 GiB, but at least 4 MiB. Negative: no minimum.
	MinFreeBytes int64
	// ScrubRate is the rate, in bytes per second, at which blocks are read in the background to
	// verify their checksums. 0 disables scrubbing.
	ScrubRate int64
	// SegmentBytes is the maximum size of a WAL segment. Segments are smaller at low write rates.
	// Default: 64 MiB, or less on a file system smaller than 2 GiB.
	SegmentBytes int64
	// PostponeCrashingJobs records the running jobs in the data directory, and delays a job during which the
	// process has died repeatedly. See budget.Jobs.TrackCrashes.
	PostponeCrashingJobs bool
	// RecordCreation records the CreationLevel of a new standalone store. The server sets it, because a store
	// that another program has filled must not get the server's new defaults. It also enables the LevelHold after an upgrade.
	RecordCreation bool
	// OnFailure is called once, from one of the engine's goroutines, if a WAL write or a file
	// update fails. From then on, the engine returns model.ErrFailed, and the process should be
	// restarted.
	OnFailure func(error)
	// Replicate, if set, creates the Committer that replaces the standalone one. A cluster uses it
	// to attach to the engine. Open calls it once, after opening all files and before replaying the
	// WAL. Start calls it before the shards are loaded, so that writes are accepted while they load.
	// It must therefore call Replicas.Load, as cluster.Start does.
	Replicate func(*Replicas) (Committer, error)
	// Failpoint is called with the name of each step at which tests can inject a crash. It is nil
	// outside tests.
	Failpoint func(name string)
}

// EnsureDefaults sets zero fields to their defaults, except for the retention settings and for MinFreeBytes and
// SegmentBytes, which depend on the file system of the data directory.
func (o *Options) EnsureDefaults() {
	o.FS = orOS(o.FS)
	if o.Clock == nil {
		o.Clock = clock.Real{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	def(&o.Shards, 8)
	def(&o.WarmAfter, 7*24*time.Hour)
	def(&o.ColdAfter, 30*24*time.Hour)
	def(&o.FlushInterval, 2*time.Hour)
	def(&o.HeadBytes, 48<<20)
	def(&o.MaxSeries, 10_000_000)
	def(&o.IdleAfter, 15*time.Minute)
	def(&o.IndexCacheBytes, 32<<20)
	def(&o.MaxOpenFiles, 512)
	def(&o.PieceSeries, 8192)
	def(&o.Objects.CacheBytes, 1<<30)
	def(&o.Objects.BackupMemoryBytes, 2*replicator.MaxKeptBytes)
}

// ensureDiskDefaults sets the defaults that depend on the size of the file system that holds dir.
func (o *Options) ensureDiskDefaults(dir string) {
	minFree := diskspace.DefaultMinFree(o.FS, dir)
	def(&o.MinFreeBytes, minFree)
	def(&o.SegmentBytes, diskspace.DefaultSegmentBytes(minFree))
}

// diskLimit returns the size limit of RetentionDiskPercent for the file system that holds dir, or 0 if it is unknown.
func (o *Options) diskLimit(dir string) int64 {
	if o.RetentionDiskPercent == 0 {
		return 0
	}

	// A size limit also counts and deletes the blocks that have left this file system.
	if o.Objects.TierAfter > 0 || o.WarmDir != "" || o.ColdDir != "" {
		return -1
	}
	return diskspace.Share(o.FS, dir, o.RetentionDiskPercent)
}

// orOS returns fsys, or the operating system's file system if it is nil.
func orOS(fsys vfs.FS) vfs.FS {
	if fsys == nil {
		return vfs.OS{}
	}
	return fsys
}

func def[T int | int64 | time.Duration](v *T, d T) {
	if *v == 0 {
		*v = d
	}
}

// Validate reports all invalid options in one error.
func (o *Options) Validate() error {
	var errs []error
	if o.Shards < 1 || o.Shards > maxShards {
		errs = append(errs, fmt.Errorf("shards: %d is not between 1 and 1024", o.Shards))
	}
	if o.WarmAfter < 0 || o.ColdAfter < o.WarmAfter {
		errs = append(errs, errors.New("warm-after must not be negative, and cold-after must not be less than warm-after"))
	}
	if o.FlushInterval < 0 || o.HeadBytes < 0 {
		errs = append(errs, errors.New("flush-interval and head-bytes must not be negative"))
	}
	if o.MaxFuture < 0 || o.SegmentBytes < 0 || o.BackupRate < 0 || o.ScrubRate < 0 {
		errs = append(errs, errors.New("max-future, segment-bytes, backup-rate and scrub-rate must not be negative"))
	}
	if o.IdleAfter < 0 || o.IndexCacheBytes < 0 || o.PieceSeries < 0 {
		errs = append(errs, errors.New("series-idle-after, index-cache-bytes and PieceSeries must not be negative"))
	}
	if o.MaxLevel != nil && *o.MaxLevel < LevelFloor {
		errs = append(errs, fmt.Errorf("max-feature-level is %d, but this version requires at least %d; remove the setting, or keep running 0.8.0 while you may need to roll back to an earlier version",
			*o.MaxLevel, LevelFloor))
	}
	if o.MaxOpenFiles < 0 {
		errs = append(errs, fmt.Errorf("MaxOpenFiles must not be negative, got %d", o.MaxOpenFiles))
	}
	if o.InitialSeriesBytes < 0 {
		errs = append(errs, fmt.Errorf("InitialSeriesBytes is %d; it must not be negative", o.InitialSeriesBytes))
	}
	if o.SeriesBytes < 0 {
		errs = append(errs, fmt.Errorf("SeriesBytes is %d; it must not be negative", o.SeriesBytes))
	}
	return errors.Join(append(errs, o.Objects.validate(), model.ValidateRetentionRules(o.RetentionRules, o.PairLabel))...)
}

// newBlockCache returns the cache through which blocks are read. It gets three quarters of MaxOpenFiles.
func (o *Options) newBlockCache() *block.Cache {
	c := block.NewCache(o.IndexCacheBytes)
	c.LimitOpenFiles(o.MaxOpenFiles - o.MaxOpenFiles/4)
	return c
}

// flushFiles returns the share of MaxOpenFiles for one flush. Every core may flush one shard.
func (o *Options) flushFiles(shards int) int {
	return max(1, o.MaxOpenFiles/4/max(1, min(shards, runtime.GOMAXPROCS(0))))
}

func (o *Options) dirs() *datadir.Options {
	return &datadir.Options{FS: o.FS, Logger: o.Logger, WarmDir: o.WarmDir, ColdDir: o.ColdDir, BackupDir: o.BackupDir,
		NodeName: o.NodeName, Replicated: o.Replicate != nil, Now: o.Clock.Now()}
}

// withDefaults returns a copy of o, which may be nil, with the defaults filled in.
func (o *Options) withDefaults() (opts Options) {
	if o != nil {
		opts = *o
	}
	opts.EnsureDefaults()
	return opts
}

// resolve returns dir and the options with their defaults, and with absolute paths, so that a later
// os.Chdir has no effect on them.
func (o *Options) resolve(dir string) (_ string, opts Options, err error) {
	opts = o.withDefaults()
	for _, p := range []*string{&dir, &opts.WarmDir, &opts.ColdDir, &opts.BackupDir} {
		if *p == "" || !datadir.OnDisk(opts.FS) {
			continue
		}
		abs, err := filepath.Abs(*p)
		if err != nil {
			return "", opts, fmt.Errorf("cannot resolve the relative path %s: %w", *p, err)
		}
		*p = abs
	}
	return dir, opts, nil
}
