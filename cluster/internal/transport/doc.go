// Package transport implements raft.Transport for the groups of a node, over the links of package peers.
//
// In addition to carrying Raft's messages, a [Transport]:
//
//   - reports a follower's success only after the leader's own log is synced,
//   - drops the requests that its [Replica] must not vote on or apply,
//   - sends the heartbeats of all groups in one message per peer, and derives staleness from them (heartbeat.go),
//   - splits large appends (pipeline.go), and merges those that wait for a follower's disk (inbox.go),
//   - keeps Raft's backoff from growing while a follower is down (unreachable.go).
//
// The package stores nothing. Raft receives entries that alias the message buffer. All methods are safe for
// concurrent use.
package transport
