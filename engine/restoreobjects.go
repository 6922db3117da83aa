package engine

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/shard"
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
	// Time is the point that was reached: the writes and deletes before it are included. Newest is later
	// if the backup of some shards goes further and no time was requested.
	Time, Newest time.Time
	// Indexes holds, for each shard, the index of the last restored log entry.
	Indexes []uint64
	// Downloaded is the number of bytes of blocks and log segments that this call downloaded.
	Downloaded int64
}

// RestoreFromObjects creates a standalone data directory in dir from a continuous backup. dir must be
// empty or not exist. It will contain all tiers, including the blocks of the object-store tier, and gets
// its own store ID. Every object is verified, and the object store is only read.
//
// It fails with ErrNoBackup, ErrAmbiguousBackup, ErrNotRecoverable or ErrNotEmpty before it changes dir.
// After a later error or a crash, dir cannot be opened until the function is called again, which reuses
// the objects that were already downloaded.
func RestoreFromObjects(ctx context.Context, store objstore.Store, dir string, o *ObjectRestoreOptions) (_ *RestoredPoint, err error) {
	r := &objectRestore{opts: o.withDefaults(), store: store, dir: dir}
	fsys := r.opts.FS
	if err := vacant(fsys, dir); err != nil {
		return nil, err
	}
	c, err := loadCatalog(ctx, store, r.opts.StoreID)
	if err != nil {
		return nil, err
	}
	point := &RestoredPoint{Backup: describeCatalog(c)}
	if err := r.prepare(ctx, c, point.Backup); err != nil {
		return nil, err
	}
	lock, err := lockVacant(fsys, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if point.Downloaded, err = r.run(ctx); err != nil {
		return nil, fmt.Errorf("the restore is incomplete; run it again to resume: %w", err)
	}
	point.Time, point.Newest = utc(r.plan.Point), utc(r.plan.Newest)
	for i := range r.plan.Shards {
		m, err := shard.ReadManifest(fsys, path.Join(dir, shardPath(i)))
		if err != nil {
			return nil, err
		}
		point.Indexes = append(point.Indexes, m.Applied)
	}
	return point, unmark(fsys, dir)
}

// objectRestore is one run of RestoreFromObjects. It downloads all objects into downloadsName, builds the
// shards from hard links to them, and removes the downloads.
type objectRestore struct {
	opts  ObjectRestoreOptions
	store objstore.Store
	dir   string

	plan      *catalog.Plan
	states    []*storedState // by shard
	downloads map[bucket.Key]download
	format    []byte
	pairLabel string
	image     *MetaImage
}

// prepare selects the objects, and reads the states and the records.
func (r *objectRestore) prepare(ctx context.Context, c *catalog.Catalog, b *ObjectBackup) (err error) {
	target := "the latest point"
	if r.opts.Time.IsZero() {
		r.plan, err = c.Latest()
	} else {
		target = r.opts.Time.UTC().Format(time.RFC3339Nano)
		r.plan, err = c.At(r.opts.Time.UnixMilli())
	}
	if err != nil {
		details := []string{fmt.Sprintf("store %s: %s", b.StoreID, b.recoverable())}
		for _, p := range c.Problems[:min(len(c.Problems), 5)] {
			details = append(details, p.Err.Error())
		}
		return fmt.Errorf("%w %s: %w\n  %s", ErrNotRecoverable, target, err, strings.Join(details, "\n  "))
	}
	level := LevelFirst
	if r.plan.Layout.Shards > r.plan.Layout.Base {
		level = LevelSplits
	}
	r.downloads, r.pairLabel = map[bucket.Key]download{}, c.PairLabel
	for _, p := range r.plan.Shards {
		st, err := readStoredState(ctx, r.store, p.State)
		if err != nil {
			return err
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
	if r.format, err = encodeFormat(r.plan.Layout, c.PairLabel, level); err != nil {
		return err
	}
	r.image, err = plannedImage(ctx, r.store, r.plan)
	return err
}

// plannedImage returns the metadata and records at the point of a plan.
func plannedImage(ctx context.Context, store objstore.Store, plan *catalog.Plan) (*MetaImage, error) {
	meta, err := readStoredMeta(ctx, store, plan.Meta)
	if err != nil {
		return nil, err
	}
	state := newMetaState()
	state.apply(&metaChange{described: meta.Metadata, records: meta.Records})
	if plan.NextMeta != nil {
		next, err := readStoredMeta(ctx, store, *plan.NextMeta)
		if err != nil {
			return nil, err
		}
		change := &metaChange{described: next.Metadata}
		for _, c := range next.Changes {
			if c.Time > plan.Point {
				break
			}
			change.records = append(change.records, c.Record)
		}
		state.apply(change)
	}
	image := &MetaImage{Metadata: slices.Collect(maps.Values(state.known)), Records: slices.Collect(maps.Values(state.records)), Rev: meta.Key.Seq}
	for _, r := range image.Records {
		image.Rev = max(image.Rev, r.Rev)
	}
	return image, nil
}

func readStoredMeta(ctx context.Context, store objstore.Store, o catalog.Object) (*bucket.Meta, error) {
	b, err := catalog.ReadHeader(ctx, store, o)
	if err != nil {
		return nil, err
	}
	return bucket.DecodeMeta(o.Key, b)
}

// id returns a value that is equal for restores with the same result.
func (r *objectRestore) id() []byte {
	h := sha256.New()
	fmt.Fprintln(h, r.plan.Point, r.plan.Layout, r.opts.Time.IsZero(), r.plan.Meta.Key, r.plan.NextMeta)
	for _, p := range r.plan.Shards {
		fmt.Fprintln(h, p.State.Key)
		for _, s := range p.Sections {
			fmt.Fprintln(h, s.Segment.Key)
		}
	}
	return fmt.Appendf(nil, "%x\n", h.Sum(nil))
}

// run does everything except the removal of restoringName. It returns the number of downloaded bytes.
func (r *objectRestore) run(ctx context.Context) (downloaded int64, err error) {
	fsys, marker := r.opts.FS, path.Join(r.dir, restoringName)
	d := &downloader{fs: fsys, store: r.store, dir: path.Join(r.dir, downloadsName), progress: r.opts.Progress}
	// The marker holds the ID while the downloads are being removed, because they cannot be reused then.
	built, err := vfs.ReadFile(fsys, marker)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	if !bytes.Equal(built, r.id()) {
		if err := beginRestore(fsys, r.dir); err != nil {
			return 0, err
		}
		if downloaded, err = d.mirror(ctx, slices.Collect(maps.Values(r.downloads)), func() { r.opts.Failpoint("restore-after-download") }); err != nil {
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
	return vfs.WriteFile(fsys, path.Join(r.dir, formatName), r.format)
}
