// Package repair decides which past evaluations of a rule group must be repeated. Package repairer has them repeated.
//
// A [Ledger] compares the times at which a group has evaluated its slots with the times at which their input has arrived.
// Its [Record] has a slot before which all results are final, so the next owner of the group needs no other state: it
// recomputes everything from there, and writes only what differs.
//
// A rule keeps its slots when it moves to another group (definitions.go). After an edit, only a backlog makes a repair replace
// the earlier results. The slots of a backlog that cannot be repaired are reported (backlog.go). The repairs of a sender that
// is always late are spaced out (pace.go).
//
// The package performs no I/O. A Ledger is safe for concurrent use. Times and durations of type int64 are in milliseconds.
package repair
