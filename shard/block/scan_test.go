package block

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestTransientScanReusesItsPage(t *testing.T) {
	fsys := vfs.NewMem()
	values := manyValues(t, fsys)
	scan := openBlock(t, fsys, "b").TransientScan()
	buffers := map[*byte]bool{}
	for ord, value := range values {
		require.NoError(t, scan.Locate(uint32(ord)))
		require.Equal(t, model.AppendKeyLabel(nil, "id", value), scan.Key, "the key of series %d", ord)
		if ord%seriesPerPage == 0 {
			buffers[&scan.Key[0]] = true
		}
	}
	require.Len(t, buffers, 1, "buffers for the keys of all pages")
	require.Error(t, scan.Locate(uint32(len(values))), "a series after the last one")
}

func TestOverlapsAgreesWithChunks(t *testing.T) {
	rng, fs := rand.New(rand.NewPCG(1, 1)), vfs.NewMem()
	in := randomSeries(rng, 200)
	for i := range in {
		in[i].chunks = nil
		for _, kind := range []chunk.Kind{chunk.Blobs, chunk.Exemplars} {
			for n, at := rng.IntN(4), rng.Int64N(100)-50; n > 0; n-- {
				m := ChunkMeta{Kind: kind, MinT: at, MaxT: at + rng.Int64N(8), Count: 1}
				in[i].chunks, at = append(in[i].chunks, chunkIn{m, opaqueChunk(nil)}), m.MaxT+1+rng.Int64N(20)
			}
		}
	}
	writeBlock(t, fs, "b", 0, in)
	scan := openBlock(t, fs, "b").Scan()
	for _, ord := range rng.Perm(len(in)) {
		if err := scan.Locate(uint32(ord)); err != nil || scan.KeepKey() != string(in[ord].key) || scan.Hash != HashKey(in[ord].key) {
			t.Fatalf("series %d has the key %q: %v", ord, scan.Key, err)
		}
		for minT, maxT, n := int64(math.MinInt64), int64(math.MaxInt64), 0; n < 500; n++ {
			want := slices.ContainsFunc(in[ord].chunks, func(c chunkIn) bool { return c.meta.MaxT >= minT && c.meta.MinT <= maxT })
			if got := scan.Overlaps(minT, maxT); got != want {
				t.Fatalf("series %d, %d to %d: got %v, want %v", ord, minT, maxT, got, want)
			}
			minT = rng.Int64N(200) - 70
			maxT = minT + rng.Int64N(40) - 3
		}
	}
}

// peekAll passes all series as a selection does, and checks the keys of those that the caller selects.
func peekAll(t *testing.T, r *Reader, in []sample, selects func(ord int) bool) {
	t.Helper()
	scan := r.CachedScan()
	for ord := range in {
		require.NoError(t, scan.Peek(uint32(ord)))
		require.Equal(t, HashKey(in[ord].key), scan.Hash)
		if selects(ord) {
			require.NoError(t, scan.LoadKey())
			require.Equal(t, in[ord].key, scan.BorrowKey())
			require.Equal(t, string(in[ord].key), scan.KeepKey())
		}
	}
	scan.TrimPage()
}

func TestCacheKeepsOnlyRequestedKeys(t *testing.T) {
	const keyBytes = 1000
	in := make([]sample, 10*seriesPerPage)
	for i := range in {
		in[i].key = model.AppendKeyLabel(nil, "id", fmt.Sprintf("%04d%s", i, strings.Repeat("x", keyBytes)))
	}
	fsys := vfs.NewFault(vfs.NewMem(), func(vfs.Op) error { return nil })
	writeBlock(t, fsys, "b", 0, in)
	r, err := NewCache(32<<20).Open(fsys, "b")
	require.NoError(t, err)
	defer r.Close()
	first := func(ord int) bool { return ord%16 == 3 }
	second := func(ord int) bool { return ord%16 == 9 }
	peekAll(t, r, in, first)
	peekAll(t, r, in, second)
	require.Less(t, int(r.cache.Stats().Bytes)/len(in), keyBytes/4, "cached bytes per series")

	before := fsys.Ops()
	peekAll(t, r, in, first)
	peekAll(t, r, in, second)
	require.Equal(t, before, fsys.Ops(), "file operations for keys that were requested before")
}

func TestTrimmedPagesReturnEveryKey(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 1))
		in := randomSeries(rng, 3*seriesPerPage+7)
		fsys := vfs.NewMem()
		writeBlock(t, fsys, "b", 0, in)
		r, err := NewCache(32<<20).Open(fsys, "b")
		require.NoError(t, err)
		for range 8 {
			peekAll(t, r, in, func(int) bool { return rng.IntN(12) == 0 })
			ord := rng.IntN(len(in))
			readSeries(t, r, r.Scan(), ord, &in[ord])
		}
		require.NoError(t, r.Close())
	}
}

func TestSequentialScanLeavesTrimmedPages(t *testing.T) {
	in := randomSeries(rand.New(rand.NewPCG(1, 1)), 3*seriesPerPage)
	fsys := vfs.NewMem()
	writeBlock(t, fsys, "b", 0, in)
	r, err := NewCache(32<<20).Open(fsys, "b")
	require.NoError(t, err)
	defer r.Close()
	peekAll(t, r, in, func(ord int) bool { return ord%16 == 0 })
	before := r.cache.Stats().Bytes
	peekAll(t, r.WithContext(Sequential(t.Context())), in, func(int) bool { return true })
	require.Equal(t, before, r.cache.Stats().Bytes)
}
