// Package targets records when the series up of each scrape target last arrived, and decides whether the target is silent.
//
// The storage is the record. A [Tracker] reads the recent samples of up every few seconds, so it sees the same targets on
// every node and after a restart, whichever node has received their samples. The labels of the series identify a target.
// They include the external labels of its sender and its team, and reads merge an HA pair. The only fact that the samples
// lack is how late they usually arrive, which the Tracker learns from consecutive reads (lag.go).
//
// Each read produces an immutable [Table]. It finds the target of a series, and [Target.Silence] reports whether an
// evaluation lacks samples of that target.
//
// A Tracker is safe for concurrent use. It retains the labels of the series that it reads, and no samples.
package targets
