package engine

import (
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// hostSeries returns a series of a fleet with 500 series per host, like that of `go run ./bench series`.
func hostSeries(i int) labels.Labels {
	host, n := i/500, i%500
	own := [][]string{
		{"__name__", "node_cpu_seconds_total", "cpu", fmt.Sprint(n / 8), "mode", fmt.Sprint("mode", n%8)},
		{"__name__", "http_request_duration_seconds_bucket", "code", fmt.Sprint(200 + n%2), "handler", fmt.Sprint("/api/", n/24), "le", fmt.Sprint(n / 2 % 12)},
		{"__name__", fmt.Sprint("node_disk_", n/4, "_total"), "device", fmt.Sprint("sd", n%4)},
		{"__name__", "jobs_done_total", "job_name", fmt.Sprint("batch-", n/40), "state", fmt.Sprint("s", n%40)},
	}[n/125]
	return labels.FromStrings(append(own, "instance", fmt.Sprintf("host-%05d.example.net:9100", host), "job", "node",
		"env", fmt.Sprint("env", host%8/7), "region", fmt.Sprint("eu-west-", host%3), "rack", fmt.Sprint("r", host%40))...)
}

// podSeries returns a series of a cluster with 20 series per pod, so that most labels have few series in a shard.
func podSeries(i int) labels.Labels {
	pod := i / 20
	return labels.FromStrings("__name__", fmt.Sprint("container_metric_", i%20, "_total"), "cluster", "production-1",
		"container", fmt.Sprint("app-", pod%200), "id", fmt.Sprintf("/kubepods/pod%016x", uint64(pod)*0x9e3779b97f4a7c15),
		"instance", fmt.Sprintf("10.%d.%d.%d:8080", pod>>16, pod>>8&255, pod&255), "job", "kubelet",
		"namespace", fmt.Sprint("team-", pod%40), "node", fmt.Sprint("node-", pod%500), "pod", fmt.Sprintf("app-%d-%06d", pod%200, pod))
}

// BenchmarkMillionSeries measures the cost per series of their first sample, of a later one, and of a start.
func BenchmarkMillionSeries(b *testing.B) {
	b.Run("hosts", func(b *testing.B) { benchmarkMillionSeries(b, hostSeries) })
	b.Run("pods", func(b *testing.B) { benchmarkMillionSeries(b, podSeries) })
}

func benchmarkMillionSeries(b *testing.B, labelsOf func(int) labels.Labels) {
	const series, laterScrapes = 1_000_000, 3

	// The keys are in one buffer, so that they add little work for the garbage collector.
	buf := make([]byte, 0, 256*series)
	keys := make([][]byte, series)
	for i := range keys {
		from := len(buf)
		buf = model.AppendKey(buf, labelsOf(i))
		keys[i] = buf[from:]
	}

	totals := map[string]int64{}
	measure := func(unit string, repeats int64, fn func()) {
		runtime.GC()
		before := processCPU(b)
		fn()
		totals[unit] += (processCPU(b) - before) / repeats
	}

	options := &Options{Retention: -1, HeadBytes: 1 << 40, FlushInterval: 24 * time.Hour}
	for b.Loop() {
		dir := b.TempDir()
		db, err := Open(dir, options)
		require.NoError(b, err)

		empty := liveHeapBytes()
		measure("load-cpu-ns/series", 1, func() { appendScrapes(b, db, keys, 0, 1) })
		totals["heap-B/series"] += liveHeapBytes() - empty
		totals["reported-B/series"] += db.Stats().Memory.Total()
		measure("cpu-ns/sample", laterScrapes, func() { appendScrapes(b, db, keys, 1, 1+laterScrapes) })
		require.NoError(b, db.Flush(b.Context()))
		require.NoError(b, db.Close())

		measure("start-cpu-ns/series", 1, func() { db, err = Open(dir, options) })
		require.NoError(b, err)
		require.Equal(b, series, db.Stats().Series)
		require.NoError(b, db.Close())
	}

	for unit, total := range totals {
		b.ReportMetric(float64(total)/float64(b.N)/series, unit)
	}
}

// processCPU returns the CPU time of the process in nanoseconds.
func processCPU(b *testing.B) int64 {
	var usage syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return usage.Utime.Nano() + usage.Stime.Nano()
}

func liveHeapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // buffers in a sync.Pool survive one collection
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
