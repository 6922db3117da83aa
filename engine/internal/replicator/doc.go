// Package replicator implements continuous backup to an object store, and the ownership and garbage
// collection of the store's objects. ../bucket/FORMAT.md describes the objects and the protocol.
//
// A [Replicator] runs independent loops (replicator.go). The [Shipper] uploads committed log entries and the
// metadata (log.go, ship.go), stateUploader uploads manifests and their files (states.go), backupAuditor
// checks the result (audit.go), and the [Collector] deletes unused objects (gc.go). In a cluster, the record
// objectState specifies which node does so for each shard, and how far it has come (progress.go).
//
// Everything that publishes or deletes objects first verifies that no copy of the data directory uses the same
// store ID (owner.go). A stopped original cannot be detected, so objects that are older than the process are
// deleted late (garbage.go). The package reaches the engine only through [Env] (env.go).
package replicator
