// Package tier moves old blocks to an object store and back, by the protocol in shard/TIER.md.
//
// The leader of a shard uploads each window that is due, has the other replicas confirm the object, and
// commits its adoption (tier.go). status.go checks that the objects still exist, and versions.go replaces
// a missing one with a later version. The package reaches the engine only through [Env].
package tier
