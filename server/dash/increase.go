package dash

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"
	"unsafe"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

const (
	// readMillis limits the time range of a read, and thereby the memory for the samples of one series.
	readMillis = int64(7 * 24 * time.Hour / time.Millisecond)
	// The sample that precedes the first window is searched for nearMillis. For the series that have none, the search
	// continues for farMillis or two windows, whichever is longer.
	nearMillis = int64(5 * time.Minute / time.Millisecond)
	farMillis  = int64(24 * time.Hour / time.Millisecond)

	warningDownsampled = "some of the data is downsampled; increases are estimates unless the windows end at full or half hours and the metric is a counter"
)

// increases fills a table with the increase of counters in each window.
//
// The difference between two consecutive samples belongs to the window of the later one, so the windows add up to the
// increase of the whole period. PromQL's increase function lacks that property, because it extrapolates each window from
// its own samples.
type increases struct {
	reader    model.Reader
	span      *span
	windows   *windows
	table     *table
	maxSeries int

	counters    map[string]*counter // by labels, including the metric name
	columns     model.Columns
	memory      budget.Meter // of columns
	isEstimated bool
}

// counter is the state of one series.
type counter struct {
	row         *row
	first, last sample  // in the windows
	preceding   *sample // the latest sample before the windows, if one has been found
}

// sample is a float, or the totals of a native histogram.
type sample struct {
	t, storedStart int64 // see temporality.Start
	// For a native histogram, value is the count.
	value, sum  float64
	isHistogram bool
	isReset     bool // the histogram is marked as one
}

func (c *increases) run(ctx context.Context) (warnings []string, _ error) {
	c.counters = map[string]*counter{}
	c.columns = model.Columns{Context: ctx, Fill: model.FillLinear}
	c.memory = budget.Meter{Read: budget.Of(ctx)}

	start, end := c.windows.edges[0], c.windows.edges[c.windows.count()]
	for from := start; from < end; from += readMillis {
		if err := c.eachSeries(ctx, from, min(from+readMillis, end), c.addSeries); err != nil {
			return nil, err
		}
	}

	if err := c.findPrecedingSamples(ctx); err != nil {
		return nil, err
	}
	for _, series := range c.counters {
		if err := c.addIncrease(series.row, series.preceding, series.first); err != nil {
			return nil, err
		}
	}

	c.table.rows = slices.DeleteFunc(c.table.rows, func(r *row) bool { return len(r.points) == 0 })
	slices.SortFunc(c.table.rows, func(a, b *row) int { return labels.Compare(a.labels, b.labels) })
	if c.isEstimated {
		warnings = append(warnings, warningDownsampled)
	}
	return warnings, nil
}

// eachSeries calls visit for the series that are selected after from until to.
func (c *increases) eachSeries(ctx context.Context, from, to int64, visit func(model.Series) error) error {
	req := &model.SelectRequest{MinT: from + 1, MaxT: to, Matchers: c.span.selector.LabelMatchers}
	streams, err := model.SelectStreams(ctx, c.reader, []*model.SelectRequest{req}, "")
	if err != nil {
		return err
	}
	defer model.CloseStreams(streams)

	err = streams[0].EachPiece(ctx, req, func(list []model.Series) error {
		for _, series := range list {
			if err := context.Cause(ctx); err != nil {
				return err
			}
			if err := visit(series); err != nil {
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

// read sets c.columns to the samples of a series.
func (c *increases) read(series model.Series) error {
	columns := &c.columns
	columns.Reset()
	if err := series.Read(columns); err != nil {
		return err
	}
	c.isEstimated = c.isEstimated || len(columns.Estimates) > 0

	size := 8 * (cap(columns.T) + cap(columns.V) + cap(columns.ST))
	for i := range columns.Hist {
		size += columns.Hist[i].Size()
	}
	return c.memory.GrowTo(size)
}

// addSeries adds the samples of a series, except for its first one, whose predecessor is not known yet.
func (c *increases) addSeries(series model.Series) error {
	if err := c.read(series); err != nil {
		return err
	}

	state := c.counters[series.Labels().String()]
	for current := range samplesOf(&c.columns) {
		var err error
		if state == nil {
			state, err = c.newCounter(series.Labels(), current)
		} else {
			err = c.addIncrease(state.row, &state.last, current)
		}
		if err != nil {
			return err
		}
		state.last = current
	}
	return nil
}

func (c *increases) newCounter(ls labels.Labels, first sample) (*counter, error) {
	if len(c.counters) == c.maxSeries {
		return nil, seriesLimitError(c.maxSeries)
	}
	r, err := c.table.rowOf(ls)
	if err != nil {
		return nil, err
	}
	if len(c.table.rows) == len(c.counters) { // The row belongs to another series.
		return nil, &query.Error{Kind: query.Execution, Err: fmt.Errorf("several metrics have a series with the labels %s; select only one metric", r.labels)}
	}

	state := &counter{row: r, first: first}
	key := ls.String()
	c.counters[key] = state
	return state, c.table.memory.Add(int(unsafe.Sizeof(*state)) + len(key))
}

// findPrecedingSamples searches backwards from the first window, until each counter has a sample there.
func (c *increases) findPrecedingSamples(ctx context.Context) error {
	missing := 0
	for _, state := range c.counters {
		if state.needsPrecedingSample() {
			missing++
		}
	}

	visit := func(series model.Series) error {
		state := c.counters[series.Labels().String()]
		if state == nil || !state.needsPrecedingSample() {
			return nil
		}
		if err := c.read(series); err != nil {
			return err
		}

		var latest sample
		for latest = range samplesOf(&c.columns) {
			state.preceding = &latest
		}
		if state.preceding != nil {
			missing--
		}
		return nil
	}

	to := c.windows.edges[0]
	earliest := to - max(farMillis, 2*c.span.granularity.Milliseconds())
	for length := nearMillis; missing > 0 && to > earliest; length = readMillis {
		from := max(to-length, earliest)
		if err := c.eachSeries(ctx, from, to, visit); err != nil {
			return err
		}
		to = from
	}
	return nil
}

func (c *counter) needsPrecedingSample() bool {
	return c.preceding == nil && !temporality.IsDelta(c.first.storedStart)
}

// addIncrease adds the increase from previous, which can be nil, to the window of current.
func (c *increases) addIncrease(r *row, previous *sample, current sample) error {
	increase, ok := current.increaseSince(previous)
	if !ok {
		return nil
	}

	// Only the first sample of a series is added out of order.
	window := c.windows.indexOf(current.t)
	i := len(r.points)
	for i > 0 && r.points[i-1].window >= window {
		i--
	}
	if i == len(r.points) || r.points[i].window != window {
		r.points = slices.Insert(r.points, i, point{window: window, isHistogram: current.isHistogram})
		if err := c.table.reserve(1); err != nil {
			return err
		}
	}

	p := &r.points[i]
	if p.isHistogram == current.isHistogram { // Floats and histograms cannot be added.
		p.value += increase.value
		p.sum += increase.sum
	}
	return nil
}

// increaseSince returns the increase up to s, or false if that is unknown. previous can be nil.
func (s sample) increaseSince(previous *sample) (_ sample, ok bool) {
	switch {
	case temporality.IsDelta(s.storedStart):
		return s, true
	case previous == nil || previous.isHistogram != s.isHistogram || temporality.IsDelta(previous.storedStart):
		return sample{}, false
	case s.isReset || s.value < previous.value || s.isChainedTo(previous):
		return s, true
	default:
		return sample{value: s.value - previous.value, sum: s.sum - previous.sum}, true
	}
}

// isChainedTo recognizes a delta whose temporality was not recorded: it has a new start, which is the previous sample.
func (s sample) isChainedTo(previous *sample) bool {
	start := temporality.Start(s.storedStart)
	hasNewStart := start != 0 && start != temporality.Start(previous.storedStart)
	return hasNewStart && start == previous.t && temporality.Of(s.storedStart) != temporality.Cumulative
}

// samplesOf returns the floats and histograms in time order, without stale markers and other values that are NaN.
func samplesOf(c *model.Columns) iter.Seq[sample] {
	return func(yield func(sample) bool) {
		for f, h := 0, 0; f < len(c.T) || h < len(c.Hist); {
			var next sample
			if h == len(c.Hist) || f < len(c.T) && c.T[f] < c.Hist[h].T {
				next = sample{t: c.T[f], value: c.V[f]}
				if len(c.ST) > 0 {
					next.storedStart = c.ST[f]
				}
				f++
			} else {
				next = histogramSample(c.Hist[h])
				h++
			}

			hasValue := !math.IsNaN(next.value) && !value.IsStaleNaN(next.sum)
			if hasValue && !yield(next) {
				return
			}
		}
	}
}

func histogramSample(s model.HistogramSample) sample {
	h := s.Float()
	isReset := h.CounterResetHint == histogram.CounterReset
	return sample{t: s.T, storedStart: s.ST, value: h.Count, sum: h.Sum, isHistogram: true, isReset: isReset}
}
