//go:build !amd64 || purego

package simd

// Enabled reports whether the functions of this package process anything.
func Enabled() bool { return false }

// The following functions replace the assembly. They are called only if Enabled returns true.

const unavailable = "simd: no assembly for this platform"

func skipPresent(v []float64) int {
	panic(unavailable)
}

func skipRising(v []float64) int {
	panic(unavailable)
}

func countChanges(v []float64) (changes, pairs int) {
	panic(unavailable)
}

func bitRange(v []float64) (lowest, largest float64, n int) {
	panic(unavailable)
}

func addColumn(totals, compensations, vals []float64) int {
	panic(unavailable)
}

func countColumn(counts, vals []float64) int {
	panic(unavailable)
}

func extremeColumn(into, vals []float64, flip uint64) int {
	panic(unavailable)
}

func extrapolate(out []float64, w *Windows, counter bool, seconds float64) {
	panic(unavailable)
}

func lastTwo(out []float64, w *Windows, rate bool) {
	panic(unavailable)
}

func plainSums(sums *[Batch]float64, v []float64, lo, hi *[Batch]int32, first, maxLo, minHi, end int) {
	panic(unavailable)
}

func addValues(s *batchState, v []float64, from, to int) {
	panic(unavailable)
}

func addProducts(s *batchState, v, weights []float64, from, to int) {
	panic(unavailable)
}

func addDeviations(s *batchState, v []float64, from, to int) {
	panic(unavailable)
}

func compare(c *comparison, v []float64, pivot float64) {
	panic(unavailable)
}

func keepBelow(dst, v []float64, pivot float64, flip uint64) {
	panic(unavailable)
}
