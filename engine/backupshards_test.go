package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Shards are split and written at random moments of two backups to another disk.
func TestBackupDuringSplits(t *testing.T) {
	grown := 0
	for seed := range uint64(6) {
		fsys, rng := twoDisks{vfs.NewMem()}, rand.New(rand.NewPCG(seed, 33))
		db, l, write := filled(t, fsys, "data")
		o, n := backupOptions("backups"), 100
		o.Holds = func(int) error { // It is called before and after a shard's files are pinned.
			n++
			if rng.IntN(4) > 0 || len(db.shards()) >= 9 {
				return nil
			}
			write(n)
			return splitTo(db, len(db.shards())+1)
		}
		for _, name := range []string{"first", "second"} {
			then, before, dir := l.copyOf(), len(db.shards()), path.Join("backups", name)
			b, err := db.Backup(t.Context(), name, o)
			require.NoError(t, err, "seed %d", seed)
			require.GreaterOrEqual(t, b.Shards, before)
			grown += b.Shards - before
			sound(t, fsys, dir)
			for i := range b.Shards {
				m, err := shard.ReadManifest(fsys, path.Join(dir, datadir.ShardPath(i)))
				require.NoError(t, err)
				require.Equal(t, db.set.LayoutOf(b.Shards).LastSplit(i), m.Partition.LastSplit())
			}
			description, err := vfs.ReadFile(fsys, path.Join(dir, datadir.BackupName))
			require.NoError(t, err)
			require.Equal(t, b.Shards > 2, binary.LittleEndian.Uint32(description[4:]) == splitBackupVersion)

			_, err = Restore(t.Context(), fsys, dir, name)
			require.NoError(t, err)
			then.sent = l.copyOf().sent
			lives(t, fsys, name, then) // which also finds a record of the split's plan
		}
	}
	require.Positive(t, grown)
}

// A backup on another disk stores a block once, however many shards share it.
func TestBackupLinksSharedBlocks(t *testing.T) {
	fsys := twoDisks{vfs.NewMem()}
	db, _, _ := filled(t, fsys, "data")
	require.NoError(t, errors.Join(db.Flush(t.Context()), splitTo(db, 7)))
	for k, want := range []int{len(db.shards()[0].Blocks()) + len(db.shards()[1].Blocks()), 0} {
		b, err := db.Backup(t.Context(), fmt.Sprint(k), backupOptions("backups"))
		require.NoError(t, err)
		copied := 0
		for _, f := range b.Files {
			if !f.Linked && strings.HasSuffix(f.Path, ".blk") {
				copied++
			}
		}
		require.Equal(t, want, copied)
	}
}

func TestVerifyBackupChecksPartitions(t *testing.T) {
	fsys := vfs.NewMem()
	db, _, _ := filled(t, fsys, "data")
	require.NoError(t, splitTo(db, 3))
	b, err := db.Backup(t.Context(), "b", backupOptions("backups"))
	require.NoError(t, err)
	b.Shards, b.Indexes = 2, b.Indexes[:2]
	description, err := encodeBackup(b)
	require.NoError(t, errors.Join(err, vfs.WriteFile(fsys, "backups/b/"+datadir.BackupName, description)))
	var problems []string
	_, err = VerifyBackup(t.Context(), fsys, "backups/b", func(path string, _ error) { problems = append(problems, path) })
	require.NoError(t, err)
	require.Equal(t, []string{"backups/b/shards/000"}, problems)
}

// The directories of all shards together have each series once, although the other shards in each are empty.
func TestKeepShardAfterSplit(t *testing.T) {
	fsys := vfs.NewMem()
	db, _, _ := filled(t, fsys, "data")
	require.NoError(t, errors.Join(db.Flush(t.Context()), splitTo(db, 5)))
	want, err := contentsOf(db)
	require.NoError(t, err)
	for _, passive := range []bool{false, true} {
		got := map[string]map[int64]uint64{}
		for i := range db.shards() {
			dir, o := fmt.Sprint("kept-", passive, i), memOptions(fsys)
			require.NoError(t, (&Replicas{db}).KeepShard(t.Context(), i, dir))
			require.NoError(t, Check(dir, o, func(path string, err error) { t.Errorf("%s: %v", path, err) }))
			o.Passive = passive
			kept, err := Open(dir, o)
			require.NoError(t, err)
			c, err := contentsOf(kept)
			require.NoError(t, errors.Join(err, kept.Close()))
			for series, samples := range c.samples {
				require.NotContains(t, got, series)
				got[series] = samples
			}
		}
		require.Equal(t, want.samples, got)
	}
}
