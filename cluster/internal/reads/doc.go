// Package reads reads series from all shards of a cluster, and serves the reads of other nodes.
//
// [Service.Sync] chooses a local or remote replica of each shard, and waits until it has the requested
// consistency (sync.go). The reader then uses the same replicas (reader.go): remote.go is the client of a
// remote read, and serve.go its server. Each node divides a large selection into pieces, and the reader merges them,
// so it holds one piece per node. preferred.go spreads the remote reads over the replicas. If a result can be computed
// per shard, the nodes return partial results instead of samples (fragment.go). Both use read streams (stream.go and
// stream_serve.go).
//
// A shard is read from another node if:
//
//  1. there is no local replica,
//  2. the read requires a consistency for which the local replica must reach its leader, and cannot (via_peer.go),
//  3. the read accepts any age, but the local replica is not current and another is fresher (freshest.go), or
//  4. the index of one of its blocks is corrupt.
//
// A remote node may be slow or fail during a read. rpc.Link detects unresponsive nodes, and Read.each
// (read.go) fails over to the next replica:
//
//  1. A slow node that is still reachable gets Options.CommitTimeout to reach the requested
//     consistency, and then the query's timeout to return the data.
//  2. If a node sends nothing for rpc.SilenceTimeout, the next replica is tried.
//  3. If no replica is left, a read that allows partial results omits the shard. Other reads fail.
//  4. If the node fails after its series were selected, the read fails, because it must come from one
//     snapshot. It also fails if corruption is found only when the samples are read. The block is
//     repaired in the background.
//
// Label counts come from the indexes of the local shards, and from the selected keys of the others (labelcounts.go).
//
// The query cache learns what has changed from the same replicas (changes.go).
//
// Feeds work in the same way (feed.go). FeedReader reads each shard from the node that supplies its feed, so
// there is no gap between the read and the feed.
//
// The package accesses Raft only through the interfaces in [Options], and stores nothing. Callers must close
// selections and feeds. A Service and those interfaces must be safe for concurrent use.
package reads
