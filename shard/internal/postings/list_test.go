package postings

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

type numberSet map[uint32]bool

func (s numberSet) sorted() []uint32 { return slices.Sorted(maps.Keys(s)) }

// filter returns the sorted numbers that other has or lacks.
func (s numberSet) filter(other numberSet, has bool) []uint32 {
	return slices.DeleteFunc(s.sorted(), func(no uint32) bool { return other[no] != has })
}

func listOf(numbers []uint32) (l List) {
	for _, no := range numbers {
		if no%2 == 0 || !l.Extend(no) {
			l.Add(no)
		}
	}
	return l
}

func requireNumbers(t *testing.T, want, got []uint32, operation string) {
	t.Helper()
	if !slices.Equal(want, got) {
		t.Fatalf("%s: got %v, want %v", operation, got, want)
	}
}

// checkOperations compares all operations on two sets with those of maps.
func checkOperations(t *testing.T, a, b numberSet) {
	listA, listB := listOf(a.sorted()), listOf(b.sorted())
	common, onlyA := a.filter(b, true), a.filter(b, false)
	require.Equal(t, len(a), listA.Len())
	requireNumbers(t, a.sorted(), listA.AppendTo(nil), "AppendTo")

	requireNumbers(t, common, Intersect(nil, []List{listA, listB}), "Intersect")
	requireNumbers(t, common, Intersect(nil, []List{listB, listA, listB}), "Intersect of three")

	set := a.sorted()
	requireNumbers(t, common, listB.AppendCommon(set[:0], set), "AppendCommon")
	set = a.sorted()
	requireNumbers(t, onlyA, listB.AppendMissing(set[:0], set), "AppendMissing")

	rest := listA.Without(b.sorted())
	require.Equal(t, len(onlyA), rest.Len())
	requireNumbers(t, onlyA, rest.AppendTo(nil), "Without")
	requireNumbers(t, a.sorted(), listA.AppendTo(nil), "the original after Without")
}

// randomSet returns runs whose typical length and distance depend on the seed.
func randomSet(rng *rand.Rand, from uint64) numberSet {
	maxRun, maxGap := []int{1, 3, 200}[rng.IntN(3)], []uint64{2, 10, 300, windowSize, 1 << 29}[rng.IntN(5)]
	set := numberSet{}
	for size := rng.IntN(1 << rng.IntN(11)); len(set) < size && from <= math.MaxUint32; {
		for range 1 + rng.IntN(maxRun) {
			set[uint32(min(from, math.MaxUint32))] = true
			from++
		}
		from += rng.Uint64N(maxGap)
	}
	return set
}

func TestOperations(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		from := []uint64{0, 1<<20 - 300, math.MaxUint32 - 2000}[seed%3]
		checkOperations(t, randomSet(rng, from+rng.Uint64N(3)), randomSet(rng, from+rng.Uint64N(3)))
	}
}

func TestRunAcrossWindows(t *testing.T) {
	long, probes := numberSet{5 * windowSize: true}, numberSet{}
	for no := uint32(windowSize - 1); no <= 3*windowSize; no++ {
		long[no] = true
	}
	for window := range uint32(6) {
		for _, offset := range []uint32{0, 1, windowSize - 2, windowSize - 1} {
			probes[window*windowSize+offset] = true
		}
	}

	checkOperations(t, long, probes)
	checkOperations(t, probes, long)
}

func TestCopyIsSnapshot(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var l List
	var copies []List
	var contents [][]uint32
	set := numberSet{}
	for i := range uint32(300) {
		no := (2*i + rng.Uint32N(8)) * 500 // sometimes out of order or repeated
		require.Equal(t, !set[no], l.Add(no))
		set[no] = true
		copies = append(copies, l)
		contents = append(contents, set.sorted())
	}

	for i := range copies {
		requireNumbers(t, contents[i], copies[i].AppendTo(nil), "a copy")
	}
}

func TestSize(t *testing.T) {
	var consecutive, everyEighth List
	for no := range uint32(100_000) {
		consecutive.Add(no)
		everyEighth.Add(8 * no)
	}
	require.Equal(t, Consecutive(0, 100_000), consecutive)
	require.Less(t, everyEighth.Bytes(), 250_000)
}

// FuzzList decodes each input as the distances between numbers, which wrap around.
func FuzzList(f *testing.F) {
	f.Add([]byte{0, 1, 1, 5, 200, 1}, []byte{1, 1, 6, 255})
	f.Add(slices.Repeat([]byte{2, 1, 130, 64}, 40), []byte{255, 1, 1, 250, 250})
	f.Fuzz(func(t *testing.T, a, b []byte) {
		decode := func(distances []byte) numberSet {
			set, no := numberSet{}, uint32(0)
			for _, d := range distances {
				if d < 224 {
					no += uint32(d)
				} else {
					no += 1<<(d-224)<<1 - 1
				}
				set[no] = true
			}
			return set
		}
		checkOperations(t, decode(a), decode(b))
	})
}

func BenchmarkList(b *testing.B) {
	var long List
	for no := range uint32(125_000) {
		long.Add(8*no + no%5)
	}

	b.Run("add", func(b *testing.B) {
		var l List
		for no := uint32(0); b.Loop(); no += 3 {
			l.Add(no)
		}
	})
	b.Run("decode", func(b *testing.B) {
		var numbers []uint32
		for b.Loop() {
			numbers = long.AppendTo(numbers[:0])
		}
	})
	b.Run("intersect-short", func(b *testing.B) {
		for b.Loop() {
			Intersect(nil, []List{long, Consecutive(700_000, 60)})
		}
	})
}
