package block

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestReleasePages(t *testing.T) {
	// The first series spans three pages, and shares the last of them with the second.
	in, fs := randomSeries(rand.New(rand.NewPCG(1, 1)), 2), vfs.NewMem()
	for i, chunks := range []int64{70, 1} {
		in[i].chunks = nil
		for at := range chunks {
			meta := ChunkMeta{Kind: chunk.Blobs, MinT: at, MaxT: at, Count: 1}
			in[i].chunks = append(in[i].chunks, chunkIn{meta, opaqueChunk(bytes.Repeat([]byte{byte(at)}, 1024))[:1024]})
		}
	}
	writeBlock(t, fs, "b", 1, in)
	r := openBlock(t, fs, "b")
	for ord, want := range []int{0, 1} {
		_, _, metas, err := r.Series(uint32(ord), nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		for i := range metas {
			if data, err := r.Chunk(&metas[i]); err != nil || !bytes.Equal(data, in[ord].chunks[i].data) {
				t.Fatalf("chunk %d of series %d differs: %v", i, ord, err)
			}
		}
		r.ReleasePages(metas)
		cached := r.cache.mu.queues[chunkClass].Len()
		if cached != want {
			t.Errorf("%d pages are cached after series %d, want %d", cached, ord, want)
		}
	}
}

// TestRepeatedReadsKeepPagesInSpareMemory reads one series in each of many pages, as a selective dashboard query does.
func TestRepeatedReadsKeepPagesInSpareMemory(t *testing.T) {
	const cacheBytes = 32 << 20
	fsys := vfs.NewFault(vfs.NewMem(), func(vfs.Op) error { return nil })
	in := benchFleet()[:30*seriesPerPage]
	writeBlock(t, fsys, "b", 0, in)
	r, err := NewCache(cacheBytes).Open(fsys, "b")
	require.NoError(t, err)
	defer r.Close()

	countReads := func() int64 {
		before := fsys.Ops()
		scan := r.CachedScan()
		for ord := 0; ord < len(in); ord += 100 {
			readSeries(t, r, scan, ord, &in[ord])
		}
		return int64(fsys.Ops() - before)
	}
	countReads()
	require.Positive(t, countReads(), "a single read must not leave its pages in the cache")
	countReads()
	require.Zero(t, countReads())

	// The index is older than the chunk pages, but they are evicted first.
	queues := &r.cache.mu.queues
	indexBytes, chunkBytes := queues[indexClass].bytes, queues[chunkClass].bytes
	r.cache.reserve = 0
	r.cache.Resize(r.cache.Stats().Bytes - 1)
	require.Equal(t, indexBytes, queues[indexClass].bytes)
	require.Less(t, queues[chunkClass].bytes, chunkBytes)
}
