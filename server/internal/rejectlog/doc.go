// Package rejectlog writes a rate-limited log line for each write request that fails. A Logger uses a
// fixed amount of memory, never logs a request's query string or any header that can contain
// credentials, and is safe for concurrent use.
package rejectlog
