package bucketdata

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata/buckettest"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestDryRunDownloadsOnlyTheNewestBlocks(t *testing.T) {
	dir := t.TempDir()
	clusterBlock := func(id string, from int64, cluster string) buckettest.Block {
		return withSeries(describedBlock(id, from, from+2, 0, nil, "cluster", cluster), seriesOf(scrapes(from*hour, (from+2)*hour)))
	}
	buckettest.Write(t, dir, clusterBlock("A", 0, "x"), clusterBlock("B", 2, "x"), clusterBlock("C", 4, "x"), clusterBlock("D", 0, "y"), clusterBlock("E", 2, "y"))
	store := countingStore{objstore.NewDir(vfs.OS{}, dir), map[string]int{}}
	b, err := Open(t.Context(), store, withRange(Options{}))
	require.NoError(t, err)
	defer b.Close()

	parts, limitation := b.PreviewParts()
	require.Contains(t, limitation, "2 of 2 sources (2 of 5 blocks")
	all, err := readParts(t, parts)
	require.NoError(t, err)
	requireSeries(t, all, `{__name__="m", cluster="x"}`, `{__name__="m", cluster="y"}`)
	require.Equal(t, map[string]int{"C/index": 1, "C/chunks/000001": 1, "E/index": 1, "E/chunks/000001": 1}, store.downloads)
	require.Len(t, smallestSteps(b.steps, 1), 1, "steps that are read if all exceed the limit")

	parts, limitation = openDir(t, dir, Options{}).PreviewParts()
	require.Empty(t, limitation, "a directory is read completely")
	require.Len(t, parts, 5)
}
