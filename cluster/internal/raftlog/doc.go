// Package raftlog stores the Raft logs of a node. A Store implements the LogStore and StableStore
// interfaces of hashicorp/raft on one stream of the node's WAL (package wal).
//
// It also provides what hashicorp/raft does not:
//
//   - A leader can send entries to its followers before they are durable locally. WaitSynced blocks
//     until they are. See unsynced.go.
//   - History tracks the configurations and leader terms at the end of the log. See history.go and
//     terms.go.
//   - A flush removes entries from the log, but a leader may still refer to them. See Store.GetLog
//     and Store.Rebase.
//   - SpendVote marks a term's vote as used when the real vote was lost or cannot be trusted.
//
// Cached is a Store that keeps its newest entries in memory.
//
// Raft calls a Store from several goroutines, but only one writes at a time. All other methods are
// safe for concurrent use.
//
// This package is not meant for embedders.
package raftlog
