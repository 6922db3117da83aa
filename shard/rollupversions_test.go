package shard

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"os"
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

// countRollupVersions returns the numbers of open rollup files of version 3, and of earlier versions.
func countRollupVersions(s *Shard) (current, outdated int) {
	for _, b := range s.blocks.live.current().blocks {
		switch file := b.rollups.Load(); {
		case file == nil:
		case file.CanShare():
			current++
		default:
			outdated++
		}
	}
	return current, outdated
}

func requireRollupVersions(t *testing.T, s *Shard, current, outdated int) {
	t.Helper()
	gotCurrent, gotOutdated := countRollupVersions(s)
	require.Equal(t, [2]int{current, outdated}, [2]int{gotCurrent, gotOutdated})
}

// TestRollupsOfRelease reads and converts a shard that 0.7.0 has written. It has 2,880 samples each of a counter with a reset,
// a gauge, and a constant with a stale marker, so its rollup file has both tables and series.
//
//tier:basic,arm64
func TestRollupsOfRelease(t *testing.T) {
	mem := vfs.NewMem()
	golden := os.DirFS("testdata/shard-0.7.0")
	require.NoError(t, fs.WalkDir(golden, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return errors.Join(err, mem.MkdirAll(path.Join("s", name)))
		}
		b, err := fs.ReadFile(golden, name)
		return errors.Join(err, vfs.WriteFile(mem, path.Join("s", name), b))
	}))
	s, err := Open(Options{Dir: "s", FS: mem})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()

	check := func() {
		t.Helper()
		sel, err := s.Select(t.Context(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
		require.NoError(t, err)
		defer func() { require.NoError(t, sel.Close()) }()
		require.Len(t, sel.Series, 3)
		for _, series := range sel.Series {
			win := hourly()
			if series.Labels().Get("kind") == "0" {
				win.Need = model.NeedCounter
			}
			var got, want model.Columns
			require.NoError(t, series.Read(&want))
			require.NoError(t, series.ReadWindows(&got, &win))
			require.Equal(t, evaluate(&want, &win), evaluate(&got, &win))
			require.EqualValues(t, 2880, got.RolledUp, "%s", series.Labels())
		}
	}
	check()
	requireRollupVersions(t, s, 0, 1)
	require.NoError(t, s.Maintain(t.Context(), time.UnixMilli(100*dayMillis)))
	check()
	requireRollupVersions(t, s, 1, 0)
}

// newOutdatedWorld returns two cold blocks with the rollups of version 2 that release 0.8.0 has written for their samples.
func newOutdatedWorld(t *testing.T, tiered bool) (*tierWorld, *pairReplica) {
	days, r := newColdWorld(t)
	w := newTierWorld(days)
	w.writeSeries("0", scrapeTimes(0, 60_000, 4*dayMillis), func(int) float64 { return float64(w.rng.IntN(100)) })
	w.maintain(r)
	place := "local"
	if tiered {
		place = "tiered"
		require.Equal(t, 2, w.tierAll())
	}

	blocks := r.blocks.live.current().blocks
	w.must(r.Close())
	for i, b := range blocks {
		current, err := vfs.ReadFile(r.fs, rollupName(b.path))
		w.must(err)
		old, err := os.ReadFile(fmt.Sprintf("testdata/rollups-v2/%s-%d.rollup.tbl", place, i))
		w.must(err)
		copyBlockIdentity(old, current)
		w.must(vfs.WriteFile(r.fs, rollupName(b.path), old))
	}

	w.open(r)
	requireRollupVersions(t, r.Shard, 0, 2)
	return w, r
}

// copyBlockIdentity makes the rollup file dst belong to the block of src. See block/FORMAT.md for the footer.
func copyBlockIdentity(dst, src []byte) {
	const footerBytes, identityOffset, checksumOffset = 36, 24, 32
	footer := dst[len(dst)-footerBytes:]
	copy(footer[identityOffset:], src[len(src)-footerBytes+identityOffset:])
	binary.LittleEndian.PutUint32(footer[checksumOffset:], crc32.Checksum(footer[:checksumOffset], crc32.MakeTable(crc32.Castagnoli)))
}

// Rollups of local and tiered blocks are converted, also after a crash at any step.
func TestRollupsAreConverted(t *testing.T) {
	for _, tiered := range []bool{false, true} {
		w, r := newOutdatedWorld(t, tiered)
		convert := func(r *pairReplica) {
			w.maintain(r)
			for range 2 {
				w.must(r.SyncObjects(t.Context(), tiered))
			}
		}
		check := func(r *pairReplica) {
			w.offline("a dashboard", func() {
				win := hourly()
				var c model.Columns
				sel, err := r.Select(t.Context(), &model.SelectRequest{MinT: 0, MaxT: 2 * dayMillis})
				w.must(err)
				w.must(errors.Join(sel.Series[0].ReadWindows(&c, &win), sel.Close()))
				require.EqualValues(t, 2880, c.RolledUp, r.name)
			})
			w.compareWindows(r, hourly())
		}
		check(r)

		crashes := 0
		r.Shard.opts.Failpoint = func(name string) {
			crashes++
			clone := &pairReplica{name: "after " + name, fs: r.fs.CrashClone(w.rng, 50), opts: r.opts}
			clone.opts.FS = clone.fs
			w.open(clone)
			if tiered { // The name of a local block's file is not durable.
				check(clone)
			}
			w.compareWindows(clone, hourly())
			convert(clone)
			check(clone)
			requireRollupVersions(t, clone.Shard, 2, 0)
			require.Len(t, rollupFiles(w.pairWorld, clone), 2)
			w.must(clone.Close())
		}
		convert(r)
		r.Shard.opts.Failpoint = nil

		require.GreaterOrEqual(t, crashes, 2)
		requireRollupVersions(t, r.Shard, 2, 0)
		check(r)
		w.offline("maintenance", func() { convert(r) })
	}
}

func TestConversionOfUnavailableObjects(t *testing.T) {
	w, r := newOutdatedWorld(t, true)

	w.inject(objstoretest.Get, objstoretest.Fault{Err: errors.New("connection refused")})
	require.ErrorIs(t, r.SyncObjects(t.Context(), true), model.ErrObjectStore)
	w.inject(objstoretest.Get, objstoretest.Fault{Err: objstore.ErrArchived})
	require.NoError(t, r.SyncObjects(t.Context(), true))
	requireRollupVersions(t, r.Shard, 0, 2)

	w.store.Inject(nil)
	require.NoError(t, r.SyncObjects(t.Context(), true))
	w.offline("a retry of the archived object", func() { require.NoError(t, r.SyncObjects(t.Context(), true)) })
	requireRollupVersions(t, r.Shard, 1, 1)
}
