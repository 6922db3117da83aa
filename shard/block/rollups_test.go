package block

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func rollupVersions() []int { return []int{plainRollups, compressedRollups, sharingRollups} }

// encodeRollups returns the rollup file of a block.
func encodeRollups(t testing.TB, r *Reader, record func(ord int) []byte) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := NewRollupWriter(&file, r)
	require.NoError(t, err)
	for ord := range r.Meta().Series {
		require.NoError(t, w.Add(record(ord)))
	}
	require.NoError(t, w.Finish(1))
	return file.Bytes()
}

// compressedGolden returns the decompressed contents of a file that release 0.8.0 has written.
func compressedGolden(t *testing.T, name string) []byte {
	t.Helper()
	compressed, err := os.ReadFile(name)
	require.NoError(t, err)
	b, err := zstd.DecodeTo(nil, compressed)
	require.NoError(t, err)
	return b
}

// TestRollupRecordsOfAllSizes covers groups of records, single cached records and uncached ones, in several offset pages.
func TestRollupRecordsOfAllSizes(t *testing.T) {
	rng, fs := rand.New(rand.NewPCG(1, 1)), vfs.NewMem()
	putFile(t, fs, "b", compressedGolden(t, "testdata/sizes.blk.zst"))
	r, err := NewCache(256<<10).Open(fs, "b")
	require.NoError(t, err)
	defer r.Close()
	require.NoError(t, r.Load())
	record := func(ord int) []byte { // Never change it, because the files in testdata have its results.
		return bytes.Repeat([]byte{byte(ord)}, ord%7*[]int{1, 100, 1000}[ord/groupRecords%3])
	}
	for _, version := range rollupVersions() {
		if version == sharingRollups {
			putFile(t, fs, "r", encodeRollups(t, r, record))
		} else {
			putFile(t, fs, "r", compressedGolden(t, fmt.Sprintf("testdata/sizes.v%d.rollups.zst", version)))
		}
		x, err := r.OpenRollups(r.cache.Local(fs), "r")
		require.NoError(t, err)
		var buf []byte
		for range 5000 {
			ord := rng.IntN(r.Meta().Series)
			got, err := x.Record(t.Context(), uint32(ord), &buf)
			require.NoError(t, err)
			require.True(t, bytes.Equal(got, record(ord)), "version %d, record %d", version, ord)
		}
		require.NoError(t, x.Verify(t.Context(), func(int) error { return nil }))
		require.NoError(t, x.Close())
	}
}

// TestRollupsShareDataAndCompressLargeRecords includes groups without shared data, and records that are too large for the cache.
func TestRollupsShareDataAndCompressLargeRecords(t *testing.T) {
	fs := vfs.NewMem()
	in := make([]sample, 4*groupRecords)
	for i := range in {
		in[i].key = model.AppendKeyLabel(nil, "n", fmt.Sprintf("%05d", i))
	}
	writeBlock(t, fs, "b", 0, in)
	r := openBlock(t, fs, "b")

	rng := rand.New(rand.NewPCG(1, 1))
	large := make([]byte, 8*cachedRecord)
	for i := range large {
		large[i] = byte(rng.IntN(8))
	}
	var file bytes.Buffer
	w, err := NewRollupWriter(&file, r)
	require.NoError(t, err)
	shared := map[[2]uint32]string{}
	for ord := range in {
		record := []byte(nil)
		if ord%(2*groupRecords) < 3 {
			group, offset := w.Share(fmt.Append(nil, "times of ", ord))
			shared[[2]uint32{group, offset}] = fmt.Sprint("times of ", ord)
			record = large
		}
		require.NoError(t, w.Add(record))
	}
	require.NoError(t, w.Finish(1))
	require.Len(t, shared, 6)
	require.Less(t, file.Len(), len(shared)*len(large)/2)

	open := func(contents []byte) *Rollups {
		fs := vfs.NewMem()
		putFile(t, fs, "r", contents)
		x, err := r.OpenRollups(storage.Local{FS: fs}, "r")
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, x.Close()) })
		return x
	}
	x := open(file.Bytes())
	for at, want := range shared {
		got, err := x.Shared(t.Context(), at[0], at[1])
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
	var buf []byte
	for ord := range uint32(3) {
		got, err := x.Record(t.Context(), ord, &buf)
		require.NoError(t, err)
		require.True(t, bytes.Equal(large, got))
	}
	for _, at := range [][2]uint32{{0, 1000}, {1, 0}, {4, 0}} {
		_, err := x.Shared(t.Context(), at[0], at[1])
		require.True(t, model.IsDamage(err), "%v: %v", at, err)
	}

	corrupt := slices.Clone(file.Bytes())
	corrupt[bytes.LastIndex(corrupt, []byte("times of "))] ^= 1
	require.True(t, model.IsDamage(open(corrupt).Verify(t.Context(), func(int) error { return nil })))
}

// goldenRecord returns an empty, a small or a large record. Never change it, because the files in testdata have its results.
func goldenRecord(ord int) []byte { return bytes.Repeat([]byte{'a'}, []int{0, 100, 1100}[ord]) }

// readRollups returns the error from opening and verifying a rollup file, whose readable records must be goldenRecord's.
func readRollups(t *testing.T, r *Reader, file []byte) error {
	t.Helper()
	fs := vfs.NewMem()
	putFile(t, fs, "r", file)
	x, err := r.OpenRollups(storage.Local{FS: fs}, "r")
	if err != nil {
		return err
	}
	defer x.Close()
	for ord := range r.Meta().Series {
		if got, err := x.Record(t.Context(), uint32(ord), new([]byte)); err == nil {
			require.Equal(t, string(goldenRecord(ord)), string(got))
		}
	}
	return x.Verify(t.Context(), func(int) error { return nil })
}

func TestGoldenRollupsAndBitFlips(t *testing.T) {
	block, err := os.ReadFile(golden)
	require.NoError(t, err)
	fs := vfs.NewMem()
	putFile(t, fs, "block", block)
	r := openBlock(t, fs, "block")
	require.NoError(t, readRollups(t, r, encodeRollups(t, r, goldenRecord)))

	for _, version := range rollupVersions() {
		file, err := os.ReadFile(fmt.Sprintf("testdata/v%d.rollups", version))
		require.NoError(t, err)
		require.NoError(t, readRollups(t, r, file))
		for i := range file {
			flipped := slices.Clone(file)
			flipped[i] ^= 1 << (i % 8)
			err := readRollups(t, r, flipped)
			require.True(t, model.IsDamage(err), "version %d, byte %d: %v", version, i, err)
		}
	}
}

// FuzzRollupGroup feeds the section of a group behind its checksum.
func FuzzRollupGroup(f *testing.F) {
	f.Add([]byte("\x00\x04\x0b\x00ab"), uint32(3))
	f.Fuzz(func(t *testing.T, b []byte, records uint32) {
		records %= groupRecords + 1
		var g recordGroup
		if g.decode(b, records) {
			require.True(t, slices.IsSorted(g.bounds[:records+1]))
			require.True(t, slices.IsSorted(g.offsets[:records+1]))
			require.Len(t, g.data, int(g.bounds[records]))
		}
	})
}
