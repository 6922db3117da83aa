package shard

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// TestMemoryOfASeries holds the head of a fleet to its budget. Heap bytes are counted, not
// estimated.
func TestMemoryOfASeries(t *testing.T) {
	const series, scrapes, budget = 50_000, 12, 220
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // buffers that other tests left in a sync.Pool survive one collection
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := heap()
	h := newHead(&Symbols{})
	for host := range series / 500 {
		for i := range 500 {
			key := model.AppendKey(nil, labels.FromStrings("__name__", fmt.Sprintf("node_metric_%02d_total", i/8), "cpu", fmt.Sprint(i%8), "env", "prod",
				"instance", fmt.Sprintf("host-%05d.example.net:9100", host), "job", "node", "rack", fmt.Sprint("r", host%40), "region", "eu-west-1"))
			s := insertSeries(h, key)
			for k := range int64(scrapes) {
				h.addFloatLocked(s, 1_800_000_000_000+15_000*k, float64(k*int64(i)), 0)
			}
		}
	}
	used := (heap() - before) / series
	t.Logf("%d bytes a series of %d samples", used, scrapes)
	if used > budget {
		t.Errorf("a series of %d samples takes %d bytes, more than %d", scrapes, used, budget)
	}
	if told := h.memoryLocked().Total() / series; told < used*9/10 || told > used*11/10 {
		t.Errorf("the head tells of %d bytes a series, and takes %d", told, used)
	}
}
