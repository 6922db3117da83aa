package shard

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/strandline-db/strandline/shard/internal/serieskeys"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// The series table maps numbers to keys at the manifest's index, since log entries above it name
// series by number. FORMAT.md describes its bytes. Its checksum lies in the manifest.
//
// It is as large as the labels of all series are, so it is compressed and inflated in pieces.
const (
	tablePiece  = 64 << 10
	tableWindow = 64 << 20 // of zstd, at most
)

// table is a series table in memory.
type table struct {
	keys    serieskeys.Packed
	entries []tableEntry // by number
}

type tableEntry struct {
	no  uint32
	key serieskeys.Ref
}

// tableOf makes a table of what fill adds, in order of number.
func tableOf(fill func(add func(no uint32, key []byte))) *table {
	keys, t := serieskeys.NewTable(&serieskeys.Symbols{}), &table{}
	fill(func(no uint32, key []byte) {
		t.entries = append(t.entries, tableEntry{no, keys.Add(no, key, model.Fingerprint(key))})
	})
	t.keys = keys.Packed
	return t
}

// all yields the numbers and keys, each valid until the next.
func (t *table) all(yield func(uint32, []byte) bool) {
	var key []byte
	for _, e := range t.entries {
		if key = t.keys.Append(key[:0], e.key); !yield(e.no, key) {
			return
		}
	}
}

// tableName returns a name for the table at an index. The one in use has another: it stays
// as it is until the manifest names the new one.
func (bs *blockSet) tableName(index uint64) string {
	name := fmt.Sprintf("series-%016x.tbl", index)
	if t := bs.manifest.Table; t != nil && t.Name == name {
		name = fmt.Sprintf("series-%016x-again.tbl", index)
	}
	return name
}

// readTable verifies a table, then calls fn with its entries; a key is valid until fn returns.
func readTable(fsys vfs.FS, dir string, ref *TableRef, fn func(no uint32, key []byte)) (err error) {
	if ref == nil {
		return nil
	}
	name := path.Join(dir, ref.Name)
	damaged := func(err error) error { return &model.CorruptionError{Path: name, Err: err} }
	size, crc, err := SumFile(context.Background(), fsys, name)
	if notExist(err) {
		return damaged(err)
	}
	if err != nil {
		return fmt.Errorf("series table: %w", err)
	}
	if err := ref.check(size, crc); err != nil {
		return damaged(err)
	}
	f, err := fsys.Open(name)
	if err != nil {
		return fmt.Errorf("series table: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	disk := &diskReader{r: io.NewSectionReader(f, 0, size)}
	if err := decodeTable(disk, fn); disk.err != nil {
		return fmt.Errorf("series table: %w", disk.err)
	} else if err != nil {
		return damaged(err)
	}
	return nil
}

// diskReader remembers that a read failed: what it brought is not to blame for it.
type diskReader struct {
	r   io.Reader
	err error
}

// Read implements io.Reader.
func (d *diskReader) Read(b []byte) (int, error) {
	n, err := d.r.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		d.err = err
	}
	return n, err
}

func (ref *TableRef) check(size int64, crc uint32) error {
	if size != ref.Size || crc != ref.CRC {
		return fmt.Errorf("%w: series table checksum mismatch", ErrManifest)
	}
	return nil
}

func decodeTable(r io.Reader, fn func(no uint32, key []byte)) error {
	dec, err := newTableDecoder(r)
	if err != nil {
		return err
	}
	defer dec.Close()

	in := tableReader{from: dec}
	n, err := in.uvarint()
	var no uint32
	for ; n > 0 && err == nil; n-- {
		var step uint64
		var key []byte
		if step, key, err = in.entry(); err == nil {
			no += uint32(step)
			fn(no, key)
		}
	}
	if err != nil {
		return fmt.Errorf("%w: series table: %w", ErrBadPayload, err)
	}
	return nil
}

// tableReader parses a decompressed table without copying its keys.
type tableReader struct {
	from io.Reader
	buf  []byte
	at   int   // the offset of the unread part of buf
	err  error // of from
}

// entry returns the distance from the previous number, and a key that is valid until the next call.
func (r *tableReader) entry() (step uint64, key []byte, _ error) {
	step, err := r.uvarint()
	if err != nil {
		return 0, nil, err
	}
	size, err := r.uvarint()
	if err != nil {
		return 0, nil, err
	}

	unread := r.peek(size)
	if uint64(len(unread)) < size {
		return 0, nil, r.err
	}
	r.at += int(size)
	return step, unread[:size], nil
}

func (r *tableReader) uvarint() (uint64, error) {
	v, size := binary.Uvarint(r.peek(binary.MaxVarintLen64))
	if size <= 0 {
		return 0, cmp.Or(r.err, errors.New("a varint is too long"))
	}
	r.at += size
	return v, nil
}

// peek returns the unread bytes. They are fewer than n only if r.err is set.
func (r *tableReader) peek(n uint64) []byte {
	if uint64(len(r.buf)-r.at) < n {
		r.fill(n)
	}
	return r.buf[r.at:]
}

// fill reads until n bytes are unread. The buffer grows with the data, because n may be corrupt.
func (r *tableReader) fill(n uint64) {
	r.buf = r.buf[:copy(r.buf, r.buf[r.at:])]
	r.at = 0
	for uint64(len(r.buf)) < n && r.err == nil {
		r.buf = slices.Grow(r.buf, tablePiece/2)
		var read int
		read, r.err = r.from.Read(r.buf[len(r.buf):cap(r.buf)])
		r.buf = r.buf[:len(r.buf)+read]
	}
}

// tableLen returns how many series a table has, without reading or verifying them.
func tableLen(fsys vfs.FS, dir string, ref *TableRef) (_ int, err error) {
	if ref == nil {
		return 0, nil
	}
	f, err := fsys.Open(path.Join(dir, ref.Name))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	dec, err := newTableDecoder(io.NewSectionReader(f, 0, ref.Size))
	if err != nil {
		return 0, err
	}
	defer dec.Close()
	n, err := binary.ReadUvarint(bufio.NewReaderSize(dec, 16))
	return int(min(n, math.MaxInt32)), err
}

func newTableDecoder(r io.Reader) (*zstd.Decoder, error) {
	return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(tableWindow))
}
