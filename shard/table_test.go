package shard

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestLargeTable: a series table of more than 1 GiB, which many long series make, can be read
// again. What is written is the only thing from which the entries behind it are understood.
//
//tier:long
func TestLargeTable(t *testing.T) {
	fsys := vfs.NewMem()
	if err := fsys.MkdirAll("d"); err != nil {
		t.Fatal(err)
	}
	key := strings.Repeat("k", 1<<20)
	entries := tableOf(func(add func(uint32, []byte)) {
		for i := range uint32(1<<10 + 1) {
			add(3*i+1, model.KeyBytes(key))
		}
	})
	ref, err := writeTable(fsys, "d", "t.tbl", entries, nil)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	if err := readTable(fsys, "d", ref, func(no uint32, got []byte) {
		if no != entries.entries[n].no || string(got) != key {
			t.Fatalf("series %d is %d with a key of %d bytes", n, no, len(got))
		}
		n++
	}); err != nil || n != len(entries.entries) {
		t.Fatalf("%d of %d series: %v", n, len(entries.entries), err)
	}
}

// TestTableInOnePiece: a table is still what earlier versions inflate at once.
func TestTableInOnePiece(t *testing.T) {
	want := binary.AppendUvarint(nil, 20_000)
	entries := tableOf(func(add func(uint32, []byte)) {
		for i := range uint32(20_000) {
			key := fmt.Appendf(nil, "series %d", i*i)
			add(i+1, key)
			want = append(binary.AppendUvarint(binary.AppendUvarint(want, 1), uint64(len(key))), key...)
		}
	})
	file, err := encodeTable(entries, nil)
	if err != nil {
		t.Fatal(err)
	}
	dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(1<<30))
	if err != nil {
		t.Fatal(err)
	}
	defer dec.Close()
	if got, err := dec.DecodeAll(file, nil); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%d bytes, want %d: %v", len(got), len(want), err)
	}
}

// TestTableApart: a series table that is too large for an offer's data comes as blocks do, also
// when the other replica has flushed again, and to backups too.
func TestTableApart(t *testing.T) {
	fsys := vfs.NewMem()
	open := func(dir string) *Shard {
		t.Helper()
		s, err := Open(Options{Dir: dir, FS: fsys, OfferedTable: 1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close() })
		return s
	}
	flush := func(s *Shard) {
		t.Helper()
		if _, err := s.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	from := open("from")
	write := func(s *Shard, index uint64, name string) {
		t.Helper()
		b := &model.Batch{Series: []model.BatchSeries{{To: 1}}, T: []int64{int64(index)}, V: []float64{1}}
		var o Op
		key := model.AppendKey(nil, labels.FromStrings("__name__", name))
		o.add(b, &Item{Key: key}, &Limits{MinT: math.MinInt64, MaxT: math.MaxInt64})
		if _, err := s.Apply(index, append(PayloadHeader(nil), o.Bytes(&Limits{})...)); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 50 {
		write(from, uint64(i+1), fmt.Sprint("m", i))
	}
	flush(from)
	offer, err := from.Offer(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	write(from, 51, "late")
	flush(from)

	to := open("to")
	if err := to.Install(t.Context(), offer.Data, Mark{Applied: 50, Term: 1}, offer.fetch); err != nil {
		t.Fatal(err)
	}
	if _, err := (Copier{FS: fsys}).CopyLocal(t.Context(), offer, "copy"); err != nil {
		t.Fatal(err)
	}
	if _, _, err := (Copier{FS: fsys}).CopyRemote(t.Context(), 0, "away", offer.Data, offer.fetch); err != nil {
		t.Fatal(err)
	}
	if err := to.Close(); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"to", "copy", "away"} {
		Check(t.Context(), Options{Dir: dir, FS: fsys}, func(path string, err error) { t.Errorf("%s: %v", path, err) })
		s := open(dir)
		if x := s.head.mu.byNo.get(50); x == nil || !strings.Contains(string(s.head.mu.keys.Append(nil, x.key)), "m49") || s.head.mu.byNo.live != 50 {
			t.Errorf("%s: %d series, number 50 is %+v", dir, s.head.mu.byNo.live, x)
		}
	}
	if err := offer.Release(); err != nil {
		t.Fatal(err)
	}
	late := offer.fetch(context.Background(), offer.Manifest.Table.Name, 0, 1, func([]byte) error { return nil })
	if !notExist(late) {
		t.Errorf("after its release: %v", late)
	}
}

// TestTableStays: a flush writes the series table only if a series has come or gone since.
func TestTableStays(t *testing.T) {
	fsys := vfs.NewMem()
	s, err := Open(Options{Dir: "d", FS: fsys})
	if err != nil {
		t.Fatal(err)
	}
	index := uint64(0)
	apply := func(ops ...[]byte) {
		t.Helper()
		index++
		if _, err := s.Apply(index, slices.Concat(append([][]byte{PayloadHeader(nil)}, ops...)...)); err != nil {
			t.Fatal(err)
		}
	}
	write := func(name string) []byte {
		b := &model.Batch{Series: []model.BatchSeries{{To: 1}}, T: []int64{int64(index)}, V: []float64{1}}
		var o Op
		o.add(b, &Item{Key: model.AppendKey(nil, labels.FromStrings("__name__", name))}, &Limits{MinT: math.MinInt64, MaxT: math.MaxInt64})
		return o.Bytes(&Limits{})
	}
	table := func() TableRef {
		t.Helper()
		if _, err := s.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		return *s.Manifest().Table
	}
	apply(write("a"), write("b"))
	first := table()
	apply(write("a"))
	if got := table(); got != first {
		t.Fatalf("a sample of a known series: table %v, want %v", got, first)
	}
	apply(write("c"))
	added := table()
	if added == first {
		t.Fatal("a new series is not in the table")
	}
	apply(AppendDropOp(nil, []uint32{2}))
	dropped := table()
	if dropped == added {
		t.Fatal("a series that is gone is still in the table")
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if s, err = Open(Options{Dir: "d", FS: fsys}); err != nil {
		t.Fatal(err)
	}
	apply(write("a"))
	if got := table(); got != dropped {
		t.Fatalf("after a start: table %v, want %v", got, dropped)
	}
	if got := s.Stats().Series; got != 2 {
		t.Fatalf("%d series, want 2", got)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestTableRuns: of a table only the runs in which series came or went are encoded again, and those that
// are damaged in the table before. Keys tell here by which table they were encoded.
func TestTableRuns(t *testing.T) {
	encode := func(key string, last, without uint32, before []byte) []byte {
		file, err := encodeTable(tableOf(func(add func(uint32, []byte)) {
			for no := uint32(1); no <= last; no++ {
				if no != without {
					add(no, []byte(key))
				}
			}
		}), tableRuns(before))
		if err != nil {
			t.Fatal(err)
		}
		return file
	}
	const last = 3*runNumbers + 10
	old := encode("o", last, 0, nil)
	damaged := slices.Clone(old)
	damaged[len(damaged)-8] ^= 1
	for _, c := range []struct {
		last, without uint32
		before        []byte
		runs          string
	}{
		{last + 1, 0, old, "ooon"}, {last, runNumbers + 5, old, "onoo"}, {last, runNumbers - 1, old, "nnoo"},
		{last + 1, last - 1, old, "ooon"}, {last, 0, damaged, "ooon"},
	} {
		want := uint32(0)
		if err := decodeTable(bytes.NewReader(encode("n", c.last, c.without, c.before)), func(no uint32, key []byte) {
			if want++; want == c.without {
				want++
			}
			if no != want || key[0] != c.runs[no/runNumbers] {
				t.Fatalf("%s: series %d is %d, %s", c.runs, want, no, key)
			}
		}); err != nil || want != c.last {
			t.Errorf("%s: it ends at %d: %v", c.runs, want, err)
		}
	}
}
