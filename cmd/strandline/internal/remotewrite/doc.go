// Package remotewrite sends batches to any Prometheus remote write receiver.
//
// A Sender divides a batch into requests (request.go), encodes them (encode.go), retries them (post.go), and
// reports what the receiver stored, what it rejected, and what the protocol cannot represent (sender.go).
// Package transfer, which writes only to Strandline, uses the Encoder directly.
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
// A Sender is safe for concurrent use, has no goroutines, and does not use a batch after Send returns.
package remotewrite
