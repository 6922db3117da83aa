package restore

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestRunWithoutBackupLeavesTheDirectoryAlone(t *testing.T) {
	fsys := vfs.NewMem()
	_, err := Run(t.Context(), objstoretest.NewMem(time.Now), "d", Options{FS: fsys}, nil)
	require.ErrorIs(t, err, ErrNoBackup)
	require.False(t, datadir.Exists(fsys, "d"))
}

func TestMirror(t *testing.T) {
	store, id := objstoretest.NewMem(time.Now), bucket.NewID()
	put := func(content, stored string) catalog.Ref {
		key := bucket.Key{Store: id, Kind: bucket.KindFile, ID: fmt.Sprintf("%x", sha256.Sum256([]byte(content)))}
		require.NoError(t, store.Put(t.Context(), key.String(), strings.NewReader(stored), int64(len(stored))))
		return catalog.FileRef(bucket.File{Key: key, Size: int64(len(content))})
	}
	d := &downloader{fs: vfs.NewMem(), store: store, dir: "d", progress: func(_, _ int64) {}}
	mirror := func(objects ...catalog.Ref) (int64, error) {
		return d.mirror(t.Context(), objects, func(_ catalog.Ref, err error) error { return err })
	}
	a, b, c := put("a", "a"), put("bb", "bb"), put("cccc", "cccc")
	size, err := mirror(a, b)
	require.NoError(t, err)
	require.EqualValues(t, 3, size)
	size, err = mirror(b, c)
	require.NoError(t, err)
	require.EqualValues(t, 4, size, "b is reused")
	require.False(t, datadir.Exists(d.fs, d.path(a.Key)))
	for _, bad := range []catalog.Ref{put("corrupt", "CORRUPT"), put("truncated", "trunc")} {
		_, err = mirror(bad)
		require.True(t, model.IsDamage(err), "%v", err)
	}
}

func TestChangesUpTo(t *testing.T) {
	written, later := model.Record{Key: "a", Value: []byte("1")}, model.Record{Key: "c", Value: []byte("2")}
	next := &bucket.Meta{Changes: []bucket.Change{
		{Time: 10, Latest: 50, Record: written},
		{Time: 30, Latest: 40, Record: model.Record{Key: "b"}},
		{Time: 60, Latest: 60, Record: later},
	}}
	records, unknown := changesUpTo(&catalog.Plan{Point: 20}, nil, next)
	require.Equal(t, []model.Record{written}, records, "a write of uncertain time is included")
	require.Equal(t, []catalog.Range{{From: 30, To: 39}}, unknown, "a deletion of uncertain time is not")
}
