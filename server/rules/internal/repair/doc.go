// Package repair decides which past evaluations of a rule group must be repeated. Package backfill repeats them.
//
// A [Ledger] compares the times at which a group has evaluated its slots with the times at which their input has arrived.
// Its [Record] has a slot before which all results are final, so the next owner of the group needs no other state: it
// recomputes everything from there, and writes only what differs.
//
// The package performs no I/O. A Ledger is safe for concurrent use. Times and durations of type int64 are in milliseconds.
package repair
