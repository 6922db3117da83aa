package block

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// manyValues writes the block b, in which each series has a long value of its own, and returns these.
func manyValues(t *testing.T, fsys vfs.FS) (values []string) {
	rng := rand.New(rand.NewPCG(1, 1))
	var in []sample
	for i := range 3000 {
		values = append(values, fmt.Sprintf("%04d-%0200x", i, rng.Uint64()))
		in = append(in, sample{key: model.AppendKeyLabel(nil, "id", values[i]), chunks: randomChunks(rng)})
	}
	writeBlock(t, fsys, "b", 0, in)
	return values
}

// TestPieces: a matcher inflates one piece of long postings, once, and the cache keeps its bound.
func TestPieces(t *testing.T) {
	const bound = 8 * pieceSize
	fsys, cache := vfs.NewFault(vfs.NewMem(), func(vfs.Op) error { return nil }), NewCache(bound)
	values := manyValues(t, fsys)
	r, err := cache.Open(fsys, "b")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	find := func(kind labels.MatchType, value string, first, n int) {
		t.Helper()
		got, err := r.Select([]*labels.Matcher{labels.MustNewMatcher(kind, "id", value)})
		if err != nil || len(got) != n || n > 0 && int(got[0]) != first {
			t.Fatalf("%.10s: %v, %v; want %d from %d", value, got, err, n, first)
		}
	}
	find(labels.MatchEqual, values[2000], 2000, 1)
	ops := fsys.Ops()
	if find(labels.MatchEqual, values[2000], 2000, 1); fsys.Ops() != ops || cache.Stats().Bytes > 2*pieceSize {
		t.Errorf("%d reads the second time, %+v", fsys.Ops()-ops, cache.Stats())
	}
	for i, v := range values {
		find(labels.MatchEqual, v, i, 1)
		find(labels.MatchEqual, v[:4], 0, 0)
	}
	find(labels.MatchRegexp, "1.*", 1000, 1000)
	find(labels.MatchNotEqual, "", 0, 3000)
	if held := cache.Stats().Bytes; held > bound || held < bound/2 {
		t.Errorf("the cache holds %d bytes of %d", held, bound)
	}

	// Earlier versions inflate the section at once.
	want := binary.AppendUvarint(nil, 3000)
	for i, v := range values {
		want = append(binary.AppendUvarint(want, uint64(len(v))), v...)
		want = binary.AppendUvarint(append(want, 1), uint64(i))
	}
	if got, err := readSection(r.f, r.path, r.cachedLabels().postings[0], r.dec); err != nil || !bytes.Equal(got, want) {
		t.Errorf("as one section: %d bytes, want %d: %v", len(got), len(want), err)
	}
}

// TestDamagedPieces flips bits in head, directory and pieces, none of which the section's checksum is
// read for.
func TestDamagedPieces(t *testing.T) {
	fsys := vfs.NewMem()
	manyValues(t, fsys)
	r := openBlock(t, fsys, "b")
	f, err := fsys.OpenReadWrite("b")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	p := r.cachedLabels().postings[0]
	for at := int64(0); at < int64(p.len)-4; at += 1 + at/40 {
		flip := func() {
			var b [1]byte
			_, rerr := f.ReadAt(b[:], p.off+at)
			b[0] ^= 1 << (at % 8)
			if _, err := f.WriteAt(b[:], p.off+at); errors.Join(rerr, err) != nil {
				t.Fatal(rerr, err)
			}
		}
		flip()
		if _, err := r.Has("id"); !model.IsDamage(err) {
			t.Fatalf("byte %d: %v", at, err)
		}
		flip()
	}
}
