package shard

import (
	"bufio"
	"encoding/binary"
	"hash/crc32"
	"io"
	"path"

	"github.com/klauspost/compress/zstd"

	"github.com/strandline-db/strandline/wal/vfs"
)

// A table is written as runs of series, each compressed by itself. Those that have not changed are
// taken from the table before as they are, some bytes a series. So the work goes with what has changed,
// and the file is still one that every version reads.
const (
	runNumbers = 4096       // a run ends before each multiple of this
	runMagic   = 0x184d2a53 // of a frame that zstd skips
	runHead    = 28
)

// tableRun tells a run from all others of its shard. Numbers only go, and new ones are higher than all
// before: so as many series between the same two numbers are the same series.
type tableRun struct{ after, last, series uint32 }

// writeTable writes a table durably. before is an earlier one of the same shard in dir, or nil.
func writeTable(fsys vfs.FS, dir, name string, t *table, before *TableRef) (*TableRef, error) {
	var known map[tableRun][]byte
	if before != nil {
		if b, err := vfs.ReadFile(fsys, path.Join(dir, before.Name)); err == nil { // all can be written without it
			known = tableRuns(b)
		}
	}
	sum := summer{}
	err := vfs.WriteWith(fsys, path.Join(dir, name), func(w io.Writer) error {
		sum.w = w
		return encodeTable(&sum, t, known)
	})
	if err != nil {
		return nil, err
	}
	return &TableRef{Name: name, Size: sum.size, CRC: sum.crc}, nil
}

// tableRuns returns the runs in a table's file, each with its head, as far as they are sound.
func tableRuns(b []byte) map[tableRun][]byte {
	runs := map[tableRun][]byte{}
	word := func(i int) uint32 { return binary.LittleEndian.Uint32(b[4*i:]) }
	for len(b) >= runHead && word(0) == runMagic && word(1) == runHead-8 {
		end := runHead + int64(word(3))
		if end > int64(len(b)) || crc32.Checksum(b[12:end], castagnoli) != word(2) {
			break
		}
		runs[tableRun{word(4), word(5), word(6)}] = b[:end]
		b = b[end:]
	}
	return runs
}

// seal fills in the head with which b begins.
func (r tableRun) seal(b []byte) []byte {
	for i, word := range [...]uint32{runMagic, runHead - 8, 0, uint32(len(b) - runHead), r.after, r.last, r.series} {
		binary.LittleEndian.PutUint32(b[4*i:], word)
	}
	binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return b
}

func encodeTable(to io.Writer, t *table, known map[tableRun][]byte) error {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(runFrame))
	if err != nil {
		return err
	}
	w, e := bufio.NewWriterSize(to, tablePiece), runEncoder{enc: enc}
	count := binary.AppendUvarint(nil, uint64(len(t.entries)))
	_, _ = w.Write(tableRun{}.seal(enc.EncodeAll(count, make([]byte, runHead)))) // Flush tells of errors
	for rest, after := t.entries, uint32(0); len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].no/runNumbers == rest[0].no/runNumbers {
			n++
		}
		run := tableRun{after, rest[n-1].no, uint32(n)}
		b := known[run]
		if b == nil {
			b = e.encode(run, &table{t.keys, rest[:n]})
		}
		_, _ = w.Write(b)
		rest, after = rest[n:], run.last
	}
	return w.Flush()
}

// runFrame is about how many bytes are compressed at a time.
const runFrame = 1 << 20

// runEncoder is the scratch of encoding runs.
type runEncoder struct {
	enc         *zstd.Encoder
	raw, packed []byte
}

// encode returns a run of these series, valid until the next call.
func (e *runEncoder) encode(run tableRun, series *table) []byte {
	e.packed = append(e.packed[:0], make([]byte, runHead)...)
	prev := run.after
	for no, key := range series.all {
		e.raw = binary.AppendUvarint(e.raw, uint64(no-prev))
		e.raw = append(binary.AppendUvarint(e.raw, uint64(len(key))), key...)
		if prev = no; len(e.raw) >= runFrame || no == run.last {
			e.packed, e.raw = e.enc.EncodeAll(e.raw, e.packed), e.raw[:0]
		}
	}
	return run.seal(e.packed)
}

// summer counts and sums what is written through it.
type summer struct {
	w    io.Writer
	size int64
	crc  uint32
}

// Write implements io.Writer.
func (s *summer) Write(b []byte) (int, error) {
	n, err := s.w.Write(b)
	s.size, s.crc = s.size+int64(n), crc32.Update(s.crc, castagnoli, b[:n])
	return n, err
}
