package metastore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// eachStore runs a test with a bbolt file and with a plain file. reopen closes and reopens the store.
func eachStore(t *testing.T, test func(t *testing.T, m *Store, reopen func() *Store)) {
	run := func(fsys vfs.FS, dir string) func(t *testing.T) {
		return func(t *testing.T) {
			var m *Store
			open := func() *Store {
				if m != nil {
					if err := m.Close(); err != nil {
						t.Fatal(err)
					}
				}
				var err error
				if m, err = Open(fsys, dir); err != nil {
					t.Fatal(err)
				}
				return m
			}
			open()
			test(t, m, open)
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Run("bbolt", run(vfs.OS{}, t.TempDir()))
	mem := vfs.NewMem()
	if err := mem.MkdirAll("d"); err != nil {
		t.Fatal(err)
	}
	t.Run("plain", run(mem, "d"))
}

func put(key, value string, guards ...model.Guard) model.RecordChange {
	return model.RecordChange{Guards: guards, Changes: []model.Change{{Key: key, Value: []byte(value)}}}
}

func TestRecords(t *testing.T) {
	eachStore(t, func(t *testing.T, m *Store, reopen func() *Store) {
		must := func(index uint64, want [][]int, changes ...model.RecordChange) {
			t.Helper()
			failed, err := m.ChangeRecords(index, changes)
			if err != nil || !reflect.DeepEqual(failed, want) {
				t.Fatalf("failed guards %v, %v; want %v", failed, err, want)
			}
		}
		changed, stop := m.Watch("a/")
		defer stop()
		must(1, [][]int{nil}, put("b/1", "other"))
		select {
		case <-changed:
			t.Fatal("notify of another prefix")
		default:
		}
		// The second of one entry sees the first; the third fails and changes nothing.
		must(2, [][]int{nil, nil, {1}}, put("a/1", "x", model.Guard{Key: "a/1"}), put("a/2", "", model.Guard{Key: "a/1", Rev: 2}),
			put("a/1", "lost", model.Guard{Key: "b/1", Rev: 1}, model.Guard{Key: "a/2", Rev: 1}))
		<-changed
		want := []model.Record{{Key: "a/1", Value: []byte("x"), Rev: 2}, {Key: "a/2", Value: []byte{}, Rev: 3}}
		check := func() {
			t.Helper()
			if got := m.Records("a/"); !reflect.DeepEqual(got, want) {
				t.Fatalf("got %+v, want %+v", got, want)
			}
		}
		check()
		m = reopen()
		check()
		must(2, [][]int{nil}, put("a/1", "again")) // an entry that comes again after a restart
		check()
		must(3, [][]int{nil}, model.RecordChange{Changes: []model.Change{{Key: "a/1", Delete: true}}})
		want = want[1:]
		check()
		must(4, [][]int{{0}}, put("a/1", "y", model.Guard{Key: "a/1", Rev: 2}))
		must(5, [][]int{nil}, put("a/1", "y", model.Guard{Key: "a/1"}))
		want = append([]model.Record{{Key: "a/1", Value: []byte("y"), Rev: 5}}, want...)
		check()
		m = reopen()
		check()
	})
}

func TestInstall(t *testing.T) {
	eachStore(t, func(t *testing.T, m *Store, reopen func() *Store) {
		rng := rand.New(rand.NewPCG(1, 2))
		other := &Store{file: &plainFile{fs: vfs.NewMem(), name: "o"}}
		other.mu.state, other.mu.watchers = newState(), map[*watcher]struct{}{}
		for i := range uint64(50) {
			key := "k" + strconv.Itoa(rng.IntN(8))
			c := []model.RecordChange{put(key, strconv.Itoa(int(i)))}
			c[0].Changes[0].Delete = rng.IntN(3) == 0
			if _, err := other.ChangeRecords(i+1, c); err != nil {
				t.Fatal(err)
			}
			if i < 10 {
				if _, err := m.ChangeRecords(i+1, c); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := other.PutMetadata([]model.Metadata{{Metric: "up", Type: "gauge"}}); err != nil {
			t.Fatal(err)
		}
		image := other.Image()
		if err := m.Install(&image); err != nil {
			t.Fatal(err)
		}
		if m = reopen(); !reflect.DeepEqual(m.Image(), image) {
			t.Fatalf("got %+v, want %+v", m.Image(), image)
		}
	})
}

func TestPlainFileCorruption(t *testing.T) {
	mem := vfs.NewMem()
	m, err := Open(mem, "")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.ChangeRecords(1, []model.RecordChange{put("k", "v")}); err != nil {
		t.Fatal(err)
	}
	name := path.Join("", "meta.json")
	b, err := vfs.ReadFile(mem, name)
	if err != nil {
		t.Fatal(err)
	}
	for i := range b {
		c := slices.Clone(b)
		c[i] ^= 1
		if err := vfs.WriteFile(mem, name, c); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(mem, ""); err == nil {
			t.Fatalf("a bit flipped in byte %d was not found", i)
		}
	}
}

// After a failed save, nothing more is saved.
func TestStopsAtFailure(t *testing.T) {
	failing := false
	mem := vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
		if failing && op.Kind == vfs.OpSync {
			return syscall.EIO
		}
		return nil
	})
	m, err := Open(mem, "")
	if err != nil {
		t.Fatal(err)
	}
	failing = true
	if _, err := m.ChangeRecords(1, []model.RecordChange{put("k", "v")}); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	failing = false
	before := mem.Ops()
	if _, err := m.ChangeRecords(2, []model.RecordChange{put("k", "w")}); !errors.Is(err, syscall.EIO) {
		t.Errorf("the next change: %v", err)
	}
	if n := mem.Ops() - before; n > 0 || len(m.Records("")) > 0 {
		t.Errorf("%d operations, records %v", n, m.Records(""))
	}
}

// A value that can be decoded survives a round trip.
func FuzzDecodeValue(f *testing.F) {
	b, err := encodeValue(&model.Metadata{Metric: "up", Type: "gauge", Help: "is \xff up"})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Fuzz(func(t *testing.T, body []byte) {
		var md, again model.Metadata
		if err := decodeValue(body, &md); err == nil && len(body) < 4 {
			t.Fatal("no checksum")
		}
		sum := binary.LittleEndian.AppendUint32(nil, header.Checksum(body))
		if decodeValue(append(sum, body...), &md) != nil {
			return
		}
		enc, err := encodeValue(&md)
		if err != nil {
			t.Fatal(err)
		}
		if err := decodeValue(enc, &again); err != nil || again != md {
			t.Fatalf("%v: got %v, want %v", err, again, md)
		}
	})
}

// Flipped bytes and truncation result in a corruption error or in the stored data, never in a panic.
//
//tier:long
func TestBoltCorruption(t *testing.T) {
	dir := t.TempDir()
	m, err := Open(vfs.OS{}, dir)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 200 {
		if _, err := m.ChangeRecords(uint64(i+1), []model.RecordChange{put(fmt.Sprintf("k%03d", i), strings.Repeat("v", 100))}); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	name := datadir.MetaPath(vfs.OS{}, dir)
	sound, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	try := func(what string, b []byte) {
		t.Helper()
		if err := errors.Join(os.RemoveAll(name), os.WriteFile(name, b, 0o600)); err != nil {
			t.Fatal(err)
		}
		m, err := Open(vfs.OS{}, dir)
		var corruption *model.CorruptionError
		switch {
		case err == nil:
			if err := m.Close(); err != nil {
				t.Error(err)
			}
		case !errors.As(err, &corruption):
			t.Errorf("%s: %v", what, err)
		}
	}
	for at := 0; at < len(sound); at += 4096 {
		for _, k := range []int{8, 10, 12, 20, 24, 40} { // headers of pages, elements
			b := slices.Clone(sound)
			for i := range 4 {
				b[at+k+i] ^= 0x5a
			}
			try(fmt.Sprintf("flipped at %d", at+k), b)
		}
		try(fmt.Sprintf("cut at %d", at), sound[:at])
	}
	try("cut within a page", sound[:6000])
}

func TestMetadataIsRemoved(t *testing.T) {
	a, b, c := model.Metadata{Metric: "a"}, model.Metadata{Metric: "b"}, model.Metadata{Metric: "c"}
	eachStore(t, func(t *testing.T, m *Store, reopen func() *Store) {
		expect := func(want ...model.Metadata) {
			for range 2 {
				require.Equal(t, want, m.Metadata(""))
				require.Equal(t, int64(len(want))*MetadataBytes(a), m.mu.bytes)
				m = reopen()
			}
		}
		require.NoError(t, m.PutMetadata([]model.Metadata{a, b, c, Tombstone("c")}))
		expect(a, b)
		require.NoError(t, m.Install(&Image{Metadata: []model.Metadata{b, c, Tombstone("d")}}))
		expect(b, c)
	})
}

//tier:long
func TestOversizedMetadataShrinksOnOpen(t *testing.T) {
	dir := t.TempDir()
	m, err := Open(vfs.OS{}, dir)
	require.NoError(t, err)
	all := make([]model.Metadata, 300_000)
	for i := range all {
		all[i].Metric = fmt.Sprintf("m%06d", i)
	}
	require.NoError(t, m.PutMetadata(all))
	var sizes []int
	for i := range 2 {
		require.NoError(t, m.Close())
		m, err = Open(vfs.OS{}, dir)
		require.NoError(t, err)
		entries, trimmed := m.Trimmed()
		require.Equal(t, i == 0, trimmed)
		sizes = append(sizes, entries)
	}
	require.Less(t, sizes[0], 250_000)
	require.Equal(t, sizes[0], sizes[1])
	require.Equal(t, all[:1], m.Metadata(all[0].Metric))
	require.NoError(t, m.Close())
}
