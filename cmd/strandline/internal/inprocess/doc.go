// Package inprocess connects a net/http handler to the fasthttp server of the same process, without a socket.
//
// A [Listener] is served like any other. Its Handler is a reverse proxy that opens one in-memory connection per request,
// so the server applies all of its limits, sees the address of the real client, and notices when that client disconnects.
// WebSockets and server-sent events use the connection for as long as they last. An event stream also ends when the host's
// http.Server shuts down, which would otherwise wait for it.
//
// The server recognizes two methods: Listener.InProcess exempts the connections from TLS, and PeerClosed replaces the
// polling of a file descriptor. Everything is safe for concurrent use.
package inprocess
