// Package outage records the periods in which the storage was unavailable, or this process was stopped or paused.
//
// [Log.Watch] checks the storage periodically. The modification times of two files preserve the last successful check and
// the start of a recent outage across a restart. A [History] is an immutable copy of the periods, from which all
// decisions are derived.
//
// A Log is safe for concurrent use, and starts no goroutines.
package outage
