// Package demo implements "strandline demo": a temporary server with the generated metrics of a small shop.
//
// [Run] starts an ordinary server with the dashboard and the rules in files/ (server.go), and is then only a client of its HTTP API:
//
//  1. It sends the last day of the history with remote write (feed.go), and from then on each sample when it is due.
//  2. It sends the rest of the week in the background.
//  3. It installs the SLO, and backfills the recorded series (provision.go).
//
// The samples come from a model of the shop (shop.go, series.go, registry.go) with schedules of incidents (incident.go) and
// redeploys (sales.go). They depend only on the start time. The package reads no configuration, and writes only to its
// temporary directory.
package demo
