// Package scraper scrapes the targets of a promconfig.Config and stores their samples.
//
// Prometheus' discovery packages find the targets, package scrapeloop sends the requests, and package scrapepage
// turns the responses into batches. This package adds:
//
//   - An index of the endpoints of all jobs (endpoints.go). It keeps built-in jobs from scraping an endpoint of a
//     Kubernetes object, and finds other duplicates (duplicates.go) and jobs without targets (jobstatus.go).
//   - The write of each scrape (transaction.go, term.go).
//   - A limit on the memory of all targets (memory.go), which removed targets release (release.go).
//   - Stale markers for removed targets (term.go), and for the series that end during a takeover (inherit.go).
//   - Stale markers for the targets that are removed during a restart, also after a crash (restart.go, savedtargets.go).
//   - The selection of this node's targets in a cluster (units.go). Every node runs discovery, and scrapes the
//     targets that the Cluster grants to it. It confirms that no other node has taken over a target before
//     it writes a stale marker or an up sample of 0.
//   - The timestamps of scrapes, and their order across handovers and changes of the clock (order.go).
//   - The data of the targets endpoints (targets.go, calls.go), without credentials (redact.go).
//   - Whether discovery has synchronized (syncstate.go), from the state that package providers keeps.
//
// The methods of Scraper are safe for concurrent use, except Apply and Close, which one goroutine must call.
package scraper
