package ingest

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/shard/model"
)

// headerReplaced is the number of samples of a request that replaced estimates in downsampled data.
const headerReplaced = "X-Strandline-Estimates-Replaced"

// downsampledData finds the samples of a write that replace estimates. Storage cannot distinguish them
// from retries, so new samples are not counted.
type downsampledData struct {
	reader model.Reader
	before func() int64
	logged rate.Sometimes
}

// ReportEstimates makes later writes report the estimates that they replace. before returns the time
// in milliseconds before which the data of r may be downsampled.
func (h *Handler) ReportEstimates(r model.Reader, before func() int64) {
	h.downsampled.Store(&downsampledData{reader: r, before: before, logged: rate.Sometimes{Interval: tellEvery}})
}

// replacedEstimates counts and logs the samples of a batch that will replace estimates.
func (h *Handler) replacedEstimates(ctx context.Context, b *model.Batch) int {
	d := h.downsampled.Load()
	// Most writes are too recent, and need not take the locks of before.
	if d == nil || len(b.T) == 0 || slices.Min(b.T) > time.Now().UnixMilli()-model.DownsampleInterval {
		return 0
	}
	n, err := countReplaced(ctx, d.reader, b, d.before())
	if n > 0 {
		d.logged.Do(func() {
			h.o.Logger.WarnContext(ctx, "samples replaced estimates in downsampled data, as retries do; if they are new, counts and sums "+
				"are too low until all samples of those half hours are written again (logged at most once per minute)", "samples", n, "err", err)
		})
	}
	return n
}

// countReplaced returns the number of samples that are in the time range of an estimate. After an
// error, it returns the number of samples that are old enough.
func countReplaced(ctx context.Context, r model.Reader, b *model.Batch, before int64) (n int, err error) {
	old, req := map[string][]int64{}, model.SelectRequest{MinT: before, MaxT: math.MinInt64}
	for i, s := range b.Series {
		if b.CheckSeries(i) != nil || !slices.ContainsFunc(b.T[s.From:s.To], func(t int64) bool { return t < before }) {
			continue
		}
		if key, err := model.CanonicalKey(nil, s.Key); err == nil { // or the series is rejected
			times := slices.DeleteFunc(slices.Clone(b.T[s.From:s.To]), func(t int64) bool { return t >= before })
			old[string(key)], n = append(old[string(key)], times...), n+len(times)
			req.MinT, req.MaxT = min(req.MinT, slices.Min(times)), max(req.MaxT, slices.Max(times))
		}
	}
	if n == 0 {
		return 0, nil
	}
	if req.Matchers, err = MatchersFor(slices.Collect(maps.Keys(old))); err != nil {
		return n, err
	}
	sel, err := model.Select(ctx, r, &req)
	if err != nil {
		return n, err
	}
	defer sel.Close()
	replaced, cols := 0, model.Columns{Context: ctx}
	for _, s := range sel.Series {
		times := old[string(model.AppendKey(nil, s.Labels()))]
		if cols.Reset(); len(times) == 0 {
			continue
		}
		if err := s.Read(&cols); err != nil {
			return n, err
		}
		rest := model.Columns{T: slices.Sorted(slices.Values(times)), V: make([]float64, len(times))}
		rest.DropRanges(0, cols.Estimates)
		replaced += len(times) - len(rest.T)
	}
	return replaced, nil
}
