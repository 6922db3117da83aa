// Package load sends a workload to a server. Each lane has one connection and one goroutine, and
// sends a request only after the previous response. It reuses one buffer per lane to minimize its
// CPU usage, and reports that usage.
//
// A Tour instead starts its own servers on an aged store, and makes them run every kind of job. The end-to-end
// tests and the aging benchmark share it.
//
// This package is not meant for embedders.
package load
