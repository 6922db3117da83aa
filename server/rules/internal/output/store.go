package output

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/shard/model"
)

// ErrRejected means that the storage has rejected a sample of a rule's result.
var ErrRejected = errors.New("failed to store rule result")

// maxReportedRejections limits the series in an error.
const maxReportedRejections = 3

// Appender stores a batch.
type Appender interface {
	Append(context.Context, *model.Batch) (model.AppendResult, error)
}

// Written has the sets of the rules that have stored their results in one iteration of a group.
type Written []*Set

func (w Written) has(key string) bool {
	return slices.ContainsFunc(w, func(s *Set) bool { return s.byKey[key] != nil })
}

// Omit returns those of some series that no rule has written.
func (w Written) Omit(list []labels.Labels) []labels.Labels {
	return slices.DeleteFunc(slices.Clone(list), func(ls labels.Labels) bool { return w.has(keyOf(ls)) })
}

// Store writes results, and stale markers at t for the series of the set that have none, unless another rule has written
// them. It then replaces the series of the set, adds it to written, and returns the log entries that store the samples.
func (s *Set) Store(ctx context.Context, to Appender, r *Results, t int64, written *Written) (model.Applied, error) {
	var ended []string
	for i, known := range s.list {
		if !r.continued[i] && !written.has(known.Key()) {
			ended = append(ended, known.Key())
		}
	}
	size := r.Len() + len(ended)
	if size == 0 {
		return nil, nil
	}

	b := &model.Batch{Series: make([]model.BatchSeries, 0, size), T: make([]int64, 0, size), V: make([]float64, 0, size)}
	b.Refs = make([]*model.SeriesRef, r.Len())
	for i, result := range r.series {
		appendSample(b, result.Key(), r.samples[i])
		b.Refs[i] = &result.SeriesRef
	}
	for _, key := range ended {
		appendSample(b, key, staleMarker(t))
	}
	res, err := to.Append(ctx, b)
	if err != nil {
		return nil, err
	}

	var rejected []int
	var errs []error
	for _, rejection := range res.Rejected {
		if rejection.Series >= r.Len() { // It is a stale marker.
			continue
		}
		rejected = append(rejected, rejection.Series)
		if len(errs) < maxReportedRejections {
			errs = append(errs, fmt.Errorf("%w: %s: %w", ErrRejected, r.series[rejection.Series].labels(), rejection.Err))
		}
	}
	s.Replace(r, rejected)
	*written = append(*written, s)
	return res.Applied, errors.Join(errs...)
}

// MarkStale writes stale markers at t.
func MarkStale(ctx context.Context, to Appender, list []labels.Labels, t int64) error {
	if len(list) == 0 {
		return nil
	}

	b := &model.Batch{}
	for _, ls := range list {
		appendSample(b, keyOf(ls), staleMarker(t))
	}
	_, err := to.Append(ctx, b)
	return err
}

func staleMarker(t int64) promql.Sample {
	return promql.Sample{T: t, F: math.Float64frombits(value.StaleNaN)}
}

// appendSample appends a series of one sample, which the batch may keep. The sample's labels are ignored.
func appendSample(b *model.Batch, key string, s promql.Sample) {
	added := model.BatchSeries{Key: model.KeyBytes(key), From: len(b.T), HFrom: len(b.Hist)}
	if s.H == nil {
		b.T = append(b.T, s.T)
		b.V = append(b.V, s.F)
	} else {
		b.Hist = append(b.Hist, model.HistogramSample{T: s.T, FH: s.H})
	}

	added.To = len(b.T)
	added.HTo = len(b.Hist)
	b.Series = append(b.Series, added)
}

// SampleBytes estimates the memory that Store needs for a sample, without its labels.
func SampleBytes(s promql.Sample) int {
	if s.H != nil {
		return 256 + 2*s.H.Size()
	}
	return 256
}

// LabelBytes estimates the memory for the labels of a sample that a rule has not written before: the labels
// themselves, the key, the copy of the input, and the WAL entry.
func LabelBytes(ls labels.Labels) int { return 4 * int(ls.ByteSize()) }
