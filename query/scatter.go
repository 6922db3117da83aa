package query

import (
	"context"
	"fmt"
	"math"
	"math/bits"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/prometheus/prometheus/util/stats"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/query/exec"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/query/partial"
	"github.com/strandline-db/strandline/shard/model"
)

// maxScatters is how many fragments of one query are asked for at a time.
const maxScatters = 8

// scattered is the Queryable of a query over data that lies at several nodes. Once the
// query is built, its aggregations that can be done in parts are; in their place the
// engine finds selectors of the results.
type scattered struct {
	*Queryable
	e      *Engine
	parts  []*part
	spent  atomic.Int64 // samples of the allowance, by the parts
	tracer *exec.Tracer // nil: no trace is wanted
}

// part is one aggregation and its result.
type part struct {
	req   *partial.Request
	place func(parser.Expr) // puts an expression in the aggregation's place
	at    *parser.AggregateExpr

	marker *labels.Matcher // of the selector in its place
	result *partial.Answer // nil: it is not done in parts
	why    string          // then
	took   time.Duration
}

// source returns the Queryable for one query: a scattered one if some shards are on other nodes.
func (e *Engine) source(stats bool) storage.Queryable {
	// The per-step statistics would lack the work of the other nodes.
	if e.scatterer == nil || stats && e.opts.PerStepStats || !e.scatterer.Elsewhere() {
		return e.q
	}
	return &scattered{Queryable: e.q, e: e}
}

// evaluate pushes down the aggregations of q, whose Queryable is s, and then evaluates the rest of it.
func (s *scattered) evaluate(ctx context.Context, q *dispatchedQuery) *promql.Result {
	if stmt, ok := q.Statement().(*parser.EvalStmt); ok {
		s.tracer = q.tracer
		stage, end := s.tracer.Stage("push down aggregations")
		p := &plan{e: s.e, stmt: stmt, text: q.String(), starts: q.startTimestamps}
		s.scatter(ctx, p)
		end()
		if s.tracer != nil {
			stage.Parts = s.trace(p)
		}
	}
	a := allowanceOf(ctx)
	a.spent = s.spent.Load()
	a.tell(a.spent)
	if err := a.check(a.spent); err != nil {
		return &promql.Result{Err: err}
	}
	res := q.runEngine(a.Context(ctx))
	s.adjust(q.Stats())
	q.order += s.order()
	return res
}

// order is the equivalent of exec.Result.Order for the aggregations that were pushed down.
func (s *scattered) order() (sum uint64) {
	for _, x := range s.parts {
		var order uint64
		for _, g := range x.result.Groups {
			order = bits.RotateLeft64(order, 7)*0x9e3779b97f4a7c15 + g.First.Hash()
		}
		sum += order
	}
	return sum
}

// scatter works out what can be done in parts and changes the query accordingly. What
// fails stays as it was: reading the samples gives the result, or the error to show.
func (s *scattered) scatter(ctx context.Context, p *plan) {
	p.walk(p.stmt.Expr, false, func(x parser.Expr) { p.stmt.Expr = x })
	eg, ctx := errgroup.WithContext(ctx)
	eg.SetLimit(maxScatters)
	for _, same := range alike(p.parts) {
		eg.Go(func() error {
			var a *partial.Answer
			var err error
			for i, x := range same {
				start := s.e.opts.Clock.Now()
				if i == 0 || len(a.Notes) > 0 { // which say where in the query they are from
					a, err = s.gather(ctx, x.req)
				}
				x.took = s.e.opts.Clock.Now().Sub(start)
				if err != nil || a.Unfit != "" {
					why := a.Unfit
					if err != nil {
						why = err.Error()
					}
					for _, x := range same {
						x.why = why
					}
					s.e.opts.Logger.DebugContext(ctx, "aggregation not pushed down; reading raw samples instead", "query", p.text, "unfit", a.Unfit, "err", err)
					return nil
				}
				x.result = a
			}
			s.spent.Add(a.Cost.Metered)
			return nil
		})
	}
	_ = eg.Wait() // no part's failure is the query's
	for _, x := range p.parts {
		if x.result != nil {
			// Not by the metric's name, which may be several in the results of one part.
			x.marker = labels.MustNewMatcher(labels.MatchEqual, "partial results", strconv.Itoa(len(s.parts)))
			// In parentheses, since some functions treat a selector in another way.
			x.place(&parser.ParenExpr{PosRange: x.at.PosRange, Expr: &parser.VectorSelector{
				LabelMatchers: []*labels.Matcher{x.marker}, PosRange: x.at.PosRange,
			}})
			s.parts = append(s.parts, x)
			x.result.Notes = slices.DeleteFunc(x.result.Notes, func(n partial.Note) bool {
				return downsampled.RecorderOf(ctx).ReadNote(n.Raw)
			})
		}
	}
}

// trace tells of each aggregation how it was done.
func (s *scattered) trace(p *plan) []*Trace {
	list := make([]*Trace, len(p.parts))
	for i, x := range p.parts {
		list[i] = &Trace{Name: s.tracer.Excerpt(x.at), Seconds: x.took.Seconds()}
		if x.result == nil {
			list[i].Note = "fell back to reading raw samples: " + x.why
			continue
		}
		c := x.result.Cost
		list[i].Counts = exec.Counts{SeriesIn: c.Series, SeriesOut: int64(len(x.result.Groups)), Samples: c.SamplesRead,
			Summarized: c.Sources.Summarized, RolledUp: c.Sources.RolledUp, Bytes: c.Sources.Bytes}
	}
	return list
}

// alike groups the parts that ask for the same, at whatever place in the query: what is named
// twice is worked on once, and is the same.
func alike(parts []*part) (groups [][]*part) {
	of := map[string]int{}
	for _, x := range parts {
		req := *x.req
		req.Text, req.Histograms = strings.TrimSpace(req.Text), true // so that SkipBuckets is encoded
		b := string(req.Append(nil))
		i, seen := of[b]
		if !seen {
			i, groups = len(groups), append(groups, nil)
			of[b] = i
		}
		groups[i] = append(groups[i], x)
	}
	return groups
}

// gather has one request worked on everywhere.
func (s *scattered) gather(ctx context.Context, req *partial.Request) (result *partial.Answer, err error) {
	none, allowed := &partial.Answer{}, allowanceOf(ctx)
	defer func() {
		if p := recover(); p != nil { // This runs in its own goroutine, so a panic would stop the process.
			s.e.opts.Logger.ErrorContext(ctx, "partial aggregation panicked", "panic", p, "stack", string(debug.Stack()))
			result, err = none, fmt.Errorf("unexpected error: %v", p)
		}
	}()
	if err := allowed.check(s.spent.Load()); err != nil {
		return none, err
	}
	req.Allowance, req.Trace = allowed.Samples, s.tracer != nil
	a, err := s.request(ctx, req)
	if err != nil || a.Unfit != errNeedsObjects.Error() {
		return a, err
	}
	reads := model.ObjectReadsOf(ctx)
	if err := reads.Wait(ctx); err != nil {
		return none, err
	}
	omissions, _ := model.OmissionsOf(ctx)
	if deadline, ok := ctx.Deadline(); ok && omissions != nil { // only reading the samples can give a partial result
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	req.Objects = true
	a, err = s.request(ctx, req)
	reads.Add(a.Cost.Objects)
	return a, err
}

// request sends a request to all nodes and merges their responses.
func (s *scattered) request(ctx context.Context, req *partial.Request) (*partial.Answer, error) {
	none := &partial.Answer{}
	answers, err := s.send(ctx, req)
	if err != nil && req.Trace && !req.Objects && !req.Histograms && ctx.Err() == nil { // an older node rejects the request
		req.Trace = false
		answers, err = s.send(ctx, req)
	}
	if err == nil && !req.Histograms && partial.NeedHistograms(answers) {
		req.Histograms = true
		answers, err = s.send(ctx, req)
	}
	if err != nil {
		return none, err
	}
	a := partial.Merge(req, answers)
	if req.MaxSeries > 0 && a.Cost.Series > int64(req.MaxSeries) {
		return none, model.TooManySeries(req.MaxSeries)
	}
	return a, nil
}

// send sends a request to the nodes and decodes their responses.
func (s *scattered) send(ctx context.Context, req *partial.Request) ([]*partial.Answer, error) {
	b := req.Append(nil)
	if len(b) > model.MaxFragmentRequest {
		return nil, errUnfit
	}
	all, err := s.e.scatterer.Scatter(ctx, b)
	if err != nil {
		return nil, err
	}
	answers := make([]*partial.Answer, len(all))
	for i, b := range all {
		if answers[i], err = partial.ParseAnswer(b, req.Op, req.Steps(), s.e.opts.MaxSamples); err != nil {
			return nil, err
		}
	}
	return answers, nil
}

// adjust makes the statistics those of a query that was not done in parts.
func (s *scattered) adjust(st *stats.Statistics) {
	if st == nil || st.Samples == nil {
		return
	}
	for _, x := range s.parts {
		c, points := x.result.Cost, int64(0)
		for _, g := range x.result.Groups {
			for i, n := range g.N {
				if n > 0 && g.H != nil {
					points += int64(nativehist.Samples(&g.H[i]))
				} else if n > 0 {
					points++
				}
			}
		}
		st.Samples.SamplesRead += c.SamplesRead - points
		if x.req.Once {
			points *= int64(stepsOf(x.req))
		}
		st.Samples.TotalSamples += c.Samples - points
		st.Samples.TotalSeries += c.Series - int64(len(x.result.Groups))
		st.Samples.PeakSamples = max(st.Samples.PeakSamples, int(c.Peak))
	}
}

// Querier implements storage.Queryable.
func (s *scattered) Querier(mint, maxt int64) (storage.Querier, error) {
	q, err := s.Queryable.Querier(mint, maxt)
	return &scatteredQuerier{q, s}, err
}

type scatteredQuerier struct {
	storage.Querier
	s *scattered
}

// Select implements storage.Querier.
func (q *scatteredQuerier) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	if p := q.s.partOf(ms); p != nil {
		return &partSet{part: p, next: -1}
	}
	return q.Querier.Select(ctx, sorted, hints, ms...)
}

// reader implements columnarSource. It serves the same pushed-down results as Querier.
func (s *scattered) reader() (model.Reader, Limits) {
	return model.Wrap(Metered(s.r), model.Middleware{Select: s.selectResults}), s.limits
}

func (s *scattered) warnings() (all annotations.Annotations) {
	for _, x := range s.parts {
		all.Merge((&partSet{part: x}).Warnings())
	}
	return all
}

// selectResults serves the selectors that stand for pushed-down aggregations from their results, and
// passes all other requests to next.
func (s *scattered) selectResults(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
	out := make([]*model.Stream, len(reqs))
	var rest []*model.SelectRequest
	var positions []int // of rest in reqs
	for i, req := range reqs {
		p := s.partOf(req.Matchers)
		if p == nil {
			rest, positions = append(rest, req), append(positions, i)
			continue
		}
		sel := &model.Selection{}
		if req.MaxT >= p.req.Start.UnixMilli() { // otherwise it looks for the histogram before the first step
			for _, g := range p.result.Groups {
				sel.Series = append(sel.Series, &partSeries{req: p.req, points: g})
			}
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

// partOf returns the part of whose result a selector is; nil: it is one of the storage.
func (s *scattered) partOf(ms []*labels.Matcher) *part {
	i := slices.IndexFunc(s.parts, func(p *part) bool { return len(ms) == 1 && ms[0] == p.marker })
	if i < 0 {
		return nil
	}
	return s.parts[i]
}

// partSet is the result of a part as series.
type partSet struct {
	part *part
	next int
}

// Next implements storage.SeriesSet.
func (s *partSet) Next() bool {
	s.next++
	return s.next < len(s.part.result.Groups)
}

// At implements storage.SeriesSet.
func (s *partSet) At() storage.Series {
	return &partSeries{req: s.part.req, points: s.part.result.Groups[s.next]}
}

// Err implements storage.SeriesSet.
func (*partSet) Err() error { return nil }

// Warnings implements storage.SeriesSet.
func (s *partSet) Warnings() annotations.Annotations {
	return annotationsOf(s.part.result.Notes)
}

// partSeries is one group: a sample at each step, a stale marker where there is none, so
// that nothing before it counts there.
type partSeries struct {
	req    *partial.Request
	points *partial.Points
}

// Labels implements storage.Series.
func (s *partSeries) Labels() labels.Labels { return s.points.Labels }

// Read implements model.Series.
func (s *partSeries) Read(dst *model.Columns) error {
	start, step := s.req.Start.UnixMilli(), max(1, s.req.Step.Milliseconds())
	for i, n := range s.points.N {
		switch t := start + int64(i)*step; {
		case n == 0:
			dst.T, dst.V = append(dst.T, t), append(dst.V, math.Float64frombits(value.StaleNaN))
		case s.points.H != nil:
			dst.Hist = append(dst.Hist, model.HistogramSample{T: t, FH: s.points.H[i].Copy()})
		default:
			dst.T, dst.V = append(dst.T, t), append(dst.V, s.points.V[i])
		}
	}
	return nil
}

// ReadWindows implements model.WindowedSeries. It keeps the counter reset hints of the results.
func (s *partSeries) ReadWindows(dst *model.Columns, _ *model.Windows) error {
	if s.points.H == nil || dst.Histograms == nil {
		return s.Read(dst)
	}
	start, step := s.req.Start.UnixMilli(), max(1, s.req.Step.Milliseconds())
	for i, n := range s.points.N {
		if t := start + int64(i)*step; n == 0 {
			dst.Histograms.AppendStale(t)
		} else {
			dst.Histograms.Append(t, &s.points.H[i], false)
		}
	}
	return nil
}

// Iterator implements storage.Series.
func (s *partSeries) Iterator(chunkenc.Iterator) chunkenc.Iterator {
	return &partIterator{s: s, start: s.req.Start.UnixMilli(), step: max(1, s.req.Step.Milliseconds()), i: -1}
}

type partIterator struct {
	s           *partSeries
	start, step int64
	i           int
}

// Next implements chunkenc.Iterator.
func (it *partIterator) Next() chunkenc.ValueType {
	it.i = min(it.i+1, len(it.s.points.V))
	return it.at()
}

func (it *partIterator) at() chunkenc.ValueType {
	if it.i >= len(it.s.points.V) {
		return chunkenc.ValNone
	}
	if p := it.s.points; p.H != nil && p.N[it.i] > 0 {
		return chunkenc.ValFloatHistogram
	}
	return chunkenc.ValFloat
}

// Seek implements chunkenc.Iterator.
func (it *partIterator) Seek(t int64) chunkenc.ValueType {
	if n := (t - it.start + it.step - 1) / it.step; t > it.start {
		it.i = max(it.i, int(min(n, int64(len(it.s.points.V)))))
	}
	it.i = max(it.i, 0)
	return it.at()
}

// At implements chunkenc.Iterator.
func (it *partIterator) At() (int64, float64) {
	if it.s.points.N[it.i] == 0 {
		return it.AtT(), math.Float64frombits(value.StaleNaN)
	}
	return it.AtT(), it.s.points.V[it.i]
}

// AtHistogram implements chunkenc.Iterator. All histograms are float histograms.
func (it *partIterator) AtHistogram(*histogram.Histogram) (int64, *histogram.Histogram) {
	return it.AtT(), nil
}

// AtFloatHistogram implements chunkenc.Iterator. The result is a copy.
func (it *partIterator) AtFloatHistogram(h *histogram.FloatHistogram) (int64, *histogram.FloatHistogram) {
	if h == nil {
		h = &histogram.FloatHistogram{}
	}
	it.s.points.H[it.i].CopyTo(h)
	return it.AtT(), h
}

// AtT implements chunkenc.Iterator.
func (it *partIterator) AtT() int64 { return it.start + int64(it.i)*it.step }

// AtST implements chunkenc.Iterator.
func (*partIterator) AtST() int64 { return 0 }

// Err implements chunkenc.Iterator.
func (*partIterator) Err() error { return nil }
