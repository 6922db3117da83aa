// Package server assembles the HTTP server: routing, authorization, limits and TLS
// certificates. It rejects a configuration that listens beyond loopback without TLS and
// authentication. The write and read handlers are installed once storage is open; until then the
// server responds with 503. Package web contains the web UI, where users sign in for a session (see
// SetSessions). SelfScrape stores the process's own metrics.
//
// Each [Feature] declares its routes, and the server collects them into one table, which gives a request its
// required role and its handler. request.go lists the stages of a request: host and origin, identity, role, scope,
// quota, body, budget and handler. A request is authorized from its headers before its body is read. All request
// bodies share one memory limit, which also covers URLs and headers that do not fit into a
// connection's read buffer (head.go).
//
// Requests other than writes and public routes run within the budget of reads (reads.go), until their
// response has been sent.
//
// No request data is retained after its handler returns. A Server is safe for concurrent use. It
// starts only the goroutines of its listener, which Shutdown stops.
//
// # Connection limit
//
// At the connection limit, a new connection replaces the one that has been idle longest. A connection
// is idle until it has sent the complete headers of a request, and after the server has rejected the
// request's body. Idle connections can exceed the limit by about 2%, so that health checks are served
// while all other connections are busy.
//
// This package is not meant for embedders.
package server
