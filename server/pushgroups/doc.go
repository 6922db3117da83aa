// Package pushgroups keeps the groups of Pushgateway clients, and repeats their samples as if a Pushgateway were scraped.
//
// A group is a replicated record with the current value of each series (record.go, FORMAT.md). Package ingest stores the
// samples of a push, and then passes them to [Service.Apply], which changes the record and marks ended series as stale.
// The record has the series from before relabeling, so that each repeat follows the current rules and drops.
//
// Repeats have the timestamps of slots, which are the multiples of an interval. They are therefore the same on every node,
// and need no exclusive owner: the node that has completed the last slot continues, and any other replaces it if it is late
// (repeat.go). Two rules keep a repeat from hiding a later change:
//
//  1. A node reads the records for a slot only after every clock has passed that slot.
//  2. If a slot begins between the timestamp of a change and its commit, the change is stored again just after that slot.
//
// A push that fails after it has stored samples changes only the values of the series that its group already has (failed.go).
// A cluster has groups only while all of its members support them (upgrade.go).
//
// A Service is safe for concurrent use, and accesses only what its Options supply. A Push is not.
package pushgroups
