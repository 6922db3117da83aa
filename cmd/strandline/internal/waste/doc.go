// Package waste implements api.Waste: it finds what each metric costs and what uses it, and stores the drops.
//
// Each node saves the reads that its query engine has recorded to a file, and measures the shards that it leads
// on request. A report adds up the results of all nodes, and names those that are missing.
//
// A drop is a replicated record with the key drops/HASH, whose value is an api.Drop in JSON. Every node watches
// these records and passes them to its write path.
//
// A Service is safe for concurrent use. Close waits for its goroutines.
package waste
