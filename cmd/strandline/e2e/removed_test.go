package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestRemovedWAL checks that an idle cluster node exits when its WAL is gone, and that the others continue.
func TestRemovedWAL(t *testing.T) {
	t.Parallel()
	c := newTrio(t, func(string) []string { return []string{"--shards=1"} })

	// Unlike a recursive removal, a rename cannot collide with the creation of a file.
	require.NoError(t, os.Rename(filepath.Join(c.dir, "n3", "wal"), filepath.Join(c.dir, "trash")))
	require.Error(t, c.nodes[2].awaitExit(t))
	require.Contains(t, string(c.nodes[2].wrote()), "removed or replaced while in use")
	c.await(t, 0)
}
