package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// estimateWarnings returns a warning for each downsampled half hour in which a deletion removes estimates outside its
// range. A failed read is only a warning too, because unreadable data must remain deletable.
func (a *API) estimateWarnings(ctx context.Context, d *Deletion) (warnings []string) {
	if a.opts.DownsampledBefore == nil {
		return nil
	}
	format := func(t int64) string { return time.UnixMilli(t).UTC().Format(time.RFC3339Nano) }
	for _, interval := range dividedIntervals(d, a.opts.DownsampledBefore()) {
		effect := "also removes"
		found, err := a.removesOtherEstimates(ctx, d, interval)
		if err != nil {
			effect = "may also remove"
		} else if !found {
			continue
		}
		warning := fmt.Sprintf("the deletion %s the estimates in the rest of the downsampled half hour from %s to %s, "+
			"which makes its counts, sums and averages wrong; delete all of that half hour or none of it",
			effect, format(interval.MinT), format(interval.MaxT))
		if err != nil {
			warning += fmt.Sprintf(" (failed to read it: %.300v)", err)
		}
		warnings = append(warnings, warning)
	}
	return warnings
}

// dividedIntervals returns the downsampling intervals before a time that a deletion covers only partly.
func dividedIntervals(d *Deletion, before int64) (intervals []model.TimeRange) {
	if d.MinT > d.MaxT {
		return nil
	}
	for _, t := range []int64{d.MinT, d.MaxT} {
		if t < -maxCountedTime || t >= min(before, maxCountedTime) {
			continue
		}
		start := model.DownsampleStart(t)
		end := start + model.DownsampleInterval - 1
		if start < d.MinT || end > d.MaxT {
			intervals = append(intervals, model.TimeRange{MinT: start, MaxT: end})
		}
	}
	return slices.Compact(intervals)
}

// removesOtherEstimates reports whether a deletion removes estimates of an interval that are outside its range. A series
// loses all estimates of the interval if one of them, or a real sample next to one, is deleted.
func (a *API) removesOtherEstimates(ctx context.Context, d *Deletion, interval model.TimeRange) (found bool, _ error) {
	ctx, read, err := a.opts.Budget.Admit(ctx, budget.Request{})
	if err != nil {
		return false, err
	}
	defer read.Close()
	touched := func(e model.Estimate) bool { return e.MinT-1 <= d.MaxT && e.MaxT+1 >= d.MinT }
	outside := func(e model.Estimate) bool { return e.MinT < d.MinT || e.MaxT > d.MaxT }
	cols := model.Columns{Context: ctx}
	memory := budget.Meter{Read: budget.Of(ctx)}
	for _, req := range selectRequests(interval.MinT, interval.MaxT, d.Selectors) {
		err := a.r.Scan(ctx, req, func(s model.Series) error {
			if found {
				return nil
			}
			err := readSeries(s, &cols, &memory)
			found = slices.ContainsFunc(cols.Estimates, touched) && slices.ContainsFunc(cols.Estimates, outside)
			return err
		})
		if found || err != nil {
			return found, err
		}
	}
	return false, nil
}
