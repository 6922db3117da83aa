// Package restore creates a data directory from a continuous backup, and verifies such a backup.
// Package engine documents the options, results and errors.
//
// [Run] selects a plan from the catalog (restore.go), downloads and verifies its objects (download.go), replays
// each shard's log (shard.go), and derives the records (records.go). After it finds a lost object, it plans
// again without it (partial.go). [Verify] reads every object instead.
//
// The package only reads from the object store, and treats its contents as untrusted. Calls with different
// directories may be concurrent.
package restore
