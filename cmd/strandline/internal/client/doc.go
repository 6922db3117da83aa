// Package client is the HTTP client of all commands. It adds credentials, detects a server that has stopped responding,
// retries the requests that are safe to repeat, and reports when a command is waiting.
//
// # Timeouts
//
// No request has a deadline, because a backup or an export can take hours. A watchdog (watchdog.go) instead measures
// how long a request has received no data, before the response or in the middle of its body. Time in which the caller
// does not read is not counted. While a request waits, the watchdog requests /-/healthy on other connections:
//
//   - If the server responds to none of these health checks within Client.Timeout, it is silent, and the request fails.
//   - If it responds, it may be busy, and the request's Wait decides when the request is considered lost.
//
// Any complete response to a health check counts, except a proxy's 502 or 504. The check therefore also works with
// other databases, which respond with 404.
//
// A load balancer can pass the health checks to other nodes. If the first request of a client is Unlimited, it is therefore
// preceded by a Quick health check on its own connection. A node that stops responding after that is not detected.
//
// # Retries
//
// Policy.Run (retry.go) is the only retry loop. A single request is retried for a few seconds, and only if it is
// Repeatable. The steps of a long transfer use Client.Policy, which outlasts a restart of the server.
//
// A Client is safe for concurrent use. Its goroutines end when the body of the response is closed.
package client
