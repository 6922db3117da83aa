package placement

const (
	// minDefaultShards is the default of a standalone server, and of a cluster in which every node stores all shards.
	minDefaultShards = 8
	// shardsPerNode makes one replica a small part of a node's data, so that the nodes can be balanced.
	shardsPerNode = 4
)

// DefaultShards returns the number of shards for a new cluster: a power of two with at least four shards per node, up
// to MaxShards. It is 8 for up to three nodes, which need no balancing.
func DefaultShards(nodes int) int {
	shards := minDefaultShards
	for nodes > Replication && shards < min(shardsPerNode*nodes, MaxShards) {
		shards *= 2
	}
	return shards
}

// SplitIsDue reports whether a cluster has fewer than two shards per node, and can have more.
func SplitIsDue(shards, nodes int) bool {
	return nodes > Replication && shards < min(shardsPerNode/2*nodes, MaxShards)
}
