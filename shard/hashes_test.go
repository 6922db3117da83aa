package shard

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestHashes holds the table to a map while it grows and shrinks, with prints that crowd at its end.
func TestHashes(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var table hashes
	var in, out []hashSlot
	for step := range uint32(6000) {
		if growing := step%3000 < 1400; len(in) == 0 || growing == (rng.IntN(5) > 0) {
			s := hashSlot{rng.Uint64(), math.MaxUint32 - rng.Uint32()>>rng.IntN(8), step + 1}
			table.add(s)
			in = append(in, s)
		} else {
			i := rng.IntN(len(in))
			table.remove(in[i].print, in[i].no)
			out = append(out, hashSlot{in[i].hash, in[i].print, 0})
			in = slices.Delete(in, i, i+1)
		}
		if step%100 == 0 {
			for _, s := range slices.Concat(in, out) {
				if got := table.find(s.hash, s.print, nil); got != s.no {
					t.Fatalf("step %d: found %d, want %d", step, got, s.no)
				}
			}
		}
	}
	if len(table.slots) > 6*len(in)+64 {
		t.Errorf("%d slots are left for %d series", len(table.slots), len(in))
	}
}

// TestHashesAtOnce: a table that is made of a list finds its series, and goes on as any other.
func TestHashesAtOnce(t *testing.T) {
	slot := func(no uint32) hashSlot { return hashSlot{uint64(no), no * 2654435761, no} }
	for _, n := range []uint32{0, 1, 1024, 1025, 5000} {
		var list slotList
		for no := uint32(1); no <= n; no++ {
			list.add(slot(no))
		}
		table := list.table()
		for no := n + 1; no <= 2*n+20; no++ {
			table.add(slot(no))
		}
		for no := uint32(1); no <= 2*n+20; no++ {
			if got := table.find(slot(no).hash, slot(no).print, nil); got != no {
				t.Fatalf("of %d at once: series %d is found as %d", n, no, got)
			}
			table.remove(slot(no).print, no)
		}
		if table.used != 0 {
			t.Errorf("of %d at once: %d are left", n, table.used)
		}
	}
}
