package computed

import (
	"context"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/shard/model"
)

// Marker returns the matcher that identifies the i-th computed vector of a query. It is negative, so that narrowing never
// copies it to the other side of a join.
func Marker(i int) *labels.Matcher {
	return labels.MustNewMatcher(labels.MatchNotEqual, "partial results", strconv.Itoa(i))
}

// Selector returns the expression that reads the vector with a marker in place of expr.
func Selector(marker *labels.Matcher, expr parser.Expr) parser.Expr {
	// The parentheses are needed because some functions treat a selector differently.
	pos := expr.PositionRange()
	return &parser.ParenExpr{PosRange: pos, Expr: &parser.VectorSelector{LabelMatchers: []*labels.Matcher{marker}, PosRange: pos}}
}

// Vector is the result of one subexpression.
type Vector struct {
	marker      *labels.Matcher
	start, step int64 // milliseconds
	series      []model.Series
	read        atomic.Int64
}

// NewVector returns the vector for the result of a request, which consists of groups or of series.
func NewVector(marker *labels.Matcher, req *partial.Request, groups []*partial.Points, series []*partial.Series) *Vector {
	v := &Vector{marker: marker, start: req.Start.UnixMilli(), step: max(1, req.Step.Milliseconds())}
	v.series = make([]model.Series, 0, len(groups)+len(series))

	allGroups := make([]groupSeries, len(groups))
	for i, g := range groups {
		allGroups[i] = groupSeries{Vector: v, points: g}
		v.series = append(v.series, &allGroups[i])
	}

	allRuns := make([]runSeries, len(series))
	for i, s := range series {
		allRuns[i] = runSeries{Vector: v, encoded: s}
		v.series = append(v.series, &allRuns[i])
	}
	return v
}

// cachedKey keeps the key of a result, which is otherwise encoded for each cursor unless a dictionary has it.
type cachedKey struct {
	once sync.Once
	key  []byte
}

func (c *cachedKey) get(encode func() []byte) []byte {
	c.once.Do(func() { c.key = encode() })
	return c.key
}

// Len returns the number of series.
func (v *Vector) Len() int64 { return int64(len(v.series)) }

// SamplesRead returns the number of samples that were read since the last selection. Narrowing can skip series.
func (v *Vector) SamplesRead() int64 { return v.read.Load() }

// Set is the computed vectors of a query.
type Set []*Vector

// Wrap returns a reader that has the vectors in addition to the series of r.
func (c Set) Wrap(r model.Reader) model.Reader {
	return model.Wrap(r, model.Middleware{Select: c.selectStreams})
}

// Find returns the result for a selector, or nil if the selector reads the storage. Additional matchers
// can only come from narrowing a join, so they may be ignored.
func (c Set) Find(ms []*labels.Matcher) *Vector {
	if i := slices.IndexFunc(c, func(v *Vector) bool { return slices.Contains(ms, v.marker) }); i >= 0 {
		return c[i]
	}
	return nil
}

// selectStreams is a model.Middleware that serves the results, and passes all other requests to next.
func (c Set) selectStreams(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
	out := make([]*model.Stream, len(reqs))
	var rest []*model.SelectRequest
	var positions []int // of rest in reqs
	for i, req := range reqs {
		v := c.Find(req.Matchers)
		if v == nil {
			rest = append(rest, req)
			positions = append(positions, i)
			continue
		}
		sel := &model.Selection{}
		if req.MaxT >= v.start { // otherwise it looks for the histogram before the first step
			sel.Series = v.Select()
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

// Select returns all series.
func (v *Vector) Select() []model.Series {
	v.read.Store(0) // the evaluation may have restarted
	return slices.Clone(v.series)
}

func (v *Vector) at(step int) int64 { return v.start + int64(step)*v.step }

func (v *Vector) appendFloat(dst *model.Columns, step int, f float64) {
	dst.T = append(dst.T, v.at(step))
	dst.V = append(dst.V, f)
}

// groupSeries is a group of an aggregation. A stale marker follows each run of values, to stop the lookback.
type groupSeries struct {
	*Vector
	points *partial.Points
	key    cachedKey
}

// Labels implements model.Series.
func (s *groupSeries) Labels() labels.Labels { return s.points.Labels }

// Key implements model.Series.
func (s *groupSeries) Key() []byte { return s.key.get(s.points.Key) }

// KeyCursor implements model.Series.
func (s *groupSeries) KeyCursor() model.KeyCursor { return model.NewKeyCursor(s.Key()) }

// Fingerprint implements model.Series.
func (s *groupSeries) Fingerprint() uint64 { return s.points.Fingerprint() }

// each calls fn for each step that has a value or a stale marker. i is the index of the value, or else -1.
func (s *groupSeries) each(fn func(step, i int)) {
	p, samples := s.points, 0
	for i, n := range p.N {
		if n == 0 {
			continue
		}
		samples++
		if p.H != nil {
			samples += nativehist.Samples(&p.H[i]) - 1
		}
		fn(p.From+i, i)
		if i+1 == len(p.N) || p.N[i+1] == 0 {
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

// ReadWindows implements model.Series. It keeps the counter reset hints of the results.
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
	*Vector
	encoded *partial.Series
	key     cachedKey
}

// Labels implements model.Series.
func (s *runSeries) Labels() labels.Labels { return s.encoded.Labels }

// Key implements model.Series.
func (s *runSeries) Key() []byte { return s.key.get(s.encoded.Key) }

// KeyCursor implements model.Series.
func (s *runSeries) KeyCursor() model.KeyCursor { return model.NewKeyCursor(s.Key()) }

// Fingerprint implements model.Series.
func (s *runSeries) Fingerprint() uint64 { return s.encoded.Fingerprint() }

// Read implements model.Series.
func (s *runSeries) Read(dst *model.Columns) error {
	runs := s.encoded.Runs
	for i, r := range runs {
		for step := r.From; step < r.To; step++ {
			s.appendFloat(dst, step, r.Value)
		}
		s.read.Add(int64(r.To - r.From))
		if i+1 == len(runs) || runs[i+1].From > r.To {
			s.appendFloat(dst, r.To, math.Float64frombits(value.StaleNaN))
		}
	}
	return nil
}

// ReadWindows implements model.Series.
func (s *runSeries) ReadWindows(dst *model.Columns, _ *model.Windows) error { return s.Read(dst) }
