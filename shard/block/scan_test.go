package block

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestOverlapsAgreesWithChunks(t *testing.T) {
	rng, fs := rand.New(rand.NewPCG(1, 1)), vfs.NewMem()
	in := randomSeries(rng, 200)
	for i := range in {
		in[i].chunks = nil
		for _, kind := range []chunk.Kind{chunk.Blobs, chunk.Exemplars} {
			for n, at := rng.IntN(4), rng.Int64N(100)-50; n > 0; n-- {
				m := ChunkMeta{Kind: kind, MinT: at, MaxT: at + rng.Int64N(8), Count: 1}
				in[i].chunks, at = append(in[i].chunks, chunkIn{m, []byte{1}}), m.MaxT+1+rng.Int64N(20)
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
