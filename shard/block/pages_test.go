package block

import (
	"bytes"
	"math/rand/v2"
	"testing"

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
			in[i].chunks = append(in[i].chunks, chunkIn{meta, bytes.Repeat([]byte{byte(at)}, 1024)})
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
