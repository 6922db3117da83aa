package shard

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// poissonHistograms returns samples with 64 buckets and about rate observations per sample.
func poissonHistograms(rng *rand.Rand, n int, rate float64) (out []model.HistogramSample) {
	h := &histogram.FloatHistogram{Schema: 3, PositiveSpans: []histogram.Span{{Offset: -60, Length: 64}}, PositiveBuckets: make([]float64, 64)}
	for i := range n {
		for at := rng.ExpFloat64(); at < rate; at += rng.ExpFloat64() {
			x := min(max(32+10*rng.NormFloat64(), 0), 63)
			h.PositiveBuckets[int(x)]++
			h.Count, h.Sum = h.Count+1, h.Sum+math.Exp2((x-60)/8)
		}
		out = append(out, model.HistogramSample{T: int64(i) * histogramInterval, H: integerHistogram(h)})
	}
	return out
}

// clientHistograms is poissonHistograms for the histograms of client_golang, whose spans change.
func clientHistograms(rng *rand.Rand, n int, rate float64) (out []model.HistogramSample) {
	client := prometheus.NewHistogram(prometheus.HistogramOpts{Name: "m", NativeHistogramBucketFactor: 1.1})
	for i := range n {
		for at := rng.ExpFloat64(); at < rate; at += rng.ExpFloat64() {
			client.Observe(math.Round(math.Exp(rng.NormFloat64())*1e7) / 1e9)
		}
		var m dto.Metric
		_ = client.Write(&m) // never fails
		x := m.Histogram
		h := &histogram.Histogram{Schema: x.GetSchema(), ZeroThreshold: x.GetZeroThreshold(), Count: x.GetSampleCount(), Sum: x.GetSampleSum(), PositiveBuckets: x.PositiveDelta}
		for _, s := range x.PositiveSpan {
			h.PositiveSpans = append(h.PositiveSpans, histogram.Span{Offset: s.GetOffset(), Length: s.GetLength()})
		}
		out = append(out, model.HistogramSample{T: int64(i) * histogramInterval, H: h})
	}
	return out
}

// prometheusBytes returns the size of Prometheus' chunks. Its head cuts them at about 1 KiB.
func prometheusBytes(t testing.TB, samples []model.HistogramSample) (size int) {
	var c chunkenc.Chunk = chunkenc.NewHistogramChunk()
	app, err := c.Appender()
	for _, s := range samples {
		if err == nil && len(c.Bytes()) >= chunkenc.TargetBytesPerHistogramChunk {
			size, c = size+len(c.Bytes()), chunkenc.NewHistogramChunk()
			app, err = c.Appender()
		}
		if err != nil {
			t.Fatal(err)
		}
		var next chunkenc.Chunk
		var recoded bool
		if next, recoded, app, err = app.AppendHistogram(nil, 0, s.T, s.H.Copy(), false); next != nil {
			if !recoded {
				size += len(c.Bytes())
			}
			c = next
		}
	}
	return size + len(c.Bytes())
}

func blobsOf(samples []model.HistogramSample) *blobColumns {
	c := &blobColumns{}
	for i, s := range samples {
		c.add(blob{t: s.T, st: s.ST, data: AppendHistogram(nil, &samples[i])})
	}
	return c
}

func encodeAll(e *chunk.Encoder, c *blobColumns, size int, effort chunk.Effort) (chunks [][]byte, bytes int) {
	for i, end := 0, 0; i < len(c.t); i = end {
		var b []byte
		b, end = c.encodeHistograms(e, nil, i, min(i+size, len(c.t)), effort)
		chunks, bytes = append(chunks, b), bytes+len(b)
	}
	return chunks, bytes
}

func TestHistogramSizeAgainstPrometheus(t *testing.T) {
	for name, generate := range map[string]func(*rand.Rand, int, float64) []model.HistogramSample{"poisson": poissonHistograms, "client": clientHistograms} {
		// With hundreds of observations per sample, the entropy of the counts alone is about half of
		// Prometheus' size.
		for rate, coldLimit := range map[float64]float64{0.2: 0.5, 3: 0.5, 30: 0.5, 300: 0.53} {
			samples := generate(rand.New(rand.NewPCG(1, 2)), 960, rate)
			theirs, c := float64(prometheusBytes(t, samples)), blobsOf(samples)
			_, head := encodeAll(&chunk.Encoder{}, c, histTailSamples, chunk.Fastest)
			_, hot := encodeAll(&chunk.Encoder{}, c, samplesPerChunk[Hot], chunk.Balanced)
			_, cold := encodeAll(&chunk.Encoder{}, c, samplesPerChunk[Cold], chunk.Smallest)
			t.Logf("%s, %v observations per sample: Prometheus %.1f bytes per sample; head %.2f, hot %.2f, cold %.2f of that",
				name, rate, theirs/960, float64(head)/theirs, float64(hot)/theirs, float64(cold)/theirs)
			if float64(hot) > 0.7*theirs || float64(cold) > coldLimit*theirs {
				t.Errorf("%s, rate %v: hot chunks must be at most 0.7, and cold chunks %v of Prometheus' size", name, rate, coldLimit)
			}
		}
	}
}

func BenchmarkHistogramChunks(b *testing.B) {
	c := blobsOf(poissonHistograms(rand.New(rand.NewPCG(1, 2)), 960, 300))
	for effort, size := range []int{histTailSamples, samplesPerChunk[Hot], samplesPerChunk[Cold]} {
		var e chunk.Encoder
		var d chunk.Decoder
		var h chunk.Histograms
		var out blobColumns
		chunks, _ := encodeAll(&e, c, size, chunk.Effort(effort))
		run := func(name string, each func(i int) error) {
			b.Run(fmt.Sprint(name, "/samples=", size), func(b *testing.B) {
				for b.Loop() {
					for i := range chunks {
						if err := each(i); err != nil {
							b.Fatal(err)
						}
					}
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*len(c.t)), "ns/sample")
			})
		}
		run("encode", func(i int) error {
			c.encodeHistograms(&e, chunks[i][:0], i*size, min((i+1)*size, len(c.t)), chunk.Effort(effort))
			return nil
		})
		run("columns", func(i int) error {
			if _, err := d.OpenHistograms(chunks[i], &h); err != nil {
				return err
			}
			return d.HistogramColumns(&h, h.Columns)
		})
		run("blobs", func(i int) error { return out.decode(&d, chunks[i]) })
	}
}

func BenchmarkReadHistograms(b *testing.B) {
	const samples = 720
	s, err := Open(Options{Dir: "s", FS: vfs.NewMem()})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	var op Op
	key, limits := model.AppendKey(nil, labels.FromStrings("__name__", "m")), Limits{MaxT: math.MaxInt64}
	s.Encode(&op, &model.Batch{Series: []model.BatchSeries{{Key: key, HTo: samples}}, Hist: poissonHistograms(rand.New(rand.NewPCG(1, 2)), samples, 100)},
		[]Item{{Hash: model.HashKey(key), Key: key}}, &limits)
	_, err = s.Apply(1, append(PayloadHeader(nil), op.Bytes(&limits)...))
	win := model.Windows{First: 60_000, Step: 60_000, Width: 300_000, Count: samples / 4, Need: model.NeedCounter}
	for _, source := range []string{"head", "block"} {
		sel, selErr := s.Select(b.Context(), &model.SelectRequest{MaxT: math.MaxInt64})
		if err != nil || selErr != nil {
			b.Fatal(err, selErr)
		}
		for name, fields := range map[string]model.HistogramFields{"buckets": model.AllHistogramFields, "count": model.HistogramCount} {
			b.Run(source+"/"+name, func(b *testing.B) {
				c := model.Columns{Histograms: &model.HistogramColumns{Fields: fields}}
				for b.ReportAllocs(); b.Loop(); c.Reset() {
					if err := sel.Series[0].ReadWindows(&c, &win); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*samples), "ns/sample")
			})
		}
		if err = sel.Close(); err == nil {
			_, err = s.Flush(b.Context())
		}
	}
}
