package pushdown

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/query/internal/cache"
	"github.com/strandline-db/strandline/query/internal/computed"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/execute"
	"github.com/strandline-db/strandline/query/internal/fragment"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/query/internal/plan"
	"github.com/strandline-db/strandline/query/internal/syntax"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

// maxConcurrentFragments is the maximum number of fragments of one query that are in flight.
const maxConcurrentFragments = 8

// Coordinator pushes down the fragments of queries.
type Coordinator struct {
	Cluster    model.Scatterer
	Parser     *syntax.Parser
	Executor   *execute.Executor // for the small sides of joins
	MaxSamples int
	Session    uint64 // see partial.Request.Session
	Clock      clock.Clock
	Logger     *slog.Logger
}

// push is the state of Coordinator.Push.
type push struct {
	*Coordinator
	query *execute.Query
	cache *cache.Cache // may be nil
	spent atomic.Int64 // samples of the allowance that the fragments have read
}

// part is a fragment and its outcome.
type part struct {
	*plan.Fragment
	req partial.Request

	result  *partial.Answer // nil if it has failed
	vector  *computed.Vector
	failure error
	took    time.Duration

	// Of the small sides of its joins.
	operandTraces []*exec.Trace
	operandOrder  uint64 // see exec.Result
	operandTied   bool
}

// Pushed is the fragments of a query that have succeeded, in the order of their positions.
type Pushed []*part

// Push evaluates the fragments of a query, and changes q to the rest. It fails only if the query has exceeded its allowance, or
// for a lack of memory that reading the raw samples cannot avoid. prepared has the label work of repeated fragments, and may be
// nil.
func (c *Coordinator) Push(ctx context.Context, q *execute.Query, prepared *cache.Cache) (Pushed, error) {
	if !q.Plan.Settings.PushDown {
		return nil, nil
	}
	p := &push{Coordinator: c, query: q, cache: prepared}
	stage, end := q.Tracer.Stage("push down aggregations")
	parts, err := p.runAll(context.WithValue(ctx, localKey{}, true))
	end()
	if q.Tracer != nil {
		p.describe(stage, parts)
	}
	if err != nil {
		return nil, err
	}
	limit := &q.Source.Allowance
	limit.Spent = p.spent.Load()
	limit.Report(limit.Spent)
	if err := limit.Check(limit.Spent); err != nil {
		return nil, err
	}
	return p.substitute(ctx, parts), nil
}

type localKey struct{}

// IsLocal reports whether the context of a fragment is that of a query on this node.
func IsLocal(ctx context.Context) bool { return ctx.Value(localKey{}) != nil }

// runAll runs the fragments of the plan, and then those that replace the failed ones.
func (p *push) runAll(ctx context.Context) (parts []*part, _ error) {
	planned := p.query.Plan
	for fragments := planned.Fragments; len(fragments) > 0; {
		first := len(parts)
		for _, f := range fragments {
			parts = append(parts, &part{Fragment: f, req: planned.Request(f)})
		}
		var group errgroup.Group
		group.SetLimit(maxConcurrentFragments)
		for _, identical := range groupIdentical(parts[first:]) {
			group.Go(func() error { return p.runIdentical(ctx, identical) })
		}
		if err := group.Wait(); err != nil {
			return parts, err
		}
		fragments = nil
		for _, x := range parts[first:] {
			if x.result == nil {
				fragments = append(fragments, planned.Instead(ctx, x.Fragment, len(parts)+len(fragments), p.Parser)...)
			} else {
				x.vector = computed.NewVector(x.Marker, &x.req, x.result.Groups, x.result.Candidates)
			}
		}
	}
	return parts, nil
}

// groupIdentical groups the parts that differ only in their position. Each group is evaluated once, so its parts have the same
// result regardless of concurrent writes.
func groupIdentical(parts []*part) (groups [][]*part) {
	indexes := map[string]int{}
	for _, x := range parts {
		req := x.req
		req.Text = strings.TrimSpace(req.Text)
		key := string(req.Append(nil))
		i, seen := indexes[key]
		if !seen {
			i = len(groups)
			indexes[key] = i
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], x)
	}
	return groups
}

// runIdentical sets the results or the failures of identical parts.
func (p *push) runIdentical(ctx context.Context, identical []*part) error {
	var result *partial.Answer
	var err error
	for i, x := range identical {
		start := p.Clock.Now()
		if i == 0 || len(result.Notes) > 0 { // annotations contain their position in the query
			result, err = p.run(ctx, x)
		}
		x.took = p.Clock.Now().Sub(start)
		if budget.Exhausted(err) && errors.Is(err, model.ErrOverloaded) { // other reads hold the memory
			return err
		}
		if err != nil {
			for _, x := range identical[i:] {
				x.failure = err
			}
			p.Logger.DebugContext(ctx, "aggregation not pushed down; reading raw samples instead", "aggregation", &x.req, "err", err)
			return nil
		}
		x.result = result
	}
	p.spent.Add(result.Cost.Metered)
	return nil
}

// run returns the merged result of a part.
func (p *push) run(ctx context.Context, x *part) (_ *partial.Answer, err error) {
	defer func() {
		if cause := recover(); cause != nil { // This runs in its own goroutine, so a panic would stop the process.
			p.Logger.ErrorContext(ctx, "partial aggregation panicked", "panic", cause, "stack", string(debug.Stack()))
			err = fmt.Errorf("unexpected error: %v", cause)
		}
	}()
	switch {
	case len(x.Joins) > 0:
		return p.gatherJoin(ctx, x)
	case x.req.Op == partial.Collect || x.req.Relabels:
		return p.gatherUnlessUnfit(ctx, x.req)
	}
	return p.gather(ctx, x.req)
}

// substitute makes the query read the results of the parts that have succeeded, and returns those.
func (p *push) substitute(ctx context.Context, parts []*part) Pushed {
	q := p.query
	pushed := slices.DeleteFunc(slices.Clone(parts), func(x *part) bool { return x.result == nil })
	// Of two equal annotations, the result shows the later one.
	slices.SortFunc(pushed, func(a, b *part) int { return cmp.Compare(a.Expr.PositionRange().Start, b.Expr.PositionRange().Start) })
	var fragments []*plan.Fragment
	for _, x := range pushed {
		fragments = append(fragments, x.Fragment)
		q.Source.Computed = append(q.Source.Computed, x.vector)
		for _, note := range x.result.Notes {
			if !q.Source.Recorder.ReadNote(note.Raw) {
				q.Source.Notes = append(q.Source.Notes, note)
			}
		}
	}
	if len(pushed) < len(parts) {
		q.Local = q.Plan.LocalAfter(ctx, fragments)
	}
	return pushed
}

// describe adds the outcome of each fragment and the declined aggregations of the plan to the stage of a trace.
func (p *push) describe(stage *exec.Trace, parts []*part) {
	var declined []string
	for _, d := range p.query.Plan.Declined {
		declined = append(declined, fmt.Sprintf("%s is not pushed down: %s", d.Expr.Op, d.Reason))
	}
	stage.Note = strings.Join(slices.Compact(declined), "; ")
	for _, x := range parts {
		trace := &exec.Trace{Name: p.query.Tracer.Excerpt(x.Expr), Seconds: x.took.Seconds(), Parts: x.operandTraces}
		if x.failure != nil {
			trace.Note = "fell back to reading raw samples: " + x.failure.Error()
		}
		if x.vector != nil {
			c := x.result.Cost
			trace.Counts = exec.Counts{SeriesIn: c.Series, SeriesOut: x.vector.Len(), Samples: c.SamplesRead,
				Summarized: c.Sources.Summarized, RolledUp: c.Sources.RolledUp, Bytes: c.Sources.Bytes}
		}
		stage.Parts = append(stage.Parts, trace)
	}
}

// AddTo changes the statistics and the order in the result for the rest of a query to those of an evaluation on one node.
func (pushed Pushed) AddTo(res *execute.Result) {
	for _, x := range pushed {
		cost, points := x.result.Cost, x.vector.SamplesRead()
		cost.SamplesRead -= points
		if x.req.Once {
			everyStep := x.req
			everyStep.Once = false
			points *= int64(everyStep.Steps())
		}
		cost.Samples -= points
		cost.Series -= x.vector.Len()
		res.AddCost(cost)
		res.Order += x.order()
		res.Tied = res.Tied || x.operandTied
	}
}

// order is the equivalent of exec.Result.Order for a part.
func (x *part) order() (hash uint64) {
	if x.req.Op == partial.Absent { // its only group exists if the series of any node are absent
		return 0
	}
	for _, g := range x.result.Groups {
		hash = fragment.CombineHashes(hash, g.First.Hash())
	}
	return hash + x.operandOrder
}
