// Package remotewrite sends batches to any Prometheus remote write receiver.
//
// A Sender divides a batch into requests (request.go), encodes them (encode.go), retries them (post.go), and
// reports what the receiver stored, what it rejected, and what the protocol cannot represent (sender.go).
// An Importer (importer.go) uses a Sender to write to Strandline, which also accepts downsampled data. Its input is a
// Buffer, which combines small batches. The commands import and copy fill and send their buffers with Lanes.
//
// A request has about 1 MiB before compression. If it is rejected with 413, its halves are sent instead.
//
// The temporality of a sample is sent in an additional protobuf field, which other receivers skip (shard/FORMAT.md).
//
// # Protocol negotiation
//
// A receiver that supports only remote write 1.0 may decode a 2.0 request as an empty one, and respond with 204.
// A response to a 2.0 request therefore counts only if it has the headers that report the written samples.
// Otherwise, the request is repeated in 1.0.
//
// Prometheus discards a whole 1.0 request if one of its samples is invalid, but stores the valid samples of a 2.0
// request. A rejected 1.0 request is therefore repeated in 2.0, unless the response reports written samples.
//
// A Sender and an Importer are safe for concurrent use, have no goroutines, and do not use a batch after Send returns.
package remotewrite
