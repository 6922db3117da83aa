package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

// CopiedFile is a file of a copy, named from the copy's folder, with its CRC32C.
type CopiedFile struct {
	Path string `json:"path"`
	Size int64  `json:"size"` // in bytes
	CRC  uint32 `json:"crc"`
	// SHA256 is that of a block, in hexadecimal. Earlier versions did not record it.
	SHA256 string `json:"sha256,omitempty"`
	// Linked reports that the file is a hard link, which uses no disk space.
	Linked bool `json:"-"`
	// Verified reports that the block was read and checked, for this copy or for the earlier one that makes it Trusted.
	Verified bool `json:"verified,omitempty"`
	// Trusted reports that an earlier copy has verified the same block, which need not be read again.
	Trusted bool `json:"-"`
}

// copiedBlock describes a block file with a checksum.
func copiedBlock(name string, size int64, sum Checksum) *CopiedFile {
	return &CopiedFile{Path: name, Size: size, CRC: sum.CRC, SHA256: sum.SHA256}
}

// A Copier writes offers to empty directories. Each becomes a durable, closed shard of a standalone
// server, with all tiers below it. The Copier verifies each block that it copies, but does not read a
// block that it can link if its checksum is known.
type Copier struct {
	FS vfs.FS
	// Reserve is the disk space that must remain free, in bytes. Otherwise, a copy fails with model.ErrReadOnly.
	Reserve int64
	// Earlier, if set, returns a file of an earlier copy that may equal the block that is to be written to
	// a path, or the zero value. Unless the file is Trusted, only its Path is used, and it is verified.
	Earlier func(name, sha256 string) CopiedFile
	// SkipTiered omits the index files of tiered blocks. Localize must then complete the copy.
	SkipTiered bool
}

// CopyLocal copies the offer of a local shard. It fails if a block is in quarantine, and quarantines one
// that it finds to be corrupt. It records any missing checksums in the shard's manifest.
func (c Copier) CopyLocal(ctx context.Context, o *Offer, dir string) ([]CopiedFile, error) {
	bs := o.s.blocks
	computed := map[*liveBlock]Checksum{}
	files, _, err := c.copyOffer(ctx, bs.opts.ID, dir, o.Data, o.fetch, func(ref BlockRef, name string) (*CopiedFile, error) {
		b, err := o.v.find(ref.Name)
		if err != nil {
			return nil, err
		}
		mustRead := !ref.Checksum.known() || !hasSize(c.FS, b.path, ref.Bytes)
		if mustRead {
			ref.Checksum, err = c.verify(ctx, bs.opts.ID, b.path, ref)
			if err != nil {
				return nil, bs.suspect(b, err)
			}
			if ref.Object == nil {
				computed[b] = ref.Checksum
			}
		}
		f, err := c.linkOrCopy(ctx, bs.opts.ID, ref, b.path, name)
		if model.IsDamage(err) { // of the copy, or also of the original
			_, cause := c.verify(ctx, bs.opts.ID, b.path, ref)
			err = cmp.Or(bs.suspect(b, cause), err)
		}
		if err != nil {
			return nil, err
		}
		f.Verified = f.Verified || mustRead
		return f, nil
	})
	if err != nil {
		return nil, err
	}
	for _, b := range o.v.blocks {
		if cause := b.bad.Load(); cause != nil {
			return nil, bs.inQuarantine(b, *cause)
		}
	}
	return files, bs.recordChecksums(ctx, computed)
}

// CopyRemote copies the offer of another replica of shard id, given its Offer.Data. It also returns the
// last log index in the copy.
func (c Copier) CopyRemote(ctx context.Context, id int, dir string, data []byte, fetch Fetch) ([]CopiedFile, uint64, error) {
	return c.copyOffer(ctx, id, dir, data, fetch, func(ref BlockRef, name string) (*CopiedFile, error) {
		return c.reuseOrWrite(ctx, id, ref, name, func() error { return copyPieces(ctx, c.FS, name, ref.Name, ref.Bytes, fetch) })
	})
}

// fetch is a Fetch from this shard itself.
func (o *Offer) fetch(_ context.Context, name string, off int64, n int, use func([]byte) error) error {
	b, err := o.s.ReadBlock(nil, name, off, n)
	if err != nil {
		return err
	}
	return use(b)
}

// copyOffer copies what an offer names; place puts a block at the given path.
func (c Copier) copyOffer(ctx context.Context, id int, dir string, data []byte, fetch Fetch, place func(ref BlockRef, name string) (*CopiedFile, error)) ([]CopiedFile, uint64, error) {
	m, table, err := decodeOffer(data)
	if err != nil {
		return nil, 0, err
	}
	if m.Shard != id {
		return nil, 0, fmt.Errorf("%w: received a snapshot of shard %d, expected shard %d", ErrManifest, m.Shard, id)
	}
	to := Options{ID: id, Dir: dir, FS: c.FS}
	to.EnsureDefaults()
	for _, d := range []string{dir, to.WarmDir, to.ColdDir} {
		if err := c.FS.MkdirAll(d); err != nil {
			return nil, 0, err
		}
	}
	var out []CopiedFile
	for i := range m.Blocks {
		ref := &m.Blocks[i]
		name := path.Join(to.tierDir(ref.Tier), path.Base(ref.Name))
		if ref.Object != nil && c.SkipTiered {
			out = append(out, CopiedFile{Path: name})
			continue
		}
		f, err := place(*ref, name)
		if err != nil {
			return nil, 0, fmt.Errorf("block %s: %w", ref.Name, err)
		}
		if ref.Object == nil {
			ref.Checksum = Checksum{CRC: f.CRC, SHA256: f.SHA256}
		}
		out = append(out, *f)
	}
	small, err := copySmall(ctx, to, m, table, fetch)
	if err != nil {
		return nil, 0, err
	}
	for _, d := range []string{to.WarmDir, to.ColdDir, dir} {
		if err := c.FS.SyncDir(d); err != nil {
			return nil, 0, err
		}
	}
	return append(out, small...), m.Applied, nil
}

// copySmall writes the series table and, last, the manifest.
func copySmall(ctx context.Context, to Options, m *Manifest, table []byte, fetch Fetch) ([]CopiedFile, error) {
	// The log is none of a single node's: it is to begin behind the manifest, in term 1.
	m.setMark(&Mark{Applied: m.Applied, Term: 1})
	m.Installed = true
	var out []CopiedFile
	if m.Table != nil {
		name := path.Join(to.Dir, m.Table.Name)
		if err := takeTable(ctx, to.FS, name, m.Table, table, fetch); err != nil {
			return nil, err
		}
		out = append(out, CopiedFile{Path: name, Size: m.Table.Size, CRC: m.Table.CRC})
	}
	b, err := encodeManifest(m)
	if err != nil {
		return nil, err
	}
	name := path.Join(to.Dir, manifestName)
	out = append(out, CopiedFile{Path: name, Size: int64(len(b)), CRC: crc32.Checksum(b, castagnoli)})
	return out, vfs.WriteFile(to.FS, name, b)
}

// linkOrCopy links or copies a block whose checksum is known.
func (c Copier) linkOrCopy(ctx context.Context, id int, ref BlockRef, from, to string) (*CopiedFile, error) {
	if c.FS.Link(from, to) == nil {
		f := copiedBlock(to, ref.Bytes, ref.Checksum)
		f.Linked = true
		f.Trusted = c.earlier(to, f.SHA256).Trusted
		f.Verified = f.Trusted
		return f, nil
	}
	return c.reuseOrWrite(ctx, id, ref, to, func() error {
		_, err := CopyFile(ctx, c.FS, from, to)
		return err
	})
}

// reuseOrWrite links an earlier copy of a block. If there is none, it calls write and verifies the result.
func (c Copier) reuseOrWrite(ctx context.Context, id int, ref BlockRef, name string, write func() error) (*CopiedFile, error) {
	if f, err := c.linkEarlier(ctx, name, ref.Bytes, ref.Checksum.SHA256); f != nil || err != nil {
		return f, err
	}
	if err := needRoom(c.FS, name, c.Reserve+ref.Bytes); err != nil {
		return nil, err
	}
	if err := write(); err != nil {
		return nil, err
	}
	sum, err := c.verify(ctx, id, name, ref)
	if err != nil {
		return nil, err
	}
	f := copiedBlock(name, ref.Bytes, sum)
	f.Verified = true
	return f, nil
}

// linkEarlier links a file of an earlier copy that has the given contents. It returns nil if there is none.
func (c Copier) linkEarlier(ctx context.Context, name string, size int64, sha256 string) (*CopiedFile, error) {
	earlier := c.earlier(name, sha256)
	if earlier.Path == "" || !hasSize(c.FS, earlier.Path, size) || c.FS.Link(earlier.Path, name) != nil {
		return nil, nil
	}
	sum := Checksum{CRC: earlier.CRC, SHA256: earlier.SHA256}
	var err error
	if !earlier.Trusted {
		sum, err = checksumOf(ctx, c.FS, name)
	}
	if err != nil || sum.SHA256 != sha256 {
		return nil, c.FS.Remove(name)
	}
	f := copiedBlock(name, size, sum)
	f.Linked = true
	f.Verified = true
	f.Trusted = earlier.Trusted
	return f, nil
}

func (c Copier) earlier(name, sha256 string) CopiedFile {
	if c.Earlier == nil || sha256 == "" {
		return CopiedFile{}
	}
	return c.Earlier(name, sha256)
}

func (c Copier) verify(ctx context.Context, id int, name string, ref BlockRef) (Checksum, error) {
	return verifyFile(ctx, Options{ID: id, FS: c.FS}, name, ref)
}

func hasSize(fsys vfs.FS, name string, size int64) bool {
	info, err := fsys.Stat(name)
	return err == nil && info.Size() == size
}

func needRoom(fsys vfs.FS, to string, need int64) error {
	free, err := fsys.Free(path.Dir(to))
	if err == nil && free < uint64(need) {
		err = fmt.Errorf("%w: %d bytes are free, but %d are required to write the backup file %s; free disk space or use another disk", model.ErrReadOnly, free, need, to)
	}
	return err
}

// copyPiece is how many bytes are copied at a time.
const copyPiece = 1 << 20

// CopyFile makes a durable copy of a file; the name is not yet durable.
func CopyFile(ctx context.Context, fsys vfs.FS, from, to string) (_ *CopiedFile, err error) {
	f, err := fsys.Create(to)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	c := &CopiedFile{Path: to}
	c.Size, c.CRC, err = eachPiece(ctx, fsys, from, func(b []byte, off int64) error {
		_, err := f.WriteAt(b, off)
		return err
	})
	if err != nil {
		return nil, err
	}
	return c, f.Sync()
}

// SumFile returns a file's size and CRC32C.
func SumFile(ctx context.Context, fsys vfs.FS, name string) (size int64, crc uint32, err error) {
	return eachPiece(ctx, fsys, name, func([]byte, int64) error { return nil })
}

func eachPiece(ctx context.Context, fsys vfs.FS, name string, fn func(b []byte, off int64) error) (size int64, crc uint32, err error) {
	f, err := fsys.Open(name)
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if size, err = f.Size(); err != nil {
		return 0, 0, err
	}
	buf := make([]byte, min(copyPiece, size))
	if err := budget.Of(ctx).Reserve(int64(len(buf))); err != nil {
		return 0, 0, err
	}
	defer budget.Of(ctx).Release(int64(len(buf)))
	for off := int64(0); off < size; off += int64(len(buf)) {
		if err := ctx.Err(); err != nil {
			return 0, 0, context.Cause(ctx)
		}
		buf = buf[:min(int64(len(buf)), size-off)]
		if _, err := f.ReadAt(buf, off); err != nil && !errors.Is(err, io.EOF) {
			return 0, 0, err
		}
		crc = crc32.Update(crc, castagnoli, buf)
		if err := fn(buf, off); err != nil {
			return 0, 0, err
		}
	}
	return size, crc, nil
}
