// Package cluster replicates an engine across several nodes.
//
// Each shard is a Raft group (hashicorp/raft) with up to three replicas. One more group holds the
// metadata, and has a replica on every node. A [Node] is this process's member of the cluster, and
// serves as the engine's Committer. DESIGN.md explains the design, and lists the invariants of replication.
//
// # Files
//
// File names start with their subject, and tests are named after the file that they test.
//
//	prefix        contents
//	node_         startup, shutdown, options, durable state (storage), status and incoming requests
//	member_       cluster membership: identity, bootstrap, joining, registrar, clusterMap, recovery of a lost quorum
//	group_        one Raft group: state machine, snapshots, membership, votes and full disks
//	leader_       leader lookup (leaders), failure detection and leadership transfer (balancer)
//	write_        the write path: Commit, forwarder, proposalQueue and the replicas' memory for series
//	read_         the consistency of local replicas: read index, staleness and recovery
//	replica_      local replicas: starting (groupRunner), rejoining and removal (reconciler), disk space, backups and the tier
//	split_        shard splits: proposing them and forking replicas
//	repair_       corrupt blocks, lost shards, and replicas that differ or have diverged
//	logrecovery   rejoining after WAL data was lost or the data directory was rolled back
//
// errors.go defines the errors, timing.go the timeouts and intervals, and move.go the requests that move replicas.
// In tests, trio_ runs three nodes in one process, and sim_ runs them in virtual time with seeded network and
// disk faults.
//
// No subpackage depends on Node:
//
//   - placement assigns shards to nodes and plans moves.
//   - raftlog stores the Raft logs in the node's WAL.
//   - rpc carries messages between nodes.
//   - internal/wire encodes their bodies.
//   - internal/rounds decides when concurrent writes proceed together.
//   - internal/fingerprint replaces the labels in forwarded writes.
//   - internal/peers holds the addresses, links and liveness of the other nodes.
//   - internal/probe encodes the exchange of state between members (node_probe.go).
//   - internal/health maintains the health record of each node.
//   - internal/transport carries Raft's messages, and derives staleness from its heartbeats.
//   - internal/reads serves reads and feeds from local and remote replicas.
//   - internal/mover starts and runs the plans that move replicas.
//   - internal/settings compares the settings of the nodes.
//
// # Write path
//
//  1. Node.Commit accepts operations for any shards on any node. Concurrent calls are merged into one
//     operation per shard (write_merge.go, internal/rounds), which is retried until it commits (write_commit.go).
//  2. The forwarder sends the operations to their groups' leaders, in one message per node
//     (write_forward.go, write_batch.go).
//  3. The leader's proposalQueue combines pending operations into one log entry per group
//     (write_rounds.go). In those of other nodes, it replaces labels with series numbers
//     (write_translate.go).
//  4. Raft writes the entry to the leader's log and concurrently sends it to the followers
//     (raftlog.Store, internal/transport). The leader counts towards the quorum only after its own
//     log is synced (Transport.awaitLocalSync).
//  5. When a quorum has synced the entry, it is committed and the write is durable.
//  6. The leader applies the entry to its shard and responds (group_fsm.go, write_leader.go). The
//     other replicas apply the same entries in the same order.
//
// Concurrent operations, entries and responses for the same node share a frame.
//
// An operation that gets no response is retried, possibly through another node. Attempts are
// numbered, and a leader rejects an attempt if it has accepted a later one (write_fence.go).
//
// # Read path
//
// Node.Sync (read.go) chooses a local or remote replica of each shard, and waits until it has the requested
// consistency. Package internal/reads describes that choice, failover and feeds. A local replica reaches the
// consistency by applying its leader's read index (read_sync.go, read_index.go).
//
// # Nodes and shards
//
// The cluster map lists the nodes and the placement of each shard. It is stored as metadata records,
// and each node starts and stops replicas to match it. The leader of the metadata group is also the
// coordinator. It runs the moves of different shards in parallel, and records each phase before starting it
// (internal/mover). The leader of a shard passes a vote on in two consecutive entries (group_voters.go).
// The coordinator also replaces the replicas of a node that stays down (internal/mover/heal.go). Groups that
// have permanently lost their quorum are re-formed at an operator's request (member_quorum.go).
//
// Raft and the links identify nodes by name. An address is looked up each time a node is dialed,
// and requested from other nodes while a member is unreachable (node_discover.go).
//
// # Rules for the code
//
//  1. This package reads and rewrites operations only through packages shard and engine, which know their encoding.
//  2. Files are accessed only through engine, shard and wal, and the network is an interface, so that tests
//     can inject faults into both.
//  3. Goroutines block only on channels and timers, never on a mutex whose holder is blocked. That
//     would stop the clock in tests that use virtual time.
//  4. Entries and snapshots reach a shard only through engine.Replica, which also updates the WAL and the continuous
//     backup. Other operations, such as flushes and offers, use engine.LocalShard.
//
// All exported methods are safe for concurrent use.
package cluster
