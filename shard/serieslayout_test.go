package shard

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/serieskeys"
)

func newSeries(no uint32, key serieskeys.Ref) (s series) {
	s.init(no, key)
	return s
}

func TestSeriesFitsInCacheLine(t *testing.T) {
	require.LessOrEqual(t, unsafe.Sizeof(series{}), uintptr(64))
}

// requireFloats checks that a generation has exactly the given samples, and their time range.
func requireFloats(t *testing.T, want map[int64]float64, a *store) {
	var m merger
	require.NoError(t, a.read(new(chunk.Decoder), &m))

	got := map[int64]float64{}
	for i, at := range m.cols.T {
		got[at] = m.cols.V[i]
	}
	require.True(t, maps.Equal(want, got), "%d samples, want %d", len(got), len(want))

	times := slices.Collect(maps.Keys(want))
	require.Equal(t, []int64{slices.Min(times), slices.Max(times)}, []int64{a.minT, a.maxT})
}

// TestSeriesLayouts compares a series with a map per generation, while it changes between all layouts.
func TestSeriesLayouts(t *testing.T) {
	seen := map[seriesLayout]bool{}
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var h headMem
		s := newSeries(rng.Uint32(), 0)
		want := []map[int64]float64{{}} // the last one is active
		now := rng.Int64N(1<<41) - 1<<40

		for range 600 {
			active := want[len(want)-1]
			at := now
			switch choice := rng.IntN(200); {
			case choice < 2 && len(active) > 0:
				s.endGeneration(0)
				want = append(want, map[int64]float64{})
				continue
			case choice < 5 && len(want) > 1:
				s.setOlder(s.older().next)
				want = want[1:]
				continue
			case choice == 5:
				at -= rng.Int64N(100_000)
			case choice < 8:
				now += math.MaxUint32 / 2
				at = now
			default:
				now += 15_000
				at = now
			}

			active[at] = rng.Float64()
			s.addFloat(&h, at, active[at], 0)
			seen[s.layout] = true
		}

		want = slices.DeleteFunc(want, func(samples map[int64]float64) bool { return len(samples) == 0 })
		parts := s.appendParts(nil)
		require.Len(t, parts, len(want), "seed %d", seed)
		for i := range parts {
			requireFloats(t, want[i], &parts[i].store)
		}
	}
	require.Len(t, seen, 3, "layouts")
}

func TestLongSeriesIsExpanded(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var h headMem
	s, want := newSeries(1, 0), map[int64]float64{}
	for at := range int64(12_000) {
		want[at] = rng.Float64()
		s.addFloat(&h, at, want[at], 0)
	}

	active := s.active()
	require.Greater(t, len(active.chunks), math.MaxUint16)
	requireFloats(t, want, &active)

	// The next generation is inline again.
	s.endGeneration(1)
	s.addFloat(&h, 20_000, 1, 0)
	s.setOlder(nil)
	require.Equal(t, plainLayout, s.layout)
	requireFloats(t, map[int64]float64{20_000: 1}, new(s.active()))
}
