package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/prometheus/prometheus/util/stats"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/query/exec"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/partial"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// A result that is pushed down stays in memory until the query ends, and is several times as large as in a local
// evaluation. It may therefore use only 1/partialShare of the read's memory, or minPartialBytes. The samples of a larger
// one are streamed instead.
const (
	partialShare    = 4
	minPartialBytes = 64 << 10
)

// Reasons for reading the raw samples, as traces show them.
var (
	errLargeResult   = errors.New("the partial result is too large")
	errRecentlyUnfit = errors.New("a recent attempt to push down this expression has failed")
)

// maxScatters is how many fragments of one query are asked for at a time.
const maxScatters = 8

// scattered is the Queryable of a query over data on several nodes. It pushes down subexpressions, and
// replaces them with selectors for their results.
type scattered struct {
	*Queryable
	e         *Engine
	isOperand bool // the query is the small side of a join
	noCache   bool
	parts     []*part // that were pushed down
	results   computed
	spent     atomic.Int64 // samples of the allowance that the parts have read
	tracer    *exec.Tracer // nil unless a trace was requested
}

// part is one subexpression and its result.
type part struct {
	req   *partial.Request
	at    parser.Expr
	slot  *parser.Expr // the expression that the result replaces
	joins []vectorJoin

	result   *partial.Answer // nil if it was not pushed down
	why      string          // the reason for that
	served   *computedVector
	took     time.Duration
	operands []*Trace

	operandOrder uint64 // see exec.Result
	operandTied  bool
}

// source returns the Queryable for one query: a scattered one if some shards are on other nodes.
func (e *Engine) source(stats bool) storage.Queryable {
	// The per-step statistics would lack the work of the other nodes.
	if e.scatterer == nil || stats && e.opts.PerStepStats || !e.scatterer.Elsewhere() {
		return e.q
	}
	return &scattered{Queryable: e.q, e: e}
}

// evaluate pushes down the aggregations of q, whose Queryable is s, and calls run to evaluate the rest.
func (s *scattered) evaluate(ctx context.Context, q *dispatchedQuery, run func(context.Context) *promql.Result) *promql.Result {
	if stmt, ok := q.Statement().(*parser.EvalStmt); ok {
		s.tracer = q.tracer
		s.noCache = s.noCache || q.noCache
		stage, end := s.tracer.Stage("push down aggregations")
		cluster, ok := s.e.scatterer.(model.ExtendedScatterer)
		p := &plan{e: s.e, stmt: stmt, text: q.String(), starts: q.startTimestamps, extended: ok && cluster.Extended(), noJoins: s.isOperand}
		p.repeated = s.e.cache != nil && !s.noCache && s.e.cache.isPrepared(preparedKey{text: p.text, scope: scope.Of(ctx).String()})
		err := s.scatter(ctx, p)
		end()
		if s.tracer != nil {
			stage.Parts = s.trace(p)
		}
		if err != nil {
			return &promql.Result{Err: err}
		}
	}
	a := allowanceOf(ctx)
	a.spent = s.spent.Load()
	a.tell(a.spent)
	if err := a.check(a.spent); err != nil {
		return &promql.Result{Err: err}
	}
	res := run(a.Context(ctx))
	s.adjust(q.Stats())
	q.order += s.order()
	q.tied = q.tied || slices.ContainsFunc(s.parts, func(x *part) bool { return x.operandTied })
	return res
}

// order is the equivalent of exec.Result.Order for the aggregations that were pushed down.
func (s *scattered) order() (sum uint64) {
	for _, x := range s.parts {
		if x.req.Op == partial.Absent { // its only group exists if the series of any node are absent
			continue
		}
		var order uint64
		for _, g := range x.result.Groups {
			order = combineHashes(order, g.First.Hash())
		}
		sum += order + x.operandOrder
	}
	return sum
}

// combineHashes returns a hash of an ordered pair.
func combineHashes(a, b uint64) uint64 { return bits.RotateLeft64(a, 7)*0x9e3779b97f4a7c15 + b }

// scatter pushes down subexpressions and replaces them in the query. One that fails stays in the query, so
// that reading the raw samples gives the result or the error. Only a lack of memory that this cannot avoid is returned.
func (s *scattered) scatter(ctx context.Context, p *plan) error {
	if !p.extended && scope.Of(ctx) != nil { // Older nodes would reject the fragments.
		return nil
	}
	p.findParts()
	for done := 0; done < len(p.parts); {
		round := p.parts[done:]
		done = len(p.parts)
		var eg errgroup.Group
		eg.SetLimit(maxScatters)
		for _, same := range alike(round) {
			eg.Go(func() error { return s.push(ctx, same) })
		}
		if err := eg.Wait(); err != nil {
			return err
		}
		for _, x := range round {
			if x.result == nil {
				for _, j := range x.joins {
					p.walk(j.operand, false)
				}
				continue
			}
			s.parts = append(s.parts, x)
			x.served = s.results.replace(x.slot, x.req, x.result.Groups, x.result.Candidates)
			x.result.Notes = slices.DeleteFunc(x.result.Notes, func(n partial.Note) bool {
				return downsampled.RecorderOf(ctx).ReadNote(n.Raw)
			})
		}
	}
	// Of two equal annotations, the result shows the later one.
	slices.SortFunc(s.parts, func(a, b *part) int { return cmp.Compare(a.at.PositionRange().Start, b.at.PositionRange().Start) })
	return nil
}

// push sets the results of identical parts, or the reason why they cannot be pushed down.
func (s *scattered) push(ctx context.Context, same []*part) error {
	var a *partial.Answer
	var err error
	for i, x := range same {
		start := s.e.opts.Clock.Now()
		if i == 0 || len(a.Notes) > 0 { // annotations contain their position in the query
			a, err = s.result(ctx, x)
		}
		x.took = s.e.opts.Clock.Now().Sub(start)
		if budget.Exhausted(err) && (errors.Is(err, model.ErrOverloaded) || !x.req.Extended || !s.e.sendsNumbered()) {
			return err
		}
		if err != nil {
			for _, x := range same {
				x.why = err.Error()
			}
			s.e.opts.Logger.DebugContext(ctx, "aggregation not pushed down; reading raw samples instead", "aggregation", x.req, "err", err)
			return nil
		}
		x.result = a
	}
	s.spent.Add(a.Cost.Metered)
	return nil
}

// result returns the merged result of a part.
func (s *scattered) result(ctx context.Context, x *part) (_ *partial.Answer, err error) {
	defer func() {
		if p := recover(); p != nil { // This runs in its own goroutine, so a panic would stop the process.
			s.e.opts.Logger.ErrorContext(ctx, "partial aggregation panicked", "panic", p, "stack", string(debug.Stack()))
			err = fmt.Errorf("unexpected error: %v", p)
		}
	}()
	if len(x.joins) > 0 {
		return s.gatherJoin(ctx, x)
	}
	if x.req.Op == partial.Collect || x.req.Relabels {
		return s.gatherUnlessUnfit(ctx, x.req)
	}
	return s.gather(ctx, *x.req)
}

// gatherUnlessUnfit is like gather, but does not repeat a request that has recently been unfit, because the nodes
// would do much of the work twice.
func (s *scattered) gatherUnlessUnfit(ctx context.Context, req *partial.Request) (*partial.Answer, error) {
	history, release := s.history(ctx, req)
	defer release()
	if history.unfit {
		return nil, errRecentlyUnfit
	}
	a, err := s.gather(ctx, *req)
	history.unfit = a != nil && a.Unfit != "" || errors.Is(err, errLargeResult)
	return a, err
}

// trace describes how each aggregation was evaluated.
func (s *scattered) trace(p *plan) []*Trace {
	list := make([]*Trace, len(p.parts))
	for i, x := range p.parts {
		list[i] = &Trace{Name: s.tracer.Excerpt(x.at), Seconds: x.took.Seconds(), Parts: x.operands}
		if x.served == nil {
			if x.why != "" { // otherwise the query has failed
				list[i].Note = "fell back to reading raw samples: " + x.why
			}
			continue
		}
		c := x.result.Cost
		list[i].Counts = exec.Counts{SeriesIn: c.Series, SeriesOut: int64(len(x.served.series)), Samples: c.SamplesRead,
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

// gather returns the merged responses of all nodes to a request.
func (s *scattered) gather(ctx context.Context, req partial.Request) (*partial.Answer, error) {
	allowed := allowanceOf(ctx)
	if err := allowed.check(s.spent.Load()); err != nil {
		return nil, err
	}
	req.Allowance, req.Trace = allowed.Samples, s.tracer != nil
	a, err := s.request(ctx, &req)
	if err == nil && a.Unfit == errNeedsObjects.Error() {
		reads := model.ObjectReadsOf(ctx)
		if err := reads.Wait(ctx); err != nil {
			return nil, err
		}
		omissions, _ := model.OmissionsOf(ctx)
		if deadline, ok := ctx.Deadline(); ok && omissions != nil { // only reading the samples can give a partial result
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
			defer cancel()
		}
		req.Objects = true
		a, err = s.request(ctx, &req)
		reads.Add(a.Cost.Objects)
	}
	if err == nil && a.Unfit != "" {
		err = errors.New(a.Unfit)
	}
	return a, err
}

// request sends a request to all nodes and merges their responses.
func (s *scattered) request(ctx context.Context, req *partial.Request) (_ *partial.Answer, err error) {
	none, memory := &partial.Answer{}, &budget.Meter{Read: budget.Of(ctx)}
	defer func() {
		if err != nil {
			memory.ReleaseTo(0)
		}
	}()
	req.Numbered = req.Extended && s.e.sendsNumbered() || req.RequiresNumbered()
	req.MaxBytes = max(budget.Of(ctx).Remaining()/partialShare, minPartialBytes)
	answers, err := s.send(ctx, req, memory)
	if req.Numbered && rejectsRequest(err) { // a node runs the previous release
		s.e.numberedRejected.Store(new(s.e.opts.Clock.Now()))
		if !req.RequiresNumbered() {
			req.Numbered = false
			answers, err = s.send(ctx, req, memory)
		}
	}
	if err == nil && !req.Histograms && partial.NeedHistograms(answers) {
		req.Histograms = true
		answers, err = s.send(ctx, req, memory)
	}
	if err != nil {
		return none, err
	}
	a := partial.Merge(req, answers)
	if req.MaxSeries > 0 && a.Cost.Series > int64(req.MaxSeries) {
		return none, model.TooManySeries(req.MaxSeries)
	}
	size := a.Bytes()
	if req.Numbered && int64(size) > req.MaxBytes {
		return none, errLargeResult
	}
	return a, footprint.Resize(memory, size)
}

// send sends a request to the nodes and decodes their responses.
func (s *scattered) send(ctx context.Context, req *partial.Request, memory *budget.Meter) ([]*partial.Answer, error) {
	req.Scope = scope.Of(ctx).String()
	received, release := s.receivedLabels(req)
	defer release()
	b := req.Append(nil)
	if len(b) > model.MaxFragmentRequest && !req.Extended {
		return nil, errUnfit
	}
	all, err := s.e.scatterer.Scatter(ctx, b)
	if err != nil {
		return nil, err
	}
	return received.Parse(memory, all, req, s.e.opts.MaxSamples)
}

// adjust makes the statistics those of a query that was not done in parts.
func (s *scattered) adjust(st *stats.Statistics) {
	if st == nil || st.Samples == nil {
		return
	}
	for _, x := range s.parts {
		c, points := x.result.Cost, x.served.read.Load()
		st.Samples.SamplesRead += c.SamplesRead - points
		if x.req.Once {
			points *= int64(stepsOf(x.req))
		}
		st.Samples.TotalSamples += c.Samples - points
		st.Samples.TotalSeries += c.Series - int64(len(x.served.series))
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
	if r := q.s.results.find(ms); r != nil {
		return &computedSet{list: r.selectAll(), notes: q.s.warnings(), cost: footprint.SelectorOf(ctx, ms)}
	}
	return q.Querier.Select(ctx, sorted, hints, ms...)
}

// reader implements columnarSource. It serves the same pushed-down results as Querier.
func (s *scattered) reader() (model.Reader, Limits) {
	return model.Wrap(Metered(s.r), model.Middleware{Select: s.results.selectStreams}), s.limits
}

func (s *scattered) warnings() (all annotations.Annotations) {
	for _, x := range s.parts {
		all.Merge(annotationsOf(x.result.Notes))
	}
	return all
}
