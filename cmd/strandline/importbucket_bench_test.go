package main

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata/buckettest"
)

// fleetBlock returns two weeks of 200 series, which restart about once a week. Constants, busy counters, rare counters
// and noisy gauges have equal shares.
func fleetBlock(interval time.Duration) buckettest.Block {
	const week = 7 * 24 * time.Hour
	end := bucketStart()
	block := buckettest.Block{Dir: "A", MinT: end.Add(-2 * week).UnixMilli(), MaxT: end.UnixMilli(), Labels: map[string]string{"cluster": "a"}}
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 200 {
		name := []string{"build_info", "requests_total", "errors_total", "memory_bytes"}[i%4]
		value := 1
		samples := buckettest.Samples(block.MinT+int64(i), block.MaxT, interval.Milliseconds(), func(int) float64 {
			switch {
			case random.Int64N(int64(week/interval)) == 0:
				value = 1
			case name == "requests_total":
				value += random.IntN(100)
			case name == "errors_total" && random.IntN(500) == 0:
				value++
			case name == "memory_bytes":
				value = 1<<30 + random.IntN(1000)<<12
			}
			return float64(value)
		})
		block.Series = append(block.Series, buckettest.Series{Labels: labels.FromStrings("__name__", name, "instance", strconv.Itoa(i/4)), Samples: samples})
	}
	return block
}

// importCPUSeconds returns the CPU time of an import, plus that of a new server until it has stopped.
func importCPUSeconds(b *testing.B, dir string) (seconds float64) {
	b.Helper()
	p := start(b, b.TempDir(), "--self-scrape-interval=0", "--retention=30d")
	client := exec.Command(binary, "import", dir, "--server", p.url)
	out, err := client.CombinedOutput()
	require.NoError(b, err, string(out))
	p.stop()
	for _, state := range []*os.ProcessState{client.ProcessState, p.cmd.ProcessState} {
		seconds += (state.UserTime() + state.SystemTime()).Seconds()
	}
	return seconds
}

// BenchmarkImportThanos compares the CPU time of importing a 1h block with that of its raw data, by scrape interval.
func BenchmarkImportThanos(b *testing.B) {
	for _, interval := range []time.Duration{15 * time.Second, 30 * time.Second, time.Minute} {
		b.Run(interval.String(), func(b *testing.B) {
			rawDir, hourlyDir := b.TempDir(), b.TempDir()
			block := fleetBlock(interval)
			buckettest.Write(b, rawDir, block)
			block.Resolution = time.Hour.Milliseconds()
			buckettest.Write(b, hourlyDir, block)
			var raw, hourly float64
			for b.Loop() {
				raw += importCPUSeconds(b, rawDir)
				hourly += importCPUSeconds(b, hourlyDir)
			}
			b.ReportMetric(raw/float64(b.N), "raw-cpu-s")
			b.ReportMetric(hourly/float64(b.N), "1h-cpu-s")
			b.ReportMetric(hourly/raw, "1h/raw")
		})
	}
}
