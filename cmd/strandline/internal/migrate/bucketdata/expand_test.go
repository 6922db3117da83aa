package bucketdata

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata/buckettest"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

type totals struct {
	count         int
	sum, min, max float64
}

func totalsOf(samples []buckettest.Sample) totals {
	x := totals{count: len(samples), min: samples[0].V, max: samples[0].V}
	for _, s := range samples {
		x.sum += s.V
		x.min = min(x.min, s.V)
		x.max = max(x.max, s.V)
	}
	return x
}

func totalsOfSummary(s model.Summary) totals {
	x := totals{min: slices.Min(s.V), max: slices.Max(s.V)}
	for i, v := range s.V {
		x.count += 1 + int(s.Dropped[i])
		x.sum += v*float64(1+s.Dropped[i]) + s.Excess[i]
	}
	return x
}

func (x totals) add(y totals) totals {
	if x.count == 0 {
		return y
	}
	return totals{count: x.count + y.count, sum: x.sum + y.sum, min: min(x.min, y.min), max: max(x.max, y.max)}
}

func increaseOf(samples []buckettest.Sample) (increase float64) {
	for i := 1; i < len(samples); i++ {
		increase += samples[i].V
		if samples[i].V >= samples[i-1].V {
			increase -= samples[i-1].V
		}
	}
	return increase
}

// convert downsamples raw samples as Thanos does, and returns what an import emits for them.
func convert(t *testing.T, samples []buckettest.Sample, resolution int64) (*model.Columns, []model.Exemplar) {
	t.Helper()
	o := withRange(Options{})
	r := seriesReader{step: &step{minT: epoch, maxT: epoch + 24*hour, before: epoch + 24*hour}, options: &o, counts: &counts{}}
	d := downsampled{resolution: resolution}
	for _, m := range buckettest.Chunks(t, samples, resolution) {
		require.NoError(t, d.addChunk(m.Chunk.Bytes(), r.step))
	}
	raw := &model.Columns{}
	return raw, r.addDownsampled(raw, []downsampled{d})
}

func samplesOf(windows []*window) (samples []sample) {
	for _, w := range windows {
		samples = w.appendSamples(samples, math.NaN())
	}
	return samples
}

func expand(a *aggregates) (samples []sample) {
	a.connect()
	for _, w := range a.windows {
		samples = w.appendSamples(samples, math.NaN())
	}
	return samples
}

func keptSamples(summaries ...model.Summary) (kept []buckettest.Sample) {
	for _, s := range summaries {
		for i, t := range s.T {
			kept = append(kept, buckettest.Sample{T: t, V: s.V[i]})
		}
	}
	return kept
}

// testSeries is a series of four hours, and the relative error that its sums and its increase may have.
type testSeries struct {
	samples   []buckettest.Sample
	isCounter bool
	tolerance float64
}

func allTestSeries() map[string]testSeries {
	random := rand.New(rand.NewPCG(1, 2))
	every := func(interval int64, value func(i int) float64) []buckettest.Sample {
		return buckettest.Samples(epoch+4000, epoch+4*hour, interval, value)
	}
	total := 1e6
	growing := every(scrapeInterval, func(int) float64 {
		total += random.ExpFloat64()
		return total
	})
	noise := func(int) float64 { return random.NormFloat64()*5 + 100 }
	all := map[string]testSeries{
		"counter":            {growing, true, 1e-9},
		"counter with gaps":  {slices.Concat(growing[7:50], growing[333:334], growing[610:]), true, 1e-9},
		"rare increments":    {every(scrapeInterval, func(i int) float64 { return float64(i / 173) }), true, 1e-9},
		"crash loop":         {every(scrapeInterval, func(i int) float64 { return float64(1 + i%7*10) }), true, 1e-9},
		"noise":              {every(scrapeInterval, noise), false, 1e-9},
		"noise every 2 min":  {every(2*minute, noise), false, 1e-9},
		"noise every 10 min": {every(10*minute, noise), false, 1e-9},
		"negative":           {every(scrapeInterval, func(i int) float64 { return -noise(i) }), false, 1e-9},
		"state":              {every(scrapeInterval, func(i int) float64 { return min(1, float64(i%101)) }), false, 1e-9},
		"constant":           {buckettest.Samples(epoch, epoch+4*hour, scrapeInterval, func(int) float64 { return 1 }), true, 0},
	}
	// These are the first, second and last samples of a window and of a chunk.
	for _, at := range []int{1, 19, 20, 21, 130, 239, 240, 319, 320, 321, 959} {
		samples := every(scrapeInterval, func(i int) float64 {
			if i < at {
				return 1e6 + float64(10*i)
			}
			return float64(3 + 10*(i-at))
		})
		all[fmt.Sprint("reset at sample ", at)] = testSeries{samples, true, 1e-9}
	}
	return all
}

func TestSummariesHaveTheAggregates(t *testing.T) {
	for name, s := range allTestSeries() {
		for _, resolution := range []int64{fiveMinutes, hour} {
			t.Run(fmt.Sprintf("%s/%dm", name, resolution/minute), func(t *testing.T) {
				raw, exemplars := convert(t, s.samples, resolution)
				require.Empty(t, raw.T, "raw samples")
				width := max(resolution, model.DownsampleInterval)
				got := map[int64]totals{}
				var kept []buckettest.Sample
				for _, e := range exemplars {
					summary := e.Summary()
					start := floor(e.T, width)
					got[start] = got[start].add(totalsOfSummary(summary))
					for i, at := range summary.T {
						kept = append(kept, buckettest.Sample{T: at, V: summary.V[i]})
					}
					require.False(t, s.isCounter && summary.Gauge, "the counter is marked as a gauge at %s", formatTime(e.T))
				}
				for _, window := range buckettest.Windows(s.samples, width) {
					want, have := totalsOf(window), got[floor(window[0].T, width)]
					require.InDelta(t, want.sum, have.sum, s.tolerance*math.Abs(want.sum), "sum at %s", formatTime(window[0].T))
					have.sum = want.sum
					require.Equal(t, want, have, "count and extremes at %s", formatTime(window[0].T))
				}
				if want := increaseOf(s.samples); s.isCounter {
					require.InDelta(t, want, increaseOf(kept), s.tolerance*want, "increase")
				}
			})
		}
	}
}

// Thanos divides 1h chunks where its 5m chunks end, so two chunks can have a window of the same hour.
func TestChunksThatDivideAnHour(t *testing.T) {
	samples := allTestSeries()["counter"].samples
	s := &step{minT: epoch, maxT: epoch + 24*hour}
	d := downsampled{resolution: hour}
	for part := range slices.Chunk(samples, 17*fiveMinutes/scrapeInterval) {
		require.NoError(t, d.addChunk(buckettest.Chunks(t, part, hour)[0].Chunk.Bytes(), s))
	}
	var got []buckettest.Sample
	for _, x := range samplesOf(d.windows) {
		got = append(got, buckettest.Sample{T: x.t, V: x.v})
	}
	for i, window := range buckettest.Windows(got, hour) {
		want, have := totalsOf(buckettest.Windows(samples, hour)[i]), totalsOf(window)
		require.InEpsilon(t, want.sum, have.sum, 1e-9, "sum of hour %d", i)
		have.sum = want.sum
		require.Equal(t, want, have, "count and extremes of hour %d", i)
	}
	require.InEpsilon(t, increaseOf(samples), increaseOf(got), 1e-9, "increase")
}

func TestCounterWithoutUsableCounterAggregate(t *testing.T) {
	for name, wantGaugeWindows := range map[string]int{"counter": 0, "reset at sample 130": 1} {
		samples := allTestSeries()[name].samples
		list, err := splitAggregates(buckettest.Chunks(t, samples, fiveMinutes)[0].Chunk.Bytes())
		require.NoError(t, err)
		a, err := decodeAggregates(buckettest.Aggregates(list[aggregateCount], list[aggregateSum], list[aggregateMin], list[aggregateMax], nil).Bytes(), fiveMinutes)
		require.NoError(t, err)
		gaugeWindows := map[int64]bool{}
		var got []buckettest.Sample
		for _, x := range expand(a) {
			got = append(got, buckettest.Sample{T: x.t, V: x.v})
			if x.gauge {
				gaugeWindows[floor(x.t, fiveMinutes)] = true
			}
		}
		require.Len(t, gaugeWindows, wantGaugeWindows, "%s: windows whose rate has a warning", name)
		if wantGaugeWindows == 0 {
			require.InEpsilon(t, increaseOf(samples[:len(got)]), increaseOf(got), 1e-9, "%s: increase", name)
		}
	}
}

func TestStorageAcceptsSummaries(t *testing.T) {
	db, err := engine.Open(t.TempDir(), &engine.Options{Shards: 1, Retention: -1})
	require.NoError(t, err)
	defer db.Close()
	all := allTestSeries()
	all["100 samples per second"] = testSeries{samples: buckettest.Samples(epoch, epoch+hour/2, 10, func(i int) float64 { return float64(i % 3) })}
	for name, s := range all {
		for _, resolution := range []int64{fiveMinutes, hour} {
			_, exemplars := convert(t, s.samples, resolution)
			key := model.AppendKey(nil, labels.FromStrings("__name__", "m", "case", fmt.Sprint(name, resolution)))
			result, err := db.Append(t.Context(), &model.Batch{Series: []model.BatchSeries{{Key: key, ETo: len(exemplars)}}, Exemplars: exemplars})
			require.NoError(t, err, name)
			require.Empty(t, result.Rejected, "%s at a resolution of %d", name, resolution)
		}
	}
}

func TestSpikeIsNotTheValueAtTheEndOfItsWindow(t *testing.T) {
	samples := buckettest.Samples(epoch+4000, epoch+hour, scrapeInterval, func(int) float64 { return 0 })
	samples[105].V = 5
	_, exemplars := convert(t, samples, fiveMinutes)
	s := exemplars[0].Summary()
	require.Contains(t, s.V, 5.0)
	require.Zero(t, s.V[len(s.V)-1], "value at the end of the half hour")
	require.Equal(t, 5.0, increaseOf(keptSamples(s)), "increase")
}

func TestHalfHourWithInfinityStaysRaw(t *testing.T) {
	samples := scrapes(4000, hour)
	samples[30].V = math.Inf(1)
	raw, exemplars := convert(t, samples, fiveMinutes)
	require.Contains(t, raw.V, math.Inf(1))
	require.Len(t, exemplars, 1)
	require.Equal(t, 120, totalsOfSummary(exemplars[0].Summary()).count, "samples of the second half hour")
}

func TestDecodeAggregates(t *testing.T) {
	first, second := epoch+fiveMinutes-1, epoch+9*minute
	values := func(a, b float64) chunkenc.Chunk {
		return buckettest.XOR(t, []buckettest.Sample{{T: first, V: a}, {T: second, V: b}})
	}
	// The samples are 1, 2, 3 and 4, 5, 6. The counter lacks the first raw value, as in early releases of Thanos.
	counter := buckettest.XOR(t, []buckettest.Sample{{T: first, V: 3}, {T: second, V: 6}, {T: second, V: 6}})
	data := buckettest.Aggregates(values(3, 3), values(6, 15), values(1, 4), values(3, 6), counter).Bytes()
	a, err := decodeAggregates(data, fiveMinutes)
	require.NoError(t, err)
	var got []float64
	for _, s := range expand(a) {
		got = append(got, s.v)
	}
	require.InDeltaSlice(t, []float64{1, 2, 3, 4, 5, 6}, got, 1e-9)
	require.Len(t, got, 6)

	for n := range data {
		_, err := decodeAggregates(data[:n], fiveMinutes)
		require.ErrorIs(t, err, errInvalidAggregates, "the first %d bytes", n)
	}
	_, err = decodeAggregates(buckettest.Aggregates(values(3, 3), values(6, 15), nil, values(3, 6), counter).Bytes(), fiveMinutes)
	require.ErrorIs(t, err, errInvalidAggregates, "a chunk without minimums")
}

func FuzzAggregates(f *testing.F) {
	for _, s := range allTestSeries() {
		f.Add(buckettest.Chunks(f, s.samples, fiveMinutes)[0].Chunk.Bytes())
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		list, _ := splitAggregates(data) // decodeAggregates returns the same error.
		for _, chunk := range list {
			if chunk != nil && (chunk.Encoding() != chunkenc.EncXOR || chunk.NumSamples() > 100) {
				t.Skip("the histogram decoder of Prometheus relies on checksums, and long chunks are slow")
			}
		}
		a, err := decodeAggregates(data, fiveMinutes)
		if err != nil {
			require.ErrorIs(t, err, errInvalidAggregates)
			return
		}
		samples := expand(a)
		for i := 1; i < len(samples); i++ {
			if samples[i].t <= samples[i-1].t {
				t.Fatalf("sample %d at %d is not after its predecessor at %d", i, samples[i].t, samples[i-1].t)
			}
		}
	})
}
