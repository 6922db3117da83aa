package promstorage

import (
	"context"
	"sort"
	"sync"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/increments"
	"github.com/strandline-db/strandline/shard/model"
)

// Counter reset hints are computed when samples are read, because a late sample can change which sample follows a reset. Each
// histogram is compared with the previous sample. For the first histogram of a range, that requires a second selection, which
// is made once per selector, and only if it has native histograms. It covers exec.PriorWindow. Beyond that, the hint is
// "unknown", which is always correct.

// selection is one call of Select.
type selection struct {
	q   *Querier
	ctx context.Context
	req *model.SelectRequest

	// The series before the time range of req.
	once sync.Once
	list []model.Series
	err  error

	incrementsOnce sync.Once
	increments     *increments.Reader // see convertToIncrements
}

// histogramBefore returns the histogram that precedes the time range in the series with these labels. It returns nil if
// there is none, or if the last sample is a float.
func (s *selection) histogramBefore(ls labels.Labels) (*histogram.FloatHistogram, error) {
	s.once.Do(s.selectEarlier)
	i := sort.Search(len(s.list), func(i int) bool { return labels.Compare(s.list[i].Labels(), ls) >= 0 })
	if s.err != nil || i == len(s.list) || !labels.Equal(s.list[i].Labels(), ls) {
		return nil, s.err
	}
	c := model.Columns{Context: s.ctx}
	if err := s.list[i].Read(&c); err != nil || len(c.Hist) == 0 {
		return nil, err
	}
	h := &c.Hist[len(c.Hist)-1]
	if len(c.T) > 0 && c.T[len(c.T)-1] > h.T {
		return nil, nil
	}
	return comparableForm(h, nil), nil
}

func (s *selection) selectEarlier() {
	req := *s.req
	req.MinT = s.req.MinT - exec.PriorWindow
	req.MaxT = s.req.MinT - 1
	if req.MaxT > s.req.MinT || req.MinT > req.MaxT {
		return // the timestamps have overflowed
	}
	sel, err := model.Select(s.ctx, s.q.source.Reader, &req)
	if err != nil {
		s.err = err
		return
	}
	s.q.pin(sel)
	s.list = sel.Series
}

// setHints sets the counter reset hints of one series' histograms.
func (it *iterator) setHints() error {
	c := it.cols
	if len(c.Hist) == 0 {
		return nil
	}
	var prev *histogram.FloatHistogram
	if len(c.T) == 0 || c.T[0] > c.Hist[0].T {
		var err error
		if prev, err = it.src.selection.histogramBefore(it.src.Labels()); err != nil {
			return err
		}
	}
	fi := 0
	for i := range c.Hist {
		h := &c.Hist[i]
		for ; fi < len(c.T) && c.T[fi] < h.T; fi++ {
			prev = nil
		}
		cur := comparableForm(h, it.scratch[i%2])
		if cur != nil {
			it.scratch[i%2] = cur
			setHint(h, resetHint(h, cur, prev))
		}
		prev = cur
	}
	return nil
}

// comparableForm returns h as a float histogram without a hint. It reuses dst, which may be nil. It returns nil for gauges and
// stale markers, which cannot be compared with a counter.
func comparableForm(h *model.HistogramSample, dst *histogram.FloatHistogram) *histogram.FloatHistogram {
	if hintOf(h) == histogram.GaugeType || value.IsStaleNaN(sumOf(h)) {
		return nil
	}
	if dst == nil {
		dst = &histogram.FloatHistogram{}
	}
	if h.H != nil {
		dst = h.H.ToFloat(dst)
	} else {
		h.FH.CopyTo(dst)
	}
	dst.CounterResetHint = histogram.UnknownCounterReset
	return dst
}

// resetHint compares a counter with the previous sample. A reset that the sender declared is kept. A detected one is reported
// as "unknown", as in Prometheus' storage, so that aggregations do not warn about every restart of a process.
func resetHint(h *model.HistogramSample, cur, prev *histogram.FloatHistogram) histogram.CounterResetHint {
	switch {
	case hintOf(h) == histogram.CounterReset:
		return histogram.CounterReset
	case prev == nil || cur.DetectReset(prev):
		return histogram.UnknownCounterReset
	}
	return histogram.NotCounterReset
}

func hintOf(h *model.HistogramSample) histogram.CounterResetHint {
	if h.H != nil {
		return h.H.CounterResetHint
	}
	return h.FH.CounterResetHint
}

func sumOf(h *model.HistogramSample) float64 {
	if h.H != nil {
		return h.H.Sum
	}
	return h.FH.Sum
}

// setHint modifies h, which is safe because the caller of Read owns the histograms.
func setHint(h *model.HistogramSample, hint histogram.CounterResetHint) {
	if h.H != nil {
		h.H.CounterResetHint = hint
	} else {
		h.FH.CounterResetHint = hint
	}
}
