// Package workload generates the remote write requests that benchmarks send.
//
// A workload is written to a file once and then streamed from it, so that generating samples uses no
// CPU time during a measurement, and every server receives the same bytes. Fleet simulates many hosts
// for a short time, History a few targets for months or years, and Kubernetes a cluster with
// short-lived pods. Histograms sends native histograms, and Set multiplies a recording of real exporters.
// Each request body belongs to a lane. All samples of a series are in one lane, in time
// order, so a sender with one connection per lane never reorders a series.
//
// Aged is an exception: it writes a data directory, because years of pod churn take too long to ingest.
//
// A Writer is not safe for concurrent use. A File is.
//
// This package is not meant for embedders.
package workload
