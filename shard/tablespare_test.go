package shard

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/strandline-db/strandline/wal/vfs"
)

// checkTable reads the table of a shard that turnOver has filled.
func checkTable(t *testing.T, s *Shard, series int) {
	t.Helper()
	n := 0
	must(t, readTable(s.opts.FS, "d", s.blocks.manifest.Table, func(no uint32, key []byte) {
		if n++; !bytes.Equal(key, keyOf(no)) || s.head.mu.byNo.get(no) == nil {
			t.Fatalf("series %d is %q", no, key)
		}
	}))
	if n != series {
		t.Fatalf("%d series, want %d", n, series)
	}
}

// TestOnlyChangesWritten: series that come and go cost their runs, twice, also after a start. The gaps
// that they leave don't let the file grow for ever.
//
//tier:long
func TestOnlyChangesWritten(t *testing.T) {
	const runs = 12
	fsys := &meter{FS: vfs.NewMem(), of: ".tbl"}
	must(t, turnOver(t, openOn(t, fsys), runs*runNumbers))
	s := openOn(t, fsys)
	size := int(s.blocks.manifest.Table.Size)
	for _, gone := range []uint32{7, 5*runNumbers + 7, 9} {
		fsys.written = 0
		must(t, turnOver(t, s, 1, gone))
		if most := 2 * (size/runs + 4*sparePage); fsys.written > most {
			t.Errorf("%d bytes were written of a table of %d, want at most %d", fsys.written, size, most)
		}
	}
	for range runs {
		var oldest []uint32
		for x := range s.head.mu.byNo.all {
			oldest = append(oldest, x.no)
		}
		must(t, turnOver(t, s, runNumbers, oldest[:runNumbers]...))
		if checkTable(t, s, runs*runNumbers); int(s.blocks.manifest.Table.Size) > size*3/2 {
			t.Fatalf("the table has grown from %d bytes to %d", size, s.blocks.manifest.Table.Size)
		}
	}
	must(t, s.Wipe(t.Context()))
	if _, err := fsys.Stat("d/" + spareName); !notExist(err) {
		t.Errorf("the spare of a shard that is wiped: %v", err)
	}
}

// TestLinkedTablesStay: a tool that saves space may link equal files, such as the table to its copy in a
// backup, or to the spare. What has another name is not written over.
func TestLinkedTablesStay(t *testing.T) {
	const series = 60
	t.Chdir(t.TempDir())
	fsys := vfs.OS{}
	s := openOn(t, fsys)
	s.SkipNumbers(longKeys)
	must(t, turnOver(t, s, series))
	table := "d/" + s.blocks.manifest.Table.Name
	want, err := vfs.ReadFile(fsys, table)
	must(t, err)
	must(t, errors.Join(fsys.Link(table, "backup-of-table"), fsys.Link("d/"+spareName, "backup-of-spare")))
	for i := 1; i <= 2; i++ {
		must(t, turnOver(t, s, 1))
		checkTable(t, s, series+i)
	}
	for _, name := range []string{"backup-of-table", "backup-of-spare"} {
		if got, err := vfs.ReadFile(fsys, name); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s has changed: %v", name, err)
		}
	}
	names, err := fsys.List("d")
	must(t, err)
	if tables := slices.DeleteFunc(names, func(n string) bool { return !strings.Contains(n, ".tbl") }); len(tables) != 2 {
		t.Errorf("want a table and a spare, got %v", tables)
	}
}

// TestSpareCrashes fails each step of a flush, and cuts the power there. The table is that of before or
// after, and the next is right whatever has become of the spare.
//
//tier:long
func TestSpareCrashes(t *testing.T) {
	const series = 60
	rng, filled := rand.New(rand.NewPCG(1, 1)), vfs.NewMem()
	first := openOn(t, filled)
	first.SkipNumbers(longKeys)
	must(t, turnOver(t, first, series))
	spare, err := vfs.ReadFile(filled, "d/"+spareName)
	must(t, err)
	spare[100] ^= 1
	must(t, vfs.WriteFile(filled, "d/"+spareName, spare))
	for step, done := 0, false; !done; step++ {
		mem, left := filled.CrashClone(rng, 100), 1<<30
		s := openOn(t, vfs.NewFault(mem, func(vfs.Op) error {
			left--
			if left < 0 {
				return errors.New("no power")
			}
			return nil
		}))
		left = step
		done = turnOver(t, s, 3, longKeys+series-2) == nil
		s = openOn(t, mem.CrashClone(rng, 50))
		want := series
		if done || s.Applied() == 2 {
			want += 2
		}
		must(t, turnOver(t, s, 1))
		checkTable(t, s, want+1)
	}
}
