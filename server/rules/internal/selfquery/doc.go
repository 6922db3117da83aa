// Package selfquery evaluates PromQL on the recent values of a process's own metrics, without any storage.
//
// A History keeps only the counters and gauges that its queries name, and only for as long as their ranges
// require. It gathers the metrics when it is queried for a new time, so it starts no goroutine. It is not
// safe for concurrent use. The caller owns the results.
package selfquery
