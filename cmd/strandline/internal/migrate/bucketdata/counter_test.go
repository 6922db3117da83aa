package bucketdata

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata/buckettest"
	"github.com/strandline-db/strandline/shard/model"
)

// scrapeTwice returns a day of a counter that restarts every few hours, as two replicas see it.
func scrapeTwice(seed uint64) (replicas [2][]buckettest.Sample) {
	random := rand.New(rand.NewPCG(seed, 0))
	probability := []float64{0.001, 0.01, 0.2, 1}[seed%4]
	unit := []float64{1, 0.01, 4096}[seed%3]
	events := random.IntN(10)
	for i := range int64(2 * 24 * hour / scrapeInterval) {
		if random.IntN(2000) == 0 {
			events = 0
		}
		if random.Float64() < probability {
			events++
		}
		replicas[i%2] = append(replicas[i%2], buckettest.Sample{T: epoch + 1000 + i*scrapeInterval/2, V: float64(events) * unit})
	}
	return replicas
}

func summariesOf(t *testing.T, resolution int64, replicas ...[]buckettest.Sample) (summaries []model.Summary) {
	t.Helper()
	o := withRange(Options{})
	r := seriesReader{step: &step{minT: epoch, maxT: epoch + 24*hour}, options: &o}
	var sources []downsampled
	for _, samples := range replicas {
		d := downsampled{resolution: resolution}
		for _, m := range buckettest.Chunks(t, samples, resolution) {
			require.NoError(t, d.addChunk(m.Chunk.Bytes(), r.step))
		}
		sources = append(sources, d)
	}
	for _, e := range r.addDownsampled(&model.Columns{}, sources) {
		summaries = append(summaries, e.Summary())
	}
	return summaries
}

//tier:long
func TestRestartingCountersAreExact(t *testing.T) {
	for seed := range uint64(300) {
		for _, resolution := range []int64{fiveMinutes, hour} {
			t.Run(fmt.Sprintf("%d/%dm", seed, resolution/minute), func(t *testing.T) {
				samples := scrapeTwice(seed)[0]
				summaries := summariesOf(t, resolution, samples)
				var got totals
				for _, s := range summaries {
					require.False(t, s.Gauge, "marked as a gauge at %s", formatTime(s.T[0]))
					got = got.add(totalsOfSummary(s))
				}
				want := totalsOf(samples)
				require.InDelta(t, want.sum, got.sum, want.sum*1e-9, "sum")
				require.InDelta(t, increaseOf(samples), increaseOf(keptSamples(summaries...)), 1e-6, "increase")
			})
		}
	}
}

func TestSwitchOfReplicasAddsNoIncrease(t *testing.T) {
	// Only the first replica sees an increment before the end of the first hour. It then fails, and the target restarts.
	value := func(t int64) float64 {
		switch {
		case t < hour-5000:
			return 64
		case t < hour+2*minute:
			return 65
		case t < hour+4*minute:
			return 0
		}
		return 2
	}
	scrape := func(from, to int64) []buckettest.Sample {
		return buckettest.Samples(epoch+from, epoch+to, scrapeInterval, func(i int) float64 { return value(from + int64(i)*scrapeInterval) })
	}
	for _, resolution := range []int64{fiveMinutes, hour} {
		summaries := summariesOf(t, resolution, scrape(12_000, hour), scrape(2000, 3*hour))
		require.InDelta(t, 3, increaseOf(keptSamples(summaries...)), 1e-9, "increase at a resolution of %d", resolution)
	}
}

func TestFailedScrapeDoesNotSwitchReplicas(t *testing.T) {
	counter := func(start int) []buckettest.Sample {
		return buckettest.Samples(epoch, epoch+4*hour, scrapeInterval, func(i int) float64 { return float64(start + i/250) })
	}
	for _, resolution := range []int64{fiveMinutes, hour} {
		summaries := summariesOf(t, resolution, slices.Delete(counter(64), 300, 301), counter(60))
		require.InDelta(t, 3, increaseOf(keptSamples(summaries...)), 1e-9, "increase at a resolution of %d", resolution)
	}
}

//tier:long
func TestReplicasWithOutages(t *testing.T) {
	for seed := range uint64(100) {
		for _, resolution := range []int64{fiveMinutes, hour} {
			t.Run(fmt.Sprintf("%d/%dm", seed, resolution/minute), func(t *testing.T) {
				replicas := scrapeTwice(seed)
				// The replicas take turns to be down for half an hour.
				var complete []buckettest.Sample
				for start := epoch; start < epoch+24*hour; start += hour {
					down := start / hour % 2
					from := slices.IndexFunc(replicas[1-down], func(s buckettest.Sample) bool { return s.T >= start })
					complete = append(complete, replicas[1-down][from:][:hour/scrapeInterval]...)
					replicas[down] = slices.DeleteFunc(replicas[down], func(s buckettest.Sample) bool { return start <= s.T && s.T < start+hour/2 })
				}
				summaries := summariesOf(t, resolution, replicas[:]...)
				tolerance := 1e-6
				if resolution == hour { // If the windows on both sides of a switch have resets, the value between them is ambiguous.
					tolerance = increaseOf(complete) / 100
				}
				require.InDelta(t, increaseOf(complete), increaseOf(keptSamples(summaries...)), tolerance, "increase")
			})
		}
	}
}

// crashLoop returns a day of a counter that restarts at a value after about uptime scrapes, and then misses downtime scrapes.
func crashLoop(seed uint64, start float64, uptime, downtime int) (samples []buckettest.Sample) {
	random := rand.New(rand.NewPCG(seed, 1))
	for at := epoch + 1000; at < epoch+24*hour; at += int64(downtime) * scrapeInterval {
		v := start
		for range uptime/2 + 1 + random.IntN(uptime) {
			v += float64(random.IntN(30))
			samples = append(samples, buckettest.Sample{T: at, V: v})
			at += scrapeInterval
		}
	}
	return slices.DeleteFunc(samples, func(s buckettest.Sample) bool { return s.T >= epoch+24*hour })
}

func TestCrashLoopsKeepTheirIncrease(t *testing.T) {
	for name, samples := range map[string][]buckettest.Sample{
		"every 45 seconds": crashLoop(0, 0, 3, 0),
		"with a backoff":   crashLoop(0, 100, 3, 20),
		"every 5 minutes":  crashLoop(1, 100, 20, 0),
	} {
		for _, resolution := range []int64{fiveMinutes, hour} {
			t.Run(fmt.Sprintf("%s/%dm", name, resolution/minute), func(t *testing.T) {
				series := buckettest.Series{Labels: labels.FromStrings("__name__", "m_total"), Samples: samples}
				all := readBlocks(t, Options{}, withSeries(describedBlock("A", 0, 24, resolution, nil), series))
				kept := keptSamples(all[series.Labels.String()].summaries...)
				require.InEpsilon(t, increaseOf(samples), increaseOf(kept), 1e-9)
			})
		}
	}
}

func TestIncreaseIsExactUnlessMarkedAsGauge(t *testing.T) {
	for seed := range uint64(10) {
		samples := crashLoop(seed, 0, 30, 0)
		summaries := summariesOf(t, fiveMinutes, samples)
		if !slices.ContainsFunc(summaries, func(s model.Summary) bool { return s.Gauge }) {
			require.InEpsilon(t, increaseOf(samples), increaseOf(keptSamples(summaries...)), 1e-9, "seed %d", seed)
		}
	}
}

func TestNameHasNoEffectWithoutCounterAggregate(t *testing.T) {
	samples := buckettest.Samples(epoch, epoch+3*hour, scrapeInterval, func(i int) float64 { return float64(i % 310) })
	samples[5].V = math.Inf(1) // The later increases of the chunk are unknown.
	summaries := func(name string) []model.Summary {
		series := buckettest.Series{Labels: labels.FromStrings("__name__", name), Samples: samples}
		return readBlocks(t, Options{}, withSeries(describedBlock("A", 0, 3, fiveMinutes, nil), series))[series.Labels.String()].summaries
	}
	require.Equal(t, summaries("m"), summaries("m_total"))
}
