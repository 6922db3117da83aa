// Package placement assigns the shards of a cluster to nodes, and plans the moves between them.
//
//   - Map is the state that all nodes share: the nodes, the replicas of each shard, and the plan in
//     progress. It is read from metadata records.
//   - Map.SeriesCapacity returns the number of series that fit in the cluster with that placement.
//   - Rendezvous computes the placement at bootstrap, from the node names only.
//   - Request.Propose returns the moves that restore redundancy, spread the replicas across zones and
//     balance them by weight, or that drain or replace a node. It starts from the current placement, so
//     that few replicas move. A rebalance also gathers the shards on a few sets of nodes (copysets.go).
//   - Replace returns the moves that rebuild the replicas of a node that is down.
//
// The package performs no I/O: package cluster replicates the records and executes the moves. A Map
// is immutable once it is shared, and there is no other state.
//
// This package is not meant for embedders.
package placement
