// Package selector parses a metric name or a plain selector into a PromQL selector, for endpoints that
// accept either. Its functions are safe for concurrent use.
//
// This package is not meant for embedders.
package selector
