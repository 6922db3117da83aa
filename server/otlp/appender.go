package otlp

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// A batch is stored when it reaches batchSamples samples or batchBytes bytes of labels.
	batchSamples = 20000
	batchBytes   = 2 << 20
	// lookback is the default lookback delta of PromQL, in milliseconds.
	lookback = 5 * 60 * 1000
)

// appender stores the translated series in batches, and records the outcome of each data point.
type appender struct {
	storage.AppenderTransaction
	request *ingest.Request
	plan    *plan
	stop    context.CancelFunc // stops the translator

	batch     model.Batch
	size      int      // bytes of labels in batch
	sources   []*point // per series of batch; nil for target_info
	described map[string]bool
	failed    error  // of the storage or of the request's limits
	warning   string // about data points that were stored

	samples map[ingest.SampleID]sample // of the whole request
	flushed int                        // series in earlier batches
	memory  int64                      // of samples, not reserved yet
}

var _ storage.AppenderV2 = (*appender)(nil)

// Append implements storage.AppenderV2. The timestamps are indexes: see plan.
func (a *appender) Append(_ storage.SeriesRef, ls labels.Labels, pointNumber, resourceIndex int64, v float64,
	h *histogram.Histogram, _ *histogram.FloatHistogram, o storage.AppendV2Options,
) (storage.SeriesRef, error) {
	b := &a.batch
	s := model.BatchSeries{Key: model.AppendKey(nil, ls), From: len(b.T), HFrom: len(b.Hist), EFrom: len(b.Exemplars)}
	var source *point
	if pointNumber > 0 {
		source = &a.plan.points[pointNumber-1]
		source.appended = true
	}
	switch {
	case source == nil:
		for _, t := range targetInfoTimes(a.plan.points[a.plan.resources[resourceIndex]:a.plan.resources[resourceIndex+1]]) {
			b.T, b.V, b.ST = append(b.T, t), append(b.V, v), append(b.ST, 0)
		}
		if len(b.T) == s.From {
			return 0, nil
		}
	case h != nil && h.Validate() != nil:
		a.reject(source, s.Key, fmt.Errorf("%w: histogram at %s: %w", model.ErrBadSample, model.Moment(source.t), h.Validate()))
		return 0, nil
	default:
		if a.failed = cmp.Or(a.failed, a.add(s.Key, source, v, h)); a.failed != nil {
			a.stop()
			return 0, a.failed
		}
	}
	for _, e := range o.Exemplars {
		b.Exemplars = append(b.Exemplars, model.Exemplar{T: e.Ts, Value: e.Value, Labels: model.AppendKey(nil, e.Labels)})
	}
	s.To, s.HTo, s.ETo = len(b.T), len(b.Hist), len(b.Exemplars)
	if s.To > s.From || s.HTo > s.HFrom || s.ETo > s.EFrom {
		b.Series, a.sources, a.size = append(b.Series, s), append(a.sources, source), a.size+len(s.Key)
	}
	if name := o.MetricFamilyName; name != "" && !a.described[name] {
		a.described[name] = true
		b.Metadata = append(b.Metadata, model.Metadata{Metric: name, Type: string(o.Metadata.Type), Help: o.Metadata.Help, Unit: o.Metadata.Unit})
	}
	if len(b.T)+len(b.Hist) < batchSamples && a.size < batchBytes {
		return 0, nil
	}
	return 0, a.flush()
}

// reject reports a data point that is not stored completely, once.
func (a *appender) reject(p *point, key []byte, reason error) {
	if !p.rejected {
		p.rejected = true
		a.request.Reject(key, reason)
	}
}

// flush stores the batch, unless an earlier one has failed.
func (a *appender) flush() error {
	if a.failed == nil && len(a.batch.Series) > 0 {
		var res model.AppendResult
		if res, a.failed = a.request.Append(&a.batch); a.failed != nil {
			a.stop()
		}
		for _, x := range res.Rejected {
			if source := a.sources[x.Series]; source != nil {
				source.rejected = true
			}
		}
	}
	a.flushed += len(a.batch.Series)
	a.batch, a.sources, a.size = model.Batch{}, a.sources[:0], 0
	return a.failed
}

// targetInfoTimes returns the timestamps of target_info for the points of a resource. As in Prometheus,
// they are half a lookback apart from the first point to the last. Gaps longer than the lookback are
// not filled, because no series of the resource has a value there.
func targetInfoTimes(points []point) (times []int64) {
	var ts []int64
	for _, p := range points {
		if p.appended && !p.rejected {
			ts = append(ts, p.t)
		}
	}
	slices.Sort(ts)
	for len(ts) > 0 {
		last := 0
		for last+1 < len(ts) && ts[last+1]-ts[last] <= lookback {
			last++
		}
		for t := ts[0]; t < ts[last]; t += lookback / 2 {
			times = append(times, t)
		}
		times, ts = append(times, ts[last]), ts[last+1:]
	}
	return times
}
