package diskdata

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/strandline-db/strandline/bench/workload"
)

// Target is a scrape target. Its series share their timestamps. Each scrape can be written only once.
type Target struct {
	times  []int64 // of the scrapes, in milliseconds since the start of the data set
	series []series
}

type series struct {
	labels []prompb.Label
	next   sampler
}

// sampler returns the value of a series at a scrape, or false if it has none. Scrapes must be passed in ascending order.
type sampler func(scrape int) (value float64, ok bool)

// Jitter describes how scrapes deviate from their schedule. The zero value means that they do not.
type Jitter struct {
	Share    float64       // of the scrapes that are late
	MaxDelay time.Duration // a delay is between 1 ms and this
}

func (j Jitter) delay(rnd *rand.Rand) int64 {
	if rnd.Float64() >= j.Share {
		return 0
	}
	return 1 + rnd.Int64N(j.MaxDelay.Milliseconds())
}

// Schedule specifies the scrapes of targets. Each target has its own offset within the interval, and its own delays.
type Schedule struct {
	Span, Interval time.Duration
	Jitter         Jitter
}

func (s Schedule) times(rnd *rand.Rand) []int64 {
	offset := rnd.Int64N((s.Interval - s.Jitter.MaxDelay).Milliseconds())
	times := make([]int64, s.Span/s.Interval)
	for i := range times {
		times[i] = offset + int64(i)*s.Interval.Milliseconds() + s.Jitter.delay(rnd)
	}
	return times
}

func newRand(stream int) *rand.Rand { return rand.New(rand.NewPCG(1, uint64(stream))) }

// Constant returns targets whose series are always 0.
func Constant(targets, seriesPerTarget int, s Schedule) []Target {
	out := make([]Target, targets)
	for i := range out {
		out[i].times = s.times(newRand(i))
		for j := range seriesPerTarget {
			labels := []prompb.Label{
				{Name: "__name__", Value: fmt.Sprintf("service_errors_%03d_total", j)},
				{Name: "instance", Value: fmt.Sprintf("host-%05d.example.net:9100", i)},
				{Name: "job", Value: "service"},
			}
			out[i].series = append(out[i].series, series{labels, func(int) (float64, bool) { return 0, true }})
		}
	}
	return out
}

const (
	// Many samples per series make a request cheap to ingest.
	scrapesPerBody = 240
	samplesPerBody = 50_000
)

// Write writes a workload file with one lane, whose requests advance through the scrapes of all targets together.
func Write(path string, targets []Target, start time.Time) error {
	scrapes := 0
	for _, t := range targets {
		scrapes = max(scrapes, len(t.times))
	}
	return WriteScrapes(path, targets, start, 0, scrapes)
}

// WriteScrapes is like Write, for the scrapes from number from up to, but excluding, number to. The calls for the same targets
// must be in ascending order.
func WriteScrapes(path string, targets []Target, start time.Time, from, to int) (err error) {
	file, err := workload.Create(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()

	w := bodyWriter{file: file}
	for first := from; first < to; first += scrapesPerBody {
		for _, t := range targets {
			for _, s := range t.series {
				before := len(w.samples)
				w.samples = t.appendSamples(w.samples, s, first, min(first+scrapesPerBody, to), start.UnixMilli())
				if err := w.addSeries(s.labels, w.samples[before:]); err != nil {
					return err
				}
			}
		}
	}
	return w.flush()
}

// appendSamples appends the samples of a series in the scrapes from first up to, but excluding, end.
func (t Target) appendSamples(samples []prompb.Sample, s series, first, end int, start int64) []prompb.Sample {
	for scrape := first; scrape < min(end, len(t.times)); scrape++ {
		if v, ok := s.next(scrape); ok {
			samples = append(samples, prompb.Sample{Timestamp: start + t.times[scrape], Value: v})
		}
	}
	return samples
}

// bodyWriter collects series into requests.
type bodyWriter struct {
	file    *workload.Writer
	request prompb.WriteRequest
	samples []prompb.Sample // of all series in the request
}

func (w *bodyWriter) addSeries(labels []prompb.Label, samples []prompb.Sample) error {
	if len(samples) == 0 {
		return nil
	}
	w.request.Timeseries = append(w.request.Timeseries, prompb.TimeSeries{Labels: labels, Samples: samples})
	if len(w.samples) < samplesPerBody {
		return nil
	}
	return w.flush()
}

func (w *bodyWriter) flush() error {
	if len(w.samples) == 0 {
		return nil
	}
	raw, err := w.request.Marshal()
	if err != nil {
		return err
	}
	err = w.file.Add(0, len(w.samples), snappy.Encode(nil, raw))
	w.request.Reset()
	w.samples = w.samples[:0]
	return err
}
