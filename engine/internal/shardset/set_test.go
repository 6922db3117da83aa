package shardset

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func load(t *testing.T, fsys vfs.FS, o Options) *Set {
	o.FS = fsys
	o.Dir = "."
	o.Logger = slog.New(slog.DiscardHandler)
	o.ClaimSpace = func(int64) error { return nil }
	o.Stop = func(err error) error { return err }
	o.AddShard = func(i int, publish func(*shard.Shard)) error {
		s, err := shard.Open(shard.Options{ID: i, Dir: datadir.ShardPath(i), FS: fsys})
		if err == nil {
			publish(s)
		}
		return err
	}
	s := New(o)
	require.NoError(t, s.Load())
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func TestGrowIsDurable(t *testing.T) {
	fsys := vfs.NewMem()
	s := load(t, fsys, Options{Shards: 2, PairLabel: "replica"})
	require.Equal(t, "replica", s.DedupLabel())
	require.NoError(t, errors.Join(s.Grow(3), s.Grow(1)))
	require.Len(t, s.All(), 3)
	require.True(t, s.LacksSplit())
	require.ErrorIs(t, s.Grow(datadir.MaxShards+1), model.ErrLimit)
	s.StopGrowing()
	require.ErrorIs(t, s.Grow(4), model.ErrClosed)

	s = load(t, fsys, Options{Shards: 8, PairLabel: "other"})
	require.Equal(t, model.Layout{Base: 2, Shards: 3}, s.Layout())
	require.Equal(t, datadir.LevelFloor, s.Level())
	require.Equal(t, "replica", s.PairLabel)
	require.Empty(t, s.DedupLabel())
}

func TestLevelOnlyIncreases(t *testing.T) {
	fsys := vfs.NewMem()
	require.NoError(t, datadir.Format{Layout: model.Layout{Base: 1, Shards: 1}}.Write(fsys, "."))
	s := load(t, fsys, Options{Shards: 1, MaxLevel: new(2)})
	require.NoError(t, errors.Join(s.RaiseLevel(2), s.RaiseLevel(1)))
	require.ErrorIs(t, s.RaiseLevel(3), model.ErrUnavailable)

	s = load(t, fsys, Options{MaxLevel: new(1)})
	require.Equal(t, 2, s.Level())
	require.Equal(t, 2, s.MaxLevel())
}
