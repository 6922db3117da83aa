package shard

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"path"

	"github.com/strandline-db/strandline/wal/vfs"
)

// OfferedManifest returns the manifest in an offer's data. It verifies that each file can be created under
// its name without replacing another.
func OfferedManifest(data []byte) (*Manifest, error) {
	m, _, err := splitOffer(data)
	if err != nil {
		return nil, err
	}
	if m.Table != nil && (path.Ext(m.Table.Name) != path.Ext(spareName) || m.Table.Name == spareName) {
		return nil, fmt.Errorf("%w: invalid series table name %.200q", ErrManifest, m.Table.Name)
	}
	seen := map[string]bool{}
	for _, b := range m.Blocks {
		if b.Tier > Cold || path.Ext(b.Name) != blockSuffix || seen[b.Name] {
			return nil, fmt.Errorf("%w: invalid or repeated block %.200q in tier %d", ErrManifest, b.Name, b.Tier)
		}
		seen[b.Name] = true
	}
	return m, nil
}

// A FileCheck verifies that a file is a certain series table or whole block, and that all of it decodes.
type FileCheck func(ctx context.Context, fsys vfs.FS, file string) error

// FileChecks returns a check for each name in the manifest. The checks do not retain the manifest.
func (m *Manifest) FileChecks() map[string]FileCheck {
	checks, id := map[string]FileCheck{}, m.Shard
	for _, ref := range m.Blocks {
		checks[ref.Name] = func(ctx context.Context, fsys vfs.FS, file string) error {
			return checkBlock(ctx, Options{ID: id, FS: fsys}, file, ref.Local())
		}
	}
	if t := m.Table; t != nil {
		checks[t.Name] = func(_ context.Context, fsys vfs.FS, file string) error {
			return readTable(fsys, path.Dir(file), &TableRef{Name: path.Base(file), Size: t.Size, CRC: t.CRC}, func(uint32, []byte) {})
		}
	}
	return checks
}

// Assemble is Copier.CopyRemote for a result of OfferedManifest whose files are on the same file system. All blocks
// become local. files maps each name in the manifest to the path of the series table or the whole block. Blocks
// are hard-linked if possible.
func Assemble(ctx context.Context, fsys vfs.FS, id int, dir string, m *Manifest, files map[string]string) error {
	local := *m
	local.Blocks, local.Seals = nil, nil
	for _, ref := range m.Blocks {
		local.Blocks = append(local.Blocks, ref.Local())
	}
	encoded, err := encodeManifest(&local)
	if err != nil {
		return err
	}
	data := append(binary.AppendUvarint(nil, uint64(len(encoded))), encoded...)
	if m.Table != nil {
		table, err := vfs.ReadFile(fsys, files[m.Table.Name])
		if err != nil {
			return err
		}
		if data = append(data, table...); len(table) == 0 {
			return fmt.Errorf("%w: the series table is empty", ErrManifest)
		}
	}
	c := Copier{FS: fsys}
	_, _, err = c.copyOffer(ctx, id, dir, data, nil, func(ref BlockRef, name string) (_ *CopiedFile, err error) {
		ref.Checksum, err = c.verify(ctx, id, files[ref.Name], ref)
		if err != nil {
			return nil, err
		}
		return c.linkOrCopy(ctx, id, ref, files[ref.Name], name)
	})
	return err
}

// Detach makes the closed shard in dir independent of the log that was applied to it since Assemble. Its
// own log starts after the manifest, and it adopts no object of the original.
func Detach(fsys vfs.FS, dir string) error {
	m, err := ReadManifest(fsys, dir)
	if err != nil {
		return err
	}
	if m.Installed, m.Seals = true, nil; len(m.Objects()) > 0 {
		return fmt.Errorf("%w: %s still refers to the object store", ErrManifest, path.Join(dir, manifestName))
	}
	return writeManifest(fsys, dir, m)
}

// ReadFileTo writes the contents of a file to w, and returns its size.
func ReadFileTo(ctx context.Context, fsys vfs.FS, name string, w io.Writer) (int64, error) {
	size, _, err := eachPiece(ctx, fsys, name, func(b []byte, _ int64) error {
		_, err := w.Write(b)
		return err
	})
	return size, err
}
