// Package openmetrics has the rules of OpenMetrics and the Prometheus text format that ingestion, scraping and federation
// share: names, numbers and escape sequences. Its functions keep nothing, and are safe for concurrent use.
package openmetrics
