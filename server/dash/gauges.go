package dash

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// The instants divide a window into instantsPerWindow parts, within the following bounds.
	instantsPerWindow = 12
	minInstantStep    = time.Second
	maxInstantStep    = 15 * time.Second
	// maxInstants takes precedence over maxInstantStep, and limits the CPU time per series.
	maxInstants = 500_000
	// batchInstants is the number of instants per read, and limits the memory per group.
	batchInstants = 2048

	warningDownsampled = "some of the data is downsampled, so the combined values are estimates"
)

// gauges combines the floats of series at regular instants, and aggregates the results over each window.
type gauges struct {
	aggregation
	reader    model.Reader
	maxSeries int // of a selection; 0: no limit
	windows   *windows

	step, lookback, now, maxInterval int64 // milliseconds

	table       *table
	groups      map[string]*gaugeGroup // by labels
	total       gaugeGroup
	isEstimated bool

	// The state of the current batch.
	instants []int64
	runs     []*gaugeRun
	memory   budget.Meter

	columns       model.Columns
	columnsMemory budget.Meter
}

// gaugeGroup is a set of series that are combined.
type gaugeGroup struct {
	labels labels.Labels
	cells  []cell // for each instant of the batch; nil if it has no samples there

	points   []point // of the earlier windows
	window   int
	overTime reducer // of that window
}

// gaugeRun is a run whose last value has yet to be added to a group.
type gaugeRun struct {
	run
	value float64
	group *gaugeGroup
}

// cell combines the values of series at one instant.
type cell struct {
	value float64 // the sum, the minimum or the maximum
	n     int
}

// merge adds the values of another cell, which must not be empty.
func (c *cell) merge(other cell, reduce string) {
	switch {
	case c.n == 0:
		c.value = other.value
	case reduce == "sum" || reduce == "avg":
		c.value += other.value
	case math.IsNaN(c.value), reduce == "min" && other.value < c.value, reduce == "max" && other.value > c.value:
		c.value = other.value
	}
	c.n += other.n
}

// combineGauges returns the groups of an aggregation, and the combination of all series.
func (d *Dash) combineGauges(ctx context.Context, a aggregation, w *windows) (*result, error) {
	d.q.Used(a.selector, query.SourceQuery)
	res, err := d.combineGaugesWithin(ctx, a, w, hourlyInterval)
	if errors.Is(err, errSparseSeries) {
		return d.combineGaugesWithin(ctx, a, w, dailyInterval)
	}
	return res, err
}

// errSparseSeries means that a series may have a longer interval than hourlyInterval.
var errSparseSeries = errors.New("a series has only isolated samples")

// combineGaugesWithin is combineGauges for series whose samples are at most maxInterval apart.
func (d *Dash) combineGaugesWithin(ctx context.Context, a aggregation, w *windows, maxInterval int64) (*result, error) {
	g := &gauges{
		maxInterval: maxInterval,
		aggregation: a, reader: d.r, maxSeries: d.q.Options().MaxSeries, windows: w,
		step: instantStep(w), lookback: d.o.Lookback.Milliseconds(), now: d.o.Clock.Now().UnixMilli(),
		table: d.newTable(ctx), groups: map[string]*gaugeGroup{},
		memory: budget.Meter{Read: budget.Of(ctx)}, columnsMemory: budget.Meter{Read: budget.Of(ctx)},
		columns: model.Columns{Context: ctx, Fill: model.FillPoint},
	}

	for t, end := w.edges[0], w.edges[w.count()]; t < end; {
		g.instants = g.instants[:0]
		for t < end && len(g.instants) < batchInstants {
			t = min(t+g.step, end)
			g.instants = append(g.instants, t)
		}
		if err := g.addBatch(ctx); err != nil {
			return nil, err
		}
	}
	return g.result()
}

// instantStep returns the milliseconds between two instants.
func instantStep(w *windows) int64 {
	window := w.length(0)
	step := min(max(window/instantsPerWindow, minInstantStep), maxInstantStep, window)
	return max(step.Milliseconds(), (w.edges[w.count()]-w.edges[0])/maxInstants)
}

// addBatch adds the values at g.instants to the windows.
func (g *gauges) addBatch(ctx context.Context) error {
	// The samples around the instants show whether a series continues.
	hold := max(g.lookback, g.step)
	margin := max(g.maxInterval, hold)
	seen := observation{from: g.instants[0] - margin, now: g.now, hold: hold}
	if err := g.read(ctx, seen.from, min(g.instants[len(g.instants)-1]+margin, g.now)); err != nil {
		return err
	}

	runs := make([]*run, len(g.runs))
	for i, r := range g.runs {
		runs[i] = &r.run
	}
	endRuns(runs, seen)
	for _, r := range g.runs {
		g.addSamples(r.group, []int64{r.last}, []float64{r.value}, r.until)
	}

	err := g.aggregateBatch()
	g.runs = nil
	g.memory.ReleaseTo(0)
	return err
}

// read adds the series after one time and until another.
func (g *gauges) read(ctx context.Context, from, to int64) error {
	req := &model.SelectRequest{MinT: from + 1, MaxT: to, Matchers: g.selector.LabelMatchers, MaxSeries: g.maxSeries}
	streams, err := g.reader.SelectStreams(ctx, []*model.SelectRequest{req}, model.StreamOptions{})
	if err != nil {
		return err
	}
	defer model.CloseStreams(streams)

	err = streams[0].EachPiece(ctx, req, func(list []model.Series) error {
		for _, series := range list {
			if err := context.Cause(ctx); err != nil {
				return err
			}
			if err := g.addSeries(series); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return context.Cause(ctx)
}

// addSeries adds the samples of a series, except for the last one of each run.
func (g *gauges) addSeries(series model.Series) error {
	c := &g.columns
	c.Reset()
	if err := series.Read(c); err != nil {
		return err
	}
	if err := g.columnsMemory.GrowTo(columnsBytes(c)); err != nil {
		return err
	}
	g.isEstimated = g.isEstimated || len(c.Estimates) > 0
	if len(c.T) == 0 {
		return nil
	}

	group, err := g.groupOf(series)
	if err != nil {
		return err
	}
	for r := range runsOf(c.T, c.V, g.lookback, g.maxInterval) {
		if g.maxInterval == hourlyInterval && g.isIsolated(r) {
			return errSparseSeries
		}

		g.addSamples(group, c.T[r.from:r.to-1], c.V[r.from:r.to-1], r.last)
		g.runs = append(g.runs, &gaugeRun{run: r, value: c.V[r.to-1], group: group})
		if err := g.memory.Add(2 * int(unsafe.Sizeof(gaugeRun{}))); err != nil {
			return err
		}
	}
	return nil
}

// isIsolated reports whether a run is a single sample, although the read would have shown its neighbors.
func (g *gauges) isIsolated(r run) bool {
	isWithinBatch := r.last > g.instants[0]-g.step && r.last <= g.instants[len(g.instants)-1]
	return r.interval == 0 && !r.hasMarker && isWithinBatch && r.last+g.lookback < g.now
}

func columnsBytes(c *model.Columns) int {
	size := 8 * (cap(c.T) + cap(c.V) + cap(c.ST))
	for i := range c.Hist {
		size += c.Hist[i].Size()
	}
	return size
}

// groupOf returns the group of a series, with cells for the batch.
func (g *gauges) groupOf(series model.Series) (*gaugeGroup, error) {
	ls := labels.EmptyLabels()
	if len(g.by) > 0 { // Otherwise, the labels need not be decoded.
		ls = g.by.of(series.Labels())
	}

	key := ls.String()
	group := g.groups[key]
	if group == nil {
		if len(g.groups) == g.table.maxRows {
			return nil, seriesLimitError(g.table.maxRows)
		}
		group = &gaugeGroup{labels: ls}
		g.groups[key] = group
	}

	if group.cells == nil {
		if err := g.memory.Add(len(g.instants) * int(unsafe.Sizeof(cell{}))); err != nil {
			return nil, err
		}
		group.cells = make([]cell, len(g.instants))
	}
	return group, nil
}

// addSamples adds each sample to the instants before the next one, and the last to those before until.
func (g *gauges) addSamples(group *gaugeGroup, t []int64, v []float64, until int64) {
	if len(t) == 0 {
		return
	}

	current := 0
	first, _ := slices.BinarySearch(g.instants, t[0])
	for i := first; i < len(g.instants) && g.instants[i] < until; i++ {
		for current+1 < len(t) && t[current+1] <= g.instants[i] {
			current++
		}
		group.cells[i].merge(cell{value: v[current], n: 1}, g.reduce)
	}
}

// aggregateBatch adds the cells of all groups to their windows.
func (g *gauges) aggregateBatch() error {
	g.total.cells = make([]cell, len(g.instants))

	// A fixed order makes the rounding of sums repeatable.
	for _, key := range slices.Sorted(maps.Keys(g.groups)) {
		group := g.groups[key]
		for i, c := range group.cells {
			if c.n > 0 {
				g.total.cells[i].merge(c, g.reduce)
			}
		}

		earlier := len(group.points)
		g.aggregate(group)
		if err := g.table.reserve(len(group.points) - earlier); err != nil {
			return err
		}
	}

	g.aggregate(&g.total)
	return nil
}

// aggregate adds the cells of a group to its windows, and drops them.
func (g *gauges) aggregate(group *gaugeGroup) {
	for i, c := range group.cells {
		if c.n == 0 {
			continue
		}

		t := g.instants[i]
		if t > g.windows.edges[group.window+1] {
			group.endWindow(g.agg)
			group.window = g.windows.indexOf(t)
		}
		if g.reduce == "avg" {
			c.value /= float64(c.n)
		}
		group.overTime.add(t, c.value)
	}
	group.cells = nil
}

func (group *gaugeGroup) endWindow(agg string) {
	if group.overTime.n > 0 {
		group.points = append(group.points, point{window: group.window, value: group.overTime.value(agg)})
	}
	group.overTime = reducer{}
}

func (g *gauges) result() (*result, error) {
	for _, group := range g.groups {
		group.endWindow(g.agg)
		if len(group.points) == 0 {
			continue
		}

		r, err := g.table.rowOf(group.labels)
		if err != nil {
			return nil, err
		}
		r.points = group.points
	}
	g.table.sort()
	g.total.endWindow(g.agg)

	res := &result{rows: g.table.rows, combined: g.total.points}
	if g.isEstimated {
		res.warnings = []string{warningDownsampled}
	}
	return res, nil
}
