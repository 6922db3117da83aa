package shard

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

// containerKey returns the key of series i, with the labels of cAdvisor. As in a shard of a large server, few
// series belong to the same pod or container.
func containerKey(i int) []byte {
	pod, container := rand.New(rand.NewPCG(uint64(i/2), 1)), rand.New(rand.NewPCG(uint64(i), 2))
	cgroup := fmt.Sprintf("/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod%016x%016x.slice", pod.Uint64(), pod.Uint64())
	b := labels.NewBuilder(labels.FromStrings("__name__", fmt.Sprintf("container_metric_%d_total", container.IntN(12)), "cluster", "prod-eu-west-1",
		"endpoint", "https-metrics", "instance", fmt.Sprintf("10.0.%d:10250", i/50), "job", "kubelet", "metrics_path", "/metrics/cadvisor",
		"namespace", fmt.Sprint("namespace-", i/10%20), "node", fmt.Sprintf("ip-10-0-%d.eu-west-1.compute.internal", i/50),
		"pod", fmt.Sprintf("workload-%d-%x", i/10, pod.Uint32()), "prometheus", "monitoring/k8s", "service", "kubelet", "id", cgroup))
	if i%2 == 0 {
		name := fmt.Sprintf("%016x%016x%016x%016x", container.Uint64(), container.Uint64(), container.Uint64(), container.Uint64())
		b.Set("container", fmt.Sprint("workload-", i/10))
		b.Set("id", cgroup+"/cri-containerd-"+name+".scope")
		b.Set("name", name)
	}
	return model.AppendKey(nil, b.Labels())
}

// scrapeContainers adds a sample at t to each of the first n series.
func scrapeContainers(tb testing.TB, s *Shard, n int, t int64) {
	b := &model.Batch{Series: []model.BatchSeries{{To: 1}}, T: []int64{t}, V: []float64{1}}
	var o Op
	for i := range n {
		o.add(b, &Item{Key: containerKey(i)}, &Limits{MaxT: math.MaxInt64})
	}
	_, err := s.Apply(s.Applied()+1, append(PayloadHeader(nil), o.Bytes(&Limits{})...))
	require.NoError(tb, err)
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// heapProbe measures the live heap during file operations.
type heapProbe struct {
	active bool
	writes int
	peak   int64
}

func (p *heapProbe) observe(op vfs.Op) error {
	if op.Kind == vfs.OpWrite {
		p.writes++
	}
	if p.active && (op.Kind != vfs.OpWrite || p.writes%128 == 0) && op.Kind != vfs.OpRead {
		p.peak = max(p.peak, liveHeap())
	}
	return nil
}

// growth returns the most memory that fn has used at a file operation.
func (p *heapProbe) growth(fn func()) int64 {
	runtime.GC() // Buffers in a sync.Pool survive one collection.
	before := liveHeap()
	*p = heapProbe{active: true}
	fn()
	p.active = false
	return p.peak - before
}

// The engine reserves memory for a flush by the number of series, and the memory pool relies on the charges of jobs.
//
//tier:long
func TestMemoryOfFlushesAndCompactions(t *testing.T) {
	const series, maxBytesPerSeries = 20_000, 320
	var probe heapProbe
	jobs := budget.NewJobs(budget.JobOptions{})
	s, err := Open(Options{Dir: t.TempDir(), Jobs: jobs, FS: vfs.NewFault(vfs.OS{}, probe.observe)})
	require.NoError(t, err)
	defer s.Close()
	flush := func() {
		_, err := s.Flush(t.Context())
		require.NoError(t, err)
	}
	check := func(work string, kind budget.JobKind, fn func()) {
		used := probe.growth(fn) / series
		charged := jobs.Totals(kind).PeakBytes / series
		t.Logf("%s: %d bytes per series, %d charged", work, used, charged)
		require.LessOrEqual(t, used, 2*charged, "the memory pool allows %s twice its charge", work)
		require.LessOrEqual(t, used, int64(maxBytesPerSeries), "bytes per series of %s", work)
	}

	scrapeContainers(t, s, series-1, 1)
	check("the first flush", budget.JobFlush, flush)
	scrapeContainers(t, s, series, 2)
	check("a flush with a new series", budget.JobFlush, flush)
	check("a compaction", budget.JobCompaction, func() { require.NoError(t, s.Maintain(t.Context(), time.UnixMilli(0).AddDate(0, 1, 0))) })
	require.Len(t, s.blocks.manifest.Blocks, 1, "blocks after the compaction")
}

func BenchmarkFlush(b *testing.B) {
	const series = 200_000
	s, err := Open(Options{Dir: b.TempDir(), FS: vfs.OS{}})
	require.NoError(b, err)
	defer s.Close()
	b.ReportAllocs()
	for t := int64(1); b.Loop(); t++ {
		b.StopTimer()
		scrapeContainers(b, s, series+int(t), t)
		runtime.GC()
		b.StartTimer()
		_, err := s.Flush(b.Context())
		require.NoError(b, err)
	}
}
