package exec

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// TestSteps computes some steps by themselves: the bits are those of all steps at once.
func TestSteps(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 300 {
		width := time.Duration(1+r.IntN(300)) * time.Second
		all := randomWindows(r)
		w := &windows{v: all.v}
		for at := int64(0); len(w.t) < len(w.v); at += 1 + r.Int64N(20_000) {
			w.t = append(w.t, at)
		}
		n := 2 + r.IntN(100)
		w.locate(when{first: r.Int64N(100_000), step: 1 + r.Int64N(60_000), n: n}, width.Milliseconds())
		cut := 1 + r.IntN(n-1)
		for name, newKernel := range rangeFunctions {
			whole, parts := make([]float64, n), make([]float64, n)
			newKernel(width)()(w, whole)
			k := newKernel(width)()
			k(w.steps(cut, n), parts[cut:])
			k(w.steps(0, cut), parts[:cut])
			for i := range whole {
				if !sameBits(whole[i], parts[i]) {
					t.Fatalf("%s: step %d of %d, cut at %d: %x, want %x", name, i, n, cut, parts[i], whole[i])
				}
			}
		}
	}
}

//tier:basic,arm64
func TestLocate(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 10))
	for range 2000 {
		w := scrapedWindows(r, make([]float64, r.IntN(150)))
		for i := range w.when.n {
			lo, _ := slices.BinarySearch(w.t, w.when.at(i)-w.width+1)
			hi, _ := slices.BinarySearch(w.t, w.when.at(i)+1)
			if int(w.lo[i]) != lo || int(w.hi[i]) != hi {
				t.Fatalf("window %d of %+v in %v is %d:%d, want %d:%d", i, w.when, w.t, w.lo[i], w.hi[i], lo, hi)
			}
		}
	}
}
