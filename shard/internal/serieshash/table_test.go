package serieshash

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestTable compares the table with a list while it grows and shrinks. The entries cluster at its end.
func TestTable(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var table Table
	var in, out []Entry
	for step := range uint32(6000) {
		if growing := step%3000 < 1400; len(in) == 0 || growing == (rng.IntN(5) > 0) {
			s := Entry{rng.Uint64(), math.MaxUint32 - rng.Uint32()>>rng.IntN(8), step + 1}
			table.Add(s)
			in = append(in, s)
		} else {
			i := rng.IntN(len(in))
			table.Remove(in[i].Seeded, in[i].No)
			out = append(out, Entry{in[i].Hash, in[i].Seeded, 0})
			in = slices.Delete(in, i, i+1)
		}
		if step%100 == 0 {
			for _, s := range slices.Concat(in, out) {
				if got := table.Find(s.Hash, s.Seeded, nil); got != s.No {
					t.Fatalf("step %d: found %d, want %d", step, got, s.No)
				}
			}
		}
	}
	if len(table.slots) > 6*len(in)+64 {
		t.Errorf("%d slots are left for %d series", len(table.slots), len(in))
	}
}

// TestBuilder checks that a built table finds its entries and accepts further changes.
func TestBuilder(t *testing.T) {
	slot := func(no uint32) Entry { return Entry{uint64(no), no * 2654435761, no} }
	for _, n := range []uint32{0, 1, 1024, 1025, 5000} {
		var list Builder
		for no := uint32(1); no <= n; no++ {
			list.Add(slot(no))
		}
		table := list.Build()
		for no := n + 1; no <= 2*n+20; no++ {
			table.Add(slot(no))
		}
		for no := uint32(1); no <= 2*n+20; no++ {
			if got := table.Find(slot(no).Hash, slot(no).Seeded, nil); got != no {
				t.Fatalf("built from %d entries: series %d was found as %d", n, no, got)
			}
			table.Remove(slot(no).Seeded, no)
		}
		if table.Len() != 0 {
			t.Errorf("built from %d entries: %d remain", n, table.Len())
		}
	}
}

func TestFindWithCollision(t *testing.T) {
	var table Table
	table.Add(Entry{7, 8, 1})
	table.Add(Entry{7, 8, 2})
	allocs := testing.AllocsPerRun(10, func() {
		for want := range uint32(3) {
			if got := table.Find(7, 8, func(no uint32) bool { return no == want }); got != want {
				t.Errorf("found %d, want %d", got, want)
			}
		}
	})
	if allocs != 0 {
		t.Errorf("Find allocates %v times", allocs)
	}
}
