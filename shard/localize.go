package shard

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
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
// seals, and updates files, the result of Offer.CopyTo or CopyOffer. former and reserve are as for CopyTo.
func Localize(ctx context.Context, fsys vfs.FS, bucket *block.Bucket, dir string, files []CopiedFile, former func(name string) string, reserve int64) error {
	m, err := ReadManifest(fsys, dir)
	if err != nil || len(m.Seals)+len(m.Objects()) == 0 {
		return err
	}
	o := Options{Dir: dir, FS: fsys}
	o.EnsureDefaults()
	update := func(f CopiedFile) {
		files[slices.IndexFunc(files, func(old CopiedFile) bool { return old.Path == f.Path })] = f
	}
	for i, ref := range m.Blocks {
		if ref.Object == nil {
			continue
		}
		name := path.Join(o.tierDir(ref.Tier), ref.Name)
		f, err := copyObject(ctx, fsys, bucket, ref.Object, name, former(name), reserve)
		if err != nil {
			return fmt.Errorf("failed to download block %s: %w", ref.Name, err)
		}
		update(f)
		m.Blocks[i] = ref.Local()
	}
	m.Seals = nil
	b, err := encodeManifest(m)
	if err != nil {
		return err
	}
	name := path.Join(dir, manifestName)
	update(CopiedFile{Path: name, Size: int64(len(b)), CRC: crc32.Checksum(b, castagnoli)})
	return errors.Join(fsys.SyncDir(o.ColdDir), vfs.WriteFile(fsys, name, b))
}

// copyObject replaces a file with an object. It links the file former instead if that is a copy of the object.
func copyObject(ctx context.Context, fsys vfs.FS, bucket *block.Bucket, o *ObjectRef, name, former string, reserve int64) (f CopiedFile, err error) {
	if err := fsys.Remove(name); err != nil { // it may be a link to the live index
		return f, err
	}
	if former != "" && fsys.Link(former, name) == nil {
		sum := sha256.New()
		size, crc, err := eachPiece(ctx, fsys, name, func(b []byte, _ int64) error { _, err := sum.Write(b); return err })
		if err == nil && hex.EncodeToString(sum.Sum(nil)) == o.SHA256 {
			return CopiedFile{Path: name, Size: size, CRC: crc, Linked: true}, nil
		}
		if err := fsys.Remove(name); err != nil {
			return f, err
		}
	}
	if err := needRoom(fsys, name, reserve+o.Size); err != nil {
		return f, err
	}
	if err := downloadObject(ctx, fsys, bucket, o, name); err != nil {
		return f, err
	}
	f.Path = name
	f.Size, f.CRC, err = SumFile(ctx, fsys, name)
	return f, err
}
