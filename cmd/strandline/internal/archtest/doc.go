// Package archtest verifies that arm64 stores and computes the same as amd64. It has only tests, which `make test-arm64` runs.
//
// On arm64, the compiler fuses a multiplication and an addition unless the product is converted with float64(). A fused
// operation rounds once instead of twice, so the last bit of its result can differ. Storage must have none, because the
// nodes of a cluster can differ in their architecture. PromQL must have exactly those that Prometheus has.
package archtest
