package restore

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

// Options are engine.ObjectRestoreOptions with the defaults applied.
type Options struct {
	FS           vfs.FS
	StoreID      string
	Time         time.Time
	AllowMissing bool
	Progress     func(done, total int64)
	Failpoint    func(name string)
}

// Target has the steps of a restore that package engine provides.
type Target interface {
	// Shards returns the shards to restore, out of count.
	Shards(count int) []int
	// WriteMeta creates the directory's metadata store. point is the restored time, in Unix milliseconds.
	WriteMeta(m *bucket.Meta, point int64) error
	// Finish is the last step before the directory can be opened.
	Finish(*Result) error
}

// Result is the source of an engine.RestoredPoint.
type Result struct {
	Catalog    *catalog.Catalog
	Plan       *catalog.Plan
	Format     datadir.Format
	Meta       *bucket.Meta
	Shards     []int // those that were restored
	Indexes    []uint64
	Downloaded int64
	Missing    []Missing
}

// Run implements engine.RestoreFromObjects.
func Run(ctx context.Context, store objstore.Store, dir string, opts Options, dest Target) (*Result, error) {
	lost := &lostObjects{errs: map[string]error{}}
	if opts.AllowMissing {
		store = storeWithout{store, lost}
	}
	for { // Each repetition has found another lost object.
		point, err := (&attempt{opts: opts, store: store, dir: dir, lost: lost, dest: dest}).restore(ctx)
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

func (r *attempt) restore(ctx context.Context) (_ *Result, err error) {
	fsys, store, dir := r.opts.FS, r.store, r.dir
	if err := datadir.CheckVacant(fsys, dir); err != nil {
		return nil, err
	}
	c, err := loadCatalog(ctx, store, r.opts.StoreID)
	if err != nil {
		return nil, err
	}
	point := &Result{Catalog: c}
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
	point.Plan, point.Missing = r.plan, r.missing
	point.Format, point.Meta = r.format, r.image
	point.Shards, point.Indexes = r.shards, make([]uint64, len(r.plan.Shards))
	for _, i := range r.shards {
		m, err := shard.ReadManifest(fsys, path.Join(dir, datadir.ShardPath(i)))
		if err != nil {
			return nil, err
		}
		point.Indexes[i] = m.Applied
	}
	if err := r.dest.Finish(point); err != nil {
		return nil, err
	}
	return point, datadir.EndRestore(fsys, dir)
}

// attempt is one attempt of Run. It downloads all objects into datadir.DownloadsName, builds the
// shards from hard links to them, and removes the downloads.
type attempt struct {
	opts  Options
	store objstore.Store
	dir   string
	lost  *lostObjects
	dest  Target

	end       int64 // the requested time, or the time of the newest object
	missing   []Missing
	plan      *catalog.Plan
	shards    []int                  // those to restore
	states    []*catalog.StoredState // by shard
	downloads map[bucket.Key]catalog.Ref
	format    datadir.Format
	image     *bucket.Meta
}

// refuse explains why the requested time cannot be restored, and which times can. Those exclude unknown.
func (r *attempt) refuse(c *catalog.Catalog, err error, unknown ...catalog.Range) error {
	target := "the latest point"
	if !r.opts.Time.IsZero() {
		target = r.opts.Time.UTC().Format(time.RFC3339Nano)
	}
	ranges := ErrNoTimeRange
	if rest := catalog.Subtract(ExactRanges(c), unknown...); len(rest) > 0 {
		ranges = errors.New(recoverable(rest))
	}
	var problems strings.Builder
	for _, p := range c.Problems[:min(len(c.Problems), 5)] {
		fmt.Fprint(&problems, "\n  ", p.Err)
	}
	return fmt.Errorf("%w %s: %w\n  store %s: %w%s", ErrNotRecoverable, target, err, c.Listing[0].Store, ranges, &problems)
}

// selectPlan sets r.plan and r.end.
func (r *attempt) selectPlan(c *catalog.Catalog) (err error) {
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
func (r *attempt) prepare(ctx context.Context, c *catalog.Catalog) (err error) {
	if err := r.selectPlan(c); err != nil {
		return err
	}
	late := !r.opts.Time.IsZero() && slices.ContainsFunc(c.LateTimes(bucket.StandaloneNode), func(x catalog.Range) bool { return x.Contains(r.end) })
	if late && !r.opts.AllowMissing {
		return r.refuse(c, ErrEarlierRelease)
	}
	level := datadir.LevelFloor // Replaying the log writes blocks.
	r.shards = r.dest.Shards(len(r.plan.Shards))
	r.downloads = map[bucket.Key]catalog.Ref{}
	for i, p := range r.plan.Shards {
		st, err := r.remainingState(ctx, i)
		if err != nil {
			return err
		}
		if late {
			r.noteMissing(i, 0, "only those that the uploading node had not applied yet, because it ran an earlier release")
		}
		r.states, level = append(r.states, st), max(level, st.Level)
		objects := slices.Collect(maps.Values(st.Files))
		for _, s := range p.Sections {
			if err := catalog.CheckFormat(s.Segment.Key, s.Segment.Header.Format); err != nil {
				return err
			}
			objects = append(objects, catalog.SegmentRef(s.Segment))
			level = max(level, s.Segment.Header.Format.Level)
		}
		if slices.Contains(r.shards, i) {
			for _, o := range objects {
				r.downloads[o.Key] = o
			}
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
func (r *attempt) id() []byte {
	h := sha256.New()
	fmt.Fprintln(h, r.plan.Point, r.plan.Layout, r.opts.Time.IsZero(), r.plan.Meta.Key, r.plan.NextMeta, r.missing, r.shards)
	for _, p := range r.plan.Shards {
		fmt.Fprintln(h, p.State.Key)
		for _, s := range p.Sections {
			fmt.Fprintln(h, s.Segment.Key)
		}
	}
	return fmt.Appendf(nil, "%x\n", h.Sum(nil))
}

// run does everything except the removal of datadir.RestoringName. It returns the number of downloaded bytes.
func (r *attempt) run(ctx context.Context) (downloaded int64, err error) {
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
		if downloaded, err = r.fetchAll(ctx, d); err != nil {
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

// fetchAll fetches all objects. It continues after a lost one, so that one attempt finds all of them.
func (r *attempt) fetchAll(ctx context.Context, d *downloader) (int64, error) {
	var lost atomic.Pointer[error]
	size, err := d.mirror(ctx, slices.Collect(maps.Values(r.downloads)), func(o catalog.Ref, err error) error {
		if err == nil {
			r.opts.Failpoint("restore-after-download")
		} else if err = r.noteLost(o.Key, err); errors.As(err, &errPlanAgain{}) {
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
func (r *attempt) build(ctx context.Context, d *downloader) error {
	fsys := r.opts.FS
	if err := fsys.MkdirAll(path.Join(r.dir, "shards")); err != nil { // a cluster node may have none
		return err
	}
	for _, i := range r.shards {
		if err := (&shardRestore{attempt: r, files: d, target: i}).build(ctx); err != nil {
			return fmt.Errorf("shard %d: %w", i, err)
		}
		r.opts.Failpoint("restore-after-shard")
	}
	if err := errors.Join(fsys.SyncDir(path.Join(r.dir, "shards")), r.dest.WriteMeta(r.image, r.plan.Point)); err != nil {
		return err
	}
	return r.format.Write(fsys, r.dir)
}
