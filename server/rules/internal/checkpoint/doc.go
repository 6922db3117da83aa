// Package checkpoint stores the state of a group's alerts, so that another process can continue them.
//
// A [Checkpoint] serves a restart, a failover and a promotion as a replicated record, and the built-in alerts as a file.
// Both have the same encoding. A [Writer] stores it when an alert changes, and not after each evaluation. [Resume] decides
// which of its alerts continue. A handover between running nodes has the same state in an older encoding (handover.go).
//
// The series ALERTS_FOR_STATE (forstate.go) supplies the start times that a checkpoint lacks, because an earlier release
// has written it, or because the group has too many alerts, or too many changes of pending ones.
// server/rules/FORMAT.md describes the encodings.
//
// A Writer is not safe for concurrent use. The other values are plain data.
package checkpoint
