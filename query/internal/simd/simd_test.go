//go:build unix

package simd_test

import (
	"encoding/binary"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"github.com/prometheus/prometheus/model/value"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/internal/accum"
	"github.com/strandline-db/strandline/query/internal/simd"
)

const maxValues = 200

// comparison compares each function with a loop in Go, on slices that are next to an inaccessible page.
type comparison struct {
	t      *testing.T
	r      *rand.Rand
	memory [6][]byte
	used   int  // elements of memory
	atEnd  bool // the page follows the slices, instead of preceding them
}

func newComparison(t testing.TB) *comparison {
	if !simd.Enabled() {
		t.Skip("the assembly is not in use")
	}

	c := &comparison{}
	for i := range c.memory {
		c.memory[i] = guardedMemory(t, 8*(maxValues+simd.SelectPadding))
	}
	return c
}

// place copies values to guarded memory.
func place[T any](c *comparison, values []T) []T {
	memory := c.memory[c.used]
	c.used++

	all := unsafe.Slice((*T)(unsafe.Pointer(&memory[0])), len(memory)/int(unsafe.Sizeof(values[0])))
	if c.atEnd {
		all = all[len(all)-len(values):]
	}
	copy(all, values)
	return all[:len(values):len(values)]
}

func (c *comparison) requireSameBits(name string, want, got []float64) {
	c.t.Helper()
	for i := range want {
		if w, g := math.Float64bits(want[i]), math.Float64bits(got[i]); w != g {
			c.t.Fatalf("%s: element %d of %d is %#x, want %#x", name, i, len(want), g, w)
		}
	}
}

// run uses v as the input of every function. The seed determines the other arguments.
func (c *comparison) run(t *testing.T, v []float64, seed uint64) {
	c.t = t
	c.r = rand.New(rand.NewPCG(seed, 1))
	for _, c.atEnd = range []bool{false, true} {
		for _, check := range []func([]float64){c.scans, c.bitRange, c.addColumn, c.otherColumns, c.sums, c.selection, c.invalidWindows} {
			c.used = 0
			check(place(c, v))
		}
	}
}

func (c *comparison) scans(v []float64) {
	present, rising := 0, 0
	for present < len(v) && !value.IsStaleNaN(v[present]) {
		present++
	}
	for rising+1 < len(v) && !(v[rising+1] < v[rising]) {
		rising++
	}
	require.Equal(c.t, present/8*8, simd.SkipPresent(v))
	require.Equal(c.t, rising/8*8, simd.SkipRising(v))

	want := 0
	got, pairs := simd.CountChanges(v)
	for i := range pairs {
		if v[i] != v[i+1] && !(math.IsNaN(v[i]) && math.IsNaN(v[i+1])) {
			want++
		}
	}
	require.Equal(c.t, max(0, len(v)-1)/4*4, pairs)
	require.Equal(c.t, want, got)
}

func (c *comparison) bitRange(v []float64) {
	finite := 0
	for finite < len(v) && accum.IsFinite(v[finite]) {
		finite++
	}
	lowest, largest, n := simd.BitRange(v)
	require.Equal(c.t, finite/4*4, n)
	if n == 0 {
		return
	}

	want := []float64{math.Inf(1), 0}
	for _, x := range v[:n] {
		if x != 0 {
			fraction, exponent := math.Frexp(math.Abs(x))
			want[0] = min(want[0], math.Ldexp(1, exponent-53+bits.TrailingZeros64(uint64(fraction*(1<<53)))))
			want[1] = max(want[1], math.Abs(x))
		}
	}
	c.requireSameBits("BitRange", want, []float64{lowest, largest})
}

func (c *comparison) addColumn(v []float64) {
	totals, compensations := randomValues(c.r, len(v)), make([]float64, len(v))
	for i := range compensations {
		compensations[i] = float64(c.r.IntN(3)) * 1e-17
	}
	gotTotals, gotCompensations := place(c, totals), place(c, compensations)
	got := accum.AddColumn(gotTotals, gotCompensations, v)

	// A single step always uses the Go loop.
	want := false
	for i := range v {
		want = accum.AddColumn(totals[i:], compensations[i:], v[i:i+1]) || want
	}
	c.requireSameBits("totals", totals, gotTotals)
	c.requireSameBits("compensations", compensations, gotCompensations)
	require.Equal(c.t, want, got)
}

func (c *comparison) otherColumns(v []float64) {
	increment := func(count, _ float64) float64 {
		if value.IsStaleNaN(count) {
			return 1
		}
		return count + 1
	}

	for _, f := range []struct {
		name   string
		column func(into, vals []float64) int
		step   func(current, v float64) float64
	}{{"CountColumn", simd.CountColumn, increment}, {"MinColumn", simd.MinColumn, accum.Min}, {"MaxColumn", simd.MaxColumn, accum.Max}} {
		want := randomValues(c.r, len(v))
		got := place(c, want)
		n := f.column(got, v)
		require.Equal(c.t, len(v)/4*4, n)

		for i, x := range v[:n] {
			if !value.IsStaleNaN(x) {
				want[i] = f.step(want[i], x)
			}
		}
		c.requireSameBits(f.name, want, got)
	}
}

func (c *comparison) sums(v []float64) {
	var lo, hi []int32
	overlap := c.r.IntN(2) == 0
	for range simd.Batch/2 + c.r.IntN(simd.Batch) {
		from, to := c.r.IntN(len(v)+1), c.r.IntN(len(v)+1)
		if overlap {
			from, to = min(from, len(v)/2), max(to, len(v)/2)
		}
		lo, hi = append(lo, int32(min(from, to))), append(hi, int32(max(from, to)))
	}
	lo, hi = place(c, lo), place(c, hi)
	n, weights := min(len(lo), simd.Batch), place(c, randomValues(c.r, len(v)))

	var values, products, deviations simd.Sums
	require.Equal(c.t, n, values.OfValues(v, lo, hi))
	require.Equal(c.t, n, products.OfProducts(v, weights, lo, hi))
	require.Equal(c.t, n, deviations.OfDeviations(v, lo, hi))
	plain := place(c, make([]float64, n))
	plainCount := simd.PlainSums(plain, v, lo, hi)
	require.True(c.t, plainCount == n || plainCount == 0 && !overlap)

	for i := range n {
		var sum, product, mean, deviation finiteSum
		for k, x := range v[lo[i]:hi[i]] {
			sum.add(x)
			product.add(weights[k] * x)
			delta := x - (mean.total + mean.compensation)
			mean.add(delta / float64(k+1))
			deviation.add(delta * (x - (mean.total + mean.compensation)))
		}
		c.requireSameSum("OfValues", sum, &values, i)
		c.requireSameSum("OfProducts", product, &products, i)
		c.requireSameSum("OfDeviations", deviation, &deviations, i)
		if plainCount > 0 && !math.IsNaN(sum.total) {
			c.requireSameBits("PlainSums", []float64{sum.total}, plain[i:])
		}
	}
}

type finiteSum struct{ total, compensation float64 }

func (s *finiteSum) add(v float64) {
	s.total, s.compensation = accum.AddFinite(v, s.total, s.compensation)
}

func (c *comparison) requireSameSum(name string, want finiteSum, sums *simd.Sums, i int) {
	got := []float64{sums.Totals[i], sums.Compensations[i]}
	if accum.IsFinite(want.total) && accum.IsFinite(want.compensation) {
		c.requireSameBits(name, []float64{want.total, want.compensation}, got)
	} else {
		require.False(c.t, accum.IsFinite(got[0]) && accum.IsFinite(got[1]), name)
	}
}

func (c *comparison) selection(v []float64) {
	v = slices.DeleteFunc(v, func(x float64) bool { return math.IsNaN(x) || x == 0 && math.Signbit(x) })
	if len(v) == 0 {
		return
	}
	sorted := slices.Sorted(slices.Values(v))
	v = place(c, v)
	scratch := place(c, make([]float64, len(v)+simd.SelectPadding))

	for _, k := range []int{0, c.r.IntN(len(v)), len(v) - 1} {
		for _, guess := range []float64{0, sorted[k], math.Nextafter(sorted[k], math.Inf(1)), v[0], math.Inf(-1)} {
			kth, next := simd.Select(scratch, v, k, guess)
			c.requireSameBits("Select", sorted[k:min(k+2, len(v))], []float64{kth, next})
		}
	}
}

// invalidWindows checks only the memory accesses. Package exec compares the results of Extrapolate and LastTwo.
func (c *comparison) invalidWindows(v []float64) {
	steps := c.r.IntN(40)
	bounds := func() []int32 {
		choices := []int32{math.MinInt32, -1, 0, 1, int32(len(v)) - 1, int32(len(v)), int32(len(v)) + 1, math.MaxInt32}
		all := make([]int32, steps)
		for i := range all {
			all[i] = choices[c.r.IntN(len(choices))]
		}
		return place(c, all)
	}
	w := &simd.Windows{T: place(c, make([]int64, len(v))), V: v, Lo: bounds(), Hi: bounds(), Step: 1, Width: 10}
	w.Before = place(c, make([]int64, c.r.IntN(2)*(len(v)+c.r.IntN(2))))
	out := place(c, make([]float64, steps))

	simd.Extrapolate(out, w, true, 1)
	simd.LastTwo(out, w, true)
	simd.PlainSums(out, v, w.Lo, w.Hi)
	new(simd.Sums).OfValues(v, w.Lo, w.Hi)
}

// randomValues returns rising, repeated or unrelated values, and sometimes special ones.
func randomValues(r *rand.Rand, n int) []float64 {
	special := []float64{math.Float64frombits(value.StaleNaN), 0, math.Copysign(0, -1), 5e-324, -3e-310, math.MaxFloat64,
		-math.MaxFloat64, math.Inf(1), math.Inf(-1), math.NaN(), math.Float64frombits(0xfff0000000000123)}
	special = special[r.IntN(2) : 2+r.IntN(len(special)-1)]
	shape, rarity := r.IntN(3), 1<<r.IntN(9)

	v := make([]float64, n)
	for i := range v {
		v[i] = [...]float64{float64(i) * 0.1, float64(r.IntN(3)), math.Ldexp(r.NormFloat64(), r.IntN(60))}[shape]
		if r.IntN(rarity) == 0 {
			v[i] = special[r.IntN(len(special))]
		}
	}
	return v
}

func TestSameAsGo(t *testing.T) {
	c, r := newComparison(t), rand.New(rand.NewPCG(1, 2))
	for i := range 1000 {
		n := i % 40
		if i%7 == 0 {
			n = r.IntN(maxValues)
		}
		c.run(t, randomValues(r, n), r.Uint64())
	}
}

func FuzzSameAsGo(f *testing.F) {
	c, r := newComparison(f), rand.New(rand.NewPCG(3, 4))
	for _, n := range []int{4, 13, 31} {
		data, _ := binary.Append(nil, binary.LittleEndian, randomValues(r, n))
		f.Add(data, r.Uint64())
	}

	f.Fuzz(func(t *testing.T, data []byte, seed uint64) {
		v := make([]float64, min(len(data)/8, maxValues-1))
		for i := range v {
			v[i] = math.Float64frombits(binary.LittleEndian.Uint64(data[8*i:]))
		}
		c.run(t, v, seed)
	})
}

func TestEqual(t *testing.T) {
	require.True(t, simd.Equal(nil, []int64{}))
	require.True(t, simd.Equal([]int64{1, -2}, []int64{1, -2}))
	require.False(t, simd.Equal([]int64{1, 2}, []int64{1, 2 + 1<<60}))
	require.False(t, simd.Equal([]int64{1}, []int64{1, 0}))
}
