// Package api implements version 1 of the Prometheus HTTP API on fasthttp, except remote write:
// queries, labels, series, exemplars, metadata, status and the admin endpoints.
//
// [API.Routes] declares these endpoints. Rules, dashboards, administration and other features declare their
// own in the same way, and [API.Respond] encodes the responses of those that return data. The OpenAPI document is
// generated from the routes of all features.
//
// Responses use the envelope, messages and status codes of Prometheus, with these deliberate
// differences: closed, failed or overloaded storage is "unavailable" (503, with Retry-After if a retry
// can succeed), corrupt storage is "internal" (500), and a response larger than MaxResponseBytes is
// "execution" (422).
//
// Responses are encoded into one bounded buffer, and compressed piece by piece if the client accepts gzip.
// Exports, remote read chunks and large results are instead encoded while they are sent, after their
// handler has returned. Handlers charge their memory to the read of the request (see package budget).
//
// fasthttp does not notify a handler when its client disconnects. A query therefore runs in a context
// that is canceled by its timeout, by Close, or when polling the connection (see socket.Watch) shows that the
// client has disconnected.
//
// An API is safe for concurrent use. Its only goroutines encode streamed responses, and exit
// with them. The API neither authenticates nor queues requests; the server that mounts it must do so.
//
// This package is not meant for embedders.
package api
