package fragment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/admit"
	"github.com/strandline-db/strandline/query/internal/allowance"
	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/cache"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/execute"
	"github.com/strandline-db/strandline/query/internal/notes"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/query/internal/plan"
	"github.com/strandline-db/strandline/query/internal/promstorage"
	"github.com/strandline-db/strandline/query/internal/syntax"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// errUnfit wraps the reason why a fragment cannot be evaluated separately on each node.
var errUnfit = errors.New("cannot push down the aggregation")

// ErrNeedsObjects fails a fragment that would wait for the object store without Request.Objects. Nodes
// recognize it by its text.
var ErrNeedsObjects = errors.New("the fragment requires the object store")

// Evaluator evaluates fragments.
type Evaluator struct {
	Parser   *syntax.Parser
	Executor *execute.Executor
	Cache    *cache.Cache // may be nil
	// MaxSamples limits the groups and the batch of series that a fragment holds.
	MaxSamples int
	// BatchPoints is the approximate number of points in a batch for the Prometheus engine. 0: defaultBatchPoints.
	BatchPoints int
}

// Input has the arguments of an evaluation.
type Input struct {
	Request *partial.Request
	// Reader has the shards of the node. It must apply the scope of its context.
	Reader model.Reader
	// SplitLabel is the replica label if the series of an HA pair may be on different nodes, and otherwise "".
	SplitLabel   string
	SubqueryStep time.Duration
}

// Output is the outcome of an evaluation.
type Output struct {
	// Response is nil if the querying node must receive Err instead.
	Response []byte
	Cost     admit.Cost
	Err      error
}

// evaluation is the state of Evaluator.Evaluate.
type evaluation struct {
	*Evaluator
	Input
	source   promstorage.Queryable
	work     *labelWork
	prepared *exec.Prepared // nil unless the fragment is repeated
}

// Evaluate returns the encoded response to a request.
func (e *Evaluator) Evaluate(ctx context.Context, in Input) Output {
	req := in.Request
	if !req.Objects {
		ctx = model.WithObjectReads(ctx, &model.ObjectReads{BeforeWait: func(context.Context) error { return ErrNeedsObjects }})
	}
	ev := &evaluation{Evaluator: e, Input: in, work: &labelWork{}}
	lease := acquireWork(e.Cache, req)
	defer lease.Release()
	if lease.Work != nil {
		ev.work = lease.Work
		ev.prepared = &lease.Work.prepared
		defer ev.work.joinKeys.prune()
	}
	ev.work.sent.Begin(req)

	answer, err := ev.runWithinAllowance(ctx)
	out := Output{Cost: admit.Cost{Objects: model.ObjectReadsOf(ctx).Take()}, Err: err}
	switch {
	case err == nil:
		answer.Extended = true
		answer.Cost.Objects = out.Cost.Objects
		out.Cost.Series = answer.Cost.Series
		out.Cost.Samples = answer.Cost.SamplesRead
	case ctx.Err() != nil:
		out.Err = context.Cause(ctx)
		return out
	case budget.Exhausted(err):
		return out
	case errors.Is(err, ErrNeedsObjects):
		answer = &partial.Answer{Unfit: ErrNeedsObjects.Error()}
	default: // reading the raw samples produces the result, or the same error
		answer = &partial.Answer{Unfit: err.Error()}
	}
	out.Response = ev.work.sent.Append(nil, answer, req.Op)
	if len(out.Response) > model.MaxFragmentAnswer {
		out.Response = (&partial.Answer{Unfit: "the partial result is too large"}).Append(nil, req.Op)
	}
	return out
}

// runWithinAllowance is run in the scope and with the allowance of the request. Beyond the allowance, the response has no
// groups, and its cost makes the query fail.
func (ev *evaluation) runWithinAllowance(ctx context.Context) (*partial.Answer, error) {
	req := ev.Request
	ctx = scope.Unrestricted(ctx)            // The coordinator has checked its context, so an empty Scope is the unrestricted one.
	if scope.Of(ctx).String() != req.Scope { // the request is from another node
		s, err := scope.FromString(req.Scope)
		if err != nil {
			return nil, err
		}
		ctx = scope.With(ctx, s)
	}
	var read allowance.LastCount
	ev.source.Storage = &promstorage.Storage{Reader: ev.Reader, Limits: promstorage.Limits{MaxSeries: req.MaxSeries, MaxSamples: int64(ev.MaxSamples)}}
	ev.source.Allowance = allowance.Allowance{Samples: req.Allowance, Meter: &read}
	answer, err := ev.run(ctx)
	if read.Load() > req.Allowance {
		answer, err = &partial.Answer{}, nil
	}
	if err != nil {
		return nil, err
	}
	answer.Cost.Metered = read.Load()
	return answer, nil
}

// run evaluates the request with the columnar engine if possible, and otherwise with the Prometheus engine.
func (ev *evaluation) run(ctx context.Context) (*partial.Answer, error) {
	req := ev.Request
	if !req.Numbered {
		return nil, fmt.Errorf("%w: the request has an unsupported version", errUnfit)
	}
	stmt, err := ev.parse(ctx)
	if err != nil {
		return nil, err
	}
	if req.Measure {
		return measureJoins(ctx, ev.Reader, &stmt.EvalStmt, req)
	}
	answer, err := ev.runColumnar(ctx, stmt)
	columnarOnly := req.Op.Ranks() || !req.Op.Aggregates() || req.Relabels || len(req.Operands) > 0
	if errors.Is(err, exec.ErrUnsupported) && !columnarOnly {
		return ev.runBatches(ctx, stmt)
	}
	return answer, err
}

func (ev *evaluation) parse(ctx context.Context) (*syntax.Statement, error) {
	req := ev.Request
	stmt, err := ev.Parser.Parse(ctx, syntax.Request{Text: req.Text, Start: req.Start, End: req.End, Step: req.Step, Lookback: req.Lookback, SubqueryStep: ev.SubqueryStep})
	if err != nil || !req.SkipBuckets {
		return stmt, err
	}
	// The function that allows skipping the buckets is not part of the fragment.
	skipping := *stmt
	skipping.Expr = ast.Copy(stmt.Expr)
	parser.Inspect(skipping.Expr, func(n parser.Node, _ []parser.Node) error {
		if vs, ok := n.(*parser.VectorSelector); ok {
			vs.SkipHistogramBuckets = true
		}
		return nil
	})
	return &skipping, nil
}

// newQuery returns the arguments for one engine, with a new recorder.
func (ev *evaluation) newQuery(ctx context.Context, stmt *syntax.Statement, settings plan.Settings) *execute.Query {
	settings.IgnoreStarts = ev.Request.Starts == partial.IgnoreStarts
	p := plan.New(ctx, stmt, settings, ev.Parser)
	q := &execute.Query{Plan: p, Local: p.Local, Source: ev.source}
	q.Source.Recorder = &downsampled.Recorder{}
	return q
}

// runColumnar streams the series of the expression into the partial result.
func (ev *evaluation) runColumnar(ctx context.Context, stmt *syntax.Statement) (*partial.Answer, error) {
	req := ev.Request
	joins, expr, err := newJoinState(stmt.Expr, req, &ev.work.joinKeys)
	if err != nil {
		return nil, err
	}
	q := ev.newQuery(ctx, stmt, plan.Settings{})
	q.Local = plan.Local{Expr: expr}
	q.Prepared = ev.prepared
	columnar := ev.Executor.Columnar(q)
	columnar.Reader = joins.operands.Wrap(ev.checkedReader(columnar.Reader, joins))
	ctx = downsampled.WithRecorder(ctx, q.Source.Recorder)

	fold, memory := partial.NewFold(req, ev.MaxSamples), budget.Meter{Read: budget.Of(ctx)}
	checkAndCharge := func() error {
		if err := checkFold(fold); err != nil {
			return err
		}
		return memory.GrowTo(fold.Bytes() + joinKeyBytes*len(joins.selected))
	}
	var res *exec.Result
	if req.Op.Ranks() {
		res, err = exec.EachSpan(ctx, columnar, func(s *exec.Span) error {
			fold.AddSpan(s.Labels, joins.storedLabels(s.Labels), s.From, s.Values, s.Histograms)
			return checkAndCharge()
		})
	} else {
		series := &resultSeries{joins: joins}
		res, err = exec.EachIdentifiedSpan(ctx, columnar, func(s *exec.Span, id exec.Identity) error {
			series.Identity = id
			fold.AddSelected(&ev.work.sent, series, s.From, s.Values, s.Histograms)
			return checkAndCharge()
		})
	}
	if err != nil {
		memory.ReleaseTo(0)
		return nil, err
	}
	out := &partial.Answer{Groups: fold.Groups(), Candidates: fold.Candidates(), Cost: execute.CostOf(res.Stats)}
	joins.finish(out)
	if req.Trace {
		out.Cost.Sources = partial.Sources{Summarized: res.Summarized, RolledUp: res.RolledUp, Bytes: res.Bytes}
	}
	out.Notes, err = notes.Encode(q.Source.Recorder.Summary().Report(res.Notes), req.Text)
	return out, err
}

func checkFold(f *partial.Fold) error {
	if reason := f.Unfit(); reason != "" {
		return fmt.Errorf("%w: %s", errUnfit, reason)
	}
	return nil
}

// checkedReader returns a reader that applies checkSeries to the selected series, and registers them with the joins.
func (ev *evaluation) checkedReader(r model.Reader, joins *joinState) model.Reader {
	dropsName := ev.Request.Metric != ""
	return model.Wrap(r, model.Middleware{
		Select: func(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
			reqs = slices.Clone(reqs)
			for i := 0; dropsName && i < len(reqs); i++ { // only a narrowed request reports Stream.Untyped
				reqs[i] = new(*reqs[i])
				reqs[i].Narrowed = append(slices.Clip(reqs[i].Narrowed), commonmodel.MetricTypeLabel)
			}
			streams, err := next(ctx, reqs)
			for _, s := range streams {
				s.Map(func(list []model.Series) ([]model.Series, error) {
					return list, cmp.Or(checkSeries(list, ev.SplitLabel, dropsName && !s.Untyped), joins.register(list))
				})
			}
			return streams, err
		},
	})
}

// checkSeries rejects series whose results can depend on those of other nodes: series with splitLabel, unless it is "", and if
// checkTypes is set, series with a type or a unit. It does not use their keys if there is nothing to check.
func checkSeries(list []model.Series, splitLabel string, checkTypes bool) error {
	for _, s := range list {
		if splitLabel != "" && model.KeyHas(s.Key(), splitLabel) {
			return fmt.Errorf("%w: the series of an HA pair may be stored on different nodes", errUnfit)
		}
		if checkTypes && (model.KeyHas(s.Key(), commonmodel.MetricTypeLabel) || model.KeyHas(s.Key(), commonmodel.MetricUnitLabel)) {
			return fmt.Errorf("%w: series have __type__ or __unit__ labels, which the expression drops", errUnfit)
		}
	}
	return nil
}
