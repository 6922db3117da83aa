package testport

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// Allocators share no memory, so two of them behave like two processes.
func TestAddressesAreUnique(t *testing.T) {
	var allocators [2]allocator
	seen := map[string]bool{}
	for i := range 3 * rangeSize {
		addr, ok := allocators[i%2].next()
		require.True(t, ok)
		require.False(t, seen[addr], "%s was returned twice", addr)
		seen[addr] = true
	}
	for i := range allocators {
		require.GreaterOrEqual(t, len(allocators[i].mu.reservations), 2)
	}
	l, err := net.Listen("tcp", Addr(t))
	require.NoError(t, err)
	require.False(t, seen[l.Addr().String()])
	require.NoError(t, l.Close())
}
