package exec_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

const ruleInterval = 30 * time.Second // of scrapes and evaluations

// BenchmarkRuleWindows reports the CPU time per series of a rule, by the length of its window. "head" has
// two hours of samples in memory. "blocks" has 30 days, of which the last hour is in memory. Run it with
// -benchtime 300x, so that the windows do not advance far beyond the samples.
func BenchmarkRuleWindows(b *testing.B) {
	end := time.Now().Truncate(24 * time.Hour).Add(-11 * time.Hour)
	b.Run("head", func(b *testing.B) {
		data := newRuleData(b, 10_000)
		data.scrape(b, end.Add(-2*time.Hour), end)
		data.measure(b, end, "5m", "1h", "6h")
	})
	b.Run("blocks", func(b *testing.B) {
		data := newRuleData(b, 100)
		flushed := end.Add(-time.Hour)
		for day := range time.Duration(31) {
			from := flushed.Add((day - 31) * 24 * time.Hour)
			data.scrape(b, from, from.Add(24*time.Hour))
			require.NoError(b, data.db.Flush(b.Context()))
		}
		require.NoError(b, data.db.Maintain(b.Context()))
		data.scrape(b, flushed, end)
		data.measure(b, end, "5m", "1h", "6h", "1d", "30d")
	})
}

// ruleData has a counter and an integer gauge for each target.
type ruleData struct {
	db      *engine.DB
	rng     *rand.Rand
	seconds []float64 // the counter of each target
}

func newRuleData(b *testing.B, targets int) *ruleData {
	db, err := engine.Open(b.TempDir(), &engine.Options{Shards: 1, Retention: -1, MinFreeBytes: -1, FlushInterval: 1000 * time.Hour, HeadBytes: 4 << 30})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, db.Close()) })
	return &ruleData{db: db, rng: rand.New(rand.NewPCG(1, 1)), seconds: make([]float64, targets)}
}

// scrape stores the samples from one time to another. One scrape in ten is late, and a counter is reset about once a week.
func (d *ruleData) scrape(b testing.TB, from, to time.Time) {
	const scrapesPerBatch = 20
	batch := &model.Batch{}
	for ; from.Before(to); from = from.Add(scrapesPerBatch * ruleInterval) {
		batch.Reset()
		for i := range 2 * len(d.seconds) {
			name, target := []string{"cpu_seconds_total", "queue_length"}[i%2], i/2
			series := model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", name, "target", fmt.Sprint(target))), From: len(batch.T)}
			for k := range time.Duration(scrapesPerBatch) {
				delay := max(0, d.rng.Int64N(500)-450)
				batch.T = append(batch.T, from.Add(k*ruleInterval).UnixMilli()+int64(target)+delay)
				if i%2 == 0 {
					batch.V = append(batch.V, d.nextSeconds(target))
				} else {
					batch.V = append(batch.V, float64(1+d.rng.IntN(100)))
				}
			}
			series.To = len(batch.T)
			batch.Series = append(batch.Series, series)
		}
		res, err := d.db.Append(b.Context(), batch)
		require.NoError(b, err)
		require.NoError(b, res.Err())
	}
}

func (d *ruleData) nextSeconds(target int) float64 {
	if d.rng.IntN(20_000) == 0 {
		d.seconds[target] = 0
	}
	d.seconds[target] = math.Round((d.seconds[target]+d.rng.Float64())*1e6) / 1e6
	return d.seconds[target]
}

// measure evaluates each rule at the end of the samples. A window of a day or more has enough samples to advance
// with each evaluation, as it does in a server.
func (d *ruleData) measure(b *testing.B, end time.Time, windows ...string) {
	e, err := query.New(d.db, nil)
	require.NoError(b, err)
	run := func(name, expr string, advance time.Duration) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			before := cpuTime(b)
			for i := 0; b.Loop(); i++ {
				res, err := e.Instant(b.Context(), expr, end.Add(time.Duration(i)*advance), query.QueryOptions{})
				require.NoError(b, err)
				res.Close()
			}
			b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N*len(d.seconds)), "cpu-ns/series")
		})
	}
	run("last", "sum(queue_length)", 0)
	for _, call := range [][2]string{{"rate", "cpu_seconds_total"}, {"avg_over_time", "queue_length"}, {"max_over_time", "queue_length"}} {
		for _, window := range windows {
			var advance time.Duration
			if strings.HasSuffix(window, "d") {
				advance = ruleInterval
			}
			run(call[0]+"/"+window, fmt.Sprintf("sum(%s(%s[%s]))", call[0], call[1], window), advance)
		}
	}
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
