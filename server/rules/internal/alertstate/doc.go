// Package alertstate decides how an alert changes from one evaluation to the next.
//
// [Next] is the only function that starts, fires, holds or resolves an alert. Its input is the previous state and an
// [Observation], whose result is true, false or unknown. Without unknown results and downtime, it behaves like the rule
// manager of Prometheus. The files in testdata are its scenarios.
//
// The package performs no I/O, reads no clock, and has no mutable state. Labels are immutable and shared.
package alertstate
