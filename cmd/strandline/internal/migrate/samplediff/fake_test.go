package samplediff

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	second = int64(1000)
	minute = 60 * second
	hour   = 60 * minute
)

func staleMarker() float64 { return math.Float64frombits(value.StaleNaN) }

// halfDay returns options for two windows of the maximum length.
func halfDay() Options {
	return Options{Ranges: []model.TimeRange{{MinT: 0, MaxT: 6*hour - 1}, {MinT: 6 * hour, MaxT: 12*hour - 1}}}
}

func keyOf(name string, pairs ...string) string {
	return string(model.AppendKey(nil, labels.FromStrings(append([]string{"__name__", name}, pairs...)...)))
}

// scrapes returns a counter that is scraped every minute, from one time up to but not including another.
func scrapes(from, to int64) (samples []sample) {
	for t := from; t < to; t += minute {
		samples = append(samples, sample{t: t, v: float64(t / second)})
	}
	return samples
}

func histogramAt(t int64, offset int32, deltas ...int64) sample {
	h := &histogram.Histogram{PositiveSpans: []histogram.Span{{Offset: offset, Length: uint32(len(deltas))}}, PositiveBuckets: deltas, Sum: 5}
	var count int64
	for _, delta := range deltas {
		count += delta
		h.Count += uint64(count)
	}
	return histogramSample(model.HistogramSample{T: t, H: h})
}

// halfHourSummary represents scrapes(0, 30*minute) by three of its samples.
func halfHourSummary() model.Summary {
	return model.Summary{
		T: []int64{0, 26 * minute, 29 * minute}, V: []float64{0, 1560, 1740},
		Dropped: []int32{25, 2, 0}, Excess: []float64{19_500, 180, 0}, Before: hour,
	}
}

// fakeServer is a Source and a Sender. Like VictoriaMetrics, it stores a repeated sample again.
type fakeServer struct {
	mu        sync.Mutex
	series    map[string][]sample
	summaries map[string]model.Summary
	// store returns the key and the form in which a sample is stored, or "" to drop it. nil stores it unchanged.
	store      func(key string, s sample) (string, sample)
	onRead     func()
	received   int
	truncates  bool  // its lists of label values
	seriesRead int   // in successful reads
	longest    int64 // range of a successful read
}

func newFake(series map[string][]sample) *fakeServer {
	if series == nil {
		series = map[string][]sample{}
	}
	return &fakeServer{series: series}
}

func selects(p Part, key string) bool {
	return !slices.ContainsFunc(p.conditions, func(c condition) bool {
		return !slices.Contains(c.values, string(model.KeyValue([]byte(key), c.label)))
	})
}

func (f *fakeServer) labelsIn(p Part) map[string][]string {
	values := map[string][]string{}
	for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(f.series)), maps.Keys(f.summaries)) {
		if selects(p, key) {
			model.LabelsOf(key).Range(func(l labels.Label) { values[l.Name] = append(values[l.Name], l.Value) })
		}
	}
	return values
}

func (f *fakeServer) LabelNames(_ context.Context, p Part) ([]string, error) {
	return slices.Collect(maps.Keys(f.labelsIn(p))), nil
}

func (f *fakeServer) LabelValues(_ context.Context, p Part, name string) ([]string, bool, error) {
	values := f.labelsIn(p)[name]
	if f.truncates {
		return values[:len(values)/2], false, nil
	}
	return values, true, nil
}

func (f *fakeServer) Read(_ context.Context, p Part, emit func(*model.Batch) error) error {
	minT, maxT := p.MinT, p.MaxT
	if f.onRead != nil {
		f.onRead()
	}
	var b model.Batch
	for key, samples := range f.series {
		u := unsent{key: key, samples: slices.DeleteFunc(slices.Clone(samples), func(s sample) bool { return s.t < minT || s.t > maxT })}
		if len(u.samples) > 0 && selects(p, key) {
			u.appendTo(&b)
		}
	}
	for key, s := range f.summaries {
		if start := model.DownsampleStart(s.T[0]); start <= maxT && minT < start+model.DownsampleInterval && selects(p, key) {
			b.Series = append(b.Series, model.BatchSeries{Key: []byte(key), EFrom: len(b.Exemplars), ETo: len(b.Exemplars) + 1})
			b.Exemplars = append(b.Exemplars, s.Exemplar())
		}
	}
	if err := emit(&b); err != nil {
		return err
	}
	f.seriesRead += len(b.Series)
	f.longest = max(f.longest, maxT-minT+1)
	return nil
}

func (f *fakeServer) Send(_ context.Context, b *model.Batch) (remotewrite.Result, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, x := range b.Series {
		if x.From < x.To && x.HFrom < x.HTo {
			return remotewrite.Result{}, errors.New("floats and histograms in one entry")
		}
		for i := x.From; i < x.To; i++ {
			f.add(string(x.Key), sample{t: b.T[i], st: b.ST[i], v: b.V[i]})
		}
		for _, h := range b.Hist[x.HFrom:x.HTo] {
			f.add(string(x.Key), histogramSample(h))
		}
	}
	return remotewrite.Result{}, nil
}

func (f *fakeServer) add(key string, s sample) {
	f.received++
	if f.store != nil {
		key, s = f.store(key, s)
	}
	if key != "" {
		f.series[key] = append(f.series[key], s)
	}
}
