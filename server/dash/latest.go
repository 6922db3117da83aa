package dash

import (
	"context"
	"errors"
	"maps"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// selectedPerListed is the number of series that a request may select for each that it may list. The others can have ended.
const selectedPerListed = 10

// latest is the current value of a series or a group.
type latest struct {
	labels labels.Labels
	t      int64
	v      float64
	h      *histogram.FloatHistogram // replaces v
}

// latestValues returns the newest samples of the series that have not ended, or of their groups.
func (d *Dash) latestValues(ctx context.Context, a aggregation, now int64) (*currentValues, error) {
	list, err := d.reportingSeries(ctx, a, now)
	if err != nil {
		return nil, err
	}

	values := &currentValues{list: list}
	for _, l := range list {
		if l.h == nil {
			values.combined.add(l.t, l.v)
		}
	}
	if a.by != nil {
		values.list = groupLatest(list, a)
	}

	if len(values.list) > d.o.MaxSeries {
		return nil, seriesLimitError(d.o.MaxSeries)
	}
	return values, nil
}

// reportingSeries returns the newest sample of each selected series that has not ended.
func (d *Dash) reportingSeries(ctx context.Context, a aggregation, now int64) ([]latest, error) {
	lookback := d.o.Lookback.Milliseconds()
	seen := observation{from: now - lookback, now: now, hold: lookback}
	sel, err := d.selectRecent(ctx, a, seen)
	if err != nil {
		return nil, err
	}
	defer sel.Close()

	var list []latest
	var runs []*run // the last of each series
	c := model.Columns{Context: ctx}
	memory := budget.Meter{Read: budget.Of(ctx)}
	for _, s := range sel.Series {
		if err := context.Cause(ctx); err != nil {
			return nil, err
		}
		c.Reset()
		if err := s.Read(&c); err != nil {
			return nil, err
		}

		l, r := newestOf(&c, lookback)
		if r == nil {
			continue
		}
		l.labels = s.Labels()
		list = append(list, l)
		runs = append(runs, r)
		if err := memory.Add(2 * int(unsafe.Sizeof(l)+unsafe.Sizeof(*r))); err != nil {
			return nil, err
		}
	}

	endRuns(runs, seen)
	reporting := list[:0]
	for i, r := range runs {
		if r.until > now {
			reporting = append(reporting, list[i])
		}
	}
	return reporting, nil
}

func (d *Dash) selectRecent(ctx context.Context, a aggregation, seen observation) (*model.Selection, error) {
	d.q.Used(a.selector, query.SourceQuery)
	req := &model.SelectRequest{MinT: seen.from + 1, MaxT: seen.now, Matchers: a.selector.LabelMatchers, MaxSeries: d.q.Options().MaxSeries}
	if a.by != nil {
		return model.Select(ctx, d.r, req)
	}

	req.MaxSeries = selectedPerListed * d.o.MaxSeries
	sel, err := model.Select(ctx, d.r, req)
	if limit, ok := errors.AsType[*model.LimitError](err); ok && limit.What == "series" {
		return nil, seriesLimitError(d.o.MaxSeries)
	}
	return sel, err
}

// newestOf returns the newest sample that is not a staleness marker, and its run. That is nil if there is none.
func newestOf(c *model.Columns, lookback int64) (_ latest, last *run) {
	times, values := c.T, c.V
	floats, histograms := len(c.T), len(c.Hist)
	endsWithHistogram := histograms > 0 && (floats == 0 || c.Hist[histograms-1].T > c.T[floats-1])
	if endsWithHistogram {
		times = make([]int64, histograms)
		values = make([]float64, histograms)
		for i := range c.Hist {
			times[i] = c.Hist[i].T
			values[i] = sumOf(&c.Hist[i]) // It is the staleness marker of a histogram.
		}
	}

	for r := range runsOf(times, values, lookback, hourlyInterval) {
		last = &r
	}
	switch {
	case last == nil:
		return latest{}, nil
	case endsWithHistogram:
		return latest{t: last.last, h: c.Hist[last.to-1].Float()}, last
	}
	return latest{t: last.last, v: values[last.to-1]}, last
}

func sumOf(s *model.HistogramSample) float64 {
	if s.FH != nil {
		return s.FH.Sum
	}
	return s.H.Sum
}

// groupLatest combines the floats of each group, and returns the groups in the order of their labels.
func groupLatest(list []latest, a aggregation) []latest {
	type group struct {
		labels labels.Labels
		values reducer
	}
	groups := map[string]*group{}
	for _, l := range list {
		if l.h != nil {
			continue
		}

		ls := a.by.of(l.labels)
		key := ls.String()
		if groups[key] == nil {
			groups[key] = &group{labels: ls}
		}
		groups[key].values.add(l.t, l.v)
	}

	var combined []latest
	for g := range maps.Values(groups) {
		combined = append(combined, latest{labels: g.labels, t: g.values.newest, v: g.values.value(a.reduce)})
	}
	slices.SortFunc(combined, func(a, b latest) int { return labels.Compare(a.labels, b.labels) })
	return combined
}
