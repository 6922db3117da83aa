// Package placement assigns the shards of a cluster to nodes, and plans the moves between them.
//
//   - Map is the state that all nodes share: the nodes, the replicas of each shard, and the plan in
//     progress. It is read from metadata records.
//   - Rendezvous computes the desired placement from the node names.
//   - Propose compares the current and desired placements, and returns the necessary moves.
//
// The package performs no I/O: package cluster replicates the records and executes the moves. A Map
// is immutable once it is shared, and there is no other state.
package placement
