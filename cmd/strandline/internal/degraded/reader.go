package degraded

import (
	"context"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// deliveryTime is how long a sample can normally take to arrive. Remote write sends a batch every 5 seconds.
	deliveryTime = 10 * time.Second
	// assumedInterval is the interval of a series that has only one sample in the selected range.
	assumedInterval = time.Minute
)

// Reader omits the series whose recent samples may be missing, because such a series would look like a counter that
// has stopped or a heartbeat that is late:
//
//  1. The series of unavailable shards, of which a remaining replica has an outdated copy.
//  2. The series whose next sample is overdue. Recording rules stop while a shard is unavailable, and so do
//     remote-write senders, which repeat one request until all shards have accepted it.
//
// Only SelectAll is filtered. Reader has none of the optional interfaces of the embedded reader, so queries are neither
// pushed down nor cached.
type Reader struct {
	model.Reader
	Unavailable Unavailable
}

// SelectAll implements model.Reader. It decodes each series, so it is slower than that of the embedded reader.
func (r Reader) SelectAll(ctx context.Context, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	selections, err := r.Reader.SelectAll(ctx, reqs)
	if err != nil {
		return nil, err
	}
	isUnavailable := r.Unavailable()
	for i, selection := range selections {
		if selection.Series, err = currentSeries(ctx, selection.Series, reqs[i].MaxT, isUnavailable); err != nil {
			model.CloseAll(selections)
			return nil, err
		}
	}
	return selections, nil
}

// currentSeries returns the series that are complete up to the time end. isUnavailable may be nil.
func currentSeries(ctx context.Context, all []model.Series, end int64, isUnavailable func([]byte) bool) ([]model.Series, error) {
	var current []model.Series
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
		if !isOverdue(&samples, end) {
			current = append(current, s)
		}
	}
	return current, nil
}

// isOverdue reports whether a series should have another sample by the time end, given the interval between its last two.
func isOverdue(samples *model.Columns, end int64) bool {
	times := slices.Clone(samples.T[max(0, len(samples.T)-2):])
	for _, h := range samples.Hist[max(0, len(samples.Hist)-2):] {
		times = append(times, h.T)
	}
	if len(times) == 0 {
		return true
	}
	slices.Sort(times)
	last, interval := times[len(times)-1], assumedInterval.Milliseconds()
	if len(times) > 1 {
		interval = last - times[len(times)-2]
	}
	return end-last > interval+interval/2+deliveryTime.Milliseconds()
}
