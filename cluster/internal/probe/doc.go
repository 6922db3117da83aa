// Package probe encodes the one exchange by which the nodes of a cluster learn each other's changing state: health,
// clock, free memory, the revision of the settings, and the retention report. FORMAT.md describes the messages.
//
// The functions are pure, and their results do not refer to their input.
package probe
