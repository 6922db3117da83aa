package shard

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"slices"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Localize makes the copy of a shard in dir independent of the object store, which deletes objects
// without regard to copies. It replaces the index of each tiered block with the whole block, removes the
// seals, and updates files, the result of CopyLocal or CopyRemote.
func (c Copier) Localize(ctx context.Context, bucket *block.Bucket, dir string, files []CopiedFile) error {
	m, err := ReadManifest(c.FS, dir)
	if err != nil || len(m.Seals)+len(m.Objects()) == 0 {
		return err
	}
	o := Options{Dir: dir, FS: c.FS}
	o.EnsureDefaults()
	update := func(f CopiedFile) {
		files[slices.IndexFunc(files, func(old CopiedFile) bool { return old.Path == f.Path })] = f
	}
	for i, ref := range m.Blocks {
		if ref.Object == nil {
			continue
		}
		name := path.Join(o.tierDir(ref.Tier), ref.Name)
		if err := o.removeIfThere(name); err != nil { // it may be a link to the live index
			return err
		}
		f, err := c.copyObject(ctx, bucket, ref.Object, name)
		if err != nil {
			return fmt.Errorf("failed to download block %s: %w", ref.Name, err)
		}
		update(*f)
		m.Blocks[i] = ref.Local()
		m.Blocks[i].Checksum = Checksum{CRC: f.CRC, SHA256: f.SHA256}
	}
	m.Seals = nil
	b, err := encodeManifest(m)
	if err != nil {
		return err
	}
	name := path.Join(dir, manifestName)
	update(CopiedFile{Path: name, Size: int64(len(b)), CRC: crc32.Checksum(b, castagnoli)})
	return errors.Join(c.FS.SyncDir(o.ColdDir), vfs.WriteFile(c.FS, name, b))
}

// copyObject writes an object to a new file, or links an earlier copy of it.
func (c Copier) copyObject(ctx context.Context, bucket *block.Bucket, o *ObjectRef, name string) (*CopiedFile, error) {
	if f, err := c.linkEarlier(ctx, name, o.Size, o.SHA256); f != nil || err != nil {
		return f, err
	}
	if err := needRoom(c.FS, name, c.Reserve+o.Size); err != nil {
		return nil, err
	}
	if err := downloadObject(ctx, c.FS, bucket, o, name); err != nil {
		return nil, err
	}
	size, crc, err := SumFile(ctx, c.FS, name)
	if err != nil {
		return nil, err
	}
	f := copiedBlock(name, size, Checksum{CRC: crc, SHA256: o.SHA256})
	f.Verified = true
	return f, nil
}
