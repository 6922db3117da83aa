// Package selector formats series selectors for requests to other servers. It has no state and performs no I/O.
package selector
