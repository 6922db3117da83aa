// Package simd speeds up the loops of PromQL functions and aggregations with AVX2 instructions, which process four
// float64 values at a time.
//
// The loops in packages exec and accum define the results. A function of this package does as much of one of them as it
// can, and returns how many elements or windows it has processed. The caller's loop does the rest. The functions process
// nothing on other CPUs, with the build tag purego, or if the environment has GODEBUG=cpu.avx2=off.
//
// The results have the same bits as those of the Go loops. Each lane of a register has its own step, and performs the
// same operations in the same order. No sum is reordered, and no multiplication is fused with an addition.
//
// A window is the half-open range lo[i]:hi[i] of a series' samples. As in package exec, a stale marker in a column of
// steps means that there is no value.
//
// No input makes the assembly access memory outside its slices: invalid lengths and windows cause a panic in Go, or an
// unspecified result. The package has no state, does not allocate and does not retain its arguments.
package simd
