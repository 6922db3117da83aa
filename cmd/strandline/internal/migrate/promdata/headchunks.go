package promdata

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"

	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
)

// The form of a file in chunks_head: a head of 8 bytes, then chunks one after the other, each a
// series, a first and a last time of 8 bytes each, an encoding of 1, a length as a uvarint, the data
// and a CRC32C of it all. Zeros are the end. Upstream's reader would repair the folder.
const (
	headChunksMagic = 0x0130BC91
	headChunksHead  = 8
	headChunkHead   = 3*8 + 1
	// lateChunk is a bit of the encoding.
	lateChunk = 0x80
)

var (
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	errHeadChunk = errors.New("a head chunk has an invalid checksum or length")
)

// headChunk is one chunk of the head.
type headChunk struct {
	ref        chunks.HeadSeriesRef
	minT, maxT int64
	late       bool
	encoding   chunkenc.Encoding
	data       []byte
}

// headChunks emits the chunks that the head has written out. Their samples are in the log too, so
// that they are needed only where that is damaged.
func (l *log) headChunks() error {
	files, err := filepath.Glob(filepath.Join(l.dir, "chunks_head", "[0-9]*"))
	if err != nil {
		return err
	}
	if err := l.flush(); err != nil {
		return err
	}
	for _, path := range files {
		b, err := os.ReadFile(path)
		if err != nil || len(b) < headChunksHead || binary.BigEndian.Uint32(b) != headChunksMagic {
			l.damage.add(errors.Join(errHeadChunk, err))
			continue
		}
		for b = b[headChunksHead:]; len(b) > 0; {
			var c headChunk
			var err error
			if c, b, err = nextHeadChunk(b); err != nil {
				l.damage.add(err)
				break
			}
			if c.data == nil {
				break
			}
			if err := l.emitChunk(&c); err != nil {
				return err
			}
		}
	}
	return nil
}

// nextHeadChunk splits a chunk off; data is nil at the end.
func nextHeadChunk(b []byte) (c headChunk, rest []byte, err error) {
	if len(b) < headChunkHead || binary.BigEndian.Uint64(b) == 0 {
		return c, nil, nil
	}
	n, w := binary.Uvarint(b[headChunkHead:])
	if from := headChunkHead + w; w <= 0 || n > uint64(len(b)) || from+int(n)+crc32.Size > len(b) {
		return c, nil, errHeadChunk
	}
	end := headChunkHead + w + int(n)
	if crc32.Checksum(b[:end], castagnoli) != binary.BigEndian.Uint32(b[end:]) {
		return c, nil, errHeadChunk
	}
	return headChunk{
		ref:  chunks.HeadSeriesRef(binary.BigEndian.Uint64(b)),
		minT: int64(binary.BigEndian.Uint64(b[8:])), maxT: int64(binary.BigEndian.Uint64(b[16:])),
		late: b[24]&lateChunk != 0, encoding: chunkenc.Encoding(b[24] &^ lateChunk),
		data: b[headChunkHead+w : end],
	}, b[end+crc32.Size:], nil
}

func (l *log) emitChunk(c *headChunk) error {
	minT := l.o.MinT
	if !c.late {
		minT = max(minT, l.minT)
	}
	key, wanted := l.keys[c.ref]
	if !wanted || c.maxT < minT {
		return nil
	}
	data, err := chunkenc.FromData(c.encoding, c.data)
	if err == nil {
		l.series.Key = key
		_, err = l.series.AddChunk(data, nil, minT, l.o.MaxT, l.deleted[c.ref])
	}
	if err != nil {
		l.damage.add(err)
	}
	return l.series.Emit(l.emit)
}
