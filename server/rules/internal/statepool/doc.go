// Package statepool limits the memory that untrusted rules keep between evaluations: their alerts, and the series that
// they must mark as stale. It is separate from the read budget, because canceling a read cannot free that memory.
//
// The package only counts bytes. Each rule has a [Charge] in the [Pool] of its node. All types are safe for concurrent use.
package statepool
