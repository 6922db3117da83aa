package engine

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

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
	// Progress, if set, receives the number of bytes that have been read or found on disk, and the
	// total. Calls are not concurrent.
	Progress func(done, total int64)
	// Failpoint is called with the name of each step at which tests can inject a crash.
	Failpoint func(name string)
}

func (o *ObjectRestoreOptions) withDefaults() (d ObjectRestoreOptions) {
	if o != nil {
		d = *o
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
	// Indexes holds, for each shard, the index of the last restored log entry.
	Indexes []uint64
	// Downloaded is the number of bytes of blocks and log segments that this call downloaded.
	Downloaded int64
	// Missing lists the omitted data. It is empty unless the error is ErrPartialRestore.
	Missing []MissingData
}

// RestoreFromObjects creates a standalone data directory in dir from a continuous backup. dir must be
// empty or not exist. It will contain all tiers, including the blocks of the object-store tier, and gets
// its own store ID. Every object is verified, and the object store is only read.
//
// It fails with ErrNoBackup, ErrAmbiguousBackup, ErrNotRecoverable or ErrNotEmpty before it changes dir,
// unless the backup expires during the restore. After a later error or a crash, dir cannot be opened until the function is called again, which reuses
// the objects that were already downloaded.
func RestoreFromObjects(ctx context.Context, store objstore.Store, dir string, o *ObjectRestoreOptions) (*RestoredPoint, error) {
	opts, lost := o.withDefaults(), &lostObjects{errs: map[string]error{}}
	if opts.AllowMissing {
		store = storeWithout{store, lost}
	}
	for { // Each repetition has found another lost object.
		point, err := (&objectRestore{opts: opts, store: store, dir: dir, lost: lost}).restore(ctx)
		switch {
		case errors.As(err, &errPlanAgain{}):
		case catalog.IsUnusable(err) && !errors.Is(err, model.ErrVersion) && !errors.Is(err, ErrMissingObjects) && !opts.AllowMissing:
			return nil, fmt.Errorf("%w: %w", ErrMissingObjects, err)
		case err == nil && len(point.Missing) > 0:
			return point, ErrPartialRestore
		default:
			return point, err
		}
	}
}

func (r *objectRestore) restore(ctx context.Context) (_ *RestoredPoint, err error) {
	fsys, store, dir := r.opts.FS, r.store, r.dir
	if err := datadir.CheckVacant(fsys, dir); err != nil {
		return nil, err
	}
	c, err := loadCatalog(ctx, store, r.opts.StoreID)
	if err != nil {
		return nil, err
	}
	point := &RestoredPoint{Backup: describeCatalog(c)}
	if err := r.prepare(ctx, c); err != nil {
		return nil, err
	}
	lock, err := datadir.LockVacant(fsys, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if point.Downloaded, err = r.run(ctx); err != nil {
		return nil, fmt.Errorf("the restore is incomplete; run it again to resume: %w", err)
	}
	point.Time, point.Newest, point.Missing = utc(r.plan.Point), utc(r.plan.Newest), r.missing
	for i := range r.plan.Shards {
		m, err := shard.ReadManifest(fsys, path.Join(dir, datadir.ShardPath(i)))
		if err != nil {
			return nil, err
		}
		point.Indexes = append(point.Indexes, m.Applied)
	}
	return point, datadir.EndRestore(fsys, dir)
}

// objectRestore is one attempt of RestoreFromObjects. It downloads all objects into datadir.DownloadsName, builds the
// shards from hard links to them, and removes the downloads.
type objectRestore struct {
	opts  ObjectRestoreOptions
	store objstore.Store
	dir   string
	lost  *lostObjects

	end       int64 // the requested time, or the time of the newest object
	missing   []MissingData
	plan      *catalog.Plan
	states    []*storedState // by shard
	downloads map[bucket.Key]download
	format    datadir.Format
	image     *MetaImage
}

// refuse explains why the requested time cannot be restored, and which times can. Those exclude unknown.
func (r *objectRestore) refuse(c *catalog.Catalog, err error, unknown ...catalog.Range) error {
	target := "the latest point"
	if !r.opts.Time.IsZero() {
		target = r.opts.Time.UTC().Format(time.RFC3339Nano)
	}
	ranges := ErrNoTimeRange
	if rest := catalog.Subtract(exactRanges(c), unknown...); len(rest) > 0 {
		ranges = errors.New(recoverable(timeRanges(rest)))
	}
	var problems strings.Builder
	for _, p := range c.Problems[:min(len(c.Problems), 5)] {
		fmt.Fprint(&problems, "\n  ", p.Err)
	}
	return fmt.Errorf("%w %s: %w\n  store %s: %w%s", ErrNotRecoverable, target, err, c.Listing[0].Store, ranges, &problems)
}

// selectPlan sets r.plan and r.end.
func (r *objectRestore) selectPlan(c *catalog.Catalog) (err error) {
	at := int64(math.MaxInt64)
	for _, o := range c.Listing {
		r.end = max(r.end, o.Time)
	}
	newest := r.end
	if !r.opts.Time.IsZero() {
		at, r.end = r.opts.Time.UnixMilli(), r.opts.Time.UnixMilli()
	}
	if r.plan, err = c.At(at); err == nil {
		return nil
	}
	switch partial, partialErr := c.Partial(at); {
	case partialErr != nil || r.end > newest:
	case r.opts.AllowMissing:
		r.plan = partial
		return nil
	default:
		err = fmt.Errorf("%w; %w", err, ErrMissingObjects)
	}
	return r.refuse(c, err)
}

// prepare selects the objects, and reads the states and the records.
func (r *objectRestore) prepare(ctx context.Context, c *catalog.Catalog) (err error) {
	if err := r.selectPlan(c); err != nil {
		return err
	}
	late := !r.opts.Time.IsZero() && slices.ContainsFunc(c.LateTimes(standaloneNode), func(x catalog.Range) bool { return x.Contains(r.end) })
	if late && !r.opts.AllowMissing {
		return r.refuse(c, ErrEarlierRelease)
	}
	level := LevelFirst
	if r.plan.Layout.Shards > r.plan.Layout.Base {
		level = LevelSplits
	}
	r.downloads = map[bucket.Key]download{}
	for i, p := range r.plan.Shards {
		st, err := r.remainingState(ctx, i)
		if err != nil {
			return err
		}
		if late {
			r.noteMissing(i, 0, "only those that the uploading node had not applied yet, because it ran an earlier release")
		}
		r.states, level = append(r.states, st), max(level, st.level)
		for _, d := range st.files {
			r.downloads[d.key] = d
		}
		for _, s := range p.Sections {
			if err := checkBackupFormat(s.Segment.Key, s.Segment.Header.Format); err != nil {
				return err
			}
			r.downloads[s.Segment.Key], level = segmentDownload(s.Segment), max(level, s.Segment.Header.Format.Level)
		}
	}
	r.format = datadir.Format{Layout: r.plan.Layout, PairLabel: c.PairLabel, Level: level}
	if r.lacksRecords() {
		r.noteMissing(metaStream, r.plan.Meta.Time, "their newest copy is lost")
	}
	var unknown []catalog.Range
	if r.image, unknown, err = r.plannedImage(ctx); len(unknown) > 0 {
		return r.refuse(c, catalog.ErrUnknownTime, unknown...)
	}
	return err
}

// id returns a value that is equal for restores with the same result.
func (r *objectRestore) id() []byte {
	h := sha256.New()
	fmt.Fprintln(h, r.plan.Point, r.plan.Layout, r.opts.Time.IsZero(), r.plan.Meta.Key, r.plan.NextMeta, r.missing)
	for _, p := range r.plan.Shards {
		fmt.Fprintln(h, p.State.Key)
		for _, s := range p.Sections {
			fmt.Fprintln(h, s.Segment.Key)
		}
	}
	return fmt.Appendf(nil, "%x\n", h.Sum(nil))
}

// run does everything except the removal of datadir.RestoringName. It returns the number of downloaded bytes.
func (r *objectRestore) run(ctx context.Context) (downloaded int64, err error) {
	fsys, marker := r.opts.FS, path.Join(r.dir, datadir.RestoringName)
	d := &downloader{fs: fsys, store: r.store, dir: path.Join(r.dir, datadir.DownloadsName), progress: r.opts.Progress}
	// The marker holds the ID while the downloads are being removed, because they cannot be reused then.
	built, err := vfs.ReadFile(fsys, marker)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	if !bytes.Equal(built, r.id()) {
		if err := datadir.BeginRestore(fsys, r.dir); err != nil {
			return 0, err
		}
		if downloaded, err = r.download(ctx, d); err != nil {
			return 0, err
		}
		if err := r.build(ctx, d); err != nil {
			return 0, err
		}
		if err := vfs.WriteFile(fsys, marker, r.id()); err != nil {
			return 0, err
		}
	}
	r.opts.Failpoint("restore-before-cleanup")
	return downloaded, d.removeAll(ctx)
}

// download fetches all objects. It continues after a lost one, so that one attempt finds all of them.
func (r *objectRestore) download(ctx context.Context, d *downloader) (int64, error) {
	var lost atomic.Pointer[error]
	size, err := d.mirror(ctx, slices.Collect(maps.Values(r.downloads)), func(o download, err error) error {
		if err == nil {
			r.opts.Failpoint("restore-after-download")
		} else if err = r.noteLost(o.key, err); errors.As(err, &errPlanAgain{}) {
			lost.Store(&err)
			return nil
		}
		return err
	})
	if err == nil && lost.Load() != nil {
		err = *lost.Load()
	}
	return size, err
}

// build creates the contents of the data directory from the downloads.
func (r *objectRestore) build(ctx context.Context, d *downloader) error {
	fsys := r.opts.FS
	for i := range r.plan.Shards {
		if err := (&shardRestore{objectRestore: r, files: d, target: i}).build(ctx); err != nil {
			return fmt.Errorf("shard %d: %w", i, err)
		}
		r.opts.Failpoint("restore-after-shard")
	}
	if err := errors.Join(fsys.SyncDir(path.Join(r.dir, "shards")), restoreMeta(fsys, r.dir, r.image)); err != nil {
		return err
	}
	return r.format.Write(fsys, r.dir)
}
