// Package waste finds what each metric costs and what uses it, and stores the drops. It serves their routes and the
// relabeling dry run. The handlers charge the memory budget of the request.
//
// Each node saves the reads that its query engine has recorded to a file, and measures the shards that it leads
// on request. A report adds up the results of all nodes, and names those that are missing.
//
// A drop is a replicated record with the key drops/HASH, whose value is a Drop in JSON. Every node watches
// these records and passes them to its write path.
//
// The preview of a drop evaluates rules and panels twice, with query engines whose readers apply the drops to the
// stored series (dropreader.go, compare.go).
//
// # Stale markers
//
// Adding or undoing a drop ends series, which would remain in query results next to their successors. The write path
// cannot mark them: it does not know which of them exist, and a marker for every input would create the series that
// the drop is meant to prevent. So each change is also a record, drop-changes/HASH, and for one lookback period
// [Service.MarkStaleSeries] repeatedly searches the stored series:
//
//   - A series of a dropped metric ends at the time of the drop.
//   - A series with a dropped label ends one millisecond before the next sample of the series without it.
//   - After an undo, a series without the label ends in the same way, unless both series are being written.
//
// A node does the same for a change without a record, such as the suspension of a drop, from the time that it applies it.
// After a restart, that includes each drop of a label that recent series still have, because the restart may have resumed it.
//
// A marker is always later than the last sample of its series, so it replaces none. One millisecond before a sample is
// also not a timestamp that the same sender is about to write through another node. Searches keep no state, so any
// number of nodes can run them, and a dropped series that a lagging node continues is marked again. After an undo, a
// series that continues after its marker counts as one that never had the label.
//
// A Service is safe for concurrent use. Close waits for its goroutines.
package waste
