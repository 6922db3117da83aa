// Package client subscribes to the live queries of a Strandline server or cluster.
//
// A Client uses one WebSocket for all its subscriptions. When the connection is lost, it reconnects to
// its next URL with exponential backoff and jitter, and resumes each subscription after the last step
// received. No step is lost or delivered twice with the same revision, and steps that changed in the
// meantime arrive as corrections. Samples that the server resends are deduplicated if they are among
// the latest 65,536. If the caller reads too slowly, newer updates replace older ones and the loss is
// reported as Dropped, as on the server.
//
// Proxies must forward WebSockets. Unlike the browser client, a Client does not fall back to polling, which
// cannot deliver raw samples or report every correction.
//
// If late samples change steps that are older than the server's live-horizon, the server reports only
// their range. The client reloads it from /api/v1/query_range and /api/v1/query, and delivers the steps
// that differ as corrections. This covers the newest 11,000 steps of a subscription. Transient failures
// are retried. If they persist or the request is rejected, an update's Err names the outdated range.
//
// A Client and its Subscriptions are safe for concurrent use, but only one goroutine may call Next at
// a time. The caller owns the returned updates, except for their label sets, which are shared and must
// not be modified.
package client
