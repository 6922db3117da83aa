// Package simd implements the loops over columns that dominate the time to decode and reduce samples.
//
// Each function has a version in Go (generic.go), which defines its result, and one that uses AVX2 instructions on
// four values at a time. The two return the same bits for all inputs. The Go version runs on other CPUs, on very short
// columns, with the build tag purego, and if the environment has GODEBUG=cpu.avx2=off.
//
// The functions in avx2_amd64.go check all lengths before they call the assembly, so no input makes it access memory
// outside its slices. The package has no state, does not allocate and does not retain its arguments.
package simd
