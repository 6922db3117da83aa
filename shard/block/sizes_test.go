package block

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// noisySeries returns series with one chunk each. Timestamps and values each have the given number of random bits.
func noisySeries(series, samples, timeBits, valueBits int) (out []sample) {
	rng := rand.New(rand.NewPCG(1, 1))
	var enc chunk.Encoder
	for i := range series {
		var ts []int64
		var vs []float64
		for j := range int64(samples) {
			ts = append(ts, j*60_000+rng.Int64N(1<<timeBits))
			vs = append(vs, float64(rng.Int64N(1<<valueBits)))
		}
		meta := ChunkMeta{Kind: chunk.Floats, MinT: ts[0], MaxT: ts[samples-1], Count: samples, Stats: chunk.StatsOf(vs)}
		key := model.AppendKey(nil, labels.FromStrings("__name__", "m", "pod", fmt.Sprintf("pod-%04d", i)))
		out = append(out, sample{key: key, no: uint64(i), chunks: []chunkIn{{meta, enc.Floats(nil, ts, vs, nil)}}})
	}
	return out
}

func dumpedSizes(t *testing.T, fsys vfs.FS, paths ...string) (tiers map[string]tierSizes) {
	t.Helper()
	var out bytes.Buffer
	require.NoError(t, DumpSizes(fsys, paths, &out))
	require.NoError(t, json.Unmarshal(out.Bytes(), &tiers))
	return tiers
}

func TestSizesDivideChunkPages(t *testing.T) {
	const series, samples = 200, 500
	for _, compression := range []int{0, 3} {
		for _, bits := range []struct{ times, values int }{{0, 16}, {8, 0}, {8, 16}} {
			fsys := vfs.NewMem()
			meta := writeBlock(t, fsys, "1.blk", compression, noisySeries(series, samples, bits.times, bits.values))
			got := dumpedSizes(t, fsys, "1.blk")["warm"].Bytes
			name := fmt.Sprintf("compression %d, random bits %+v: %+v", compression, bits, got)
			require.InDelta(t, float64(bits.times)/8, float64(got.Timestamps)/(series*samples), 0.15, name)
			require.InDelta(t, float64(bits.values)/8, float64(got.Values)/(series*samples), 0.15, name)
			require.Positive(t, got.Headers, name)
			require.Positive(t, got.Index, name)
			require.Equal(t, meta.Bytes, got.Total, name)
		}
	}
}

func TestSizesByTier(t *testing.T) {
	f := newTieredFixture(t, 3, noisySeries(100, 100, 4, 4))
	rollups, err := f.fs.Create("block.rollup.tbl")
	require.NoError(t, err)
	require.NoError(t, rollups.Truncate(1000))
	require.NoError(t, rollups.Close())

	tiers := dumpedSizes(t, f.fs, "block", "block", "index")
	local := tiers["warm"]
	require.Equal(t, 2, local.Blocks)
	require.EqualValues(t, 2000, local.Bytes.Rollups)
	require.Equal(t, 2*f.object.Size+2000, local.Bytes.Total)
	require.Equal(t, float64(local.Bytes.Total)/20_000, local.BytesPerSample)

	indexFile := int64(len(fileBytes(t, f.fs, "index")))
	headers := local.Bytes.Headers / 2
	timestamps := tiers["object-store"].Bytes.Timestamps // Shared columns stay on the local disk.
	require.InEpsilon(t, local.Bytes.Timestamps/2, timestamps, 0.1)
	require.Equal(t, sizes{Timestamps: timestamps, Headers: headers, Index: indexFile - headers - timestamps, Total: indexFile}, tiers["object-store"].Bytes)

	require.Error(t, DumpSizes(f.fs, []string{"block.rollup.tbl"}, io.Discard))
}
