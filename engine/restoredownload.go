package engine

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

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

const concurrentDownloads = 8

// download is an object, and what is needed to verify it: a SHA-256, or the header of a segment.
type download struct {
	key     bucket.Key
	size    int64
	sha256  string
	segment *bucket.Segment
}

func fileDownload(f bucket.File) download {
	return download{key: f.Key, size: f.Size, sha256: f.Key.ID}
}

func tierDownload(o ObjectRef) download {
	key, _ := bucket.ParseKey(o.Key)
	return download{key: key, size: o.Size, sha256: o.SHA256}
}

func segmentDownload(s *catalog.Segment) download {
	return download{key: s.Key, size: s.Size, segment: s.Header}
}

func corruptObject(key bucket.Key, format string, args ...any) error {
	return &model.CorruptionError{Path: key.String(), Err: fmt.Errorf(format, args...)}
}

// storedState is a shard's state in a continuous backup.
type storedState struct {
	manifest *shard.Manifest
	level    int
	// files holds the series table and each whole block, by its name in the manifest.
	files map[string]download
	// indexFiles are the local parts of tiered blocks, which a restore does not need.
	indexFiles []download
}

func readStoredState(ctx context.Context, store objstore.Store, o catalog.Object) (*storedState, error) {
	b, err := catalog.ReadHeader(ctx, store, o)
	if err != nil {
		return nil, err
	}
	state, err := bucket.DecodeState(o.Key, b)
	if err != nil {
		return nil, err
	}
	if err := checkBackupFormat(o.Key, state.Format); err != nil {
		return nil, err
	}
	m, err := shard.OfferedManifest(state.Offer)
	if err != nil {
		return nil, corruptObject(o.Key, "%w", err)
	}
	if m.Shard != o.Shard || m.Applied != o.Index {
		return nil, corruptObject(o.Key, "the manifest is that of shard %d at entry %d", m.Shard, m.Applied)
	}
	if m.Partition.LastSplit() != state.LastSplit {
		return nil, corruptObject(o.Key, "the manifest was last split at %d shards, not %d", m.Partition.LastSplit(), state.LastSplit)
	}
	uploaded := map[string]download{}
	for _, f := range state.Files {
		uploaded[f.Name] = fileDownload(f)
	}
	st := &storedState{manifest: m, level: state.Format.Level, files: map[string]download{}}
	sizes := map[string]int64{}
	if m.Table != nil {
		st.files[m.Table.Name], sizes[m.Table.Name] = uploaded[m.Table.Name], m.Table.Size
	}
	for _, ref := range m.Blocks {
		d, ok := uploaded[ref.Name]
		if ref.Object != nil {
			if ok {
				st.indexFiles = append(st.indexFiles, d)
			}
			d = tierDownload(*ref.Object)
		}
		st.files[ref.Name], sizes[ref.Name] = d, ref.Local().Bytes
	}
	for name, d := range st.files {
		if d.key.Store == "" || d.size != sizes[name] || d.size < 0 {
			return nil, corruptObject(o.Key, "no object matches the manifest's file %.200q", name)
		}
	}
	return st, nil
}

// checkBackupFormat fails if this version cannot use an object.
func checkBackupFormat(key bucket.Key, f bucket.Format) error {
	if f.Level > LevelNewest || f.Shards > maxShards {
		return fmt.Errorf("%s has %d shards and feature level %d: %w; use a newer version of strandline", key, f.Shards, f.Level, model.ErrVersion)
	}
	return nil
}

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
func (d *downloader) each(ctx context.Context, objects []download, fn func(context.Context, download) error) error {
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

func totalSize(objects []download) (n int64) {
	for _, o := range objects {
		n += min(o.size, 1<<62-n) // the sizes are untrusted
	}
	return n
}

// mirror makes the directory contain exactly the objects, and returns the number of bytes that it had to
// download. It passes the result of each download to finished, and stops if that returns an error.
func (d *downloader) mirror(ctx context.Context, objects []download, finished func(download, error) error) (int64, error) {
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
		return 0, fmt.Errorf("%w: %s has %d bytes free, but the download requires %d", ErrNoSpace, path.Dir(d.dir), free, size)
	}
	return size, d.each(ctx, missing, func(ctx context.Context, o download) error {
		err := d.fetch(ctx, o)
		if catalog.IsUnusable(err) { // It may have been corrupted in transit.
			d.advance(0, o.size)
			err = d.fetch(ctx, o)
		}
		return finished(o, err)
	})
}

// keepValid removes the files of an earlier run that are not needed or not intact, and returns the objects
// that have no file.
func (d *downloader) keepValid(ctx context.Context, objects []download) (missing []download, err error) {
	names, err := d.fs.List(d.dir)
	if err != nil {
		return nil, err
	}
	valid := map[string]bool{}
	for _, o := range objects {
		name := path.Base(d.path(o.key))
		if _, found := slices.BinarySearch(names, name); found && d.verify(ctx, o) == nil {
			valid[name] = true
			d.advance(o.size, 0)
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
func (d *downloader) fetch(ctx context.Context, o download) error {
	r, err := d.store.Get(ctx, o.key.String(), 0, o.size)
	if err != nil {
		return d.explain(ctx, o, err)
	}
	defer r.Close()
	err = vfs.WriteWith(d.fs, d.path(o.key), func(w io.Writer) error {
		_, err := io.Copy(io.MultiWriter(w, d), objstore.Exactly(r, o.size))
		return err
	})
	if err != nil {
		return fmt.Errorf("failed to download %s: %w", o.key, d.explain(ctx, o, err))
	}
	return d.verify(ctx, o)
}

// explain replaces the error of a download if the object is truncated. Stores have no common error for that.
func (d *downloader) explain(ctx context.Context, o download, err error) error {
	if catalog.IsUnusable(err) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	if info, statErr := d.store.Stat(ctx, o.key.String()); statErr == nil && info.Size < o.size {
		return corruptObject(o.key, "%d bytes instead of %d", info.Size, o.size)
	}
	return err
}

// verify checks the file of an object.
func (d *downloader) verify(ctx context.Context, o download) (err error) {
	if o.segment != nil {
		for _, c := range o.segment.Sections {
			if err := readSection(d.fs, d.path(o.key), o.segment, c, func(bucket.Entry) error { return context.Cause(ctx) }); err != nil {
				return err
			}
		}
		return nil
	}
	sum := sha256.New()
	size, err := shard.ReadFileTo(ctx, d.fs, d.path(o.key), sum)
	if err == nil && (size != o.size || hex.EncodeToString(sum.Sum(nil)) != o.sha256) {
		err = corruptObject(o.key, "SHA-256 mismatch")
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
