//go:build unix

package simd

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"
)

const maxValues = 300

// comparison compares each function with its Go version, on slices that are next to an inaccessible page.
type comparison struct {
	in, out []byte
	atEnd   bool // the page follows the slices, instead of preceding them
}

func newComparison(t testing.TB) *comparison {
	return &comparison{in: guardedMemory(t, 8*maxValues), out: guardedMemory(t, 8*maxValues)}
}

// place copies values to the start or the end of memory.
func place[T any](memory []byte, atEnd bool, values []T) []T {
	all := unsafe.Slice((*T)(unsafe.Pointer(&memory[0])), len(memory)/int(unsafe.Sizeof(values[0])))
	if atEnd {
		all = all[len(all)-len(values):]
	}
	copy(all, values)
	return all[:len(values):len(values)]
}

// reinterpret returns the same bits as another 64-bit type.
func reinterpret[To, From int64 | uint64 | float64](s []From) []To {
	return unsafe.Slice((*To)(unsafe.Pointer(unsafe.SliceData(s))), len(s))
}

// output returns a destination whose contents differ from any likely result.
func output[T int64 | uint64 | float64](c *comparison, n int) []T {
	return reinterpret[T](place(c.out, c.atEnd, slices.Repeat([]uint64{0xdeadbeefdeadbeef}, n)))
}

func requireSameBits[T int64 | uint64 | float64](t *testing.T, name string, want, got []T) {
	t.Helper()
	if w, g := reinterpret[uint64](want), reinterpret[uint64](got); !slices.Equal(w, g) {
		t.Fatalf("%s of %d values:\n got %x\nwant %x", name, len(want), g, w)
	}
}

// run uses words as the input of every function.
func (c *comparison) run(t *testing.T, words []uint64, d Deltas, width uint, exponent int) {
	n, divisor := len(words), math.Pow10(exponent)
	for _, c.atEnd = range []bool{false, true} {
		c.unpack(t, words, width)

		wantInts, gotInts := make([]int64, n), output[int64](c, n)
		rampGeneric(wantInts, d.First, d.Base)
		Ramp(gotInts, d.First, d.Base)
		requireSameBits(t, "Ramp", wantInts, gotInts)

		in := place(c.in, c.atEnd, words)
		addShiftedGeneric(wantInts, words, d.Shift)
		AddShifted(gotInts, in, d.Shift)
		requireSameBits(t, "AddShifted", wantInts, gotInts)

		want, got := make([]float64, n), output[float64](c, n)
		scaleGeneric(want, reinterpret[int64](words), divisor)
		Scale(got, reinterpret[int64](in), divisor)
		requireSameBits(t, "Scale", want, got)

		want, got = make([]float64, n+1), output[float64](c, n+1)
		accumulateGeneric(want, words, &d, divisor)
		Accumulate(got, in, &d, divisor)
		requireSameBits(t, "Accumulate", want, got)

		if v := reinterpret[float64](in); n > 0 {
			want = []float64{extremeGeneric(v, false), extremeGeneric(v, true)}
			requireSameBits(t, "Extreme", want, []float64{Extreme(v, false), Extreme(v, true)})
		}
	}
}

// unpack packs the low bits of words, and decodes them with and without further bytes.
func (c *comparison) unpack(t *testing.T, words []uint64, width uint) {
	want := make([]uint64, len(words))
	size := (len(words)*int(width) + 7) / 8
	packed := slices.Repeat([]byte{0xff}, size+9)
	for i, word := range words {
		want[i] = word & (1<<width - 1)
		for k := range width {
			bit := uint(i)*width + k
			packed[bit/8] &^= byte(^word>>k&1) << (bit % 8)
		}
	}

	for _, extra := range []int{0, 1, 5, 9} {
		for _, version := range []func([]uint64, []byte, uint){Unpack, unpackGeneric} {
			got := output[uint64](c, len(words))
			version(got, place(c.in, c.atEnd, packed[:size+extra]), width)
			requireSameBits(t, "Unpack", want, got)
		}
	}
}

// randomWords returns integers of all sizes, or floats with many special values.
func randomWords(r *rand.Rand, n int) []uint64 {
	const sign, infinity = 1 << 63, 0x7ff << 52
	special := []uint64{0, sign, 1, sign | 1, infinity, sign | infinity, infinity | 2, infinity | 1<<51 | 1, sign - 1, 1<<53 + 1, 1<<54 + 2}
	special = special[:1+r.IntN(len(special))]
	shift, rarity := r.IntN(64)*r.IntN(2), 1+r.IntN(4)

	words := make([]uint64, n)
	for i := range words {
		words[i] = uint64(int64(r.Uint64()) >> shift)
		if r.IntN(rarity) == 0 {
			words[i] = special[r.IntN(len(special))]
		}
	}
	return words
}

//tier:basic,arm64
func TestSameAsGeneric(t *testing.T) {
	c, r := newComparison(t), rand.New(rand.NewPCG(1, 2))
	for width := uint(1); width <= MaxWidth; width++ {
		for n := range 70 {
			if n > 66 {
				n = r.IntN(maxValues)
			}
			head := reinterpret[int64](randomWords(r, 2))
			d := Deltas{First: head[0], Base: head[1], Shift: r.UintN(64) * r.UintN(2), Zigzag: r.IntN(2) == 0}
			c.run(t, randomWords(r, n), d, width, r.IntN(23)*r.IntN(2))
		}
	}
}

func FuzzSameAsGeneric(f *testing.F) {
	c, r := newComparison(f), rand.New(rand.NewPCG(3, 4))
	for _, n := range []int{4, 13, 31} {
		data, _ := binary.Append(nil, binary.LittleEndian, randomWords(r, n))
		f.Add(data, int64(n), int64(-n), uint8(n), uint8(n), uint8(n), n > 20)
	}

	f.Fuzz(func(t *testing.T, data []byte, first, base int64, shift, width, exponent uint8, zigzag bool) {
		words := make([]uint64, min(len(data)/8, maxValues-1))
		for i := range words {
			words[i] = binary.LittleEndian.Uint64(data[8*i:])
		}
		d := Deltas{First: first, Base: base, Shift: uint(shift % 64), Zigzag: zigzag}
		c.run(t, words, d, 1+uint(width%MaxWidth), int(exponent%23))
	})
}
