package shard

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestClosedShardChangesNoFiles(t *testing.T) {
	s, err := Open(Options{FS: vfs.NewMem(), Dir: "shard"})
	require.NoError(t, err)
	require.NoError(t, s.Close())
	_, err = s.Flush(t.Context())
	require.ErrorIs(t, err, model.ErrClosed, "Flush")
	require.ErrorIs(t, s.Maintain(t.Context(), time.Now()), model.ErrClosed, "Maintain")
	require.ErrorIs(t, s.Wipe(t.Context()), model.ErrClosed, "Wipe")
	require.NoError(t, s.Close(), "the second Close")
}
