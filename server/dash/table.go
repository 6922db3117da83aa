package dash

import (
	"unsafe"

	prommodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// minPointBytes is the length of the shortest point in a response.
const minPointBytes = len(`{"timestamp":"2006-01-02T15:04:05.000Z","value":0}`)

// table holds the values of series in windows.
type table struct {
	rows     []*row // in the order of the response
	byLabels map[string]*row
	points   int // of all rows
	maxBytes int // of the response
	memory   budget.Meter
}

// row is a series without its metric name.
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

// writeTable writes the members data, which combines all series, and series.
func (e *encoder) writeTable(t *table, s *span, w *windows) error {
	e.raw(`,"data":`)
	if err := e.writePoints(t.combine(s.reduce, w), s, w); err != nil {
		return err
	}

	e.raw(`,"series":`)
	return e.list(len(t.rows), func(i int) error {
		e.raw(`{"labels":`)
		e.labels(t.rows[i].labels)
		e.raw(`,"data":`)
		err := e.writePoints(t.rows[i].points, s, w)
		e.raw(`}`)
		return err
	})
}

// combine reduces the floats of all series in each window.
func (t *table) combine(reduction string, w *windows) (points []point) {
	reducers := make([]reducer, w.count())
	for _, r := range t.rows {
		for _, p := range r.points {
			if !p.isHistogram {
				reducers[p.window].add(w.edges[p.window+1], p.value)
			}
		}
	}

	for i := range reducers {
		if reducers[i].n > 0 {
			points = append(points, point{window: i, value: reducers[i].value(reduction)})
		}
	}
	return points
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
