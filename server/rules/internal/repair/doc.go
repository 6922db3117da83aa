// Package repair decides which past evaluations of a rule group must be repeated. Package repairer has them repeated.
//
// A [Ledger] compares the times at which a group has evaluated its slots with the times at which their input has arrived.
// Its [Record] has a slot before which all results are final, so the next owner of the group needs no other state: it
// recomputes everything from there, and writes only what differs.
//
// A rule keeps its slots when it moves to another group, but not when it is edited (definitions.go). The slots of a backlog
// that cannot be repaired are reported, unlike those of a sender that is always late (lateness.go). The repairs of such
// a sender are spaced out (pace.go).
//
// The package performs no I/O. A Ledger is safe for concurrent use. Times and durations of type int64 are in milliseconds.
package repair
