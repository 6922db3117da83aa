package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// levelOf returns the feature level in the FORMAT file of a directory.
func levelOf(t *testing.T, fsys vfs.FS, dir string) int {
	t.Helper()
	format, err := datadir.ReadFormat(fsys, dir)
	require.NoError(t, err)
	return format.Level
}

// storeLevel replaces the feature level in the FORMAT file of a directory.
func storeLevel(t *testing.T, fsys vfs.FS, dir string, level int) {
	t.Helper()
	format, err := datadir.ReadFormat(fsys, dir)
	require.NoError(t, err)
	format.Level = level
	require.NoError(t, format.Write(fsys, dir))
}

// newOldDirectory returns a file system whose directory "data" has level 0, and samples that are only in the WAL.
func newOldDirectory(t *testing.T) *vfs.MemFS {
	t.Helper()
	fsys := vfs.NewMem()
	db, err := Open("data", memOptions(fsys))
	require.NoError(t, err)
	_, err = db.Append(t.Context(), jittered("j", start))
	require.NoError(t, errors.Join(err, db.Close()))
	storeLevel(t, fsys, "data", 0)
	return fsys
}

func TestNewDirectoryStartsAtFloor(t *testing.T) {
	var log bytes.Buffer
	f := newFixture(t, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	f.append(jittered("j", start))
	f.flush()
	f.close()
	require.Equal(t, LevelFloor, levelOf(t, vfs.OS{}, f.dir))
	require.NotContains(t, log.String(), "feature level")
	f.open()
}

func TestMaxLevelBelowFloorWritesNothing(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	_, err := Open(dir, &Options{MaxLevel: new(LevelFloor - 1)})
	require.ErrorContains(t, err, "max-feature-level is 11, but this version requires at least 12; remove the setting")
	require.NoDirExists(t, dir)
}

// TestOpenRaisesLevelDurably fails each file operation of Open in turn, and then cuts the power.
func TestOpenRaisesLevelDurably(t *testing.T) {
	old := newOldDirectory(t)
	rng := rand.New(rand.NewPCG(1, 1))
	for step := int64(0); ; step++ {
		fsys := old.CrashClone(rng, 100)
		var operations atomic.Int64
		failing := vfs.NewFault(fsys, func(vfs.Op) error {
			if operations.Add(1) > step {
				return syscall.EIO
			}
			return nil
		})
		db, err := Open("data", memOptions(failing))
		crashed := fsys.CrashClone(rng, 0)
		if err == nil {
			_ = db.Close() // It may be the one to fail.
			require.Equal(t, LevelFloor, levelOf(t, crashed, "data"), "step %d", step)
		}

		for _, survivor := range []*vfs.MemFS{crashed, fsys.CrashClone(rng, 50)} {
			reopened, err := Open("data", memOptions(survivor))
			require.NoError(t, err, "step %d", step)
			require.Equal(t, LevelFloor, levelOf(t, survivor, "data"))
			require.NoError(t, reopened.Flush(t.Context()))
			require.EqualValues(t, 60*300, reopened.Stats().BlockSamples[shard.Hot])
			require.NoError(t, reopened.Close())
		}
		if err == nil {
			return
		}
	}
}

func TestToolRaisesLevelOnlyToWrite(t *testing.T) {
	writes := map[string]func(context.Context, *DB) error{
		"flush": func(ctx context.Context, db *DB) error { return db.Flush(ctx) },
		"append": func(ctx context.Context, db *DB) error {
			_, err := db.Append(ctx, jittered("k", start))
			return err
		},
		"delete": func(ctx context.Context, db *DB) error { return db.Delete(ctx, matcher("n", "1"), 0, math.MaxInt64) },
	}
	for name, write := range writes {
		synctest.Test(t, func(t *testing.T) {
			fsys := newOldDirectory(t)
			require.NoError(t, Check("data", memOptions(fsys), func(path string, err error) { t.Error(path, err) }))
			db, err := Open("data", &Options{FS: fsys, Passive: true, MinFreeBytes: -1, FlushInterval: time.Second})
			require.NoError(t, err)
			defer func() { require.NoError(t, db.Close()) }()

			time.Sleep(2 * maintainTick)
			require.Zero(t, levelOf(t, fsys, "data"), name)
			require.Zero(t, db.Stats().BlockSamples[shard.Hot], name)

			require.NoError(t, write(t.Context(), db), name)
			require.Equal(t, LevelFloor, levelOf(t, fsys, "data"), name)
		})
	}
}

// TestToolKeepsLevelAfterAnImport opens a directory whose head has historical series, which a server would evict.
func TestToolKeepsLevelAfterAnImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfs.NewMem()
		db, err := Open("data", memOptions(fsys))
		require.NoError(t, err)
		res, err := db.Append(model.WithHistory(t.Context()), jittered("j", db.opts.Clock.Now().Add(-importedAge)))
		require.NoError(t, errors.Join(err, res.Err(), db.Close()))
		storeLevel(t, fsys, "data", 0)

		options := memOptions(fsys)
		options.Passive = true
		options.Clock = nil
		db, err = Open("data", options)
		require.NoError(t, err)
		time.Sleep(2 * maintainTick)
		require.NoError(t, db.Close())

		require.Zero(t, levelOf(t, fsys, "data"))
	})
}

func TestUnsupportedLevelIsRejected(t *testing.T) {
	f := newFixture(t, Options{})
	require.ErrorIs(t, f.RaiseLevel(t.Context(), LevelNewest+1), model.ErrUnavailable)
}

// jittered returns 300 scrapes of the series of one target, whose timestamps have jitter.
func jittered(name string, first time.Time) *model.Batch {
	b := &model.Batch{}
	for series := range 60 {
		key := model.AppendKey(nil, labels.FromStrings("__name__", name, "n", fmt.Sprint(series)))
		b.Series = append(b.Series, model.BatchSeries{Key: key, From: len(b.T), To: len(b.T) + 300})
		jitter := rand.New(rand.NewPCG(1, 1))
		for i := range int64(300) {
			b.T = append(b.T, first.UnixMilli()+1000*i+jitter.Int64N(500))
			b.V = append(b.V, float64(series))
		}
	}
	return b
}

// TestRecoveryRaisesLevel has a recovery write the samples of the WAL to blocks.
func TestRecoveryRaisesLevel(t *testing.T) {
	dir, _ := killedFolder(t, diskOptions())
	db, err := Open(dir, diskOptions())
	require.NoError(t, err)
	_, err = db.Append(t.Context(), jittered("j", start))
	require.NoError(t, err)
	require.NoError(t, db.Close())
	require.NoError(t, os.Remove(filepath.Join(dir, "shards", "000", "MANIFEST")))
	storeLevel(t, vfs.OS{}, dir, 0)
	_, _ = Recover(t.Context(), dir, diskOptions(), func([]Finding) bool { return false }) // Only the level matters.
	require.Zero(t, levelOf(t, vfs.OS{}, dir), "after a recovery that was not confirmed")

	_, err = Recover(t.Context(), dir, diskOptions(), func([]Finding) bool { return true })
	require.NoError(t, err)
	require.Equal(t, LevelFloor, levelOf(t, vfs.OS{}, dir))

	db, err = Open(dir, diskOptions())
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	require.Greater(t, db.Stats().BlockSamples[shard.Hot], int64(3000))
}

func TestDenseBlocksSurviveTierSplitAndRestore(t *testing.T) {
	x := newOldSamples(t, 1, 1)
	for _, days := range []int{-148, -1} {
		b := jittered(fmt.Sprint("target", -days), start.AddDate(0, 0, days))
		note(x.now.samples, b)
		_, err := x.db.Append(t.Context(), b)
		require.NoError(t, err)
	}
	x.moveToTier()
	require.NoError(t, splitTo(x.db, 3))
	x.moveToTier()

	_, err := x.db.Backup(t.Context(), "b", backupOptions("backups"))
	require.NoError(t, err)
	_, err = Restore(t.Context(), x.fs, "backups/b", "restored")
	require.NoError(t, err)
	require.NoError(t, compareDir(x.fs, "restored", x.now))
	require.Equal(t, LevelFloor, levelOf(t, x.fs, "restored"))

	maps.DeleteFunc(x.now.samples, func(series string, _ map[int64]uint64) bool { return strings.Contains(series, `"target1"`) })
	restoreTier(t, x.store, TierRestoreOptions{}, x.now)
}
