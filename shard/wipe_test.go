package shard

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/vfs"
)

func TestWipeResetsAppliedIndex(t *testing.T) {
	s := openOn(t, vfs.NewMem())
	require.NoError(t, turnOver(t, s, 1))
	require.NotZero(t, s.Applied())
	require.NoError(t, s.Wipe(t.Context()))
	require.Zero(t, s.Applied())
}
