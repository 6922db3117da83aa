package app

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/vfs"
)

func TestSavedReserve(t *testing.T) {
	path := filepath.Join(t.TempDir(), "reserve.json")
	read := func(limit int64) int64 {
		reserved, err := readReserve(vfs.OS{}, path, limit)
		require.NoError(t, err)
		return reserved
	}
	require.Zero(t, read(1000), "the reserve at the first start")

	require.NoError(t, writeReserve(vfs.OS{}, path, savedReserve{LimitBytes: 1000, ReservedBytes: 300}))
	require.EqualValues(t, 300, read(1000), "the reserve under the same limit")
	require.EqualValues(t, 300, read(2000), "the reserve under a higher limit")
	require.Zero(t, read(500), "the reserve under a lower limit")

	require.NoError(t, os.WriteFile(path, []byte("{"), 0o600))
	_, err := readReserve(vfs.OS{}, path, 1000)
	require.Error(t, err, "a corrupt file")
}
