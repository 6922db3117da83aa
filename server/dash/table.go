package dash

import (
	"context"
	"errors"
	"slices"
	"unsafe"

	prommodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// minPointBytes is the length of the shortest point in a response.
const minPointBytes = len(`{"timestamp":"2006-01-02T15:04:05.000Z","value":0}`)

const flagMaxSeries = "dashboard-max-series"

func seriesLimitError(limit int) error {
	return &model.LimitError{What: "series", Limit: int64(limit), Flag: flagMaxSeries}
}

func isSeriesLimit(err error) bool {
	limit, ok := errors.AsType[*model.LimitError](err)
	return ok && limit.Flag == flagMaxSeries
}

// table holds the values of series in windows.
type table struct {
	rows     []*row // in the order of the response
	byLabels map[string]*row
	points   int // of all rows
	maxRows  int
	maxBytes int // of the response
	memory   budget.Meter
}

func (d *Dash) newTable(ctx context.Context) *table {
	return &table{byLabels: map[string]*row{}, maxRows: d.o.MaxSeries, maxBytes: d.o.MaxResponseBytes, memory: budget.Meter{Read: budget.Of(ctx)}}
}

// row is a group, or a series without its metric name.
type row struct {
	labels labels.Labels
	points []point // in the order of their windows
}

// point is the value of a series in one window.
type point struct {
	window int
	// For a native histogram, value is the count.
	value, sum  float64
	isHistogram bool
}

func histogramPoint(window int, h *histogram.FloatHistogram) point {
	return point{window: window, value: h.Count, sum: h.Sum, isHistogram: true}
}

// histogram returns the totals of a native histogram, or nil for a float.
func (p point) histogram() *histogram.FloatHistogram {
	if !p.isHistogram {
		return nil
	}
	return &histogram.FloatHistogram{Count: p.value, Sum: p.sum}
}

// rowOf returns the row of a series, and adds it if it is new.
func (t *table) rowOf(ls labels.Labels) (*row, error) {
	ls = ls.DropReserved(func(name string) bool { return name == prommodel.MetricNameLabel })
	key := ls.String()
	if r := t.byLabels[key]; r != nil {
		return r, nil
	}

	if len(t.rows) == t.maxRows {
		return nil, seriesLimitError(t.maxRows)
	}

	r := &row{labels: ls.Copy()}
	t.byLabels[key] = r
	t.rows = append(t.rows, r)
	return r, t.memory.Add(int(unsafe.Sizeof(*r)) + 2*len(key))
}

// reserve accounts for n more points. It fails as soon as the response cannot hold them.
func (t *table) reserve(n int) error {
	t.points += n
	if t.points*minPointBytes > t.maxBytes {
		return responseLimitError(t.maxBytes)
	}
	return t.memory.Add(n * int(unsafe.Sizeof(point{})))
}

// sort orders the rows by their labels.
func (t *table) sort() {
	slices.SortFunc(t.rows, func(a, b *row) int { return labels.Compare(a.labels, b.labels) })
}

// writeResult writes the members data and series.
func (e *encoder) writeResult(res *result, s *span, w *windows) error {
	e.raw(`,"data":`)
	if err := e.writePoints(res.combined, s, w); err != nil {
		return err
	}

	e.raw(`,"series":`)
	return e.list(len(res.rows), func(i int) error {
		e.raw(`{"labels":`)
		e.labels(res.rows[i].labels)
		e.raw(`,"data":`)
		err := e.writePoints(res.rows[i].points, s, w)
		e.raw(`}`)
		return err
	})
}

func (e *encoder) writePoints(points []point, s *span, w *windows) error {
	return e.list(len(points), func(i int) error {
		p := points[i]
		e.raw(`{`)
		if s.hasZone {
			e.raw(`"start":`)
			e.timeIn(w.edges[p.window], s.zone)
			e.raw(`,`)
		}

		e.raw(`"timestamp":`)
		e.timeIn(w.edges[p.window+1], s.zone)
		e.value(p.value, p.histogram())
		if p.window == w.complete {
			e.raw(`,"open":true`)
		}
		e.raw(`}`)
		return nil
	})
}
