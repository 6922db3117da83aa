package workload

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
)

// HistogramMetric is the name of all series in a workload of native histograms.
const HistogramMetric = "request_duration_seconds"

// HistogramSeries is a series of native histograms.
type HistogramSeries struct {
	Service, Instance string
	// Next returns the next sample, without a timestamp.
	Next func() prompb.Histogram
}

// HistogramOptions configure a workload of native histograms. All fields must be set.
type HistogramOptions struct {
	Scrapes  int
	Interval time.Duration
	Lanes    int
	End      time.Time // no sample is newer
}

// Histograms writes the bodies of a workload of native histograms to path. Each series has its own
// scrape offset, and one scrape in ten is delayed by up to 50 ms.
func Histograms(path string, series []HistogramSeries, o HistogramOptions) (_ Info, err error) {
	w, err := Create(path)
	if err != nil {
		return Info{}, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	interval := o.Interval.Milliseconds()
	w.info = Info{Name: "histograms", Series: len(series), Names: []string{HistogramMetric}, End: o.End.UnixMilli()}
	w.info.Start = w.info.End - int64(o.Scrapes)*interval
	rng := rand.New(rand.NewPCG(1, 1))
	for scrape := range int64(o.Scrapes) {
		requests := make([]prompb.WriteRequest, o.Lanes)
		for i, s := range series {
			h := s.Next()
			if h.Timestamp = w.info.Start + scrape*interval + int64(i)*7919%(interval-50); rng.IntN(10) == 0 {
				h.Timestamp += rng.Int64N(50)
			}
			r := &requests[i%o.Lanes]
			r.Timeseries = append(r.Timeseries, prompb.TimeSeries{Histograms: []prompb.Histogram{h}, Labels: []prompb.Label{
				{Name: "__name__", Value: HistogramMetric}, {Name: "instance", Value: s.Instance}, {Name: "service", Value: s.Service}}})
		}
		for lane, r := range requests {
			body, err := r.Marshal()
			if err == nil {
				err = w.Add(lane, len(r.Timeseries), snappy.Encode(nil, body))
			}
			if err != nil {
				return Info{}, err
			}
		}
	}
	return w.info, nil
}

// Latencies returns n series of log-normally distributed request latencies, in 20 services. Each has
// schema 3 and up to 64 buckets, which appear with their first observation. A series receives 1 to 30
// requests per second at a scrape interval of 15 s, and restarts once in 2,000 scrapes.
func Latencies(n int) []HistogramSeries {
	series := make([]HistogramSeries, n)
	for i := range series {
		service := i % 20
		rng := rand.New(rand.NewPCG(uint64(i), 2))
		l := &latencies{rng: rng, median: 0.005 * math.Pow(1.25, float64(service)), perScrape: 15 * math.Pow(30, rng.Float64()), buckets: map[int32]int64{}}
		series[i] = HistogramSeries{Service: fmt.Sprintf("service-%02d", service), Instance: fmt.Sprintf("host-%03d", i/20), Next: l.next}
	}
	return series
}

type latencies struct {
	rng               *rand.Rand
	median, perScrape float64
	buckets           map[int32]int64
	count             uint64
	sum               float64
}

func (l *latencies) next() prompb.Histogram {
	const schema, bucketsPerDoubling = 3, 8
	if l.rng.IntN(2000) == 0 {
		clear(l.buckets)
		l.count, l.sum = 0, 0
	}
	for range int(l.perScrape + l.rng.NormFloat64()*math.Sqrt(l.perScrape)) {
		v := l.median * math.Exp2(max(-3.9, min(3.9, l.rng.NormFloat64())))
		l.buckets[int32(math.Ceil(math.Log2(v)*bucketsPerDoubling))]++
		l.count, l.sum = l.count+1, l.sum+v
	}
	h := prompb.Histogram{Count: &prompb.Histogram_CountInt{CountInt: l.count}, ZeroCount: &prompb.Histogram_ZeroCountInt{},
		Sum: l.sum, Schema: schema, ZeroThreshold: 0x1p-128}
	var next int32
	var previous int64
	for _, index := range slices.Sorted(maps.Keys(l.buckets)) {
		// Like the Go client, fill gaps of up to two buckets instead of starting a span.
		if len(h.PositiveSpans) == 0 || index-next > 2 {
			h.PositiveSpans, next = append(h.PositiveSpans, prompb.BucketSpan{Offset: index - next}), index
		}
		for ; next <= index; next++ {
			h.PositiveSpans[len(h.PositiveSpans)-1].Length++
			h.PositiveDeltas, previous = append(h.PositiveDeltas, l.buckets[next]-previous), l.buckets[next]
		}
	}
	return h
}
