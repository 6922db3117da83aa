package restore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

const concurrentDownloads, statTimeout = 8, 30 * time.Second

// downloader copies objects into a directory and verifies them.
type downloader struct {
	fs       vfs.FS
	store    objstore.Store
	dir      string
	progress func(done, total int64)
	mu       struct {
		sync.Mutex
		done, total int64
	}
}

// path returns the file of an object. A parsed key contains only letters, digits, dashes and slashes.
func (d *downloader) path(key bucket.Key) string {
	return path.Join(d.dir, strings.ReplaceAll(key.String(), "/", "_"))
}

// advance adds to the progress.
func (d *downloader) advance(done, total int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.done, d.mu.total = d.mu.done+done, d.mu.total+total
	d.progress(d.mu.done, d.mu.total)
}

// Write counts downloaded bytes.
func (d *downloader) Write(b []byte) (int, error) {
	d.advance(int64(len(b)), 0)
	return len(b), nil
}

// each calls fn concurrently for all objects, until a call fails.
func (d *downloader) each(ctx context.Context, objects []catalog.Ref, fn func(context.Context, catalog.Ref) error) error {
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrentDownloads)
	for _, o := range objects {
		if gctx.Err() == nil {
			g.Go(func() error { return fn(gctx, o) })
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return context.Cause(ctx)
}

func totalSize(objects []catalog.Ref) (n int64) {
	for _, o := range objects {
		n += min(o.Size, 1<<62-n) // the sizes are untrusted
	}
	return n
}

// mirror makes the directory contain exactly the objects, and returns the number of bytes that it had to
// download. It passes the result of each download to finished, and stops if that returns an error.
func (d *downloader) mirror(ctx context.Context, objects []catalog.Ref, finished func(catalog.Ref, error) error) (int64, error) {
	if err := vfs.MakeDir(d.fs, d.dir); err != nil {
		return 0, err
	}
	d.advance(0, totalSize(objects))
	missing, err := d.keepValid(ctx, objects)
	if err != nil {
		return 0, err
	}
	size := totalSize(missing)
	if free, err := d.fs.Free(d.dir); err != nil {
		return 0, err
	} else if free < uint64(size) {
		return 0, fmt.Errorf("%w: %s has %d bytes free, but the download requires %d", shard.ErrNoSpace, path.Dir(d.dir), free, size)
	}
	return size, d.each(ctx, missing, func(ctx context.Context, o catalog.Ref) error {
		err := d.fetch(ctx, o)
		if catalog.IsUnusable(err) { // It may have been corrupted in transit.
			d.advance(0, o.Size)
			err = d.fetch(ctx, o)
		}
		return finished(o, err)
	})
}

// keepValid removes the files of an earlier run that are not needed or not intact, and returns the objects
// that have no file.
func (d *downloader) keepValid(ctx context.Context, objects []catalog.Ref) (missing []catalog.Ref, err error) {
	names, err := d.fs.List(d.dir)
	if err != nil {
		return nil, err
	}
	valid := map[string]bool{}
	for _, o := range objects {
		name := path.Base(d.path(o.Key))
		if _, found := slices.BinarySearch(names, name); found && d.verify(ctx, o) == nil {
			valid[name] = true
			d.advance(o.Size, 0)
		} else {
			missing = append(missing, o)
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
	for _, name := range names {
		if !valid[name] {
			err = errors.Join(err, d.fs.Remove(path.Join(d.dir, name)))
		}
	}
	return missing, err
}

// removeAll removes the directory durably.
func (d *downloader) removeAll(ctx context.Context) error {
	if _, err := d.keepValid(ctx, nil); errors.Is(err, fs.ErrNotExist) {
		return d.fs.SyncDir(path.Dir(d.dir))
	} else if err != nil {
		return err
	}
	return errors.Join(d.fs.SyncDir(d.dir), d.fs.Remove(d.dir), d.fs.SyncDir(path.Dir(d.dir)))
}

// fetch downloads an object durably and verifies the file.
func (d *downloader) fetch(ctx context.Context, o catalog.Ref) error {
	r, err := d.store.Get(ctx, o.Key.String(), 0, o.Size)
	if err != nil {
		return d.explain(ctx, o, err)
	}
	defer r.Close()
	err = vfs.WriteWith(d.fs, d.path(o.Key), func(w io.Writer) error {
		_, err := io.Copy(io.MultiWriter(w, d), objstore.Exactly(r, o.Size))
		return err
	})
	if err != nil {
		return fmt.Errorf("failed to download %s: %w", o.Key, d.explain(ctx, o, err))
	}
	return d.verify(ctx, o)
}

// explain replaces the error of a download if the object is truncated. Stores have no common error for that.
func (d *downloader) explain(ctx context.Context, o catalog.Ref, err error) error {
	if catalog.IsUnusable(err) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, statTimeout)
	defer cancel()
	if info, statErr := d.store.Stat(ctx, o.Key.String()); statErr == nil && info.Size < o.Size {
		return catalog.Corrupt(o.Key, "%d bytes instead of %d", info.Size, o.Size)
	}
	return err
}

// verify checks the file of an object.
func (d *downloader) verify(ctx context.Context, o catalog.Ref) (err error) {
	if o.Segment != nil {
		for _, c := range o.Segment.Sections {
			if err := readSection(d.fs, d.path(o.Key), o.Segment, c, func(bucket.Entry) error { return context.Cause(ctx) }); err != nil {
				return err
			}
		}
		return nil
	}
	sum := sha256.New()
	size, err := shard.ReadFileTo(ctx, d.fs, d.path(o.Key), sum)
	if err == nil && (size != o.Size || hex.EncodeToString(sum.Sum(nil)) != o.SHA256) {
		err = catalog.Corrupt(o.Key, "SHA-256 mismatch")
	}
	return err
}

// readSection calls fn for each entry of a section of the segment in the file name.
func readSection(fsys vfs.FS, name string, s *bucket.Segment, c bucket.Section, fn func(bucket.Entry) error) (err error) {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	b := make([]byte, c.Size)
	if _, err := io.ReadFull(io.NewSectionReader(f, c.Offset, c.Size), b); err != nil {
		return err
	}
	return s.Entries(c, b, fn)
}
