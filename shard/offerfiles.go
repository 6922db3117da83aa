package shard

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
)

// OfferedFile is the series table or a block of an offer.
type OfferedFile struct {
	Name string
	Size int64 // in bytes
	// Identity is equal for two files of the same replica only if their contents are equal.
	Identity string
	// SHA256 is that of the contents in hexadecimal, or empty if it is not recorded.
	SHA256 string
}

// Identity is the OfferedFile.Identity of the block. It omits the fields that can change while the file
// stays the same.
func (b *BlockRef) Identity() string {
	return fmt.Sprintf("%s %d %d %d %d %d %d", b.Name, b.Bytes, b.Samples, b.MinT, b.MaxT, b.FromIndex, b.ToIndex)
}

// Files returns the files that the offer's manifest names.
func (o *Offer) Files() (files []OfferedFile) {
	if t := o.Manifest.Table; t != nil {
		files = append(files, OfferedFile{Name: t.Name, Size: t.Size, Identity: fmt.Sprintf("%s %d %d", t.Name, t.Size, t.CRC)})
	}
	for i := range o.Manifest.Blocks {
		b := &o.Manifest.Blocks[i]
		files = append(files, OfferedFile{Name: b.Name, Size: b.Bytes, Identity: b.Identity(), SHA256: b.Checksum.SHA256})
	}
	return files
}

// Split returns Data without the series table, which a receiver then fetches like a block, and the table.
// The table is empty if it is too large for Data.
func (o *Offer) Split() (manifest, table []byte, err error) {
	_, table, err = splitOffer(o.Data)
	return o.Data[:len(o.Data)-len(table)], table, err
}

// UseFile verifies the checksums of one of the offer's Files, and calls use with a reader of it.
func (o *Offer) UseFile(ctx context.Context, name string, use func(io.ReaderAt) error) error {
	if t := o.Manifest.Table; t != nil && t.Name == name {
		return o.useTable(t, use)
	}
	for _, b := range o.v.blocks {
		if b.ref.Name != name {
			continue
		}
		if err := checkSums(ctx, *o.s.opts, b.path, b.ref); err != nil {
			return err
		}
		f, err := o.s.opts.FS.Open(b.path)
		if err != nil {
			return err
		}
		return errors.Join(use(f), f.Close())
	}
	return fmt.Errorf("block %s: %w", name, fs.ErrNotExist)
}

func (o *Offer) useTable(t *TableRef, use func(io.ReaderAt) error) error {
	_, table, err := o.Split()
	if err != nil {
		return err
	}
	var r io.ReaderAt = bytes.NewReader(table)
	if o.v.table != nil {
		r = o.v.table
	}
	sum := crc32.New(castagnoli)
	size, err := io.Copy(sum, io.NewSectionReader(r, 0, t.Size))
	if err == nil {
		err = t.check(size, sum.Sum32())
	}
	if err != nil {
		return err
	}
	return use(r)
}
