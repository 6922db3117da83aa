// Package rejectlog writes a rate-limited log line for each write request that fails. A Logger uses a
// fixed amount of memory, never logs a request's query string or headers, which can contain
// credentials, and is safe for concurrent use.
package rejectlog
