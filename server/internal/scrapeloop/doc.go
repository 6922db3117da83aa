// Package scrapeloop scrapes a set of targets periodically.
//
// A [Manager] has a pool of targets for each job (manager.go, pool.go), and runs one loop per target (loop.go). Each loop
// sends the request (request.go), lets package scrapepage read the response, and passes the result to the [Storage]. The
// labels of targets, the requests, the schedule and the prometheus_target_* metrics (metrics.go) are the same as in
// Prometheus, which the differential test verifies. With many targets, the requests start in groups (schedule.go).
// A job without scrape_protocols prefers protobuf for its start timestamps, and falls back to text (negotiation.go).
//
// The caller provides discovery, the HTTP clients, the memory limit and the stale markers of removed targets.
//
// All methods of Manager are safe for concurrent use, and only Wait waits for scrapes.
package scrapeloop
