package datadir

import (
	"errors"
	"log/slog"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func FuzzOwner(f *testing.F) {
	f.Add([]byte(`{"version":1,"store":"1f","node":"n1","roles":["data"],"data":"/d","tiers":{"cold":{"path":"/c","tokens":["2e"]}}}`))
	f.Add([]byte(`{"version":2}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		o, err := decodeOwner(OwnerName, b)
		if err != nil {
			if !isCorruptOwner(err) && !errors.Is(err, model.ErrVersion) {
				t.Fatal(err)
			}
			return
		}
		fsys := vfs.NewMem()
		require.NoError(t, writeOwner(fsys, ".", o))
		again, err := ReadOwner(fsys, ".")
		if err != nil || again.String() != o.String() || !reflect.DeepEqual(again.Roles, o.Roles) || len(o.Roles) == 0 {
			t.Fatalf("%+v became %+v: %v", o, again, err)
		}
	})
}

func TestAcquire(t *testing.T) {
	fsys := vfs.NewMem()
	o := &Options{FS: fsys, Logger: slog.New(slog.DiscardHandler), WarmDir: "/warm", ColdDir: "/cold"}
	first, err := Acquire("/a", o, false, "")
	require.NoError(t, err)
	require.NoError(t, first.Mark())
	_, err = Acquire("/a", o, false, "stop it")
	require.ErrorIs(t, err, vfs.ErrLocked)
	require.ErrorContains(t, err, "stop it")
	require.NoError(t, first.Release())

	swapped := *o
	swapped.WarmDir, swapped.ColdDir = o.ColdDir, o.WarmDir
	for dir, o := range map[string]*Options{"/a": &swapped, "/b": o, "/warm": o} {
		_, err = Acquire(dir, o, false, "")
		require.ErrorIs(t, err, ErrWrongDirectory, dir)
	}
	again, err := Acquire("/a", o, false, "")
	require.NoError(t, err)
	require.Equal(t, first.StoreID(), again.StoreID())
	require.NoError(t, again.Release())
}

func TestFormat(t *testing.T) {
	fsys := vfs.NewMem()
	got, err := ReadFormat(fsys, ".")
	require.True(t, got == nil && err == nil, "a new directory: %v", err)
	require.NoError(t, fsys.MkdirAll(ShardPath(0)))
	_, err = ReadFormat(fsys, ".")
	require.True(t, model.IsDamage(err), "shards without the file: %v", err)

	f := Format{Layout: model.Layout{Base: 2, Shards: 3}, PairLabel: "replica", Level: LevelNewest}
	require.NoError(t, f.Write(fsys, "."))
	got, err = ReadFormat(fsys, ".")
	require.NoError(t, err)
	require.Equal(t, f, *got)
	f.Level++
	require.NoError(t, f.Write(fsys, "."))
	_, err = ReadFormat(fsys, ".")
	require.ErrorIs(t, err, model.ErrVersion)
}

func TestInterruptedRestore(t *testing.T) {
	fsys := vfs.NewMem()
	lock, err := LockVacant(fsys, "d")
	require.NoError(t, err)
	require.NoError(t, errors.Join(BeginRestore(fsys, "d"), fsys.MkdirAll("d/shards"), lock.Close()))
	require.ErrorIs(t, CheckRestored(fsys, "d"), ErrHalfRestored)
	require.NoError(t, errors.Join(CheckVacant(fsys, "d"), EndRestore(fsys, "d"), CheckRestored(fsys, "d")))
	require.ErrorIs(t, CheckVacant(fsys, "d"), ErrNotEmpty)
}
