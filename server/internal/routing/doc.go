// Package routing defines how a feature declares its HTTP routes, and finds the route of a request.
//
// A feature returns its routes from a Routes method, by convention in its file routes.go. The server collects
// them into one [Table]. Authorization, dispatch, the OpenAPI document and the manual's HTTP API reference are
// all derived from that table. After adding a route, run
//
//	go test ./cmd/strandline/app -run 'TestReferencePages|TestRouteAccess' -rewrite
//
// Package api has aliases of these types for the features below cmd, which cannot import this package.
//
// A Table and its routes are immutable, and safe for concurrent use. Params belong to one request.
package routing
