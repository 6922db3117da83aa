// Package testport provides loopback addresses for servers that a test must configure before they listen,
// or restart at the same address.
//
// A port from net.Listen("tcp", ":0") is not safe for that: once the listener is closed, any process can
// receive the same port. Instead, each test process reserves its own range of ports, below those that the
// kernel assigns, by listening on the first port of the range until the process exits. It hands out the
// other ports once each.
//
// The package is safe for concurrent use.
package testport
