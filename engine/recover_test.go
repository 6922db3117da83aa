package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

func diskOptions() *Options {
	return &Options{Clock: clock.NewManual(start), Shards: 2, Retention: -1, MinFreeBytes: -1, SegmentBytes: 8192, PairLabel: "__replica__"}
}

// killedFolder makes a folder as a killed process leaves it: samples in blocks, and others in the
// log alone, among them those of series that came after the last flush.
func killedFolder(t *testing.T, o *Options) (dir string, whole map[string]uint64) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "data")
	db, err := Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	write := func(series, k int) {
		b := &model.Batch{}
		for i := range series {
			key := model.AppendKey(nil, labels.FromStrings("__name__", "m", "i", fmt.Sprint(i)))
			b.Series = append(b.Series, model.BatchSeries{Key: key, From: i, To: i + 1})
			b.T, b.V = append(b.T, start.UnixMilli()+int64(k)*15000), append(b.V, math.Sin(float64(i*1000+k)))
		}
		if _, err := db.Append(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := db.Append(t.Context(), &model.Batch{Metadata: []model.Metadata{{Metric: "m", Type: "gauge", Help: "h"}}}); err != nil {
		t.Fatal(err)
	}
	for k := range 20 {
		write(20, k)
	}
	if err := db.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	for k := range 40 {
		write(20+min(k, 20), 20+k)
	}
	whole, _, err = everything(t, db, false)
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	return dir, whole
}

// TestRecover: whatever happens to any file of a folder, Check finds what Open refuses, in the same
// words, and changes nothing; Recover tells what is lost, and then the folder opens, is sound, and
// lacks no more than that.
//
//tier:long
func TestRecover(t *testing.T) {
	master, whole := killedFolder(t, diskOptions())
	var files []string
	if err := filepath.WalkDir(master, func(name string, d fs.DirEntry, err error) error {
		if rel, _ := filepath.Rel(master, name); err == nil && !d.IsDir() && !strings.HasSuffix(name, "LOCK") && !strings.Contains(name, "shards/001") {
			files = append(files, rel)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		for _, h := range harms {
			t.Run(file+" "+h.name, func(t *testing.T) {
				t.Parallel()
				dir := filepath.Join(t.TempDir(), "data")
				if err := os.CopyFS(dir, os.DirFS(master)); err != nil {
					t.Fatal(err)
				}
				h.to(t, vfs.OS{}, filepath.Join(dir, file))
				recoverFolder(t, dir, whole)
			})
		}
	}
}

func recoverFolder(t *testing.T, dir string, whole map[string]uint64) {
	before := listing(t, dir)
	var faults []string
	if err := Check(dir, diskOptions(), func(path string, err error) { faults = append(faults, err.Error()) }); err != nil {
		t.Fatal(err)
	}
	found, err := Recover(t.Context(), dir, diskOptions(), func([]Finding) bool { return false })
	if len(found) > 0 != errors.Is(err, ErrDeclined) || err != nil && len(found) == 0 {
		t.Fatalf("found %v: %v", found, err)
	}
	if now := listing(t, dir); now != before {
		t.Fatalf("looking has changed the folder:\n%s\nnow:\n%s", before, now)
	}
	probe := filepath.Join(t.TempDir(), "probe")
	if err := os.CopyFS(probe, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	db, err := Open(probe, diskOptions())
	var served map[string]uint64 // without Recover
	if err == nil {
		var rerr error
		if served, _, rerr = everything(t, db, true); rerr != nil {
			t.Error(rerr)
		}
		err = db.Close()
	} else if !strings.Contains(err.Error(), "strandline recover") || len(faults) == 0 || len(found) == 0 {
		t.Errorf("open: %v\ncheck: %q\nrecover: %v", err, faults, found)
	}
	if err != nil && !strings.Contains(strings.ReplaceAll(err.Error(), probe, dir), faults[0]) {
		t.Errorf("open: %v\ncheck: %q", err, faults)
	}
	if _, err := Recover(t.Context(), dir, diskOptions(), func([]Finding) bool { return true }); err != nil {
		t.Fatal(err)
	}
	lost := ""
	for _, f := range found {
		lost += f.Lost
	}
	if db, err = Open(dir, diskOptions()); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"0/0000000000000000.blk", "1/0000000000000000.blk"} { // its samples are not read to open it
		if _, _, err := everything(t, db, false); model.IsDamage(err) && strings.Contains(err.Error(), name) {
			r, err := db.GiveUp(t.Context(), name)
			if err != nil {
				t.Fatal(err)
			}
			lost += fmt.Sprint(r.Samples-r.Kept, " samples of the block")
		}
	}
	rest, _, err := everything(t, db, false)
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	if !within(rest, whole) || !within(served, rest) || served == nil && len(rest) < len(whole) && lost == "" {
		t.Errorf("%d samples of %d; said to be lost: %q", len(rest), len(whole), lost)
	}
	if len(rest) < len(whole)/3 {
		t.Errorf("only %d samples of %d are left; found: %v", len(rest), len(whole), found)
	}
	if err := Check(dir, diskOptions(), func(path string, err error) { t.Errorf("after it: %s: %v", path, err) }); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d of %d samples; open: %v; lost: %s", len(rest), len(whole), err, lost)
}

// TestRecoverOldDamage: damage in a part of the log that blocks have made superfluous costs
// nothing, and Recover does not say that it might.
func TestRecoverOldDamage(t *testing.T) {
	o := diskOptions()
	o.SegmentBytes = 1 << 20 // so that the flushed entries are too few to be released
	dir, whole := killedFolder(t, o)
	segments, err := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	if err != nil || len(segments) == 0 {
		t.Fatal(segments, err)
	}
	early := harm{do: flipAt(func(int) int { return 1000 })}
	early.to(t, vfs.OS{}, segments[0])
	found, err := Recover(t.Context(), dir, diskOptions(), func([]Finding) bool { return true })
	if err != nil || len(found) == 0 {
		t.Fatal(found, err)
	}
	for _, f := range found {
		if f.Lost != "" {
			t.Errorf("%v: lost: %s", f.What, f.Lost)
		}
	}
	db, err := Open(dir, diskOptions())
	if err != nil {
		t.Fatal(err)
	}
	rest, _, err := everything(t, db, false)
	if err := errors.Join(err, db.Close()); err != nil || !maps.Equal(rest, whole) {
		t.Fatalf("%d samples of %d, %v", len(rest), len(whole), err)
	}
}

// TestLostMeta: a folder that has lost its metadata does not open as if it had never had any.
func TestLostMeta(t *testing.T) {
	dir, _ := killedFolder(t, diskOptions())
	if err := os.Remove(filepath.Join(dir, "meta.db")); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir, diskOptions()); !model.IsDamage(err) {
		t.Fatal("opened:", err)
	}
	found, err := Recover(t.Context(), dir, diskOptions(), func([]Finding) bool { return true })
	if err != nil || len(found) != 1 || found[0].Lost == "" {
		t.Fatal(found, err)
	}
	db, err := Open(dir, diskOptions())
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}

// listing tells of every file of a folder its size and time.
func listing(t *testing.T, dir string) string {
	t.Helper()
	var out strings.Builder
	if err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		fi, err := d.Info()
		if err == nil {
			fmt.Fprintln(&out, name, fi.Size(), fi.ModTime())
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// TestRecoverBrokenOff: a recovery that breaks off anywhere keeps the folder closed until it is run
// again, and then ends as if it had not.
//
//tier:long
func TestRecoverBrokenOff(t *testing.T) {
	mem := vfs.NewMem()
	db, err := Open("data", memOptions(mem))
	if err != nil {
		t.Fatal(err)
	}
	for k := range 60 {
		for i := range 4 {
			if _, err := db.Append(t.Context(), floats(labels.FromStrings("__name__", "m", "i", fmt.Sprint(i)), []int64{start.UnixMilli() + int64(k)}, []float64{float64(k)})); err != nil {
				t.Fatal(err)
			}
		}
		if k == 20 {
			if err := db.Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	names, err := mem.List("data/wal")
	if err != nil {
		t.Fatal(err)
	}
	(&harm{"flip", flipAt(func(n int) int { return n / 2 })}).to(t, mem, "data/wal/"+names[0])
	(&harm{"flip", flipAt(func(n int) int { return n / 2 })}).to(t, mem, "data/shards/001/MANIFEST")
	yes := func([]Finding) bool { return true }
	var want map[string]uint64
	for n, done := 0, false; !done; n += 3 {
		fsys := mem.CrashClone(rand.New(rand.NewPCG(1, 1)), 100)
		if n > 0 {
			left, broken := n, errors.New("broken off")
			_, err := Recover(t.Context(), "data", memOptions(vfs.NewFault(fsys, func(op vfs.Op) error {
				switch op.Kind {
				case vfs.OpOpen, vfs.OpList, vfs.OpStat, vfs.OpRead, vfs.OpFree, vfs.OpLock:
					return nil
				}
				if left--; left < 0 {
					return broken
				}
				return nil
			})), yes)
			if done = err == nil; !done && !errors.Is(err, broken) {
				t.Fatalf("after %d operations: %v", n, err)
			}
			fsys = fsys.CrashClone(rand.New(rand.NewPCG(uint64(n), 1)), 50)
			if db, err := Open("data", memOptions(fsys)); err == nil { // all but the last step is done
				got, _, err := everything(t, db, false)
				if err := errors.Join(err, db.Close()); err != nil || !maps.Equal(got, want) {
					t.Errorf("after %d operations the folder opens, with %d samples instead of %d: %v", n, len(got), len(want), err)
				}
			}
		}
		if _, err := Recover(t.Context(), "data", memOptions(fsys), yes); err != nil {
			t.Fatalf("after %d operations: %v", n, err)
		}
		db, err := Open("data", memOptions(fsys))
		if err != nil {
			t.Fatalf("after %d operations: %v", n, err)
		}
		got, _, err := everything(t, db, false)
		if err := errors.Join(err, db.Close()); err != nil {
			t.Fatal(err)
		}
		if want == nil {
			want = got
		}
		if !maps.Equal(got, want) || len(got) < 200 {
			t.Fatalf("after %d operations: %d samples, not %d", n, len(got), len(want))
		}
	}
}

// TestRecoverWithOldTable: a flush in which no series came or went leaves the table as it is, so its name
// does not tell how far the blocks reach.
func TestRecoverWithOldTable(t *testing.T) {
	for _, unflushed := range []int{0, 1} {
		f := newFixture(t, Options{Shards: 1, SegmentBytes: 8192})
		for i := range 40 + unflushed {
			if f.append(pods("m", 0, 50, start.Add(time.Duration(i)*time.Second))); i%10 == 9 {
				f.flush()
			}
		}
		f.close()
		if err := os.Remove(filepath.Join(f.dir, datadir.ShardPath(0), "MANIFEST")); err != nil {
			t.Fatal(err)
		}
		found, err := Recover(t.Context(), f.dir, &f.opts, func([]Finding) bool { return true })
		if err != nil || slices.ContainsFunc(found, func(x Finding) bool { return x.Lost != "" }) {
			t.Errorf("%+v, %v", found, err)
		}
		f.open()
		if all, _, err := everything(t, f.DB, false); err != nil || len(all) != 50*(40+unflushed) {
			t.Errorf("%d samples: %v", len(all), err)
		}
	}
}
