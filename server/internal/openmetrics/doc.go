// Package openmetrics corrects the results of Prometheus' OpenMetrics parser, for both ingestion and scraping. Its
// functions do not modify their arguments, and are safe for concurrent use.
package openmetrics
