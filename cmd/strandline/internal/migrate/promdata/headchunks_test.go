package promdata

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/stretchr/testify/require"
)

// FuzzHeadChunk: what is taken for a chunk has its checksum, and the reading goes on behind it.
func FuzzHeadChunk(f *testing.F) {
	b := binary.BigEndian.AppendUint64(nil, 7)
	b = binary.BigEndian.AppendUint64(b, 1000)
	b = binary.BigEndian.AppendUint64(b, 2000)
	b = append(b, byte(chunkenc.EncXOR)|lateChunk, 3, 'a', 'b', 'c')
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	c, rest, err := nextHeadChunk(append(b, 0, 0))
	require.NoError(f, err)
	require.Equal(f, headChunk{ref: 7, minT: 1000, maxT: 2000, late: true, encoding: chunkenc.EncXOR, data: []byte("abc")}, c)
	require.Len(f, rest, 2)
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		c, rest, err := nextHeadChunk(b)
		if err == nil && c.data != nil && crc32.Checksum(b[:len(b)-len(rest)-4], castagnoli) != binary.BigEndian.Uint32(b[len(b)-len(rest)-4:]) {
			t.Error("a chunk with a wrong checksum was taken")
		}
	})
}
