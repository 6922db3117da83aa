package engine

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// countReads adds the bytes that are read from fsys to n.
func countReads(fsys vfs.FS, n *atomic.Int64) vfs.FS {
	return pacedFS{fsys, func(bytes int) error {
		n.Add(int64(bytes))
		return nil
	}}
}

// openWithBlocks opens "data", and flushes about 1 MB of random samples for each of the last days.
func openWithBlocks(t *testing.T, o *Options, days int) *DB {
	t.Helper()
	db, err := Open("data", o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	rng := rand.New(rand.NewPCG(7, 7))
	for day := range days {
		for series := range 16 {
			ts := make([]int64, 10_000)
			vs := make([]float64, len(ts))
			for i := range ts {
				ts[i] = start.AddDate(0, 0, day-days).UnixMilli() + int64(i)
				vs[i] = rng.Float64()
			}
			_, err := db.Append(t.Context(), floats(labels.FromStrings("__name__", "m", "s", fmt.Sprint(series)), ts, vs))
			require.NoError(t, err)
		}
	}
	require.NoError(t, db.Flush(t.Context()))
	return db
}

// dropChecksums rewrites the manifests of a closed store as an earlier version does.
func dropChecksums(t *testing.T, o *Options) {
	format := header.Format{Magic: "SLMF", Newest: 1}
	for i := range o.Shards {
		name := path.Join("data", datadir.ShardPath(i), "MANIFEST")
		raw, err := vfs.ReadFile(o.FS, name)
		require.NoError(t, err)
		require.Contains(t, string(raw), `"checksum"`)
		body := regexp.MustCompile(`,"checksum":\{.*?\}`).ReplaceAll(raw[header.Size:], nil)
		require.NoError(t, vfs.WriteFile(o.FS, name, format.Encode(1, body)))
	}
}

//tier:long
func TestSecondBackupReadsNoBlocks(t *testing.T) {
	for _, tc := range []struct{ otherDisk, released, verify bool }{
		{}, {otherDisk: true}, {released: true}, {verify: true}, {otherDisk: true, released: true, verify: true},
	} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			var read atomic.Int64
			o := memOptions(countReads(vfs.NewMem(), &read))
			if tc.otherDisk {
				o.FS = twoDisks{o.FS}
			}
			db := openWithBlocks(t, o, 1)
			if tc.released {
				require.NoError(t, db.Close())
				dropChecksums(t, o)
				db = openWithBlocks(t, o, 0)
			}
			options := &BackupOptions{Dir: "backups", Verify: tc.verify}
			first, err := db.Backup(t.Context(), "first", options)
			require.NoError(t, err)
			require.Equal(t, tc.otherDisk || tc.released || tc.verify, first.UnreadBytes == 0)
			require.NoError(t, db.Close())

			db = openWithBlocks(t, o, 0)
			read.Store(0)
			b, err := db.Backup(t.Context(), "second", options)
			require.NoError(t, err)
			t.Logf("read %d of %d bytes", read.Load(), b.Bytes())
			require.Less(t, read.Load(), b.Bytes()/100)
			require.Greater(t, b.UnreadBytes, b.Bytes()/100*99)
			sound(t, o.FS, "backups/second")
		})
	}
}

// The first backup of a released store writes its manifests. The power is cut before each file operation.
func TestRecordingChecksumsPowerCut(t *testing.T) {
	mem := vfs.NewMem()
	db, l, _ := filled(t, mem, "data")
	require.NoError(t, db.Flush(t.Context()))
	require.NoError(t, db.Close())
	dropChecksums(t, memOptions(mem))
	var recording atomic.Bool
	var states []*vfs.MemFS
	rng := rand.New(rand.NewPCG(1, 1))
	db = openWithBlocks(t, memOptions(vfs.NewFault(mem, func(op vfs.Op) error {
		if recording.Load() && strings.HasPrefix(op.Path, "data/shards") && path.Ext(op.Path) != ".blk" {
			states = append(states, mem.CrashClone(rng, 50))
		}
		return nil
	})), 0)
	recording.Store(true)
	_, err := db.Backup(t.Context(), "b", backupOptions("backups"))
	recording.Store(false)
	require.NoError(t, err)
	require.NotEmpty(t, states)
	for _, state := range states {
		require.NoError(t, judgeDir(state, "data", l))
	}
}

//tier:long
func TestBackupRejectsCorruptBlock(t *testing.T) {
	for _, foundBy := range []string{"copy", "verification", "first checksum", "scrub"} {
		t.Run(foundBy, func(t *testing.T) {
			o := memOptions(vfs.NewMem())
			if foundBy == "copy" {
				o.FS = twoDisks{o.FS}
			}
			db := openWithBlocks(t, o, 1)
			if foundBy == "first checksum" {
				require.NoError(t, db.Close())
				dropChecksums(t, o)
				db = openWithBlocks(t, o, 0)
			}
			s := db.shards()[0]
			flip(t, o.FS, path.Join("data/shards/000", s.Blocks()[0].Name), rand.New(rand.NewPCG(1, 1)))
			var err error
			if foundBy == "scrub" { // while the backup is in progress
				var offer *shard.Offer
				offer, err = s.Offer(t.Context())
				require.NoError(t, err)
				require.NoError(t, s.Scrub(t.Context(), nil))
				_, err = shard.Copier{FS: o.FS}.CopyLocal(t.Context(), offer, "copy")
				require.NoError(t, offer.Release())
			} else {
				_, err = db.Backup(t.Context(), "b", &BackupOptions{Dir: "backups", Verify: foundBy == "verification"})
			}
			require.True(t, model.IsDamage(err), "%v", err)
			require.Equal(t, 1, s.Quarantined())
			_, err = db.Backup(t.Context(), "b", backupOptions("backups"))
			require.ErrorIs(t, err, shard.ErrDamaged)
		})
	}
}

func TestVerificationDoesNotTrustUnverifiedBackup(t *testing.T) {
	o := memOptions(vfs.NewMem())
	db := openWithBlocks(t, o, 1)
	flip(t, o.FS, path.Join("data/shards/000", db.shards()[0].Blocks()[0].Name), rand.New(rand.NewPCG(1, 1)))
	_, err := db.Backup(t.Context(), "manual", backupOptions("backups"))
	require.NoError(t, err)
	_, err = db.Backup(t.Context(), "scheduled", &BackupOptions{Dir: "backups", Verify: true})
	require.True(t, model.IsDamage(err), "%v", err)
}

func TestBackupReplacesModifiedCopy(t *testing.T) {
	t.Chdir(t.TempDir())
	fsys := twoDisks{vfs.OS{}}
	db := openWithBlocks(t, memOptions(fsys), 1)
	_, err := db.Backup(t.Context(), "first", backupOptions("backups"))
	require.NoError(t, err)
	name := path.Join("backups/first/shards/000", db.shards()[0].Blocks()[0].Name)
	flip(t, fsys, name, rand.New(rand.NewPCG(1, 1)))
	require.NoError(t, os.Chtimes(name, time.Time{}, time.Now().Add(time.Hour)))
	_, err = db.Backup(t.Context(), "second", backupOptions("backups"))
	require.NoError(t, err)
	sound(t, fsys, "backups/second")
}

func TestBackupRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := memOptions(twoDisks{vfs.NewMem()})
		o.BackupRate = 10_000
		db := openWithBlocks(t, o, 1)
		began := time.Now()
		b, err := db.Backup(t.Context(), "b", backupOptions("backups"))
		require.NoError(t, err)
		// The blocks are read once to copy them, and once to verify the copies.
		require.InDelta(t, (2*b.Bytes()-throttleBurst)/o.BackupRate, time.Since(began).Seconds(), 2)
	})
}
