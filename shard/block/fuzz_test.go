package block

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/wal/varint"
	"github.com/strandline-db/strandline/wal/vfs"
)

// seedBlock is a small valid file.
func seedBlock(t testing.TB) []byte {
	fs := vfs.NewMem()
	writeBlock(t, fs, "b", 1, randomSeries(rand.New(rand.NewPCG(1, 2)), 5))
	return fileBytes(t, fs, "b")
}

// FuzzOpen feeds whole files: header, footer, sections.
func FuzzOpen(f *testing.F) {
	good := seedBlock(f)
	f.Add(good)
	f.Add(good[:len(good)/2])
	f.Add([]byte(magic))
	f.Fuzz(func(t *testing.T, b []byte) {
		fs := vfs.NewMem()
		putFile(t, fs, "b", b)
		r, err := Open(fs, "b")
		if err != nil {
			return
		}
		_ = r.Verify(context.Background(), anyChunk) // any answer will do, short of a panic
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// FuzzTOC feeds tables of contents behind their checksum.
func FuzzTOC(f *testing.F) {
	f.Add([]byte("\x02{}\x00\x00\x00"))
	f.Add([]byte("\x0c{\"series\":1}\x01\x10\x08\x01\x18\x08\x01\x01a\x20\x09"))
	f.Fuzz(func(_ *testing.T, b []byte) {
		for _, version := range []uint32{firstVersion, secondVersion} {
			var c contents
			if c.parse(b, version) == nil {
				c.contiguous(0)
			}
		}
	})
}

// FuzzSeriesPage feeds pages of series behind their checksum.
func FuzzSeriesPage(f *testing.F) {
	f.Add([]byte("\x00\x03abc\x07\x00"), 1)
	f.Add([]byte("\x00\x03abc\x07\x01\x02\x04\x05\x01\x00\x00\x09\x02\x01d\x08\x00"), 2)
	f.Fuzz(func(t *testing.T, b []byte, n int) {
		var p seriesPage
		if !p.decode(b, min(max(n, 0), seriesPerPage)) {
			return
		}
		for i, e := range p.series {
			if e.keyLen() > len(b) {
				t.Fatal("a key is longer than its page")
			}
			key := make([]byte, e.keyLen())
			p.copyKey(key, &e)
			if HashKey(key) != e.hash {
				t.Fatalf("series %d has the wrong key %q", i, key)
			}
			if _, _, ok := decodeList(p.list(uint32(i)), nil, false); !ok {
				t.Fatalf("the chunk list of series %d was accepted, but is malformed", i)
			}
			decodeList(p.list(uint32(i)), nil, true)
		}
	})
}

// FuzzPostings feeds lists of ordinals, and directories of pieces, behind their checksum.
func FuzzPostings(f *testing.F) {
	f.Add([]byte("\x03\x00\x01\x05"), uint16(9))
	f.Add([]byte("\x02\x08\x01"), uint16(9))
	f.Fuzz(func(t *testing.T, b []byte, n uint16) {
		for _, p := range parseDirectory(b, 0, int64(n)) {
			if p.off+int64(p.len) > int64(n) {
				t.Fatalf("piece %+v of %d bytes", p, n)
			}
		}
		series := int(n) // never negative: the TOC is refused then
		c := cursor{varint.Reader{B: b}}
		p := c.postings(series)
		for k := 0; k < len(p.starts)-1 && !c.Bad; k++ {
			ids := p.ids[p.starts[k].ids:p.starts[k+1].ids]
			for i, x := range ids {
				if int64(x) >= int64(series) || (i > 0 && ids[i-1] >= x) {
					t.Fatalf("value %q has ids %v of %d series", p.value(k), ids, series)
				}
			}
		}
	})
}

// FuzzRollups feeds whole rollup files.
func FuzzRollups(f *testing.F) {
	fs := vfs.NewMem()
	block, err := os.ReadFile(golden)
	require.NoError(f, err)
	putFile(f, fs, "b", block)
	r, err := Open(fs, "b")
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = r.Close() })
	var good [][]byte
	for _, version := range rollupVersions() {
		file, err := os.ReadFile(fmt.Sprintf("testdata/v%d.rollups", version))
		require.NoError(f, err)
		good = append(good, file)
		f.Add(file)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		putFile(t, fs, "r", b)
		x, err := r.OpenRollups(storage.Local{FS: fs}, "r")
		if err == nil {
			_, _ = x.Shared(t.Context(), 0, uint32(len(b)%4)) // It must not panic.
			ord := 0
			err = errors.Join(x.Verify(t.Context(), func(size int) error {
				ord++
				if size != len(goldenRecord(ord-1)) {
					t.Fatalf("record %d has %d bytes", ord-1, size)
				}
				return nil
			}), x.Close())
		}
		if err != nil && slices.ContainsFunc(good, func(file []byte) bool { return bytes.Equal(b, file) }) {
			t.Fatal(err)
		}
	})
}
