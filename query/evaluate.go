package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/strandline-db/strandline/query/exec"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/partial"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// batchPoints is about how many points of single series an evaluation of a fragment
// holds at a time; the groups that they are folded into come on top.
const batchPoints = 1 << 19

// errUnfit wraps why an aggregation can't be done in parts.
var errUnfit = errors.New("cannot push down the aggregation")

// errNeedsObjects fails a fragment that would wait for the object store without Request.Objects. Nodes
// recognize it by its text.
var errNeedsObjects = errors.New("the fragment requires the object store")

var _ model.FragmentFunc = (*Engine)(nil).Fragment

// Fragment implements model.FragmentFunc. It computes a partial aggregation over the series of r,
// for this engine or another node's. Fragments for other nodes have their own slots, so that
// nodes whose queries wait for each other's fragments cannot deadlock.
func (e *Engine) Fragment(ctx context.Context, r model.Reader, request []byte) (_ []byte, why error) {
	req, err := partial.ParseRequest(request)
	if err != nil {
		return nil, err
	}
	ctx, end := span(ctx, req.String(), SourceFragment)
	defer func() { end(why) }()
	ctx, cancel := context.WithTimeout(ctx, e.opts.Timeout)
	defer cancel()
	ctx, done, err := e.active.enter(ctx, ActiveQuery{Expr: req.String(), Client: "fragment", Source: SourceFragment, Scope: req.Scope,
		Start: req.Start, End: req.End, Step: req.Step})
	if err != nil {
		return nil, err
	}
	defer budget.Of(ctx).Close()
	if downsampled.RecorderOf(ctx) == nil { // otherwise, the query on this node has been charged
		if _, err := budget.Of(ctx).ReserveParse(ParsedBytes(req.Text) + ParsedBytes(req.Scope)); err != nil {
			done(cost{}, err)
			return nil, err
		}
	}
	if !req.Objects {
		ctx = model.WithObjectReads(ctx, &model.ObjectReads{BeforeWait: func(context.Context) error { return errNeedsObjects }})
	}
	work := fragmentWork{sent: &partial.SentLabels{}, joinKeys: &joinKeyCache{}}
	if entry := e.preparedFragment(req); entry != nil {
		defer e.cache.releasePrepared(entry)
		work = fragmentWork{&entry.Prepared, &entry.sent, &entry.joinKeys}
		defer work.joinKeys.prune()
	}
	work.sent.Begin(req)
	a, err := e.evaluateAllowed(ctx, r, req, work)
	took := cost{objects: model.ObjectReadsOf(ctx).Take()}
	if a != nil {
		a.Cost.Objects, a.Extended = took.objects, req.Extended
		took.series, took.samples = a.Cost.Series, a.Cost.SamplesRead
	}
	ended := context.Cause(ctx) // before done, which ends it in any case
	done(took, err)
	switch {
	case err == nil:
	case ended != nil:
		return nil, ended
	case budget.Exhausted(err):
		return nil, err
	case errors.Is(err, errNeedsObjects):
		a = &partial.Answer{Unfit: errNeedsObjects.Error()}
	default: // the samples, or the same error, will come when they are asked for
		a = &partial.Answer{Unfit: err.Error()}
	}
	var b []byte
	if req.Numbered {
		b = work.sent.Append(nil, a, req.Op)
	} else {
		b = a.Append(nil, req.Op)
	}
	if len(b) > model.MaxFragmentAnswer {
		return (&partial.Answer{Unfit: "the partial result is too large"}).Append(nil, req.Op), nil
	}
	return b, nil
}

// fragmentWork is the label work that the evaluation of a fragment uses and updates.
type fragmentWork struct {
	prepared *exec.Prepared // nil unless the fragment is repeated
	sent     *partial.SentLabels
	joinKeys *joinKeyCache
}

// evaluateAllowed is evaluate within the request's allowance. Beyond that the answer has no groups:
// who asked sees from its cost that the query fails.
func (e *Engine) evaluateAllowed(ctx context.Context, r model.Reader, req *partial.Request, work fragmentWork) (*partial.Answer, error) {
	if scope.Of(ctx).String() != req.Scope { // the request is from another node
		s, err := scope.FromString(req.Scope)
		if err != nil {
			return nil, err
		}
		ctx = scope.With(ctx, s)
	}
	var read lastRead
	a, err := e.evaluate(Allowance{Samples: req.Allowance, Meter: &read}.Context(ctx), r, req, work)
	if read.Load() > req.Allowance {
		a, err = &partial.Answer{}, nil
	}
	if a != nil {
		a.Cost.Metered = read.Load()
	}
	return a, err
}

// evaluate works out a request in batches of series. An error that wraps errUnfit, or any
// other, says why it can't.
func (e *Engine) evaluate(ctx context.Context, r model.Reader, req *partial.Request, work fragmentWork) (*partial.Answer, error) {
	alone := req.ReplicaLabel
	if p, ok := model.As[model.Placed](r); ok && alone != "" && p.PairLabel() == alone {
		r = e.joined(r, alone) // all senders of a series are in r
		alone = ""
	}
	from := NewQueryable(Scoped(r), &Limits{MaxSeries: req.MaxSeries, MaxSamples: int64(e.opts.MaxSamples)})
	columnarOnly := req.Op.Ranks() || req.RequiresNumbered() || len(req.Operands) > 0
	if a, err := e.fold(ctx, from, req, alone, work); !errors.Is(err, exec.ErrUnsupported) || columnarOnly {
		return a, err
	}
	ctx, recorder := downsampled.Record(ctx)
	q := &querier{Queryable: from}
	defer q.Close()
	fold, memory := partial.NewFold(req, e.opts.MaxSamples), budget.Meter{Read: budget.Of(ctx)}
	src := &batches{ctx: ctx, q: q, req: req, alone: alone, fold: fold, size: max(1, min(1024, e.batchPoints/e.pointsOf(req)))}
	out := &partial.Answer{}
	var notes annotations.Annotations
	for first := true; first || src.next < len(src.list); first = false {
		qry, err := e.build(ctx, src, req)
		if err != nil {
			return nil, err
		}
		res := qry.Exec(ctx)
		if res.Err == nil {
			res.Err = cmp.Or(foldResult(fold, req, res.Value), memory.GrowTo(fold.Bytes()))
		}
		if s := qry.Stats().Samples; s != nil {
			out.Cost.Add(costOf(s))
		}
		notes.Merge(res.Warnings)
		qry.Close()
		if res.Err != nil {
			return nil, res.Err
		}
	}
	var err error
	out.Groups = fold.Groups()
	out.Notes, err = notesOf(recorder.Summary().Report(notes), req.Text)
	return out, err
}

// fold evaluates a request with the columnar engine, which streams the series into the partial result.
func (e *Engine) fold(ctx context.Context, from *Queryable, req *partial.Request, alone string, work fragmentWork) (*partial.Answer, error) {
	qry, err := e.build(ctx, from, req)
	if err != nil {
		return nil, err
	}
	defer qry.Close()
	stmt := *qry.Statement().(*parser.EvalStmt) // build makes no others
	if req.Measure {
		return measureJoins(ctx, from, &stmt)
	}
	joins, err := newFragmentJoins(&stmt, req, work.joinKeys)
	if err != nil {
		return nil, err
	}
	fold, memory := partial.NewFold(req, e.opts.MaxSamples), budget.Meter{Read: budget.Of(ctx)}
	q := qry.(*dispatchedQuery).columnarQuery(&stmt, from)
	q.Prepared = work.prepared
	q.Reader = model.Wrap(checkedReader(q.Reader, req, alone, joins), model.Middleware{Select: joins.operands.selectStreams})
	ctx, recorder := downsampled.Record(ctx)
	checkFold := func() error {
		if why := fold.Unfit(); why != "" {
			return fmt.Errorf("%w: %s", errUnfit, why)
		}
		return memory.GrowTo(fold.Bytes() + joinKeyBytes*len(joins.selected))
	}
	var res *exec.Result
	if req.Numbered && !req.Op.Ranks() {
		series := &fragmentSeries{joins: joins}
		res, err = exec.EachIdentifiedSpan(ctx, q, func(s *exec.Span, id exec.Identity) error {
			series.Identity = id
			fold.AddSelected(work.sent, series, s.From, s.Values, s.Histograms)
			return checkFold()
		})
	} else {
		res, err = exec.EachSpan(ctx, q, func(s *exec.Span) error {
			fold.AddSpan(s.Labels, joins.storedLabels(s.Labels), s.From, s.Values, s.Histograms)
			return checkFold()
		})
	}
	if err != nil {
		memory.ReleaseTo(0)
		return nil, err
	}
	out := &partial.Answer{Groups: fold.Groups(), Candidates: fold.Candidates(), Cost: costOf(res.Stats)}
	if joins.finish(out); req.Trace {
		out.Cost.Sources = partial.Sources{Summarized: res.Summarized, RolledUp: res.RolledUp, Bytes: res.Bytes}
	}
	out.Notes, err = notesOf(recorder.Summary().Report(res.Notes), req.Text)
	return out, err
}

func costOf(s *stats.QuerySamples) partial.Cost {
	return partial.Cost{Series: s.TotalSeries, Samples: s.TotalSamples, SamplesRead: s.SamplesRead, Peak: int64(s.PeakSamples)}
}

// checkedReader returns the reader for a fragment. It applies checkSeries to the selected series, and registers them
// with the joins.
func checkedReader(r model.Reader, req *partial.Request, alone string, joins *fragmentJoins) model.Reader {
	return model.Wrap(r, model.Middleware{
		Select: func(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
			reqs = slices.Clone(reqs)
			for i := 0; req.Metric != "" && i < len(reqs); i++ { // only a narrowed request reports Stream.Untyped
				reqs[i] = new(*reqs[i])
				reqs[i].Narrowed = append(slices.Clip(reqs[i].Narrowed), commonmodel.MetricTypeLabel)
			}
			streams, err := next(ctx, reqs)
			for _, s := range streams {
				s.Map(func(list []model.Series) ([]model.Series, error) {
					return list, cmp.Or(checkSeries(list, alone, req.Metric != "" && !s.Untyped), joins.register(list))
				})
			}
			return streams, err
		},
	})
}

// checkSeries rejects series whose results can depend on those of other nodes: series with the label alone, unless it is
// "", and if checkTypes is set, series with a type or a unit. It does not use their keys if there is nothing to check.
func checkSeries(list []model.Series, alone string, checkTypes bool) error {
	if alone == "" && !checkTypes {
		return nil
	}
	for _, s := range list {
		key := keyOf(s)
		if alone != "" && model.KeyHas(key, alone) {
			return fmt.Errorf("%w: the series of an HA pair may be stored on different nodes", errUnfit)
		}
		if checkTypes && (model.KeyHas(key, commonmodel.MetricTypeLabel) || model.KeyHas(key, commonmodel.MetricUnitLabel)) {
			return fmt.Errorf("%w: series have __type__ or __unit__ labels, which the expression drops", errUnfit)
		}
	}
	return nil
}

// keyOf returns the labels of a series as a canonical key.
func keyOf(s model.Series) []byte {
	if keyed, ok := s.(model.KeyedSeries); ok {
		return keyed.Key()
	}
	return model.AppendKey(nil, s.Labels())
}

// stepsOf is how many points a series may have.
func stepsOf(req *partial.Request) int {
	whole := *req
	whole.Once = false
	return whole.Steps()
}

// pointsOf is about how many points a series takes while it is worked out: those of
// subqueries come on top.
func (e *Engine) pointsOf(req *partial.Request) int {
	n := stepsOf(req)
	expr, err := e.parser.ParseExpr(req.Text)
	if err == nil {
		expr, err = promql.PreprocessExpr(expr, req.Start, req.End, req.Step) // resolves duration expressions
	}
	if err != nil {
		return n // building the query will say so
	}
	parser.Inspect(expr, func(x parser.Node, _ []parser.Node) error {
		if q, ok := x.(*parser.SubqueryExpr); ok && q.Step > 0 {
			n += int((req.End.Sub(req.Start) + q.Range) / q.Step)
		}
		return nil
	})
	return max(n, 1)
}

func (e *Engine) build(ctx context.Context, q storage.Queryable, req *partial.Request) (qry promql.Query, err error) {
	o := promql.NewPrometheusQueryOpts(false, req.Lookback, &req.StartTimestamps)
	if req.Step == 0 {
		qry, err = e.ng.NewInstantQuery(ctx, q, o, req.Text, req.Start)
	} else {
		qry, err = e.ng.NewRangeQuery(ctx, q, o, req.Text, req.Start, req.End, req.Step)
	}
	if err == nil && req.SkipBuckets { // the function that allows this is not part of the fragment
		parser.Inspect(qry.Statement().(*parser.EvalStmt).Expr, func(n parser.Node, _ []parser.Node) error {
			if vs, ok := n.(*parser.VectorSelector); ok {
				vs.SkipHistogramBuckets = true
			}
			return nil
		})
	}
	return qry, err
}

// foldResult adds the result of a batch.
func foldResult(f *partial.Fold, req *partial.Request, v any) error {
	stored := req.StoredLabels()
	switch v := v.(type) {
	case promql.Vector:
		for _, s := range v {
			p := f.Series(s.Metric, stored(s.Metric))
			switch {
			case p == nil:
			case s.H != nil:
				f.AddHistogram(p, 0, s.H)
			default:
				f.Float(p, 0, s.F)
			}
		}
	case promql.Matrix:
		start, step, steps := req.Start.UnixMilli(), req.Step.Milliseconds(), req.Steps()
		for _, s := range v {
			p := f.Series(s.Metric, stored(s.Metric))
			if p == nil {
				break
			}
			for _, x := range s.Floats {
				if i := int((x.T - start) / step); i < steps {
					f.Float(p, i, x.F)
				}
			}
			for _, x := range s.Histograms {
				if i := int((x.T - start) / step); i < steps {
					f.AddHistogram(p, i, x.H)
				}
			}
		}
	default:
		return fmt.Errorf("%w: the result is a %T", errUnfit, v)
	}
	if why := f.Unfit(); why != "" {
		return fmt.Errorf("%w: %s", errUnfit, why)
	}
	return nil
}

// batches hands the series of a fragment's selector to the engine, some for each query.
type batches struct {
	ctx context.Context // of the fragment: what is selected outlives a query
	q   *querier
	req *partial.Request
	// alone is the label of pairs of senders whose series may lie apart; "": none do.
	alone string
	fold  *partial.Fold
	size  int

	list  []model.Series // of the first Select
	prior *prior
	next  int
}

// Querier implements storage.Queryable.
func (b *batches) Querier(int64, int64) (storage.Querier, error) { return &batch{b.q, b}, nil }

type batch struct {
	*querier
	of *batches
}

// Select implements storage.Querier. Every query of a fragment has the same one.
func (b *batch) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	x := b.of
	if x.prior == nil {
		set := b.querier.Select(x.ctx, sorted, hints, ms...)
		all := set.(*seriesSet) // querier makes no others
		list, err := all.found()
		if err == nil {
			err = x.check(list)
		}
		if err != nil {
			return storage.ErrSeriesSet(err)
		}
		x.list, x.prior = list, all.prior
	}
	from := x.next
	x.next = min(from+x.size, len(x.list))
	return &seriesSet{list: x.list[from:x.next], prior: x.prior, use: useOf(x.ctx, hints), cost: footprint.SelectorOf(ctx, ms)}
}

// Close implements storage.LabelQuerier: what is selected stays for the next batch.
func (b *batch) Close() error {
	b.recycle()
	return nil
}

// check applies checkSeries, and rejects series that have too many groups.
func (b *batches) check(list []model.Series) error {
	if err := checkSeries(list, b.alone, b.req.Metric != ""); err != nil {
		return err
	}
	all := make([]labels.Labels, len(list))
	for i, s := range list {
		all[i] = s.Labels()
	}
	if !b.fold.Fits(all) {
		return fmt.Errorf("%w: too many groups", errUnfit)
	}
	return nil
}

// notesOf renders annotations as the text that a query's answer shows.
func notesOf(a annotations.Annotations, query string) ([]partial.Note, error) {
	if len(a) > partial.MaxNotes {
		return nil, fmt.Errorf("%w: too many annotations (%d)", errUnfit, len(a))
	}
	var out []partial.Note
	for raw, err := range a {
		n := partial.Note{Info: errors.Is(err, annotations.PromQLInfo), Raw: raw}
		warnings, infos := annotations.Annotations{raw: err}.AsStrings(query, 0, 0)
		for _, full := range append(warnings, infos...) {
			n.Full = full
		}
		out = append(out, n)
	}
	a.AsStrings("", 0, 0) // resets the query, which rendering has stored in the annotations
	return out, nil
}

// annotationsOf is the inverse of notesOf.
func annotationsOf(notes []partial.Note) (out annotations.Annotations) {
	for _, n := range notes {
		out.Add(newFarNote(n))
	}
	return out
}

// farNote is an annotation that comes from another node or from the cache.
type farNote struct {
	partial.Note
	kind error
	full bool
}

func newFarNote(n partial.Note) *farNote {
	if n.Info {
		return &farNote{Note: n, kind: annotations.PromQLInfo}
	}
	return &farNote{Note: n, kind: annotations.PromQLWarning}
}

func (n *farNote) Error() string {
	if n.full {
		return n.Full
	}
	return n.Raw
}

// Unwrap tells a warning from an info.
func (n *farNote) Unwrap() error { return n.kind }

// Is identifies the only kind of annotation that the cache keeps.
func (n *farNote) Is(target error) bool {
	return target == annotations.PossibleNonCounterInfo && strings.HasPrefix(n.Raw, target.Error())
}

// SetQuery is called before the text is shown.
func (n *farNote) SetQuery(query string) { n.full = query != "" }

// Merge is called when there is such a note already.
func (n *farNote) Merge(error) error { return n }
