package shard

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func insertSeries(h *head, key []byte) *series { return h.insertLocked(key, model.Fingerprint(key)) }

// TestHeadFreesLabels checks that the head compacts its keys under series churn, that the remaining series
// keep their keys, and that a cleared head releases its labels.
func TestHeadFreesLabels(t *testing.T) {
	key := func(i int) []byte {
		return model.AppendKey(nil, labels.FromStrings("__name__", "m", "path", fmt.Sprint("/", i), "pod", fmt.Sprint("p", i/10)))
	}
	symbols := &Symbols{}
	h := newHead(symbols)
	const lasting = 50
	for i := range 10_000 {
		s := insertSeries(h, key(i))
		if i >= lasting {
			h.removeLocked([]uint32{s.no})
		}
	}
	if n := max(h.mu.keys.Bytes(), symbols.Bytes()); n > 16<<10 {
		t.Errorf("%d bytes are in use for %d series", n, lasting)
	}
	for s := range h.mu.byNo.all {
		want := key(int(s.no) - 1)
		if got := h.mu.keys.Append(nil, s.key); !bytes.Equal(got, want) {
			t.Fatalf("series %d has the key %q, want %q", s.no, got, want)
		}
		if got := h.lookupLocked(want, model.Fingerprint(want)); got != s {
			t.Fatalf("series %d is not found by its key", s.no)
		}
	}
	if n := h.mu.byNo.live; n != lasting {
		t.Errorf("%d series are left, want %d", n, lasting)
	}
	if h.clearLocked(); symbols.Bytes() != 0 {
		t.Errorf("%d bytes of labels are left", symbols.Bytes())
	}
}

// Replicas have different fingerprints, so a collision must not affect how a log entry is applied.
func TestLookupComparesKeys(t *testing.T) {
	const fingerprint = 7
	h := newHead(&Symbols{})
	h.insertLocked([]byte("a"), fingerprint)
	h.insertLocked([]byte("b"), fingerprint)

	require.EqualValues(t, 2, h.lookupLocked([]byte("b"), fingerprint).no)
	require.Nil(t, h.lookupLocked([]byte("c"), fingerprint))

	h.removeLocked([]uint32{1})
	require.Nil(t, h.lookupLocked([]byte("a"), fingerprint))
	require.EqualValues(t, 2, h.lookupLocked([]byte("b"), fingerprint).no)
}

// TestKeysOfOneHash drops one of two series whose keys have the same hash: the other is found still.
func TestKeysOfOneHash(t *testing.T) {
	a, b := keysOfOneHash()
	if hash := model.HashKey(a); hash != model.HashKey(b) || bytes.Equal(a, b) {
		t.Fatal("the keys are not what they should be")
	}
	h := newHead(&Symbols{})
	insertSeries(h, a)
	insertSeries(h, b)
	find := func(key []byte, no uint32) {
		t.Helper()
		want := h.mu.byNo.get(no)
		if got := h.lookupLocked(key, model.Fingerprint(key)); got != want {
			t.Errorf("found %p, want %p", got, want)
		}
		items := []Item{{Hash: model.HashKey(key), Key: key}}
		h.number(items)
		if got := h.mu.byNo.get(items[0].no); got != want {
			t.Errorf("a write found %p, want %p", got, want)
		}
	}
	find(a, 1)
	find(b, 2)
	h.removeLocked([]uint32{1})
	find(a, 0)
	find(b, 2)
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
