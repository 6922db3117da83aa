package shard

import (
	"context"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// meter counts the bytes that are read from and written to files with a text in their names.
type meter struct {
	vfs.FS
	of            string
	read, written int
}

type meteredFile struct {
	vfs.File
	m *meter
}

func (m *meter) open(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	f, err := open(name)
	if err != nil || !strings.Contains(name, m.of) {
		return f, err
	}
	return meteredFile{f, m}, nil
}

func (m *meter) Create(name string) (vfs.File, error)        { return m.open(name, m.FS.Create) }
func (m *meter) Open(name string) (vfs.File, error)          { return m.open(name, m.FS.Open) }
func (m *meter) OpenReadWrite(name string) (vfs.File, error) { return m.open(name, m.FS.OpenReadWrite) }

func (f meteredFile) ReadAt(b []byte, off int64) (int, error) {
	f.m.read += len(b)
	return f.File.ReadAt(b, off)
}

func (f meteredFile) WriteAt(b []byte, off int64) (int, error) {
	f.m.written += len(b)
	return f.File.WriteAt(b, off)
}

func openOn(t *testing.T, fsys vfs.FS) *Shard {
	t.Helper()
	s, err := Open(Options{Dir: "d", FS: fsys})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// keyOf is that of the series to which turnOver gives a number.
func keyOf(no uint32) []byte {
	rng := rand.NewPCG(uint64(no), 1)
	id := strconv.AppendUint(nil, rng.Uint64(), 36)
	for no >= longKeys && len(id) < 8<<10 {
		id = strconv.AppendUint(id, rng.Uint64(), 36)
	}
	return model.AppendKey(nil, labels.FromStrings("__name__", "m", "id", string(id)))
}

// longKeys is the number from which on few series make a large table.
const longKeys = 1 << 20

// turnOver adds so many series, drops others, and flushes.
func turnOver(t *testing.T, s *Shard, come uint32, gone ...uint32) error {
	b := &model.Batch{Series: []model.BatchSeries{{To: 1}}, T: []int64{1}, V: []float64{1}}
	var o Op
	for i := range come {
		o.add(b, &Item{Key: keyOf(s.head.mu.nextNo + i)}, &Limits{MaxT: math.MaxInt64})
	}
	if _, err := s.Apply(s.Applied()+1, append(AppendDropOp(PayloadHeader(nil), gone), o.Bytes(&Limits{})...)); err != nil {
		return err
	}
	_, err := s.Flush(t.Context())
	return err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestStartLeavesBlocksAlone: a start reads header and footer of a block, and tells its size all the same.
func TestStartLeavesBlocksAlone(t *testing.T) {
	fsys := &meter{FS: vfs.NewMem(), of: blockSuffix}
	s := openOn(t, fsys)
	must(t, turnOver(t, s, 1000))
	want := s.Stats().IndexBytes
	fsys.read = 0
	if got := openOn(t, fsys).Stats().IndexBytes; got != want || got[Hot] == 0 || fsys.read != 16+28 {
		t.Errorf("%d bytes were read; the index has %v, want %v", fsys.read, got, want)
	}
	s.blocks.manifest.Blocks[0].IndexBytes = 0
	must(t, writeManifest(fsys, "d", s.blocks.manifest))
	if got := openOn(t, fsys).Stats().IndexBytes; got != want {
		t.Errorf("by a manifest of an earlier version the index has %v, want %v", got, want)
	}
}

// TestDamagedContents: whoever first needs a block's table of contents finds its damage.
func TestDamagedContents(t *testing.T) {
	for name, finds := range map[string]func(s *Shard) bool{
		"select": func(s *Shard) bool {
			_, err := s.Select(t.Context(), &model.SelectRequest{MaxT: 9})
			return model.IsDamage(err)
		},
		"compaction": func(s *Shard) bool {
			var failure error
			err := s.compactor.run(t.Context(), func(ctx context.Context) error {
				failure = s.compactor.compact(ctx, compaction{blocks: s.Blocks(), into: Hot})
				return nil // as in Maintain, corruption does not stop the shard
			})
			return err == nil && model.IsDamage(failure)
		},
		"scrub":    func(s *Shard) bool { return s.Scrub(t.Context(), nil) == nil },
		"recovery": func(s *Shard) bool { return s.LoadBlocks() == nil },
	} {
		fsys := vfs.NewMem()
		s := openOn(t, fsys)
		must(t, turnOver(t, s, 10))
		file := s.Blocks()[0].Name
		b, err := vfs.ReadFile(fsys, "d/"+file)
		must(t, err)
		b[len(b)-40] ^= 1
		must(t, vfs.WriteFile(fsys, "d/"+file, b))
		if s = openOn(t, fsys); !finds(s) || s.Sound() {
			t.Errorf("%s: the damage is not found", name)
		}
		if left, err := s.GiveUp(t.Context(), file); err != nil || left.Kept != 0 || !s.Sound() {
			t.Errorf("%s: given up: %+v, %v", name, left, err)
		}
	}
}
