// Package arrival records when the input of rule groups is stored.
//
// The node that receives a write passes it to [Tracker.Observe]. Only that node can distinguish a sender's backlog from an
// import, and from the results of a rule. An index of the groups' selectors (index.go) reduces the write to one [Arrival] per
// group that reads it. The arrivals of the last minutes (history.go) determine how long a group waits (wait.go), and which of
// its evaluations have lacked samples.
//
// The nodes of a cluster copy each other's arrivals (exchange.go). A small file (journal.go) covers the late samples
// that are stored just before a crash, or before the rules are loaded.
//
// A Tracker is safe for concurrent use, starts no goroutines, and retains no memory of a batch. Times and durations of
// type int64 are in milliseconds.
package arrival
