package exec

import (
	"math"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/promql/parser/posrange"
	"github.com/prometheus/prometheus/util/kahansum"

	"github.com/strandline-db/strandline/query/internal/accum"
	"github.com/strandline-db/strandline/query/internal/deltas"
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/shard/model"
)

// WindowFunction computes a range function over one window after another, for those who keep
// samples themselves. It is for one goroutine at a time.
type WindowFunction struct {
	// KeepsName says that the result has the metric's name.
	KeepsName bool

	usesStarts bool
	compute    kernel
	w          windows
	out        [1]float64

	histograms *histogramFunction
	scratch    histogramScratch
	timesOnly  bool
}

// NewWindowFunction returns the function of that name over windows of a width; nil if it is none,
// or needs more than the samples of the window.
func NewWindowFunction(name string, width time.Duration) *WindowFunction {
	if !hasPerSeriesKernel(name) {
		return nil
	}
	function := functions.Of(name)
	return &WindowFunction{KeepsName: function.Has(functions.KeepsName), usesStarts: function.Has(functions.Counter),
		compute:    withStarts(name, width, rangeFunctions[name](width)(), posrange.PositionRange{}, nil),
		histograms: newHistogramFunction(name, width, posrange.PositionRange{}, usage{}), timesOnly: function.Has(functions.IgnoresValues),
		w: windows{lo: []int32{0}, hi: []int32{0}, width: width.Milliseconds()}}
}

// UsesStarts reports whether start timestamps can affect the result.
func (f *WindowFunction) UsesStarts() bool { return f.usesStarts }

// SetStarts sets the start timestamps for the next call of Of, if UsesStarts is true. st may be empty. declared is the
// declaration of the metric.
func (f *WindowFunction) SetStarts(st []int64, declared deltas.Declaration) {
	f.w.st = st
	f.w.declared = declared
	f.w.ambiguous = false
}

// Ambiguous reports whether a result since the last call of SetStarts requires a warning about deltas.
func (f *WindowFunction) Ambiguous() bool { return f.w.ambiguous }

// Of returns the result for the samples of the window that ends at a time, all in milliseconds: at
// least one, without stale markers. false: there is none.
func (f *WindowFunction) Of(ts []int64, vs []float64, end int64) (float64, bool) {
	f.w.t, f.w.v, f.w.hi[0] = ts, vs, int32(len(ts))
	f.w.when = when{first: end, n: 1}
	f.compute(&f.w, f.out[:])
	return f.out[0], !isAbsent(f.out[0])
}

// OfHistograms is Of for a window of native histograms. The result is h, which is valid until the next
// call, or else v, which may be Absent. An error means that the query engine must evaluate the window.
func (f *WindowFunction) OfHistograms(c *model.HistogramColumns, end int64) (v float64, h *histogram.FloatHistogram, err error) {
	if f.timesOnly {
		v, _ = f.Of(c.T, c.Count, end)
		return v, nil, nil
	}
	if f.histograms == nil {
		return absent, nil, unsupported(ignoredByParent)
	}
	if c.Fields != model.AllHistogramFields {
		makeHintsExplicit(c)
	}
	w := &f.w
	w.hi[0] = int32(len(c.T))
	w.when = when{first: end, n: 1}
	w.useHistograms(c, false)
	if f.usesStarts {
		w.useHistogramStarts()
	}
	f.scratch.begin(w)
	h, err = f.histograms.kernel(&f.scratch, w, 0)
	if len(f.scratch.tooLong) > 0 { // The query engine adds the warning.
		return absent, nil, ErrUnsupported
	}
	return absent, h, err
}

// Mean computes an average as Prometheus does: from a compensated sum or, once that sum would
// overflow, incrementally.
type Mean struct {
	n           float64
	sum         accum.Sum // the mean itself if incremental is set
	incremental bool
}

// Add adds a value.
func (m *Mean) Add(v float64) {
	m.n++
	if m.n == 1 {
		m.sum.Total = v
		return
	}
	if !m.incremental {
		if sum := m.sum.Add(v); !math.IsInf(sum.Total, 0) {
			m.sum = sum
			return
		}
		m.incremental = true
		m.sum.Total /= m.n - 1
		m.sum.Compensation /= m.n - 1
	}
	q := (m.n - 1) / m.n
	m.sum.Total, m.sum.Compensation = kahansum.Inc(v/m.n, q*m.sum.Total, q*m.sum.Compensation)
}

// Value returns the average of the added values.
func (m *Mean) Value() float64 {
	if m.incremental {
		return m.sum.Value()
	}
	return m.sum.Mean(m.n)
}
