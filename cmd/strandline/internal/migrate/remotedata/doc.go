// Package remotedata reads all samples of another server, through Prometheus remote read or the
// VictoriaMetrics export API. Metadata and exemplars are read through the query API, if it has them.
//
// Open detects the protocol and finds the time windows that contain samples. Each window is one part.
// A window that the server rejects as too large is halved, and every window is verified against the
// server's own count.
//
// Remote read adds the server's external labels to each series. DropExternalLabels removes them again.
//
// Server.Read reads any time range instead, for comparing and copying samples. For verification, a server
// that supports neither protocol can be read with PromQL.
//
// A Server's parts and ranges must be read one at a time.
//
// This package is not meant for embedders.
package remotedata
