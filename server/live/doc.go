// Package live pushes the results of live queries to clients: over WebSocket at /api/v1/live (and
// /api/v1/metrics/stream for the legacy protocol), and as server-sent events at /api/v1/live/sse.
// cmd/strandline/manual/live-protocol.md describes the protocol.
//
// Results are computed by a hub (package query/live), whose subscriptions are cursors into shared
// results. A connection holds its subscriptions, and holds a buffer only while it is being written to.
// Unsent results stay in the hub, which replaces old results with the newest when a client is slow.
// Heartbeats report the steps that have changed but are too old for a correction.
//
//  1. Each connection has one reader goroutine, plus one per subscription that waits for a write.
//  2. A small shared pool of writers serves the connections that have data to send.
//  3. A connection with a full socket or a large backlog gets its own goroutine until it has caught
//     up, so that one client cannot delay another.
//  4. A client that reads nothing for Options.WriteTimeout is disconnected.
//  5. A connection is a read of Options.Budget. It is charged for its subscriptions, and for its unsent
//     frames while it has its own goroutine. It is disconnected if those do not fit.
//
// The socket is hijacked from fasthttp without its buffers, so no request data is retained after the
// handler returns. A Server is safe for concurrent use. Close waits for all goroutines to exit.
//
// This package is not meant for embedders.
package live
