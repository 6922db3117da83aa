// Package changes finds the metrics whose behavior in a time range differs most from the time before it. It serves
// /api/v1/changes, which the web UI presents as "What else changed?". DESIGN.md explains the scoring.
//
// A search passes each series through these stages:
//
//	loader.go    reads it; several goroutines do this and the next three stages
//	measure.go   decides whether it is a gauge, a counter, a histogram or a timestamp
//	signal.go    averages it on the steps of grid.go
//	score.go     compares the selected steps with the usual range of the baseline, and finds ramps that end (ramp.go)
//	metric.go    groups it with its peers (identity.go), to find series that appear or end (peers.go, pods.go, targets.go)
//	ranking.go   keeps the best finding of each metric, and orders them
//
// Series are streamed. A search keeps one finding per metric and summaries of limited size, and charges them
// to the read budget. A Finder is safe for concurrent use, and no goroutine outlives a request.
//
// This package is not meant for embedders.
package changes
