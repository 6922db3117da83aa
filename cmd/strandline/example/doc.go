// Command example is a web service that embeds Strandline. It stores its own metrics in ./data, and serves a live
// dashboard and an alert below /metrics/ui, behind its own sign-in:
//
//	PASSWORD=secret go run ./cmd/strandline/example
//
// Open http://127.0.0.1:8080/metrics/ui/dashboards?id=service and sign in. Requests to /hello appear in the graph, and
// a request to /fail fires the alert, which calls notify. The directory imports no internal package, so it can be copied
// into another module.
package main
