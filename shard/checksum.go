package shard

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"hash/crc32"
	"slices"

	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Checksum holds the checksums of a whole block file. The zero value means that they are unknown.
type Checksum struct {
	// CRC is the CRC32C that backups list. It detects corruption but does not identify a block: each section
	// ends in its own CRC32C, so all valid files with the same section sizes have the same CRC.
	CRC uint32 `json:"crc"`
	// SHA256 identifies the contents. It is hexadecimal.
	SHA256 string `json:"sha256"`
}

func (c Checksum) known() bool { return c.SHA256 != "" }

// checksummer is an io.Writer that computes a Checksum.
type checksummer struct {
	crc uint32
	sha hash.Hash
}

func newChecksummer() *checksummer { return &checksummer{sha: sha256.New()} }

func (c *checksummer) Write(b []byte) (int, error) {
	c.crc = crc32.Update(c.crc, castagnoli, b)
	return c.sha.Write(b)
}

func (c *checksummer) sum() Checksum {
	return Checksum{CRC: c.crc, SHA256: hex.EncodeToString(c.sha.Sum(nil))}
}

// summingStorage computes the checksum of one file while it is written.
type summingStorage struct {
	storage.Storage
	name string
	sum  *checksummer
}

func (s summingStorage) Create(ctx context.Context, name string) (storage.Writable, error) {
	w, err := s.Storage.Create(ctx, name)
	if err != nil || name != s.name {
		return w, err
	}
	return summingWritable{w, s.sum}, nil
}

type summingWritable struct {
	storage.Writable
	sum *checksummer
}

func (w summingWritable) Write(b []byte) (int, error) {
	n, err := w.Writable.Write(b)
	if err != nil {
		return n, err
	}
	return w.sum.Write(b)
}

// checksumOf reads a file and returns its checksum.
func checksumOf(ctx context.Context, fsys vfs.FS, name string) (Checksum, error) {
	c := newChecksummer()
	_, err := ReadFileTo(ctx, fsys, name, c)
	return c.sum(), err
}

// verifyFile verifies that a file is the block that ref describes, and returns its checksum. If ref has no
// checksum, it reads the file twice.
func verifyFile(ctx context.Context, o Options, name string, ref BlockRef) (Checksum, error) {
	sum, err := checksumOf(ctx, o.FS, name)
	if err != nil {
		return sum, err
	}
	if sum == ref.Checksum {
		r, err := openDescribed(o, name, ref)
		if err != nil {
			return sum, err
		}
		return sum, r.Close()
	}
	if err := checkSums(ctx, o, name, ref); err != nil { // reports the offset of any corruption
		return sum, err
	}
	if ref.Checksum.known() {
		return sum, &model.CorruptionError{Path: name, Err: fmt.Errorf("%w: the block does not match the checksum in its manifest entry", ErrManifest)}
	}
	return sum, nil
}

// verifyAndRecord verifies the sections of a block, and records its checksum if an earlier version has written it.
// Without that, a backup on another node would fetch the block every time.
func (bs *blockSet) verifyAndRecord(ctx context.Context, b *liveBlock, pace func(bytes int) error) error {
	missing := func(ref BlockRef) bool { return ref.Name == b.ref.Name && ref.Object == nil && !ref.Checksum.known() }
	if !slices.ContainsFunc(bs.durable.Load().Blocks, missing) {
		return bs.suspect(b, b.r.VerifySums(ctx, pace))
	}
	c := newChecksummer()
	if err := b.r.VerifySumsTo(ctx, c, pace); err != nil {
		return bs.suspect(b, err)
	}
	// The header and the footer are verified only when a file is opened.
	r, err := openDescribed(*bs.opts, b.path, b.ref)
	if err != nil {
		return bs.suspect(b, err)
	}
	if err := r.Close(); err != nil {
		return err
	}
	return bs.recordChecksums(ctx, map[*liveBlock]Checksum{b: c.sum()})
}

// recordChecksums adds the checksums of verified blocks to the manifest, unless the disk is full.
func (bs *blockSet) recordChecksums(ctx context.Context, sums map[*liveBlock]Checksum) error {
	if len(sums) == 0 || CheckSpace(bs.opts.FS, bs.opts.Dir, bs.opts.Headroom+bs.opts.Reserve) != nil {
		return nil
	}
	if err := bs.lock(ctx); err != nil {
		return err
	}
	defer bs.maintain.give()
	if bs.failed != nil {
		return bs.failed
	}
	byName := map[string]Checksum{}
	for _, b := range bs.live.current().blocks {
		byName[b.ref.Name] = sums[b]
	}
	err := bs.amend(func(b *BlockRef) {
		if !b.Checksum.known() {
			b.Checksum = byName[b.Name]
		}
	})
	if err != nil {
		bs.failed = fmt.Errorf("shard %d: failed to record block checksums: %w", bs.opts.ID, err)
	}
	return bs.failed
}
