package degraded

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
)

// Delay is how far in the past a query on a Reader must be evaluated. It is the time that a sample can normally take
// to arrive; remote write sends a batch every 5 seconds. A query at a later time would omit series that are still written.
const Delay = 10 * time.Second

const (
	// minHistory is the minimum time range from which the interval of a series is derived.
	minHistory = 15 * time.Minute
	// recentSamples is the number of samples from which it is derived.
	recentSamples = 8
)

// NewReader returns a reader that omits the series of r that may lack a sample in the selected range, because such a
// series would look like a counter that has slowed down or a heartbeat that is late:
//
//  1. The series of unavailable shards, of which a remaining replica has an outdated copy.
//  2. The series whose next sample is due within the range. Recording rules stop while a shard is unavailable, and so do
//     remote-write senders, which repeat one request until all shards have accepted it.
//
// Only selections are filtered, and queries are neither pushed down nor cached.
func NewReader(r model.Reader, unavailable Unavailable) model.Reader {
	filter := func(ctx context.Context, reqs []*model.SelectRequest, _ model.SelectFunc) ([]*model.Stream, error) {
		return model.Streams(selectComplete(ctx, r, unavailable, reqs))
	}
	return model.Wrap(r, model.Middleware{Select: filter})
}

// selectComplete is model.SelectAll for the complete series. It is slower, because it also selects and decodes the
// samples around each range.
func selectComplete(ctx context.Context, r model.Reader, unavailable Unavailable, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	all := slices.Clone(reqs)
	for _, req := range reqs {
		all = append(all, widen(req))
	}
	selected, err := model.SelectAll(ctx, r, all)
	if err != nil {
		return nil, err
	}
	selections, widened := selected[:len(reqs)], selected[len(reqs):]
	defer model.CloseAll(widened)
	isUnavailable := unavailable()
	for i, selection := range selections {
		complete, err := completeSeries(ctx, widened[i].Series, reqs[i].MaxT, isUnavailable)
		if err != nil {
			model.CloseAll(selections)
			return nil, err
		}
		selection.Series = slices.DeleteFunc(slices.Clone(selection.Series), func(s model.Series) bool {
			_, found := slices.BinarySearchFunc(complete, s.Labels(), labels.Compare)
			return !found
		})
	}
	return selections, nil
}

// widen returns the request for the samples that show whether the series of req are complete.
func widen(req *model.SelectRequest) *model.SelectRequest {
	return &model.SelectRequest{
		MinT:     min(req.MinT, req.MaxT-minHistory.Milliseconds()),
		MaxT:     max(req.MaxT, req.MaxT+Delay.Milliseconds()), // the sum can overflow
		Matchers: req.Matchers,
		Narrowed: req.Narrowed,
	}
}

// completeSeries returns the labels of the series that are complete up to the time end. isUnavailable may be nil.
func completeSeries(ctx context.Context, all []model.Series, end int64, isUnavailable func([]byte) bool) ([]labels.Labels, error) {
	var complete []labels.Labels
	var key []byte
	var samples model.Columns
	for _, s := range all {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		key = model.AppendKey(key[:0], s.Labels())
		if isUnavailable != nil && isUnavailable(key) {
			continue
		}
		samples = model.Columns{T: samples.T[:0], V: samples.V[:0], Context: ctx}
		if err := s.Read(&samples); err != nil {
			return nil, err
		}
		if rules.IsComplete(recentTimes(&samples), end) {
			complete = append(complete, s.Labels())
		}
	}
	return complete, nil
}

// recentTimes returns the ascending timestamps of the last recentSamples samples.
func recentTimes(samples *model.Columns) []int64 {
	times := slices.Clone(samples.T[max(0, len(samples.T)-recentSamples):])
	for _, h := range samples.Hist[max(0, len(samples.Hist)-recentSamples):] {
		times = append(times, h.T)
	}
	slices.Sort(times)
	return times[max(0, len(times)-recentSamples):]
}
