//go:build !purego

package simd

import "golang.org/x/sys/cpu"

// Enabled reports whether the functions of this package process anything.
func Enabled() bool { return cpu.X86.HasAVX2 && cpu.X86.HasPOPCNT }

// The assembly relies on its callers to check the lengths of all slices.

//go:noescape
func skipPresent(v []float64) int

//go:noescape
func skipRising(v []float64) int

//go:noescape
func countChanges(v []float64) (changes, pairs int)

//go:noescape
func bitRange(v []float64) (lowest, largest float64, n int)

//go:noescape
func addColumn(totals, compensations, vals []float64) int

//go:noescape
func countColumn(counts, vals []float64) int

//go:noescape
func extremeColumn(into, vals []float64, flip uint64) int

//go:noescape
func extrapolate(out []float64, w *Windows, counter bool, seconds float64)

//go:noescape
func lastTwo(out []float64, w *Windows, rate bool)

//go:noescape
func plainSums(sums *[Batch]float64, v []float64, lo, hi *[Batch]int32, first, maxLo, minHi, end int)

//go:noescape
func addValues(s *batchState, v []float64, from, to int)

//go:noescape
func addProducts(s *batchState, v, weights []float64, from, to int)

//go:noescape
func addDeviations(s *batchState, v []float64, from, to int)

//go:noescape
func compare(c *comparison, v []float64, pivot float64)

//go:noescape
func keepBelow(dst, v []float64, pivot float64, flip uint64)
