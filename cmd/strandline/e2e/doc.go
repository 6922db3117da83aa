// Package e2e tests the built binary using only HTTP and signals. The tests use a real Prometheus
// as sender and reference, and cover SIGKILL under load, lost responses, malformed requests and
// graceful shutdown. Tests that use only the API run the server in the test process instead
// (serveInProcess). Browser tests share one Chromium, in which each tab has its own cookies and storage.
// By default, they are signed in and behind a proxy that strips a path prefix (servePage and newTab).
//
// FAULTS.md lists the faults that the comments of these tests cite by number.
//
// A test selects its tiers with a directive; see the command testtier. The default in this package is faults.
// `make test` runs the tier basic, which needs only Go, and `make test-integration` runs the others,
// except for headroom and soak.
//
// Each test records every acknowledged sample (series, timestamp and value bits). TestMain builds
// the binary once with the invariants tag, unless STRANDLINE_BINARY specifies one, as the Makefile does.
// With -race, the binary also uses the race detector, and a race stops the process and fails the test.
//
// Most tests wait for elections, scrapes and steps, so they run in parallel. Tests that load all
// cores, or whose clients must keep up with a stream, do not call t.Parallel.
//
// Tests that need Prometheus 3.16, prometheus-node-exporter, network namespaces, loop devices or
// ptrace are skipped if these are unavailable. If the environment variable CI is true, they fail
// instead.
//
// This package is not meant for embedders.
package e2e
