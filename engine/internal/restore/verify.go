package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Verify implements engine.VerifyObjectBackup.
func Verify(ctx context.Context, store objstore.Store, tempDir string, opts Options, report func(key string, err error)) (*catalog.Catalog, error) {
	c, err := loadCatalog(ctx, store, opts.StoreID)
	if err != nil {
		return nil, err
	}
	v := &verifier{downloader: &downloader{fs: opts.FS, store: store, dir: tempDir, progress: opts.Progress}, report: report,
		objects: map[bucket.Key]catalog.Ref{}, checks: map[bucket.Key]shard.FileCheck{}, reported: map[string]bool{}, notFound: map[bucket.Key]error{}}
	v.catalogProblems(c)
	if err := v.readHeaders(ctx, c); err != nil {
		return nil, err
	}
	if err := vfs.MakeDir(opts.FS, tempDir); err != nil {
		return nil, err
	}
	objects := slices.DeleteFunc(slices.Collect(maps.Values(v.objects)), func(d catalog.Ref) bool { return v.reported[d.Key.String()] })
	v.advance(0, totalSize(objects))
	if err := v.each(ctx, objects, v.check); err != nil {
		return nil, err
	}
	if len(v.notFound) > 0 {
		if c, err = loadCatalog(ctx, store, c.Listing[0].Store); err != nil {
			return nil, err
		}
	}
	v.reportMissing(c)
	return c, nil
}

// reportMissing reports what a catalog lacks. Objects that garbage collection has deleted since an earlier
// catalog are neither listed in it nor needed by it.
func (v *verifier) reportMissing(c *catalog.Catalog) {
	v.catalogProblems(c)
	for key, err := range v.notFound {
		if _, listed := c.Listing.Find(key); listed {
			v.problem(key.String(), err)
		}
	}
	store := c.Listing[0].Store
	for _, g := range c.Gaps() {
		v.report(bucket.Prefix(store, bucket.KindLog), fmt.Errorf("log entries %d to %d of shard %d are missing, because they were never uploaded or a segment was lost", g.First, g.Last, g.Shard))
	}
	if lost := c.Listing.IncrementsWithoutBase(); len(lost) > 0 {
		v.report(bucket.Prefix(store, bucket.KindMeta), fmt.Errorf("the full copy of the records that %s and %d later objects need is missing", lost[0].Key, len(lost)-1))
	}
	if _, err := c.Latest(); err != nil {
		v.report(store+"/", fmt.Errorf("the latest point cannot be restored: %w", err))
	}
}

// catalogProblems reports the problems of a catalog, and exempts the replaced states from all reports.
func (v *verifier) catalogProblems(c *catalog.Catalog) {
	for _, p := range c.Problems {
		v.reported[p.Key] = v.reported[p.Key] || p.Replaced
		v.problem(p.Key, p.Err)
	}
}

// verifier is one run of Verify.
type verifier struct {
	*downloader
	objects map[bucket.Key]catalog.Ref
	checks  map[bucket.Key]shard.FileCheck

	reporting sync.Mutex // guards the following fields
	report    func(key string, err error)
	reported  map[string]bool
	notFound  map[bucket.Key]error // since the catalog was loaded
}

// problem reports the first problem of each object.
func (v *verifier) problem(key string, err error) {
	v.reporting.Lock()
	defer v.reporting.Unlock()
	if !v.reported[key] {
		v.reported[key] = true
		v.report(key, err)
	}
}

// unlessUnusable reports err if it is a problem of the object, and returns any other error.
func (v *verifier) unlessUnusable(key bucket.Key, err error) error {
	if errors.Is(err, objstore.ErrNotFound) {
		v.reporting.Lock()
		defer v.reporting.Unlock()
		v.notFound[key] = err
		return nil
	}
	if catalog.IsUnusable(err) {
		v.problem(key.String(), err)
		return nil
	}
	return err
}

// readHeaders verifies the states and Metas, and collects the objects to download.
func (v *verifier) readHeaders(ctx context.Context, c *catalog.Catalog) error {
	for _, s := range c.Segments {
		v.objects[s.Key] = catalog.SegmentRef(s)
		if err := catalog.CheckFormat(s.Key, s.Header.Format); err != nil {
			v.problem(s.Key.String(), err)
		}
	}
	for _, o := range c.Listing.Of(bucket.KindMeta) {
		if _, err := catalog.ReadMeta(ctx, v.store, o); v.unlessUnusable(o.Key, err) != nil {
			return err
		}
	}
	for _, o := range c.Listing.Of(bucket.KindState) {
		st, err := catalog.ReadState(ctx, v.store, o)
		if err != nil {
			if v.unlessUnusable(o.Key, err) != nil {
				return err
			}
			continue
		}
		for _, d := range st.IndexFiles {
			v.objects[d.Key] = d
		}
		for name, check := range st.Manifest.FileChecks() {
			d := st.Files[name]
			v.objects[d.Key], v.checks[d.Key] = d, check
		}
	}
	return nil
}

// check downloads an object, verifies it and removes the file.
func (v *verifier) check(ctx context.Context, o catalog.Ref) (err error) {
	file := v.path(o.Key)
	defer func() {
		if rerr := v.fs.Remove(file); !errors.Is(rerr, fs.ErrNotExist) {
			err = errors.Join(err, rerr)
		}
	}()
	if err := v.fetch(ctx, o); err != nil {
		return v.unlessUnusable(o.Key, err)
	}
	if check := v.checks[o.Key]; check != nil {
		if err := check(ctx, v.fs, file); err != nil && ctx.Err() == nil {
			v.problem(o.Key.String(), err)
		}
	}
	return nil
}
