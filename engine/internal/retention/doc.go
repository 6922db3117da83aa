// Package retention decides which samples are deleted or downsampled, and which writes are too old.
//
// Samples are deleted by one recorded Policy, never by the Settings of a node. Pure functions (decide.go) derive
// the next policy from the settings of all members, and the Manager records it (record.go). A change that only keeps
// more needs one node. Any other needs every member, and if it deletes a large share of the samples (impact.go,
// withhold.go), a confirmation (confirm.go). The leader of each shard turns the policy into operations (cutoff.go,
// policy.go, downsample.go), which the caller commits. A restore or a recovery suspends the size limit (suspend.go).
// If shards have different cutoffs, queries warn about the period between them (incomplete.go). Replaced rules are
// recorded, so that recomputations know which series are incomplete (formerrules.go).
//
// The package reads the shards but never changes them, and starts no goroutine. See ../../DESIGN.md.
package retention
