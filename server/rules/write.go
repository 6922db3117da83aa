package rules

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model"
)

// Appender stores batches. It is called concurrently; the batch is the caller's
// again when Append returns.
type Appender interface {
	Append(context.Context, *model.Batch) (model.AppendResult, error)
}

// limitedAppender enforces the series quota in the context of each call.
type limitedAppender struct{ next Appender }

// Append implements Appender.
func (a limitedAppender) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	return quota.Append(ctx, a.next, b)
}

var staleNaN = math.Float64frombits(value.StaleNaN)

// appendSample appends a series of one sample, which the batch may keep. The sample's labels are ignored.
func appendSample(b *model.Batch, key string, s promql.Sample) {
	series := model.BatchSeries{Key: model.KeyBytes(key), From: len(b.T), HFrom: len(b.Hist)}
	if s.H == nil {
		b.T = append(b.T, s.T)
		b.V = append(b.V, s.F)
	} else {
		b.Hist = append(b.Hist, model.HistogramSample{T: s.T, FH: s.H})
	}
	series.To = len(b.T)
	series.HTo = len(b.Hist)
	b.Series = append(b.Series, series)
}

// sampleBytes estimates the memory that store needs for a sample, without its labels.
func sampleBytes(s promql.Sample) int {
	if s.H != nil {
		return 256 + 2*s.H.Size()
	}
	return 256
}

// labelBytes estimates the memory for the labels of a sample that a rule has not written before: the labels
// themselves, the key, the copy of the input, and the WAL entry.
func labelBytes(ls labels.Labels) int { return 4 * int(ls.ByteSize()) }

// seriesReserve returns the reserve that one of the group's rules uses at a series limit.
func (g *GroupSpec) seriesReserve(rule *Spec) model.Reserve {
	r := model.Reserve{Use: model.ReserveRecordings, Untrusted: g.untrusted, Owner: g.Key()}
	if rule.Alerting {
		r.Use = model.ReserveAlerts
	}
	if g.untrusted {
		r.Owner = g.memoryParty().Key()
	}
	return r
}

// store writes a rule's results, and stale markers at t for the series that it wrote last and that have no result,
// unless another rule has written them in this iteration. It adds the rule's series to written, and returns the log
// entries that store the samples.
func (r *rule) store(ctx context.Context, to Appender, v *results, t int64, written *writtenSeries) (model.Applied, error) {
	n := len(v.samples)
	var ended []string
	for i, s := range r.wrote.list {
		if !v.continued[i] && !written.has(s.Key()) {
			ended = append(ended, s.Key())
		}
	}
	size := n + len(ended)
	if size == 0 {
		return nil, nil
	}
	b := &model.Batch{Series: make([]model.BatchSeries, 0, size), T: make([]int64, 0, size), V: make([]float64, 0, size)}
	b.Refs = make([]*model.SeriesRef, n)
	for i, s := range v.series {
		appendSample(b, s.Key(), v.samples[i])
		b.Refs[i] = &s.SeriesRef
	}
	for _, key := range ended {
		appendSample(b, key, promql.Sample{T: t, F: staleNaN})
	}
	res, err := to.Append(model.WithReserve(ctx, r.reserve), b)
	if err != nil {
		return nil, err
	}
	var rejected []int
	var errs []error
	for _, x := range res.Rejected {
		if x.Series >= n {
			continue // a marker
		}
		rejected = append(rejected, x.Series)
		if len(errs) < 3 {
			errs = append(errs, fmt.Errorf("%w: %s: %w", ErrRejected, v.series[x.Series].labels(), x.Err))
		}
	}
	r.wrote.replace(v, rejected)
	*written = append(*written, &r.wrote)
	return res.Applied, errors.Join(errs...)
}

// mark writes stale markers at t.
func mark(ctx context.Context, to Appender, series []labels.Labels, t int64) error {
	if len(series) == 0 {
		return nil
	}
	b := &model.Batch{}
	for _, ls := range series {
		appendSample(b, seriesKey(ls), promql.Sample{T: t, F: staleNaN})
	}
	_, err := to.Append(ctx, b)
	return err
}
