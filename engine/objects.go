package engine

import (
	"context"
	"errors"
	"path"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/engine/internal/tier"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/objstore"
)

// ObjectOptions configure continuous backup to an object store, and the object-store tier.
type ObjectOptions struct {
	// Store is the object store. BackupKeep and TierAfter require it.
	Store objstore.Store
	// Name identifies the store in errors and logs, such as "s3://bucket/prefix". It must not contain
	// credentials.
	Name string
	// BackupKeep is how far back a restore can go. 0 disables continuous backup. In a cluster, a shorter
	// value takes effect only when all nodes have it.
	BackupKeep time.Duration
	// TierAfter is the age at which blocks move to the store. If it is 0, all data is kept on the local
	// disk, and blocks that were moved earlier are downloaded again.
	TierAfter time.Duration
	// CacheBytes is the maximum size of the disk cache for reads from the store. Default: 1 GiB.
	// Negative: no cache.
	CacheBytes int64
	// MemoryBytes limits the buffers for reads from the store. Default: 192 MiB.
	MemoryBytes int64
	// BackupMemoryBytes is the memory for continuous backup: half for entries that the WAL no longer has,
	// and half for the segment that is being uploaded. Default: 128 MiB.
	BackupMemoryBytes int64
}

func (o *ObjectOptions) validate() error {
	switch {
	case o.BackupKeep < 0 || o.TierAfter < 0:
		return errors.New("Objects.BackupKeep and Objects.TierAfter must not be negative")
	case o.BackupMemoryBytes < 0:
		return errors.New("Objects.BackupMemoryBytes must not be negative")
	case o.Store == nil && (o.BackupKeep > 0 || o.TierAfter > 0):
		return errors.New("Objects.BackupKeep and Objects.TierAfter require Objects.Store")
	}
	return nil
}

// objectCacheName is the directory, in the data directory, of the cache for reads of tiered blocks.
const objectCacheName = "object-cache"

// newBucket returns the reader of tiered blocks, or nil if there is no object store. Its cache leaves twice
// MinFreeBytes free, so that it does not cause read-only mode.
func (o *Options) newBucket(dir string) *block.Bucket {
	if o.Objects.Store == nil {
		return nil
	}
	return block.NewBucket(block.BucketOptions{Store: o.Objects.Store, FS: o.FS, CacheDir: path.Join(dir, objectCacheName),
		CacheBytes: max(0, o.Objects.CacheBytes), MemoryBytes: max(0, o.Objects.MemoryBytes), Reserve: 2 * max(0, o.MinFreeBytes), Logger: o.Logger})
}

// ObjectUse describes the objects that one replica needs.
//
// Cluster only.
type ObjectUse struct {
	Shard int `json:"shard"`
	shard.ObjectUse
	// BackupKeep is ObjectOptions.BackupKeep on the replica's node. Older versions do not report it.
	BackupKeep time.Duration `json:"backupKeep,omitempty"`
}

// ObjectUses describes the local replicas that have data, and those for which expected returns true.
func (r *Replicas) ObjectUses(expected func(shard int) bool) (uses []ObjectUse) {
	for i, s := range r.db.shards() {
		if expected(i) || s.Applied() > 0 || s.Manifest().Applied > 0 {
			uses = append(uses, ObjectUse{i, s.ObjectUse(), r.db.opts.Objects.BackupKeep})
		}
	}
	return uses
}

// ObjectStatus describes this node's use of the object store.
type ObjectStatus struct {
	Store string    // the store ID, which is the first element of all keys; "" until it is chosen
	Since time.Time // when it was chosen
	// Previous is the store ID that was abandoned for the given Reason. Both are set for 24 hours.
	Previous, Reason string

	Backup bool // whether continuous backup is enabled; the next four fields require it
	// Restorable reports whether there is a backup of every shard, and Problem is empty.
	Restorable bool
	// Problem describes why the contents of the object store cannot be restored, as found at ProblemSince.
	Problem      string
	ProblemSince time.Time
	// RecoveryPointAge is the age of the oldest change on this node that a restore would lose, or 0 if there
	// is none. If the backup is not Restorable, it is the time since a gap in the log, or else since the backup began.
	RecoveryPointAge time.Duration

	Err          error // of the last attempt to upload or audit; nil if it succeeded
	FailingSince time.Time
	Gaps         int64 // times since the start that this node skipped log entries that the WAL no longer had

	GCFailing bool  // whether this node collects garbage, and its last run failed
	GCErr     error // of that run
	GCFailed  time.Time
	// DeletionWarning is the HeldGarbage.Warning of the last run on any node.
	DeletionWarning string
}

// ObjectStatus returns nil if no object store is configured. It makes no request.
func (db *DB) ObjectStatus() *ObjectStatus {
	if db.replicator == nil {
		return nil
	}
	return (*ObjectStatus)(db.replicator.Status())
}

// SyncObjects brings the continuous backup up to date without waiting for its next interval. It uploads the
// applied log entries, the metadata, and the changed blocks of the shards that this node uploads. It fails
// with model.ErrUnavailable if one of this node's shards cannot be restored up to the time of the call yet.
func (db *DB) SyncObjects(ctx context.Context) (err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return err
	}
	defer end(&err)
	if db.shipper == nil {
		return errors.New("continuous backup is not enabled; set Objects.BackupKeep")
	}
	return db.replicator.Sync(budget.OnRequest(ctx))
}

// GarbageStatus describes the garbage collection in the object store.
type GarbageStatus struct {
	// Held describes the unused objects whose deletion is delayed, as of the last run on any node.
	Held HeldGarbage `json:"held"`
	// DeletedObjects and DeletedBytes count the deletions by this node since it started.
	DeletedObjects int64 `json:"deletedObjects"`
	DeletedBytes   int64 `json:"deletedBytes"`
}

// HeldGarbage describes unused objects that another copy of the data directory may still need. It has these fields:
//
//   - Objects (int) and Bytes (int64) count all of them, and TierObjects (int) those of the object-store tier.
//   - TierShare (float64) is their part of the tier's bytes, from 0 to 1.
//   - TierDays (int) is the minimum number of days until the first is deleted.
//   - Warning (string) explains why the deletion is unusual. It is empty if objects have only expired or been replaced.
type HeldGarbage = replicator.HeldGarbage

// ReleaseGarbage confirms that no other copy of the data directory needs the objects in GarbageStatus.Held,
// and returns them. The next garbage collection deletes those that are still unused. The confirmation does
// not extend to objects that become unused later, so a later copy cannot inherit it.
func (db *DB) ReleaseGarbage(ctx context.Context) (_ HeldGarbage, err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return HeldGarbage{}, err
	}
	defer end(&err)
	if db.replicator == nil {
		return HeldGarbage{}, nil
	}
	return db.replicator.ReleaseGarbage(ctx)
}

// objectMetric is a metric that is exported only with an object store, and with continuous backup if backup is set.
type objectMetric struct {
	desc   *prometheus.Desc
	kind   prometheus.ValueType
	backup bool
	of     func(*ObjectStatus) float64
}

func objectMetrics() []objectMetric {
	c, g := prometheus.CounterValue, prometheus.GaugeValue
	desc := func(name, help string) *prometheus.Desc { return prometheus.NewDesc(name, help, nil, nil) }
	flag := func(set bool) float64 {
		if set {
			return 1
		}
		return 0
	}
	return []objectMetric{
		{desc("strandline_backup_recovery_point_age_seconds", "Age of the oldest change on this node that a restore from the object store would lose, in seconds. While the backup is not restorable, the time since it began or since the gap in its log."),
			g, true, func(s *ObjectStatus) float64 { return s.RecoveryPointAge.Seconds() }},
		{desc("strandline_backup_restorable", "Whether the object store has a backup of every shard, its log has no open gap, and the last audit found no missing, corrupt or archived object (1), or not (0)."),
			g, true, func(s *ObjectStatus) float64 { return flag(s.Restorable) }},
		{desc("strandline_backup_gaps_total", "Total number of times that WAL entries were truncated before they could be uploaded to the object store."),
			c, true, func(s *ObjectStatus) float64 { return float64(s.Gaps) }},
		{desc("strandline_object_store_failing", "Whether the last backup upload, audit or access check of the object store failed (1) or not (0)."),
			g, false, func(s *ObjectStatus) float64 { return flag(s.Err != nil) }},
		{desc("strandline_object_store_gc_failing", "Whether this node's last garbage collection in the object store failed (1) or not (0)."),
			g, false, func(s *ObjectStatus) float64 { return flag(s.GCFailing) }},
		{desc("strandline_object_store_gc_unusual_deletion", "Whether held objects will be deleted because the tier has shrunk by more than 10% or backup.keep was shortened (1), or not (0)."),
			g, false, func(s *ObjectStatus) float64 { return flag(s.DeletionWarning != "") }},
		{desc("strandline_object_store_id_changed", "Whether the store ID was replaced in the last 24 hours (1), for example because a copy of the data directory used it, or not (0)."),
			g, false, func(s *ObjectStatus) float64 { return flag(s.Previous != "") }},
	}
}

func (c *collector) collectObjectStatus(ch chan<- prometheus.Metric) {
	st := c.db.ObjectStatus()
	for _, m := range objectMetrics() {
		if st != nil && (st.Backup || !m.backup) {
			ch <- prometheus.MustNewConstMetric(m.desc, m.kind, m.of(st))
		}
	}
}

// prepareObjects must be called after the WAL is opened and before anything is appended to it.
func (db *DB) prepareObjects() {
	o := &db.opts
	env := &tier.Env{
		Jobs:      o.Jobs,
		Bucket:    db.bucket,
		Name:      o.Objects.Name,
		TierAfter: o.Objects.TierAfter,
		Passive:   o.Passive,
		Clock:     o.Clock,
		Ages:      db.ages,
		Logger:    o.Logger,
		Shards:    db.set,
		Flush:     db.flushShard,
		Failed:    db.failed,
		Leads:     db.leads,
		Commit:    db.commitUrgently,
		Confirmer: func() tier.Confirmer { return db.committer.Peers() },
	}
	if o.Objects.Store != nil && db.meta != nil { // Check opens the WAL without the metadata.
		db.replicator = replicator.New(db.replicatorEnv(), o.Passive)
		env.Owner = db.replicator.Owner
		db.shipper = db.replicator.Shipper
		if db.shipper != nil {
			db.meta.Observe = db.shipper.NoteMeta
		}
	}
	db.tier = tier.New(env)
}

func (db *DB) replicatorEnv() *replicator.Env {
	o := &db.opts
	return &replicator.Env{
		Jobs:           o.Jobs,
		Store:          o.Objects.Store,
		Name:           o.Objects.Name,
		BackupKeep:     o.Objects.BackupKeep,
		MemoryBytes:    o.Objects.BackupMemoryBytes,
		Replicated:     o.Replicate != nil,
		FS:             o.FS,
		Dir:            db.dir,
		Clock:          o.Clock,
		Ages:           db.ages,
		Logger:         o.Logger,
		Failpoint:      db.failpoint,
		Shards:         db.set,
		Records:        db.meta,
		WAL:            db.log,
		DirID:          db.claim.StoreID,
		PairLabel:      func() string { return db.set.PairLabel },
		Flush:          db.flushShard,
		PauseWrites:    db.pauseWrites,
		Change:         db.ChangeRecords,
		ChangeUrgently: db.changeRecordsUrgently,
		ReadOnly:       db.disk.ReadOnly,
		Failed:         db.failed,
		Member:         func() replicator.Member { return db.committer },
		Leads:          db.leads,
		Time:           db.clusterTime,
		Staleness:      db.replicaStaleness,
		Uses:           db.allObjectUses,
	}
}

func (db *DB) failpoint(name string) {
	if db.opts.Failpoint != nil {
		db.opts.Failpoint(name)
	}
}

func (db *DB) pauseWrites() (resume func()) {
	db.applying.Lock()
	return db.applying.Unlock
}

// allObjectUses returns the objects that the replicas of all nodes use.
func (db *DB) allObjectUses(ctx context.Context) (all []replicator.Use, err error) {
	uses, err := db.committer.Peers().ObjectUses(ctx)
	if err != nil {
		return nil, err
	}

	for _, use := range uses {
		all = append(all, replicator.Use(use))
	}
	return all, nil
}
