//go:build !invariants

package failpoint

// FromEnv returns nil, because this build has no failpoints.
func FromEnv() func(name string) { return nil }
