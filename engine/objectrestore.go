package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/engine/internal/restore"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

var (
	// ErrNoBackup means that an object store contains no continuous backup, or none with the requested ID.
	ErrNoBackup = restore.ErrNoBackup
	// ErrAmbiguousBackup means that an object store contains the backups of several stores, and none was chosen.
	ErrAmbiguousBackup = restore.ErrAmbiguousBackup
	// ErrNotRecoverable means that a continuous backup cannot be restored completely to the requested time.
	ErrNotRecoverable = restore.ErrNotRecoverable
	// ErrNoTimeRange accompanies ErrNotRecoverable if no other time can be selected either.
	ErrNoTimeRange = restore.ErrNoTimeRange
	// ErrEarlierRelease accompanies ErrNotRecoverable if the log does not show which writes precede the requested
	// time. ObjectRestoreOptions.AllowMissing restores the writes that are known to precede it.
	ErrEarlierRelease = restore.ErrEarlierRelease
	// ErrMissingObjects accompanies the error of a restore that ObjectRestoreOptions.AllowMissing would complete in part.
	ErrMissingObjects = restore.ErrMissingObjects
	// ErrPartialRestore means that a restore has created a usable data directory, but without RestoredPoint.Missing.
	ErrPartialRestore = restore.ErrPartialRestore
)

// ObjectBackup describes the continuous backup of one standalone server or cluster.
type ObjectBackup struct {
	StoreID string `json:"storeId"`
	// Hosts are the host names of the nodes that have uploaded the log, sorted. For a node that did not record
	// its host name, it is the node name.
	Hosts  []string `json:"hosts,omitempty"`
	Shards int      `json:"shards"` // after the newest split; 0 if no state can be read
	// Objects and Bytes count everything under the store ID, including the object-store tier.
	Objects int   `json:"objects"`
	Bytes   int64 `json:"bytes"`
	// Ranges are the times that can be restored, oldest first.
	Ranges []TimeRange `json:"ranges"`
	// Latest is the point that a restore without a time reaches. It is zero if that restore fails.
	Latest time.Time `json:"latest,omitzero"`
	// Problems describes corrupt or missing objects, and unreliable times. Ranges and Latest do not depend on them.
	Problems []string `json:"problems,omitempty"`
}

// TimeRange is a range of times, including both ends.
type TimeRange struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// String returns both times in RFC 3339 format.
func (r TimeRange) String() string {
	return r.From.Format(time.RFC3339Nano) + " to " + r.To.Format(time.RFC3339Nano)
}

// ListObjectBackups describes the continuous backups in an object store, ordered by store ID. If storeID
// is not empty, it describes only that one. It reads all states and the header of every log segment, but
// no blocks. It fails with ErrNoBackup if there is no backup.
func ListObjectBackups(ctx context.Context, store objstore.Store, storeID string) ([]*ObjectBackup, error) {
	catalogs, err := restore.LoadCatalogs(ctx, store, storeID)
	var backups []*ObjectBackup
	for _, c := range catalogs {
		backups = append(backups, describeCatalog(c))
	}
	return backups, err
}

func describeCatalog(c *catalog.Catalog) *ObjectBackup {
	b := &ObjectBackup{StoreID: c.Listing[0].Store, Hosts: restore.Hosts(c), Shards: c.Layout.Shards, Objects: len(c.Listing), Bytes: c.Listing.Bytes(),
		Ranges: timeRanges(restore.ExactRanges(c))}
	for _, p := range c.Problems {
		b.Problems = append(b.Problems, p.Err.Error())
	}
	for _, r := range timeRanges(catalog.Subtract(c.Ranges(), restore.ExactRanges(c)...)) {
		b.Problems = append(b.Problems, fmt.Sprintf("an earlier release uploaded the log from %s, so a restore to these times can be incomplete", r))
	}
	if plan, err := c.Latest(); err == nil {
		b.Latest = utc(plan.Point)
	} else {
		b.Problems = append(b.Problems, "the latest point cannot be restored: "+err.Error())
	}
	return b
}

func timeRanges(ranges []catalog.Range) []TimeRange {
	out := []TimeRange{}
	for _, r := range ranges {
		out = append(out, TimeRange{utc(r.From), utc(r.To)})
	}
	return out
}

// ObjectRestoreOptions configure RestoreFromObjects and VerifyObjectBackup. A nil pointer or a zero
// field selects the default.
type ObjectRestoreOptions struct {
	FS vfs.FS // default: the operating system's file system
	// StoreID selects the backup. It is required if the object store contains more than one.
	StoreID string
	// Time is the point in time to restore, on the clock of the server that made the backup.
	// Default: the latest.
	Time time.Time
	// AllowMissing restores the remaining data if objects are missing, corrupt or archived. If that omits
	// anything, RestoreFromObjects returns both its result and ErrPartialRestore.
	AllowMissing bool
	// Node, if set, limits RestoreFromObjects to the shards of one cluster node.
	Node RestoreNode
	// Progress, if set, receives the number of bytes that have been read or found on disk, and the
	// total. Calls are not concurrent.
	Progress func(done, total int64)
	// Failpoint is called with the name of each step at which tests can inject a crash.
	Failpoint func(name string)
}

func (o *ObjectRestoreOptions) withDefaults() (d restore.Options) {
	if o != nil {
		d = restore.Options{FS: o.FS, StoreID: o.StoreID, Time: o.Time, AllowMissing: o.AllowMissing, Progress: o.Progress, Failpoint: o.Failpoint}
	}
	if d.FS == nil {
		d.FS = vfs.OS{}
	}
	if d.Progress == nil {
		d.Progress = func(_, _ int64) {}
	}
	if d.Failpoint == nil {
		d.Failpoint = func(string) {}
	}
	return d
}

// RestoredPoint describes the result of a restore from an object store.
type RestoredPoint struct {
	Backup *ObjectBackup
	// Time is the point that was reached: the writes and deletes before it are included. No write after
	// Newest is. Newest is later if the time of some writes is not known exactly, or if no time was requested
	// and the backup of some shards goes further.
	Time, Newest time.Time
	// Indexes holds, for each shard, the index of the last restored log entry, or 0 if ObjectRestoreOptions.Node
	// omits the shard.
	Indexes []uint64
	// Downloaded is the number of bytes of blocks and log segments that this call downloaded.
	Downloaded int64
	// Missing lists the omitted data. It is empty unless the error is ErrPartialRestore.
	Missing []MissingData
}

// MissingData describes data that a restore with ObjectRestoreOptions.AllowMissing has omitted.
type MissingData struct {
	// Shard is the shard that lacks the data, or -1 for the records and metric metadata.
	Shard int
	// Block is set if a block is missing. Range then contains the timestamps of its samples. Otherwise changes
	// are missing, and Range contains the times at which they were made. Its From is zero if that is unknown.
	Block bool
	Range TimeRange
	// Reason describes the lost object.
	Reason string
}

// String describes the data in one line.
func (m MissingData) String() string {
	when := "up to " + m.Range.To.Format(time.RFC3339Nano)
	if !m.Range.From.IsZero() {
		when = "from " + m.Range.String()
	}
	switch {
	case m.Shard < 0:
		return fmt.Sprintf("records and metric metadata: changes made %s (%s)", when, m.Reason)
	case m.Block:
		return fmt.Sprintf("shard %d: samples with timestamps %s (%s)", m.Shard, when, m.Reason)
	}
	return fmt.Sprintf("shard %d: writes and deletes made %s (%s)", m.Shard, when, m.Reason)
}

// RestoreFromObjects creates a standalone data directory in dir from a continuous backup. dir must be
// empty or not exist. It will contain all tiers, including the blocks of the object-store tier, and gets
// its own store ID. Every object is verified, and the object store is only read.
//
// It fails with ErrNoBackup, ErrAmbiguousBackup, ErrNotRecoverable or ErrNotEmpty before it changes dir,
// unless the backup expires during the restore. After a later error or a crash, dir cannot be opened until the function is called again, which reuses
// the objects that were already downloaded.
func RestoreFromObjects(ctx context.Context, store objstore.Store, dir string, o *ObjectRestoreOptions) (*RestoredPoint, error) {
	opts := o.withDefaults()
	target := &objectTarget{fs: opts.FS, dir: dir, latest: opts.Time.IsZero()}
	if o != nil {
		target.node = o.Node
	}
	r, err := restore.Run(ctx, store, dir, opts, target)
	if r == nil {
		return nil, err
	}
	point := &RestoredPoint{Backup: describeCatalog(r.Catalog), Time: utc(r.Plan.Point), Newest: utc(r.Plan.Newest), Indexes: r.Indexes, Downloaded: r.Downloaded}
	for _, m := range r.Missing {
		point.Missing = append(point.Missing, MissingData{m.Shard, m.Block, TimeRange{m.From, m.To}, m.Reason})
	}
	return point, err
}

// VerifyObjectBackup reads every object of a continuous backup, including the tier objects that it refers
// to. It verifies all checksums, decodes every block and log segment, and checks that no log entries are
// missing. It reports each problem with the key of its object, and returns an error only if there is no
// backup or the verification could not run. It ignores o.Time. An unusable state that the server has replaced
// is only listed in the result's Problems, and the result's Ranges omit the times that need it.
//
// Up to eight objects at a time are stored in tempDir, which no other call may use concurrently.
func VerifyObjectBackup(ctx context.Context, store objstore.Store, tempDir string, o *ObjectRestoreOptions, report func(key string, err error)) (*ObjectBackup, error) {
	c, err := restore.Verify(ctx, store, tempDir, o.withDefaults(), report)
	if err != nil {
		return nil, err
	}
	return describeCatalog(c), nil
}

// utc converts a time in milliseconds.
func utc(ms int64) time.Time { return time.UnixMilli(ms).UTC() }
