// Package scraper scrapes the targets of a promconfig.Config and stores their samples.
//
// Prometheus' discovery packages find the targets, package scrapeloop sends the requests, and package scrapepage
// turns the responses into batches. This package adds:
//
//   - An index of the endpoints of all jobs (endpoints.go). It keeps built-in jobs from scraping an endpoint of a
//     Kubernetes object, and finds other duplicates (duplicates.go) and jobs without targets (jobstatus.go).
//   - The write of each scrape (transaction.go, term.go, write.go). A scrape that this node cannot perform or store writes
//     neither up nor stale markers (skipped.go).
//   - Rounds, in which small scrapes share a confirmation and a write (rounds.go).
//   - A limit on the memory of all targets (memory.go), which removed targets release (release.go).
//   - Stale markers for removed targets (term.go).
//   - Stale markers for the series that are not in memory: those that end during a restart, a takeover or a change of
//     write-relabel-configs (inherit.go), and those of targets that are removed during a restart (restart.go, savedtargets.go).
//     They are all found in the storage (stored.go), with a description of the target's series (footprint.go).
//   - The selection of this node's targets in a cluster (units.go). Every node runs discovery, and scrapes the
//     targets that its lease grants to it. It confirms that no other node has taken over a target before
//     it stores a scrape or a stale marker.
//   - The limits on the targets of this node: their memory (sizes.go), and the addresses that only other nodes can
//     reach (reachability.go).
//   - The timestamps of scrapes, and their order across handovers and changes of the clock (order.go).
//   - The data of the targets endpoints (targets.go, calls.go), without credentials (redact.go).
//   - Whether discovery has synchronized (syncstate.go), from the state that package providers keeps.
//
// The methods of Scraper are safe for concurrent use, except Apply and Close, which one goroutine must call.
package scraper
