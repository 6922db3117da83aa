package samplebuf

import (
	"maps"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
)

// TestOutOfOrder compares a buffer and its snapshots with maps.
func TestOutOfOrder(t *testing.T) {
	t.Run("ascending", func(t *testing.T) { testOutOfOrder(t, func(i int64) int64 { return 100 + i }) })
	t.Run("descending", func(t *testing.T) { testOutOfOrder(t, func(i int64) int64 { return 400 - i }) })
	t.Run("repeated", func(t *testing.T) { testOutOfOrder(t, func(i int64) int64 { return i / 2 }) })
}

// testOutOfOrder adds samples at the times that first returns, and then at random ones.
func testOutOfOrder(t *testing.T, first func(i int64) int64) {
	const span = 500
	rng, o, latest := rand.New(rand.NewPCG(1, 1)), &OutOfOrder{}, map[int64]Sample{}
	snapshots := map[*OutOfOrder]map[int64]Sample{nil: {}, o: latest}
	for i := range int64(3000) {
		x := Sample{T: rng.Int64N(span), ST: i, V: float64(i)}
		if i < 200 {
			x.T = first(i)
		}
		o.Add(x)
		if latest[x.T] = x; i%70 == 0 {
			snapshots[o.Snapshot()] = maps.Clone(latest)
		}
	}
	for snapshot, want := range snapshots {
		listed, found := map[int64]Sample{}, map[int64]Sample{}
		snapshot.Each(func(x Sample) { listed[x.T] = x })
		for at := range int64(span) {
			if x, ok := snapshot.Find(at); ok {
				found[at] = x
			}
		}
		require.Equal(t, want, listed)
		require.Equal(t, want, found)
	}
}

func TestChunks(t *testing.T) {
	var (
		enc    chunk.Encoder
		dec    chunk.Decoder
		finder Finder
		chunks Chunks
	)
	around := func(at int64) []float64 {
		c, err := finder.Around(&dec, chunks, at)
		require.NoError(t, err)
		return c.V
	}
	for i := range int64(3) { // the finder must notice each new chunk
		values := []float64{float64(i), 0.5}
		chunks = chunks.Append(&enc, new([]byte), &model.Columns{T: []int64{100 * i, 100*i + 10}, V: values}, Sample{V: math.NaN()})
		require.Equal(t, values, around(100*i+10))
	}
	require.Equal(t, []float64{1, 0.5}, around(100))
	require.Equal(t, []float64{0, 0.5}, around(99))
	require.Empty(t, around(-1))

	var c model.Columns
	_, err := chunks.Read(&dec, &c, 100, math.MaxInt64, math.MaxInt64, Any)
	require.NoError(t, err)
	require.Equal(t, []int64{100, 110, 200, 210}, c.T)
	_, err = chunks[:len(chunks)-1].Read(&dec, &c, 0, math.MaxInt64, math.MaxInt64, Any)
	require.ErrorIs(t, err, errTruncated)
}

// TestTailAllocatesOnlyToGrow adds a sample that fits into the buffer, and reads the tail.
func TestTailAllocatesOnlyToGrow(t *testing.T) {
	var tail Tail
	var c model.Columns
	first := Sample{T: 1000, V: 1}
	tail.Add(first, Sample{})
	require.Zero(t, testing.AllocsPerRun(10, func() {
		longer := tail
		longer.Add(Sample{T: 2000, V: 2}, first)
		c.Reset()
		longer.Read(&c)
	}))
	require.Equal(t, []float64{1, 2}, c.V)
}
