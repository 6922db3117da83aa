package simd

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// BenchmarkKernels measures the chunk sizes of the head and of a hot block. To measure the Go versions, set
// GODEBUG=cpu.avx2=off.
func BenchmarkKernels(b *testing.B) {
	for _, n := range []int{32, 240} {
		const width = 11
		r := rand.New(rand.NewPCG(1, 2))
		packed, residuals := make([]byte, n*width/8), make([]uint64, n-1)
		ints, floats, values := make([]int64, n), make([]float64, n), make([]float64, n)
		for i := range values {
			values[i] = r.Float64()
		}

		for _, kernel := range []struct {
			name string
			run  func()
		}{
			{"Unpack", func() { Unpack(residuals, packed, width) }},
			{"Ramp", func() { Ramp(ints, 1, 15_000) }},
			{"AddShifted", func() { AddShifted(ints[1:], residuals, 1) }},
			{"Scale", func() { Scale(floats, ints, 100) }},
			{"Accumulate/integers", func() { Accumulate(floats, residuals, &Deltas{Base: 3}, 1) }},
			{"Accumulate/decimals", func() { Accumulate(floats, residuals, &Deltas{Zigzag: true}, 100) }},
			{"Extreme", func() { Extreme(values, true) }},
		} {
			b.Run(fmt.Sprintf("%s/%d", kernel.name, n), func(b *testing.B) {
				for b.Loop() {
					kernel.run()
				}
			})
		}
	}
}
