// Package interrupt converts the end of a query's context to the error that Prometheus reports. It has no state.
package interrupt
