package exec

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Reasons why native histograms require the Prometheus engine.
const (
	mixedSeries      = "floats and native histograms in one series"
	fallbackResult   = "a subexpression that requires the Prometheus engine returns native histograms"
	mixedOperands    = "floats and native histograms in one aggregation or function"
	mixedBuckets     = "native histograms with both exponential and custom buckets"
	ignoredByParent  = "an operation that ignores or compares native histograms"
	annotatedOperand = "arithmetic on native histograms that causes an annotation"
	overflowingMean  = "the sum of an average overflows" // Prometheus switches to an incremental mean
	uncertainHint    = "a counter reset hint that depends on how Prometheus seeks"
)

// histogramFallback returns the error for native histograms from expr that cannot be processed.
func histogramFallback(expr parser.Expr, why string) error {
	return &fallbackError{expr: expr, reason: why, histograms: true}
}

// usage describes what the consumer of an expression does with native histograms.
type usage struct {
	countOnly bool // it needs only the count
	hints     bool // its result or annotations depend on counter reset hints
	summed    bool // it is sum or avg, which accept padded histograms
}

type floatHistogram = histogram.FloatHistogram

// histograms are the values of a series of native histograms.
type histograms struct {
	// at has an element per step from index from on, at least for the span of the series. It is valid
	// unless the float value of the step is absent. No two elements share spans or buckets.
	from   int
	at     []floatHistogram
	arena  nativehist.Arena
	padded bool // see nativehist.Padded
}

// newHistograms allocates the histograms for the span of s.
func newHistograms(s *series) *histograms {
	return &histograms{from: s.from, at: make([]floatHistogram, len(s.vals))}
}

// reset prepares h for another series.
func (h *histograms) reset(steps int) {
	h.at = slices.Grow(h.at[:0], steps)[:steps]
	h.arena.Reset()
}

// setHistogram sets the value of a step to a copy of h.
func (s *series) setHistogram(step int, h *histogram.FloatHistogram) {
	s.vals[step-s.from] = 0
	s.hists.arena.Copy(s.histogramAt(step), h)
}

// eachHistogram yields the steps that have a value, and the histograms there.
func (s *series) eachHistogram(yield func(int, *histogram.FloatHistogram) bool) {
	if s.hists == nil {
		return
	}
	for i, v := range s.vals {
		if !isAbsent(v) && !yield(s.from+i, s.histogramAt(s.from+i)) {
			return
		}
	}
}

// histogramSamples returns the number of samples that the histograms of a series count for.
func (s *series) histogramSamples() (n int) {
	for _, h := range s.eachHistogram {
		n += nativehist.Samples(h)
	}
	return n
}

// histogramPoints returns copies of the histograms of a series.
func (s *series) histogramPoints(g grid) []promql.HPoint {
	points := make([]promql.HPoint, 0, s.points())
	for i, h := range s.eachHistogram {
		points = append(points, promql.HPoint{T: g.at(i), H: h})
	}
	return nativehist.ClonePoints(points)
}

// floatsOnly returns a node that falls back if n, the node of expr, returns native histograms.
func floatsOnly(n node, expr parser.Expr) node {
	if ast.TypeOf(expr) != parser.ValueTypeVector {
		return n
	}
	return &mapped{from: n, fn: func(s *series) error {
		if s.hists != nil {
			return histogramFallback(expr, ignoredByParent)
		}
		return nil
	}}
}

// withoutHistograms returns a node that omits the native histograms of n.
func withoutHistograms(n node) node {
	return &mapped{from: n, fn: func(s *series) error {
		if s.hists != nil {
			s.vals = nil
		}
		return nil
	}}
}

// endBatch records the size of the histograms that workers have computed for a batch, and lets them
// reuse that memory for the next one.
func (ev *evaluation) endBatch(t *team, held *atomic.Int64) {
	for r := range t.each {
		r.scratch.used = 0
	}
	ev.peak = max(ev.peak, ev.held+held.Swap(0))
}

// meterBatch is the number of samples after which a worker checks the limit and the context.
const meterBatch = 1 << 14

// meter lets one worker account for histograms, whose size is not known in advance.
type meter struct {
	ev         *evaluation
	total      *atomic.Int64 // samples that all workers hold in addition to ev.held
	memory     *budget.Meter
	held, work int
}

// add records samples that were allocated and samples that were processed.
func (m *meter) add(ctx context.Context, held, work int) error {
	if m.held, m.work = m.held+held, m.work+work; m.work < meterBatch {
		return nil
	}
	return m.flush(ctx)
}

func (m *meter) flush(ctx context.Context) error {
	total, bytes := m.total.Add(int64(m.held)), max(0, m.held)*footprint.Point
	m.held, m.work = 0, 0
	return cmp.Or(done(ctx), m.memory.Add(bytes), m.ev.allows(total))
}
