// Package remotedata reads all samples of another server: of a Prometheus, or what speaks like one, by
// remote read, and of VictoriaMetrics by its export. Open finds out which of them it offers and when
// its samples begin. Metadata and exemplars come by the query API, where that has them.
//
// The time is divided into windows, each a part. Where an answer comes whole, not as a stream,
// a window that the server finds too large is halved.
//
// A Server's parts are read one at a time.
package remotedata
