package shard

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// TestMemoryOfASeries holds the head of a fleet to its budget. Heap bytes are counted, not
// estimated.
func TestMemoryOfASeries(t *testing.T) {
	const series, scrapes, budget = 50_000, 12, 190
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

// TestMemoryFollowsChurn replaces most pods repeatedly. The series that remain must not retain the pages, labels and
// postings of the others, and the head must report what it uses.
func TestMemoryFollowsChurn(t *testing.T) {
	const rounds, podsPerRound, seriesPerPod, budget = 8, 2000, 10, 220
	heap := func() int64 {
		runtime.GC() // buffers in a sync.Pool survive one collection
		return liveHeap()
	}

	before, symbols := heap(), &Symbols{}
	h := newHead(symbols)
	for round := range rounds {
		var ended []uint32
		for i := range podsPerRound * seriesPerPod {
			pod := round*podsPerRound + i%podsPerRound // the series of a pod are not consecutive
			key := model.AppendKey(nil, labels.FromStrings("__name__", fmt.Sprint("metric_", i/podsPerRound), "job", "kubelet",
				"namespace", fmt.Sprint("team-", pod%40), "pod", fmt.Sprintf("checkout-%016x", pod)))
			if s := insertSeries(h, key); pod%10 != 0 {
				ended = append(ended, s.no)
			}
		}
		h.removeLocked(ended)
	}

	used, series := heap()-before, int64(h.mu.byNo.live)
	t.Logf("%d bytes per series, reported: %+v", used/series, h.memoryLocked())
	require.LessOrEqual(t, used/series, int64(budget), "bytes per series")
	require.InEpsilon(t, used, h.memoryLocked().Total()+symbols.Bytes(), 0.1, "reported bytes")
}
