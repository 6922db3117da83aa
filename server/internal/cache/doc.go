// Package cache caches encoded responses briefly, so that many identical requests cost little more
// than one.
//
// The caller provides a key and a function that computes the response. The returned bytes are shared
// and must not be modified. Concurrent requests for a key share one computation (single flight). It
// runs in its own goroutine, continues if the first client disconnects, and is canceled when no client
// is waiting. Errors are returned to all waiting clients and are not cached. The numbers of entries,
// bytes and computations are limited. The oldest entries, which are the next to expire, are evicted
// first.
//
// A Cache is safe for concurrent use. Close cancels all computations and waits for them to exit.
//
// This package is not meant for embedders.
package cache
