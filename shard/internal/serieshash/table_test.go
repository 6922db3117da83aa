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
	type entry struct {
		fingerprint uint64
		no          uint32
	}
	var in, out []entry
	for step := range uint32(6000) {
		if growing := step%3000 < 1400; len(in) == 0 || growing == (rng.IntN(5) > 0) {
			s := entry{math.MaxUint64 - rng.Uint64()>>rng.IntN(8), step + 1}
			table.Add(s.fingerprint, s.no)
			in = append(in, s)
		} else {
			i := rng.IntN(len(in))
			table.Remove(in[i].fingerprint, in[i].no)
			out = append(out, entry{in[i].fingerprint, 0})
			in = slices.Delete(in, i, i+1)
		}
		if step%100 == 0 {
			for _, s := range slices.Concat(in, out) {
				if got := table.Find(s.fingerprint, nil); got != s.no {
					t.Fatalf("step %d: found %d, want %d", step, got, s.no)
				}
			}
		}
	}
	if len(table.slots) > 6*len(in)+64 {
		t.Errorf("%d slots are left for %d series", len(table.slots), len(in))
	}
}

// TestBuild checks that a built table accepts further changes, and that both halves of a fingerprint count.
func TestBuild(t *testing.T) {
	fingerprint := func(no uint32) uint64 { return uint64(no/2*2654435761)<<32 | uint64(no%2) }
	for _, n := range []uint32{0, 1, 16, 17, 5000} {
		table := Build(int(n), func(yield func(uint64, uint32) bool) {
			for no := uint32(1); no <= n && yield(fingerprint(no), no); no++ {
			}
		})
		for no := n + 1; no <= 2*n+20; no++ {
			table.Add(fingerprint(no), no)
		}

		for no := 2*n + 20; no > 0; no-- {
			if got := table.Find(fingerprint(no), nil); got != no {
				t.Fatalf("built from %d series: series %d was found as %d", n, no, got)
			}
			table.Remove(fingerprint(no), no)
		}
		if table.Len() != 0 {
			t.Errorf("built from %d series: %d remain", n, table.Len())
		}
	}
}

func TestFindWithCollision(t *testing.T) {
	var table Table
	table.Add(7, 1)
	table.Add(7, 2)
	allocs := testing.AllocsPerRun(10, func() {
		for want := range uint32(3) {
			if got := table.Find(7, func(no uint32) bool { return no == want }); got != want {
				t.Errorf("found %d, want %d", got, want)
			}
		}
	})
	if allocs != 0 {
		t.Errorf("Find allocates %v times", allocs)
	}
}
