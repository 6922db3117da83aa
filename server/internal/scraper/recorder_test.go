package scraper

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/shard/model"
)

// recorder is an appender that records each sample as "name", "name stale" or "name exemplar".
type recorder struct {
	mu       sync.Mutex
	written  []string
	times    []int64
	batches  int
	failures []error                    // returned by the next calls, unless they are nil
	reject   error                      // for the first series of each batch
	samples  map[string][]chunks.Sample // by key, for queries; nil if they are not needed
}

func (r *recorder) Append(_ context.Context, b *model.Batch) (res model.AppendResult, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.failures) > 0 {
		err, r.failures = r.failures[0], r.failures[1:]
	}
	if err != nil {
		return res, err
	}
	r.batches++
	for _, s := range b.Series {
		name := string(model.KeyValue(s.Key, "__name__"))
		if s.To > s.From && value.IsStaleNaN(b.V[s.From]) {
			name += " stale"
		}
		if s.ETo > s.EFrom {
			name += " exemplar"
		}
		r.written, r.times = append(r.written, name), append(r.times, b.T[s.From])
		if r.samples != nil {
			r.samples[string(s.Key)] = append(r.samples[string(s.Key)], floatSample{t: b.T[s.From], v: b.V[s.From]})
		}
	}
	if r.reject != nil {
		res.Rejected = []model.Rejection{{Err: r.reject}}
	}
	return res, nil
}

// store adds a sample that is not from a scrape.
func (r *recorder) store(ls labels.Labels, time int64) {
	r.samples[string(model.AppendKey(nil, ls))] = []chunks.Sample{floatSample{t: time}}
}

func (r *recorder) take() (written []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	written, r.written, r.times = r.written, nil, nil
	return written
}

// takeMarkers is like take, but returns only the metrics of stale markers, except those that start with scrape_.
func (r *recorder) takeMarkers() (metrics []string) {
	for _, sample := range r.take() {
		if metric, stale := strings.CutSuffix(sample, " stale"); stale && !strings.HasPrefix(metric, "scrape_") {
			metrics = append(metrics, metric)
		}
	}
	return metrics
}

// Querier implements storage.Queryable.
func (r *recorder) Querier(from, to int64) (storage.Querier, error) {
	return &storage.MockQuerier{SelectMockFunction: func(_ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
		r.mu.Lock()
		defer r.mu.Unlock()
		set := &seriesSet{series: []storage.Series{nil}}
		for key, samples := range r.samples {
			if ls := model.KeyLabels([]byte(key)); labels.Selector(matchers).Matches(ls) {
				inRange := slices.DeleteFunc(slices.Clone(samples), func(s chunks.Sample) bool { return s.T() < from || s.T() > to })
				set.series = append(set.series, storage.NewListSeries(ls, inRange))
			}
		}
		return set
	}}, nil
}

// seriesSet implements storage.SeriesSet. Its first element is the current one.
type seriesSet struct{ series []storage.Series }

func (s *seriesSet) Next() bool {
	s.series = s.series[1:]
	return len(s.series) > 0
}

func (s *seriesSet) At() storage.Series              { return s.series[0] }
func (*seriesSet) Err() error                        { return nil }
func (*seriesSet) Warnings() annotations.Annotations { return nil }

type floatSample struct {
	chunks.Sample
	t int64
	v float64
}

func (s floatSample) T() int64               { return s.t }
func (s floatSample) F() float64             { return s.v }
func (floatSample) Type() chunkenc.ValueType { return chunkenc.ValFloat }
