package query

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/query/partial"
	"github.com/strandline-db/strandline/shard/model"
)

// computed serves the results of subexpressions that other nodes have evaluated, as if they were stored.
type computed []*computedVector

// computedVector is the result of one subexpression.
type computedVector struct {
	marker      *labels.Matcher // identifies the selector that replaces the subexpression
	start, step int64           // milliseconds
	series      []model.Series
	read        atomic.Int64 // samples since the last selection; narrowing can skip series
}

// replace replaces an expression with a selector for its result, which consists of groups or of series.
func (c *computed) replace(expr *parser.Expr, req *partial.Request, groups []*partial.Points, series []*partial.Series) *computedVector {
	// The marker is a negative matcher, so that narrowing never copies it to the other side of a join.
	v := &computedVector{start: req.Start.UnixMilli(), step: max(1, req.Step.Milliseconds()),
		marker: labels.MustNewMatcher(labels.MatchNotEqual, "partial results", strconv.Itoa(len(*c)))}
	for _, g := range groups {
		v.series = append(v.series, &groupSeries{v, g})
	}
	for _, s := range series {
		v.series = append(v.series, &runSeries{v, s})
	}
	*c = append(*c, v)
	// The parentheses are needed because some functions treat a selector differently.
	pos := (*expr).PositionRange()
	*expr = &parser.ParenExpr{PosRange: pos, Expr: &parser.VectorSelector{LabelMatchers: []*labels.Matcher{v.marker}, PosRange: pos}}
	return v
}

// find returns the result for a selector, or nil if the selector reads the storage. Additional matchers
// can only come from narrowing a join, so they may be ignored.
func (c computed) find(ms []*labels.Matcher) *computedVector {
	if i := slices.IndexFunc(c, func(v *computedVector) bool { return slices.Contains(ms, v.marker) }); i >= 0 {
		return c[i]
	}
	return nil
}

// selectStreams is a model.Middleware that serves the results, and passes all other requests to next.
func (c computed) selectStreams(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
	out := make([]*model.Stream, len(reqs))
	var rest []*model.SelectRequest
	var positions []int // of rest in reqs
	for i, req := range reqs {
		v := c.find(req.Matchers)
		if v == nil {
			rest, positions = append(rest, req), append(positions, i)
			continue
		}
		sel := &model.Selection{}
		if req.MaxT >= v.start { // otherwise it looks for the histogram before the first step
			sel.Series = v.selectAll()
		}
		out[i] = sel.Stream()
	}
	if len(rest) == 0 {
		return out, nil
	}
	streams, err := next(ctx, rest)
	if err != nil {
		return nil, err
	}
	for i, stream := range streams {
		out[positions[i]] = stream
	}
	return out, nil
}

func (v *computedVector) selectAll() []model.Series {
	v.read.Store(0) // the evaluation may have restarted
	return slices.Clone(v.series)
}

func (v *computedVector) at(step int) int64 { return v.start + int64(step)*v.step }

func (v *computedVector) appendFloat(dst *model.Columns, step int, f float64) {
	dst.T, dst.V = append(dst.T, v.at(step)), append(dst.V, f)
}

// groupSeries is a group of an aggregation. A stale marker follows each run of values, to stop the lookback.
type groupSeries struct {
	*computedVector
	points *partial.Points
}

// Labels implements model.Series.
func (s *groupSeries) Labels() labels.Labels { return s.points.Labels }

// Key implements model.KeyedSeries.
func (s *groupSeries) Key() []byte { return s.points.Key() }

// Fingerprint implements model.FingerprintedSeries.
func (s *groupSeries) Fingerprint() uint64 { return s.points.Fingerprint() }

// each calls fn for each step that has a value or a stale marker. i is the index of the value, or else -1.
func (s *groupSeries) each(fn func(step, i int)) {
	p, samples := s.points, 0
	for i, n := range p.N {
		if n == 0 {
			continue
		}
		if samples++; p.H != nil {
			samples += nativehist.Samples(&p.H[i]) - 1
		}
		if fn(p.From+i, i); i+1 == len(p.N) || p.N[i+1] == 0 {
			fn(p.From+i+1, -1)
		}
	}
	s.read.Add(int64(samples))
}

// Read implements model.Series.
func (s *groupSeries) Read(dst *model.Columns) error {
	s.each(func(step, i int) {
		switch {
		case i < 0:
			s.appendFloat(dst, step, math.Float64frombits(value.StaleNaN))
		case s.points.H != nil:
			dst.Hist = append(dst.Hist, model.HistogramSample{T: s.at(step), FH: s.points.H[i].Copy()})
		default:
			s.appendFloat(dst, step, s.points.V[i])
		}
	})
	return nil
}

// ReadWindows implements model.WindowedSeries. It keeps the counter reset hints of the results.
func (s *groupSeries) ReadWindows(dst *model.Columns, _ *model.Windows) error {
	if s.points.H == nil || dst.Histograms == nil {
		return s.Read(dst)
	}
	s.each(func(step, i int) {
		if i < 0 {
			dst.Histograms.AppendStale(s.at(step))
		} else {
			dst.Histograms.Append(s.at(step), &s.points.H[i], false)
		}
	})
	return nil
}

// runSeries is a series of a response or of an operand, with stale markers as in groupSeries.
type runSeries struct {
	*computedVector
	encoded *partial.Series
}

// Labels implements model.Series.
func (s *runSeries) Labels() labels.Labels { return s.encoded.Labels }

// Key implements model.KeyedSeries.
func (s *runSeries) Key() []byte { return s.encoded.Key() }

// Fingerprint implements model.FingerprintedSeries.
func (s *runSeries) Fingerprint() uint64 { return s.encoded.Fingerprint() }

// Read implements model.Series.
func (s *runSeries) Read(dst *model.Columns) error {
	runs := s.encoded.Runs
	for i, r := range runs {
		for step := r.From; step < r.To; step++ {
			s.appendFloat(dst, step, r.Value)
		}
		if s.read.Add(int64(r.To - r.From)); i+1 == len(runs) || runs[i+1].From > r.To {
			s.appendFloat(dst, r.To, math.Float64frombits(value.StaleNaN))
		}
	}
	return nil
}

// computedSet is a storage.SeriesSet of computed series, for the Prometheus engine.
type computedSet struct {
	list  []model.Series
	next  int
	notes annotations.Annotations
	cost  *footprint.Selector
	err   error
}

// Next implements storage.SeriesSet.
func (s *computedSet) Next() bool {
	if s.next == 0 {
		s.err = s.cost.Expect(len(s.list))
	}
	s.next++
	return s.err == nil && s.next <= len(s.list)
}

// At implements storage.SeriesSet. Unlike a stored series, the result keeps its counter reset hints.
func (s *computedSet) At() storage.Series {
	series := s.list[s.next-1]
	return &storage.SeriesEntry{Lset: series.Labels(), SampleIteratorFn: func(chunkenc.Iterator) chunkenc.Iterator {
		it := &iterator{cols: &model.Columns{}, read: true}
		it.err = cmp.Or(series.Read(it.cols), s.cost.Charge(series, it.cols))
		return it
	}}
}

// Err implements storage.SeriesSet.
func (s *computedSet) Err() error { return s.err }

// Warnings implements storage.SeriesSet.
func (s *computedSet) Warnings() annotations.Annotations { return s.notes }
