package shard

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
	"testing"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// TestLabelsLeave gives a head ever new series with labels of their own: those of series that
// have gone leave memory, and the others keep theirs.
func TestLabelsLeave(t *testing.T) {
	key := func(i int) []byte {
		return model.AppendKey(nil, labels.FromStrings("__name__", "m", "path", fmt.Sprint("/", i), "pod", fmt.Sprint("p", i/10)))
	}
	h := newHead(&Symbols{})
	const lasting = 50
	for i := range 10_000 {
		s := h.insertLocked(h.mu.nextNo, key(i))
		if i >= lasting {
			h.removeLocked([]uint32{s.no})
		}
	}
	if n := max(len(h.mu.keys.labels), len(h.mu.keys.symbols.mu.labels)); n > 500 {
		t.Errorf("%d labels are held for %d series", n, lasting)
	}
	spell := speller{keys: h.mu.keys.packedKeys, left: lasting}
	for s := range h.mu.byNo.all {
		want := string(key(int(s.no) - 1))
		if got := spell.key(s.key); got != want {
			t.Fatalf("series %d is called %q, want %q", s.no, got, want)
		}
		if got := h.lookupLocked(model.HashKey([]byte(want)), []byte(want)); got != s {
			t.Fatalf("series %d is not found by its key", s.no)
		}
	}
	if n := len(h.mu.keys.packed); n > 2048 {
		t.Errorf("%d bytes of keys are held for %d series", n, lasting)
	}
	if n := h.mu.byNo.live; n != lasting {
		t.Errorf("%d series are left, want %d", n, lasting)
	}
}

// TestLabelsShared: the heads of a node have one copy of a label, for as long as any of them has it.
func TestLabelsShared(t *testing.T) {
	symbols := &Symbols{}
	headOf := func(pods int) *head {
		h := newHead(symbols)
		for i := range pods {
			h.insertLocked(h.mu.nextNo, model.AppendKey(nil, labels.FromStrings("pod", fmt.Sprint("p", i))))
		}
		return h
	}
	first, second := headOf(1000), headOf(100)
	first.clearLocked()
	if n := len(symbols.mu.labels); n != 100 {
		t.Errorf("%d labels are held, want 100", n)
	}
	third := headOf(100)
	for n, label := range second.mu.keys.labels {
		if unsafe.StringData(label) != unsafe.StringData(third.mu.keys.labels[n]) {
			t.Fatalf("%q is there twice", label)
		}
	}
	second.clearLocked()
	third.clearLocked()
	if n := symbols.Bytes(); n != 0 {
		t.Errorf("%d bytes are left", n)
	}
}

// TestKeysOfOneHash drops one of two series whose keys have the same hash: the other is found still.
func TestKeysOfOneHash(t *testing.T) {
	a, b := keysOfOneHash()
	if hash := model.HashKey(a); hash != model.HashKey(b) || bytes.Equal(a, b) {
		t.Fatal("the keys are not what they should be")
	}
	h := newHead(&Symbols{})
	first, second := h.insertLocked(1, a), h.insertLocked(2, b)
	find := func(key []byte, want *series) {
		t.Helper()
		if got := h.lookupLocked(model.HashKey(key), key); got != want {
			t.Errorf("found %p, want %p", got, want)
		}
		items := []Item{{Hash: model.HashKey(key), Key: key}}
		h.number(items)
		if got := h.mu.byNo.get(items[0].no); got != want {
			t.Errorf("a write found %p, want %p", got, want)
		}
	}
	find(a, first)
	find(b, second)
	h.removeLocked([]uint32{first.no})
	find(a, nil)
	find(b, second)
}

// keysOfOneHash undoes in the second stripe of 32 bytes what xxHash64 made of a change in the first.
func keysOfOneHash() (a, b []byte) {
	p1, p2 := uint64(11400714785074694791), uint64(14029467366897019727)
	inverse := p2 // of p2; each round doubles the bits that are right
	for range 5 {
		inverse *= 2 - p2*inverse
	}
	round := func(in uint64) uint64 { return bits.RotateLeft64(p1+p2+in*p2, 31) * p1 }
	a, b = make([]byte, 64), make([]byte, 64)
	binary.LittleEndian.PutUint64(b, 1)
	binary.LittleEndian.PutUint64(b[32:], (round(0)-round(1))*inverse)
	return a, b
}
