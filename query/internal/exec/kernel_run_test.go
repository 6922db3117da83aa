package exec

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// TestLongKernel: a series of much work is computed whole in parts, and left when the query ends.
func TestLongKernel(t *testing.T) {
	const n = 20_000
	var w windows
	for i := range int64(n) {
		w.t, w.v = append(w.t, i), append(w.v, float64(i))
	}
	w.locate(when{step: 1, n: n}, n)
	out := make([]float64, n)
	if err := kernel(newest).run(t.Context(), &w, out); err != nil || !slices.Equal(out, w.v) {
		t.Errorf("the parts don't make the whole: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	steps := 0
	err := kernel(func(_ *windows, out []float64) { steps += len(out); cancel() }).run(ctx, &w, out)
	if err == nil || steps > n/2 {
		t.Errorf("%d steps of %d were computed: %v", steps, n, err)
	}
}

func TestReadingChargesForTheCopyOfAWindow(t *testing.T) {
	const samples = 100_000
	charged := func(needsAllSamples bool) int64 {
		_, read := budget.New(budget.Options{Bytes: 1 << 30, Slots: 1}).Ensure(t.Context())
		defer read.Close()

		r := &reading{needsAllSamples: needsAllSamples, memory: budget.Meter{Read: read}}
		r.win.lo = []int32{0}
		r.win.hi = []int32{samples}
		require.NoError(t, r.charge())
		return r.memory.Bytes()
	}
	require.EqualValues(t, valueBytes*samples, charged(true)-charged(false))
}
