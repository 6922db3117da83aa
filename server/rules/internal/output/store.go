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

// Write has the results of one rule.
type Write struct {
	Set     *Set
	Results *Results // of the latest call of Set.Match
	Err     error    // set by StoreAll
}

// HasWrites reports whether storing the results can add a sample or a stale marker.
func (s *Set) HasWrites(r *Results) bool { return r.Len() > 0 || len(s.list) > 0 }

// StoreAll writes the results of rules that have no series in common as one batch. That includes stale markers at t for the
// series of each set that have no result, unless another rule has written them. It then replaces the series of the sets, adds
// them to written, and returns the log entries that store the samples.
func StoreAll(ctx context.Context, to Appender, writes []Write, t int64, written *Written) model.Applied {
	size := 0
	for _, w := range writes {
		size += w.Results.Len()
	}

	b := &model.Batch{Series: make([]model.BatchSeries, 0, size), T: make([]int64, 0, size), V: make([]float64, 0, size)}
	b.Refs = make([]*model.SeriesRef, 0, size)
	for _, w := range writes {
		for i, result := range w.Results.series {
			appendSample(b, result.Key(), w.Results.samples[i])
			b.Refs = append(b.Refs, &result.SeriesRef)
		}
	}
	for _, w := range writes {
		for i, known := range w.Set.list {
			if !w.Results.continued[i] && !written.has(known.Key()) {
				appendSample(b, known.Key(), staleMarker(t))
			}
		}
	}
	if len(b.Series) == 0 {
		return nil
	}

	res, err := to.Append(ctx, b)
	if err != nil {
		for i := range writes {
			writes[i].Err = err
		}
		return nil
	}

	first := 0
	for i := range writes {
		writes[i].apply(res.Rejected, first)
		first += writes[i].Results.Len()
		*written = append(*written, writes[i].Set)
	}
	return res.Applied
}

// apply updates the set and the error after a batch that has the results from the position first on.
func (w *Write) apply(rejections []model.Rejection, first int) {
	var rejected []int
	var errs []error
	for _, rejection := range rejections {
		i := rejection.Series - first
		if i < 0 || i >= w.Results.Len() { // It is a stale marker, or the result of another rule.
			continue
		}
		rejected = append(rejected, i)
		if len(errs) < maxReportedRejections {
			errs = append(errs, fmt.Errorf("%w: %s: %w", ErrRejected, w.Results.series[i].labels(), rejection.Err))
		}
	}

	w.Set.Replace(w.Results, rejected)
	w.Err = errors.Join(errs...)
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

// SampleBytes estimates the memory that StoreAll needs for a sample, without its labels.
func SampleBytes(s promql.Sample) int {
	if s.H != nil {
		return 256 + 2*s.H.Size()
	}
	return 256
}

// LabelBytes estimates the memory for the labels of a sample that a rule has not written before: the labels
// themselves, the key, the copy of the input, and the WAL entry.
func LabelBytes(ls labels.Labels) int { return 4 * int(ls.ByteSize()) }
