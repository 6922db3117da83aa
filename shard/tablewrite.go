package shard

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"path"

	"github.com/klauspost/compress/zstd"

	"github.com/strandline-db/strandline/wal/vfs"
)

// A table is written as runs of series, each compressed by itself. Those that have not changed are
// taken from the table before as they are. Gaps between the runs let them stay in their places, so that
// little of the file changes: see tablespare.go.
const (
	runNumbers = 4096       // a run ends before each multiple of this
	runMagic   = 0x184d2a53 // of a frame that zstd skips
	runHead    = 28
	gapMagic   = 0x184d2a54 // another such
	gapHead    = 8
)

// tableRun tells a run from all others of its shard. Numbers only go, and new ones are higher than all
// before: so as many series between the same two numbers are the same series.
type tableRun struct{ after, last, series uint32 }

// slot is the same for what a run becomes. That of the count is 0.
func (r tableRun) slot() uint32 { return r.last/runNumbers + min(r.series, 1) }

// placedRun is a run as a file has it.
type placedRun struct {
	tableRun
	at    int    // 0 also for one that has no place yet
	bytes []byte // with its head
}

// writeTable writes a table durably. before is an earlier one of the same shard in dir, or nil.
func writeTable(fsys vfs.FS, dir, name string, t *table, before *TableRef) (*TableRef, error) {
	var old []byte
	if before != nil {
		old, _ = vfs.ReadFile(fsys, path.Join(dir, before.Name)) // all can be written without it
	}
	b, err := encodeTable(t, tableRuns(old))
	if err != nil {
		return nil, err
	}
	if err := recycle(fsys, path.Join(dir, spareName), path.Join(dir, name), b); err != nil {
		return nil, err
	}
	return &TableRef{Name: name, Size: int64(len(b)), CRC: crc32.Checksum(b, castagnoli)}, nil
}

// tableRuns returns the runs in a table's file by slot, as far as they are sound.
func tableRuns(file []byte) map[uint32]placedRun {
	runs, b := map[uint32]placedRun{}, file
	word := func(i int) uint32 { return binary.LittleEndian.Uint32(b[4*i:]) }
	for len(b) >= runHead {
		if word(0) == gapMagic {
			b = b[min(gapHead+int64(word(1)), int64(len(b))):]
			continue
		}
		end := runHead + int64(word(3))
		if word(0) != runMagic || word(1) != runHead-8 || end > int64(len(b)) || crc32.Checksum(b[12:end], castagnoli) != word(2) {
			break
		}
		run := tableRun{word(4), word(5), word(6)}
		runs[run.slot()] = placedRun{run, len(file) - len(b), b[:end]}
		b = b[end:]
	}
	return runs
}

// putHeader fills in the header at the start of b.
func (r tableRun) putHeader(b []byte) []byte {
	for i, word := range [...]uint32{runMagic, runHead - 8, 0, uint32(len(b) - runHead), r.after, r.last, r.series} {
		binary.LittleEndian.PutUint32(b[4*i:], word)
	}
	binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return b
}

func encodeTable(t *table, known map[uint32]placedRun) ([]byte, error) {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(runFrame))
	if err != nil {
		return nil, err
	}
	e, count := runEncoder{enc: enc}, binary.AppendUvarint(nil, uint64(len(t.entries)))
	runs := []placedRun{{bytes: tableRun{}.putHeader(enc.EncodeAll(count, make([]byte, runHead)))}}
	for rest, after := t.entries, uint32(0); len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].no/runNumbers == rest[0].no/runNumbers {
			n++
		}
		run := tableRun{after, rest[n-1].no, uint32(n)}
		placed := known[run.slot()]
		if placed.tableRun != run {
			placed = placedRun{run, placed.at, bytes.Clone(e.encode(run, &table{t.keys, rest[:n]}))}
		}
		runs, rest, after = append(runs, placed), rest[n:], run.last
	}
	return layOut(runs), nil
}

// layOut makes a file of runs. Each keeps its place if it can, unless much of the file would be gaps.
func layOut(runs []placedRun) []byte {
	size, gaps := 0, 0
	for _, r := range runs {
		size, gaps = size+len(r.bytes), max(gaps, r.at-size)
	}
	file, slack := make([]byte, 0, size+size/16), 0
	for _, r := range runs {
		gap := r.at - len(file)
		if r.at == 0 || gaps > size/3 {
			gap = slack
		}
		if gap >= gapHead && size > smallTable {
			file = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(file, gapMagic), uint32(gap-gapHead))
			file = append(file, make([]byte, gap-gapHead)...)
		}
		file, slack = append(file, r.bytes...), 2*gapHead+len(r.bytes)/32 // fewer series may compress worse
	}
	return file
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
	return run.putHeader(e.packed)
}
