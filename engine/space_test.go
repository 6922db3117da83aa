package engine

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine/internal/diskspace"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// smallDisks treats each top-level directory as a disk whose files cannot outgrow its capacity.
type smallDisks struct {
	twoDisks
	capacity sync.Map // by directory; 1 TiB if absent
	claimed  uint64   // added to the result of Free, as if another program had just taken it
}

func (d *smallDisks) used(name string) (n int64) {
	fi, err := d.Stat(name)
	if err != nil {
		return 0
	}
	if !fi.IsDir() {
		return fi.Size()
	}
	names, _ := d.List(name)
	for _, child := range names {
		n += d.used(path.Join(name, child))
	}
	return n
}

// leave fills a disk until only the given number of bytes is free.
func (d *smallDisks) leave(disk string, free int64) { d.capacity.Store(disk, d.used(disk)+free) }

func (d *smallDisks) free(name string) int64 {
	disk, _, _ := strings.Cut(name, "/")
	if c, ok := d.capacity.Load(disk); ok {
		return max(0, c.(int64)-d.used(disk))
	}
	return 1 << 40
}

func (d *smallDisks) Free(dir string) (uint64, error) { return uint64(d.free(dir)) + d.claimed, nil }

func (d *smallDisks) Create(name string) (vfs.File, error) {
	f, err := d.FS.Create(name)
	return smallDiskFile{f, d, name}, err
}

func (d *smallDisks) OpenReadWrite(name string) (vfs.File, error) {
	f, err := d.FS.OpenReadWrite(name)
	return smallDiskFile{f, d, name}, err
}

type smallDiskFile struct {
	vfs.File
	disks *smallDisks
	name  string
}

func (f smallDiskFile) fits(end int64) bool {
	size, _ := f.Size()
	return end-size <= f.disks.free(f.name)
}

func (f smallDiskFile) WriteAt(b []byte, off int64) (int, error) {
	if !f.fits(off + int64(len(b))) {
		return 0, syscall.ENOSPC
	}
	return f.File.WriteAt(b, off)
}

func (f smallDiskFile) Preallocate(size int64) error {
	if !f.fits(size) {
		return syscall.ENOSPC
	}
	return f.File.Preallocate(size)
}

// spaceFixture is an engine on small disks. Its blocks are larger than its ballast.
type spaceFixture struct {
	*DB
	t     *testing.T
	disks *smallDisks
	o     *Options
}

const (
	spaceMinFree = 256 << 10
	spaceSamples = 20_000 // per series in blocks
)

// newSpaceFixture stores the series s="old" and s="keep" in one 40-day-old block, and one current
// sample of s="head" in the WAL.
func newSpaceFixture(t *testing.T, change func(*Options)) *spaceFixture {
	f := &spaceFixture{t: t, disks: &smallDisks{twoDisks: twoDisks{vfs.NewMem()}}}
	f.o = &Options{FS: f.disks, Clock: clock.NewManual(start), Shards: 1, MinFreeBytes: spaceMinFree, SegmentBytes: 1 << 20}
	if change != nil {
		change(f.o)
	}
	f.open()
	t.Cleanup(func() { must(t, f.Close()) })
	f.write("old", start.Add(-40*24*time.Hour), spaceSamples)
	f.write("keep", start.Add(-40*24*time.Hour), 100)
	must(t, f.Flush(t.Context()))
	f.write("head", start, 1)
	return f
}

func (f *spaceFixture) open() {
	f.t.Helper()
	var err error
	f.DB, err = Open("data", f.o)
	must(f.t, err)
}

// write stores n incompressible samples.
func (f *spaceFixture) write(series string, from time.Time, n int) {
	f.t.Helper()
	rng, ts, vs := rand.New(rand.NewPCG(1, 2)), make([]int64, n), make([]float64, n)
	for i := range n {
		ts[i], vs[i] = from.UnixMilli()+int64(i), rng.NormFloat64()
	}
	res, err := f.Append(f.t.Context(), floats(labels.FromStrings("__name__", "m", "s", series), ts, vs))
	must(f.t, errors.Join(err, res.Err()))
}

func (f *spaceFixture) leave(free int64) {
	f.disks.leave("data", free)
	f.disk.Update(f.bucket)
}

func (f *spaceFixture) wantSamples(db *DB, want map[string]int) {
	f.t.Helper()
	for series, n := range want {
		if got := len(storedTimes(f.t, db, "s", series)); got != n {
			f.t.Errorf("series %s has %d samples, want %d", series, got, n)
		}
	}
}

// TestFullDiskRemedies runs every documented way out of a full disk at every level of free space.
func TestFullDiskRemedies(t *testing.T) {
	deleteOld := func(f *spaceFixture) {
		must(f.t, f.Delete(f.t.Context(), matcher("s", "old"), math.MinInt64, math.MaxInt64))
	}
	restart := func(f *spaceFixture, free int64) {
		must(f.t, f.Close())
		f.disks.leave("data", free) // another program takes the WAL's preallocated space
		f.open()
		must(f.t, f.ConfirmRetention(f.t.Context()))
		must(f.t, f.Maintain(f.t.Context()))
	}
	for name, c := range map[string]struct {
		remedy func(f *spaceFixture, free int64)
		kept   int
	}{
		"delete": {func(f *spaceFixture, _ int64) {
			deleteOld(f)
			must(f.t, f.flushDue(f.t.Context(), []time.Time{start}))
			must(f.t, f.Maintain(f.t.Context()))
		}, 100},
		"delete and purge": {func(f *spaceFixture, _ int64) {
			deleteOld(f)
			must(f.t, f.Purge(f.t.Context(), nil))
		}, 100},
		"retention": {func(f *spaceFixture, free int64) {
			f.o.Retention = 24 * time.Hour
			restart(f, free)
		}, 0},
		"retention-bytes": {func(f *spaceFixture, free int64) {
			f.o.RetentionBytes = 10_000
			restart(f, free)
		}, 0},
	} {
		for _, free := range []int64{spaceMinFree - 1, spaceMinFree / 3, 0} {
			t.Run(fmt.Sprintf("%s with %d bytes free", name, free), func(t *testing.T) {
				f := newSpaceFixture(t, nil)
				f.leave(free)
				c.remedy(f, free)
				if n := f.disks.used("data/shards"); n > 10_000 {
					t.Errorf("the shard still uses %d bytes", n)
				}
				f.wantSamples(f.DB, map[string]int{"old": 0, "keep": c.kept, "head": 1})
				f.leave(1 << 30)
				f.write("head", start, 2)
				if n := f.disks.used("data/" + diskspace.BallastName); n != spaceMinFree/4 {
					t.Errorf("the ballast has %d bytes, want %d", n, spaceMinFree/4)
				}
			})
		}
	}
}

// TestBackupOfFullDisk checks that a backup to another disk includes the samples and deletes that
// cannot be flushed.
func TestBackupOfFullDisk(t *testing.T) {
	f := newSpaceFixture(t, nil)
	must(t, f.Delete(t.Context(), matcher("s", "keep"), math.MinInt64, math.MaxInt64))
	f.leave(0)
	for _, name := range []string{"first", "second"} {
		_, err := f.Backup(t.Context(), name, backupOptions("backups"))
		must(t, err)
		sound(t, f.disks, "backups/"+name)
		_, err = Restore(t.Context(), f.disks, "backups/"+name, name)
		must(t, err)
		restored, err := Open(name, memOptions(f.disks))
		must(t, err)
		f.wantSamples(restored, map[string]int{"old": spaceSamples, "keep": 0, "head": 1})
		must(t, restored.Close())
	}
	if _, err := f.Backup(t.Context(), "snapshot", backupOptions("data/snapshots")); err == nil {
		t.Error("a backup to the full disk succeeded")
	}
	f.leave(1 << 30)
	f.write("head", start, 2)
}

// TestDiskFillsDuringFlush checks that running out of space in a flush or a compaction loses nothing,
// leaves no files and does not stop the engine.
func TestDiskFillsDuringFlush(t *testing.T) {
	f := newSpaceFixture(t, nil)
	f.write("head", start, spaceSamples)
	f.disks.leave("data", 1000)
	f.disks.claimed = 1 << 30
	before := f.disks.used("data/shards")
	if err := f.Flush(t.Context()); !errors.Is(err, ErrNoSpace) || errors.Is(err, model.ErrFailed) {
		t.Errorf("Flush: got %v, want ErrNoSpace", err)
	}
	must(t, f.Maintain(t.Context()))
	if after := f.disks.used("data/shards"); after != before {
		t.Errorf("disk usage went from %d to %d bytes", before, after)
	}
	f.leave(1 << 30)
	must(t, errors.Join(f.Flush(t.Context()), f.Maintain(t.Context()), f.Close()))
	f.open()
	f.wantSamples(f.DB, map[string]int{"old": spaceSamples, "keep": 100, "head": spaceSamples})
}

// TestFullTierIsReported checks the log line and the metric of a full warm-dir or cold-dir.
func TestFullTierIsReported(t *testing.T) {
	for tier, dir := range map[int]string{1: "warm", 2: "cold"} {
		var log bytes.Buffer
		reg := prometheus.NewRegistry()
		f := newSpaceFixture(t, func(o *Options) {
			o.WarmDir, o.ColdDir, o.Registerer, o.Logger = "warm", "cold", reg, slog.New(slog.NewTextHandler(&log, nil))
			o.ColdAfter = map[string]time.Duration{"warm": year, "cold": 8 * 24 * time.Hour}[dir]
		})
		// The second level is above min-free-bytes, but too low for the block.
		for _, free := range []int64{0, spaceMinFree + 1, 1 << 30} {
			f.disks.leave(dir, free)
			must(t, f.Maintain(t.Context()))
			var want [3]int
			if free < 1<<30 {
				want[tier] = 1
			}
			must(t, testutil.GatherAndCompare(reg, strings.NewReader(fmt.Sprintf(`
# HELP strandline_tier_full 1 while the disk of a tier has less than min-free-bytes free or too little space for a pending compaction.
# TYPE strandline_tier_full gauge
strandline_tier_full{tier="hot"} 0
strandline_tier_full{tier="warm"} %d
strandline_tier_full{tier="cold"} %d
`, want[1], want[2])), "strandline_tier_full"))
			if n := f.Stats().Blocks[tier]; n != 1-want[tier] {
				t.Errorf("%s with %d bytes free has %d blocks", dir, free, n)
			}
		}
		if n := strings.Count(log.String(), `tier is full; compactions into it are paused" tier=`+dir); n != 1 {
			t.Errorf("got %d warnings for %s, want 1:\n%s", n, dir, &log)
		}
	}
}

// TestPurgeOnFullColdDir checks that a purge reports the space it needs, and needs none to remove a
// whole block.
func TestPurgeOnFullColdDir(t *testing.T) {
	f := newSpaceFixture(t, func(o *Options) { o.ColdDir, o.ColdAfter = "cold", 8*24*time.Hour })
	must(t, f.Maintain(t.Context()))
	f.disks.leave("cold", 0)
	must(t, f.Delete(t.Context(), matcher("s", "keep"), math.MinInt64, math.MaxInt64))
	if err := f.Purge(t.Context(), nil); !errors.Is(err, ErrNoSpace) || !strings.Contains(err.Error(), "cold/000 has 0 bytes free") {
		t.Errorf("got %v, want ErrNoSpace for cold-dir", err)
	}
	must(t, f.Delete(t.Context(), matcher("s", "old"), math.MinInt64, math.MaxInt64))
	must(t, f.Purge(t.Context(), nil))
	if free := f.disks.free("cold"); free < 100_000 {
		t.Errorf("only %d bytes were freed", free)
	}
}

// TestScrubReleasesRemovedBlocks checks that a slow scrub does not keep expired blocks on disk.
func TestScrubReleasesRemovedBlocks(t *testing.T) {
	f := newSpaceFixture(t, nil)
	f.write("old", start.Add(-41*24*time.Hour), spaceSamples)
	must(t, f.Flush(t.Context()))
	sections := 0
	must(t, f.shards()[0].Scrub(t.Context(), func(int) error {
		if sections++; sections > 1 {
			return nil
		}
		must(t, f.Delete(t.Context(), matcher("__name__", "m"), math.MinInt64, math.MaxInt64))
		return f.Purge(t.Context(), nil)
	}))
	if n := f.disks.used("data/shards"); sections != 1 || n > 10_000 {
		t.Errorf("scrubbed %d sections, want 1; the shard uses %d bytes", sections, n)
	}
}
