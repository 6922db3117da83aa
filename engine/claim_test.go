package engine

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/vfs"
)

// layout is the directories of one server.
type layout struct{ data, warm, cold, backups string }

func layoutIn(dir string) layout {
	return layout{dir + "/data", dir + "/warm", dir + "/cold", dir + "/backups"}
}

func (l layout) options(fsys vfs.FS) *Options {
	o := memOptions(fsys)
	o.WarmDir, o.ColdDir, o.BackupDir = l.warm, l.cold, l.backups
	return o
}

func (l layout) open(t *testing.T, fsys vfs.FS) *DB {
	t.Helper()
	db, err := Open(l.data, l.options(fsys))
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	return db
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// samplesPerRound is the number of samples that fillTiers writes.
const samplesPerRound = 3 * 8

// fillTiers adds blocks to every tier. Each round uses other timestamps.
func fillTiers(t *testing.T, db *DB, round int) {
	t.Helper()
	for _, days := range []int{100, 20, 0} {
		for s := range 8 {
			at := start.Add(-time.Duration(days)*24*time.Hour).UnixMilli() - int64(round)
			_, err := db.Append(t.Context(), floats(labels.FromStrings("__name__", "m", "s", fmt.Sprint(s)), []int64{at}, []float64{float64(round)}))
			must(t, err)
		}
	}
	must(t, db.Flush(t.Context()), db.Maintain(t.Context()))
	if blocks := db.Stats().Blocks; slices.Min(blocks[:]) < 2 {
		t.Fatalf("blocks by tier: %v", blocks)
	}
}

// create makes a stopped store with blocks in every tier.
func (l layout) create(t *testing.T, fsys vfs.FS, round int) {
	t.Helper()
	db := l.open(t, fsys)
	fillTiers(t, db, round)
	must(t, db.Close())
}

func (l layout) wantSamples(t *testing.T, fsys vfs.FS, want int) {
	t.Helper()
	db := l.open(t, fsys)
	got := 0
	for _, c := range (&fixture{DB: db, t: t}).readRange(math.MinInt64, math.MaxInt64) {
		got += len(c.T)
	}
	must(t, db.Close())
	if got != want {
		t.Fatalf("%v has %d samples, want %d", l, got, want)
	}
}

// unmark makes the directories look as an earlier version leaves them.
func (l layout) unmark(t *testing.T, fsys vfs.FS) {
	t.Helper()
	for _, dir := range []string{l.data, l.warm, l.cold} {
		must(t, vfs.RemoveAll(fsys, path.Join(dir, datadir.OwnerName)))
	}
	must(t, vfs.RemoveAll(fsys, path.Join(l.warm, datadir.LockName)), vfs.RemoveAll(fsys, path.Join(l.cold, datadir.LockName)))
}

// readTree returns the content of every file below dir, by path.
func readTree(t *testing.T, fsys vfs.FS, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	names, err := datadir.ListDir(fsys, dir)
	must(t, err)
	for _, name := range names {
		name = path.Join(dir, name)
		if fi, err := fsys.Stat(name); err == nil && fi.IsDir() {
			maps.Copy(files, readTree(t, fsys, name))
			continue
		}
		b, err := vfs.ReadFile(fsys, name)
		must(t, err)
		files[name] = string(b)
	}
	return files
}

func putFile(t *testing.T, fsys vfs.FS, name, content string) {
	t.Helper()
	must(t, vfs.MakeDir(fsys, path.Dir(name)), vfs.WriteFile(fsys, name, []byte(content)))
}

func copyTree(t *testing.T, fsys vfs.FS, from, to string) {
	t.Helper()
	for name, content := range readTree(t, fsys, from) {
		putFile(t, fsys, to+strings.TrimPrefix(name, from), content)
	}
}

// wantRejected checks that a start fails with the given error and changes nothing below dir.
func wantRejected(t *testing.T, dir string, l layout, o *Options, want error, text string) {
	t.Helper()
	before := readTree(t, o.FS, dir)
	db, err := Open(l.data, o)
	if err == nil {
		must(t, db.Close())
	}
	if !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		t.Fatalf("%v: got %v, want %q with %q", l, err, want, text)
	}
	if !maps.Equal(before, readTree(t, o.FS, dir)) {
		t.Fatalf("%v: the rejected start changed files in %s", l, dir)
	}
}

// TestWrongDirectories starts stores with random combinations of the directories of two servers, a
// stale copy and a restored backup. The servers are running or stopped, and marked or unmarked.
//
//tier:long
func TestWrongDirectories(t *testing.T) {
	base, a, b := vfs.NewMem(), layoutIn("a"), layoutIn("b")
	a.create(t, base, 1)
	b.create(t, base, 2)
	copyTree(t, base, a.data, "copy/data")
	a.create(t, base, 3)
	db := a.open(t, base)
	_, err := db.Backup(t.Context(), "one", &BackupOptions{Dir: a.backups})
	must(t, err, db.Close())
	_, err = Restore(t.Context(), base, "a/backups/one", "restored/data")
	must(t, err)

	stores := []string{a.data, b.data, "copy/data", "restored/data", "new/data"}
	dirs := append([]string{a.warm, a.cold, a.backups, "a/backups/one", "a/backups/one/shards", "a/data/shards", b.warm, b.cold, "new/warm", "new/cold"}, stores...)
	opened := 0
	for seed := range uint64(1000) {
		rng := rand.New(rand.NewPCG(seed, 27))
		fsys := base.CrashClone(rng, 100)
		pick := func(likely ...string) string {
			if rng.IntN(2) == 0 {
				return likely[rng.IntN(len(likely))]
			}
			return dirs[rng.IntN(len(dirs))]
		}
		l := layout{pick(stores...), pick("", a.warm), pick("", a.cold), pick(a.backups, "new/backups")}
		var running []*DB
		for _, x := range []layout{a, b} {
			switch rng.IntN(3) {
			case 0:
				x.unmark(t, fsys)
			case 1:
				running = append(running, x.open(t, fsys))
			}
		}
		before := readTree(t, fsys, ".")
		own := ""
		if db, err := Open(l.data, l.options(fsys)); err == nil {
			opened++
			_, err := db.Backup(t.Context(), "two", &BackupOptions{Dir: l.backups})
			must(t, err, db.Maintain(t.Context()), db.Close())
			if slices.Contains(stores, l.data) {
				own = path.Dir(l.data) + "/"
			}
		}
		after := readTree(t, fsys, ".")
		for name, content := range before {
			isOwn := own != "" && strings.HasPrefix(name, own) && !strings.HasPrefix(name, a.backups)
			if now, found := after[name]; !isOwn && (!found || now != content) {
				t.Fatalf("seed %d: %v changed %s", seed, l, name)
			}
		}
		for _, db := range running {
			must(t, db.Close())
		}
		t.Run(fmt.Sprint(seed, l), func(t *testing.T) {
			a.wantSamples(t, fsys, 2*samplesPerRound)
			b.wantSamples(t, fsys, samplesPerRound)
			sound(t, fsys, "a/backups/one")
		})
	}
	if opened < 20 {
		t.Errorf("only %d combinations opened", opened)
	}
}

func TestSwappedTiers(t *testing.T) {
	fsys, l := vfs.NewMem(), layoutIn("a")
	l.create(t, fsys, 1)
	swapped := layout{data: l.data, warm: l.cold, cold: l.warm}
	wantRejected(t, "a", swapped, swapped.options(fsys), ErrWrongDirectory, "swapped")
	l.unmark(t, fsys)
	wantRejected(t, "a", swapped, swapped.options(fsys), ErrWrongDirectory, "swapped")
	if _, err := Recover(t.Context(), l.data, swapped.options(fsys), func([]Finding) bool { return true }); !errors.Is(err, ErrWrongDirectory) {
		t.Errorf("recover: %v", err)
	}
	l.wantSamples(t, fsys, samplesPerRound)
}

// TestMissingTier checks that neither a single node nor a replica starts without a tier.
func TestMissingTier(t *testing.T) {
	fsys, l := vfs.NewMem(), layoutIn("a")
	l.create(t, fsys, 1)
	for _, replica := range []bool{false, true} {
		options := func(l layout) *Options {
			o := l.options(fsys)
			if replica {
				o.Replicate = func(*Replicas) (Committer, error) { return nil, errors.New("the replica started") }
			}
			return o
		}
		forgotten := layout{data: l.data, warm: l.warm}
		wantRejected(t, "a", forgotten, options(forgotten), ErrTierMissing, "the last start used a/cold")
		must(t, fsys.Rename(l.cold, "disk"), fsys.MkdirAll(l.cold))
		wantRejected(t, "a", l, options(l), ErrTierMissing, "mounted")
		must(t, fsys.Remove(l.cold), fsys.Rename("disk", l.cold))
	}
	l.wantSamples(t, fsys, samplesPerRound)
}

// TestRecoverLostTier checks that recover discards a lost tier, and that the disk is left alone if it
// turns up again.
func TestRecoverLostTier(t *testing.T) {
	fsys, l := vfs.NewMem(), layoutIn("a")
	l.create(t, fsys, 1)
	yes := func([]Finding) bool { return true }
	if _, err := Recover(t.Context(), l.data, layout{warm: l.warm}.options(fsys), yes); !errors.Is(err, ErrTierMissing) {
		t.Fatalf("without cold-dir: %v", err)
	}
	must(t, fsys.Rename(l.cold, "disk"))
	_, err := Recover(t.Context(), l.data, l.options(fsys), yes)
	must(t, err)
	l.wantSamples(t, fsys, samplesPerRound*2/3)
	l.cold = "disk"
	wantRejected(t, "disk", l, l.options(fsys), ErrWrongDirectory, "does not match the manifests")
}

// TestOlderDataDirectory puts an old copy of the data directory back next to the current tiers.
func TestOlderDataDirectory(t *testing.T) {
	fsys, l := vfs.NewMem(), layoutIn("a")
	db := l.open(t, fsys)
	fillTiers(t, db, 1)
	copyTree(t, fsys, l.data, "old")
	fillTiers(t, db, 2)
	must(t, db.Close(), fsys.Rename(l.data, "current"), fsys.Rename("old", l.data))
	wantRejected(t, "a", l, l.options(fsys), ErrWrongDirectory, "does not match the manifests")
}

// TestValidLayouts covers changes of layout that must keep working.
func TestValidLayouts(t *testing.T) {
	t.Run("moved and copied", func(t *testing.T) {
		fsys, l := vfs.NewMem(), layoutIn("a")
		l.create(t, fsys, 1)
		store := func(l layout) string {
			l.wantSamples(t, fsys, samplesPerRound)
			o, err := datadir.ReadOwner(fsys, l.data)
			must(t, err)
			return o.Store
		}
		original := store(l)
		must(t, fsys.Rename("a", "b"))
		if moved := store(layoutIn("b")); moved != original {
			t.Errorf("moving changed the ID from %s to %s", original, moved)
		}
		copyTree(t, fsys, "b", "d")
		mixed := layout{data: "d/data", warm: "d/warm", cold: "b/cold"}
		wantRejected(t, "b", mixed, mixed.options(fsys), ErrWrongDirectory, "is a copy")
		if store(layoutIn("d")) == original {
			t.Error("the copy has the original's ID")
		}
		store(layoutIn("b"))
	})
	t.Run("restored and moved to a tier directory", func(t *testing.T) {
		fsys, l := vfs.NewMem(), layout{data: "data"}
		l.create(t, fsys, 1)
		l.cold = "cold"
		wantRejected(t, "data", l, l.options(fsys), ErrTierMissing, "start without cold-dir")
		must(t, fsys.MkdirAll("cold"), fsys.Rename("data/shards/000/cold", "cold/000"), fsys.Rename("data/shards/001/cold", "cold/001"))
		l.wantSamples(t, fsys, samplesPerRound)
	})
	dir := t.TempDir()
	must(t, os.Mkdir(dir+"/slow", 0o700), os.Symlink("slow", dir+"/link"))
	for name, l := range map[string]layout{
		"one directory for both tiers": {dir + "/1", dir + "/both", dir + "/both/", dir + "/both"},
		"one directory through a link": {dir + "/2", dir + "/slow", dir + "/link", ""},
		"the data directory":           {dir + "/3", dir + "/3", dir + "/3/shards", dir + "/3"},
		"inside the data directory":    {dir + "/4", dir + "/4/warm", dir + "/4/cold", dir + "/4/backups"},
	} {
		t.Run(name, func(t *testing.T) {
			l.create(t, vfs.OS{}, 1)
			l.wantSamples(t, vfs.OS{}, samplesPerRound)
			l.unmark(t, vfs.OS{})
			l.wantSamples(t, vfs.OS{}, samplesPerRound)
		})
	}
}

// TestAdoptAfterCrash opens unmarked directories that contain leftovers and other programs' files.
func TestAdoptAfterCrash(t *testing.T) {
	fsys, l := vfs.NewMem(), layoutIn("a")
	l.create(t, fsys, 1)
	before := readTree(t, fsys, l.cold+"/000")
	l.create(t, fsys, 2)
	l.unmark(t, fsys)
	m, err := shard.ReadManifest(fsys, l.data+"/shards/000")
	must(t, err)
	leftovers := []string{fmt.Sprintf("a/cold/000/%016x.blk.tmp", m.NextBlock)}
	putFile(t, fsys, leftovers[0], "unfinished")
	for name, content := range before {
		if !datadir.Exists(fsys, name) {
			leftovers = append(leftovers, name)
			putFile(t, fsys, name, content)
		}
	}
	foreign := []string{"a/cold/000/notes.tmp", "a/cold/000/disk.blk", "a/cold/000/series-0000000000000001.tbl", "a/data/shards/000/prices.tbl"}
	for _, name := range foreign {
		putFile(t, fsys, name, "not ours")
	}
	l.wantSamples(t, fsys, 2*samplesPerRound)
	for _, name := range append(foreign, leftovers...) {
		if got, want := datadir.Exists(fsys, name), slices.Contains(foreign, name); got != want || len(leftovers) < 2 {
			t.Errorf("%s exists: %v, want %v (%d leftovers)", name, got, want, len(leftovers))
		}
	}
}

func TestStartWithFullTier(t *testing.T) {
	mem, l := vfs.NewMem(), layoutIn("a")
	l.create(t, mem, 1)
	full := vfs.NewFault(mem, func(op vfs.Op) error {
		if op.Kind == vfs.OpWrite && strings.HasPrefix(op.Path, l.cold) {
			return syscall.ENOSPC
		}
		return nil
	})
	for _, fsys := range []vfs.FS{full, full, mem} {
		l.wantSamples(t, fsys, samplesPerRound)
	}
}

func TestOpenBackup(t *testing.T) {
	fsys, l := vfs.NewMem(), layoutIn("a")
	db := l.open(t, fsys)
	fillTiers(t, db, 1)
	_, err := db.Backup(t.Context(), "one", &BackupOptions{Dir: l.backups})
	must(t, err)
	backup := layout{data: "a/backups/one"}
	wantRejected(t, backup.data, backup, backup.options(fsys), ErrWrongDirectory, "strandline restore --from a/backups/one")
	_, err = Recover(t.Context(), backup.data, backup.options(fsys), func([]Finding) bool { return true })
	if checkErr := Check(backup.data, backup.options(fsys), nil); !errors.Is(err, ErrWrongDirectory) || !errors.Is(checkErr, ErrWrongDirectory) {
		t.Errorf("recover: %v; check: %v", err, checkErr)
	}

	putFile(t, fsys, "volume/lost+found/#12", "recovered by fsck")
	putFile(t, fsys, "volume/"+datadir.RestoringName, "")
	putFile(t, fsys, "volume/notes", "not ours")
	if _, err := Restore(t.Context(), fsys, backup.data, "volume"); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("restore next to another file: %v", err)
	}
	must(t, fsys.Remove("volume/notes"))
	_, err = Restore(t.Context(), fsys, backup.data, "volume")
	must(t, err)
	layout{data: "volume"}.wantSamples(t, fsys, samplesPerRound)
	if !datadir.Exists(fsys, "volume/lost+found/#12") {
		t.Error("the restore emptied lost+found")
	}

	// An earlier version may have served a backup, and acknowledged writes in it.
	copyTree(t, fsys, "volume", backup.data)
	backup.wantSamples(t, fsys, samplesPerRound)
	if err := db.RemoveBackup("one", &BackupOptions{Dir: l.backups}); !errors.Is(err, ErrWrongDirectory) {
		t.Errorf("removing a backup that is a data directory: %v", err)
	}
}

func TestBackupsKeepForeignFiles(t *testing.T) {
	fsys, dir := vfs.OS{}, t.TempDir()
	ours, theirs := layout{data: dir + "/a"}.open(t, fsys), layout{data: dir + "/b"}.open(t, fsys)
	o := &BackupOptions{Dir: dir + "/backups"}
	_, err := theirs.Backup(t.Context(), "theirs", o)
	must(t, err)
	putFile(t, fsys, dir+"/backups/dump.tmp/table", "another program's")
	putFile(t, fsys, dir+"/backups/next"+unfinishedSuffix(theirs.BackupStore(o))+"/META", "another store's")
	putFile(t, fsys, dir+"/elsewhere/file", "linked")
	before := readTree(t, fsys, dir+"/backups")
	must(t, os.Symlink("../elsewhere", dir+"/backups/link"+unfinishedSuffix(ours.BackupStore(o))))
	_, err = ours.Backup(t.Context(), "ours", o)
	must(t, err, os.Symlink("../../elsewhere", dir+"/backups/ours/link"), ours.RemoveBackup("ours", o))
	if err := ours.RemoveBackup("theirs", o); !errors.Is(err, ErrWrongDirectory) {
		t.Errorf("removing another store's backup: %v", err)
	}
	if after := readTree(t, fsys, dir+"/backups"); !maps.Equal(before, after) || !datadir.Exists(fsys, dir+"/elsewhere/file") {
		t.Errorf("files after: %v", slices.Sorted(maps.Keys(after)))
	}
}
