package engine

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// TestOrders: selections are in order of labels while series come, move on to blocks and go, and
// while many other selections are made; the memory that this takes is bounded.
func TestOrders(t *testing.T) {
	f := newFixture(t, Options{})
	rng := rand.New(rand.NewPCG(1, 1))
	everything := &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}
	inOrder := func(req *model.SelectRequest) {
		t.Helper()
		sel, err := f.Select(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		defer sel.Close()
		if !slices.IsSortedFunc(sel.Series, func(a, b model.Series) int { return labels.Compare(a.Labels(), b.Labels()) }) {
			t.Errorf("%d series are not in order", len(sel.Series))
		}
	}
	for round := range 12 {
		for range 100 {
			ls := labels.FromStrings("__name__", fmt.Sprint("m", rng.IntN(3)), "i", fmt.Sprint(rng.IntN(500)))
			f.append(floats(ls, []int64{start.UnixMilli() + int64(round)}, []float64{1}))
		}
		if round%4 == 3 {
			f.flush()
		}
		for range 2 {
			inOrder(everything)
			inOrder(&model.SelectRequest{MinT: start.UnixMilli() + rng.Int64N(12), MaxT: math.MaxInt64})
		}
	}
	x := f.orders.get("")
	if x == nil || len(x.at) <= fewOrdered || x.bytes != f.orders.mu.bytes {
		t.Fatalf("the order of series is not remembered: %v", x)
	}
	for i := range 16 {
		f.orders.put(&order{matchers: fmt.Sprint(i), bytes: f.orders.maxBytes / 8})
	}
	if f.orders.mu.bytes != f.orders.maxBytes || len(f.orders.mu.of) != 8 || f.orders.mu.used.Len() != 8 {
		t.Errorf("%d bytes in %d orders", f.orders.mu.bytes, len(f.orders.mu.of))
	}
	inOrder(everything)
}
