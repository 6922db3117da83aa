//go:build !invariants

package failpoint

import "github.com/strandline-db/strandline/wal/clock"

// FromEnv returns nil, because this build has no failpoints.
func FromEnv() func(name string) { return nil }

// Clock returns nil, which selects the default clock.
func Clock() clock.Clock { return nil }
