package increments

import (
	"github.com/prometheus/prometheus/model/histogram"

	"github.com/strandline-db/strandline/shard/model"
)

// Reader computes the increments of the series of one selector.
type Reader struct {
	storage model.Reader
	req     model.SelectRequest
	from    int64 // the start of the first window, exclusive
	reach   int64
	earlier [3]period // before from, latest first
}

// NewReader returns a reader for the series that req selects from a storage. The first window starts after from, and all
// have a width. Both are in milliseconds.
func NewReader(storage model.Reader, req *model.SelectRequest, from, width int64) *Reader {
	r := &Reader{storage: storage, req: *req, from: from, reach: Reach(width)}

	// The limit is for the series in the windows. With churn, an earlier period can have many more.
	r.req.MaxSeries = 0

	end := from
	for i, age := range [...]int64{5 * minute, 6 * hour, r.reach} {
		r.earlier[i].start = from - age
		r.earlier[i].end = end
		end = from - age
	}
	return r
}

// Close releases the selections. The Reader must not be in use.
func (r *Reader) Close() {
	for i := range r.earlier {
		if sel := r.earlier[i].selection; sel != nil {
			sel.Close()
		}
	}
}

// ReadWindows fills empty columns with the increments of a series. It uses rollups where it can.
func (r *Reader) ReadWindows(series model.Series, c *model.Columns, w model.Windows) error {
	// The caller must see only increments, so the storage can neither pass it batches nor fill its histogram columns.
	drain, histograms := c.Drain, c.Histograms
	c.Drain = nil
	c.Histograms = nil
	err := readCounter(series, c, &w)
	c.Drain = drain
	c.Histograms = histograms

	if err != nil {
		return err
	}
	return r.Convert(series, c)
}

// readCounter reads the samples on which the totals of the windows depend.
func readCounter(series model.Series, c *model.Columns, w *model.Windows) error {
	hasGaps := w.Count > 1 && w.Step > w.Width // The storage would omit the sample that precedes each window.
	if hasGaps {
		return series.Read(c)
	}

	w.Need = model.NeedCounter
	w.Starts = model.AllStarts
	return series.ReadWindows(c, w)
}

// Convert replaces the samples of a series in c with their increments, and removes those whose increment is unknown.
func (r *Reader) Convert(series model.Series, c *model.Columns) error {
	var previous sample
	floats, histograms := c.T[:0], c.Hist[:0]
	for current := range samplesOf(c) {
		if current.t <= r.from {
			continue
		}
		if !previous.exists {
			var err error
			if previous, err = r.findPrevious(series, &current, c); err != nil {
				return err
			}
		}

		switch part := current.contributionAfter(&previous, r.reach); {
		case part == unknown:
		case current.h != nil:
			h, err := histogramIncrement(&previous, &current, part)
			if err != nil {
				return err
			}
			histograms = append(histograms, model.HistogramSample{T: current.t, ST: current.stored, FH: h})
		default:
			c.V[len(floats)] = floatIncrement(&previous, &current, part)
			floats = append(floats, current.t)
		}
		previous = current
	}

	clear(c.Hist[len(histograms):])
	c.Hist = histograms
	c.T = floats
	c.V = c.V[:len(floats)]
	c.ST = c.ST[:0]
	c.N = c.N[:0]
	c.NoStaleMarkers = true
	return nil
}

func floatIncrement(previous, current *sample, part contribution) float64 {
	if part == difference {
		return current.value - previous.value
	}
	return current.value
}

func histogramIncrement(previous, current *sample, part contribution) (*histogram.FloatHistogram, error) {
	h := current.h.Copy()
	if part == difference {
		if _, _, _, err := h.Sub(previous.h); err != nil {
			return nil, err
		}
	}

	h.CounterResetHint = histogram.GaugeType
	return h.Compact(0), nil
}
