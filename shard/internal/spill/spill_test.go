package spill

import (
	"io"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestSegments(t *testing.T) {
	b := New(func() (storage.Scratch, error) { return storage.Local{FS: vfs.OS{}}.CreateScratch(t.TempDir() + "/f") })
	defer b.Close()
	random := rand.NewChaCha8([32]byte{})
	want := map[Segment]string{}
	var first Segment
	for _, size := range []int{0, 100, 0, MemoryBytes / 2, 3 * MemoryBytes, 1} {
		data := make([]byte, size)
		_, _ = random.Read(data)
		_, err := b.Write(data)
		require.NoError(t, err)
		segment, err := b.Cut()
		require.NoError(t, err)
		want[segment] = string(data)
		if size == 100 {
			first = segment
		}
		require.Less(t, len(b.store.tail), MemoryBytes, "bytes in memory")
		for s, data := range want {
			got, err := io.ReadAll(b.Open(s))
			require.NoError(t, err)
			require.True(t, data == string(got), "contents of segment %v", s)
		}
	}

	_, err := b.store.file.WriteAt([]byte("corrupt"), first.offset+50)
	require.NoError(t, err)
	_, err = io.ReadAll(b.Open(first))
	require.Error(t, err, "reading a corrupt segment")
}
