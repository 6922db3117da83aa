package query

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/exec"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/partial"
	"github.com/strandline-db/strandline/shard/model"
)

// vectorJoin is an operator between two vectors in a fragment. Each node joins its own series of the
// large side with the whole small side, the operand, which the querying node evaluates first.
type vectorJoin struct {
	*parser.BinaryExpr
	large   parser.Expr
	operand *parser.Expr
	text    string // of the operand, like partial.Request.Text
}

// join checks an operator between two vectors. The large side is the one that determines the labels and
// the order of the result. With "or" and fill modifiers, a node would need to know what the others lack.
// One-to-one matching has no large side: narrowing skips all series that the other side lacks.
func (s *separable) join(n *parser.BinaryExpr) bool {
	m := n.VectorMatching
	if s.noJoins || len(s.joins) == partial.MaxOperands || n.LHS.Type() != parser.ValueTypeVector || n.RHS.Type() != parser.ValueTypeVector ||
		n.Op == parser.LOR || m.Card == parser.CardOneToOne || m.FillValues.LHS != nil || m.FillValues.RHS != nil {
		return false
	}
	j := vectorJoin{BinaryExpr: n, large: n.LHS, operand: &n.RHS}
	if m.Card == parser.CardOneToMany {
		j.large, j.operand = n.RHS, &n.LHS
	}
	s.joins = append(s.joins, j)
	return s.expr(j.large)
}

// The estimated size of a raw series on the network, in bytes.
const (
	rawBytesPerSeries = 256
	rawBytesPerStep   = 8
)

// Operands of up to minOperandLimit bytes are always small enough. maxOperandLimit leaves space for the
// rest of the request.
const (
	minOperandLimit = 64 << 10
	maxOperandLimit = model.MaxExtendedFragmentRequest - model.MaxFragmentRequest
)

// gatherJoin is like gather for an aggregation over joins. It fails if sending the operands to each node
// is unlikely to cost less than reading the large side.
func (s *scattered) gatherJoin(ctx context.Context, x *part) (*partial.Answer, error) {
	req := *x.req
	sizes, err := s.measure(ctx, req)
	if err != nil {
		return nil, err
	}
	large, small := sizes.large, sizes.small
	if 2*large < 3*small {
		return nil, fmt.Errorf("the join has no small side: it matches %d series with %d", large, small)
	}
	raw := large * int64(rawBytesPerSeries+rawBytesPerStep*req.Steps())
	room := int(min(max(raw/int64(max(sizes.nodes, 1)), minOperandLimit), maxOperandLimit))
	results := make([]*partial.Answer, len(x.joins))
	for i := range x.joins {
		if results[i], err = s.evaluateOperand(ctx, x, &x.joins[i], &room); err != nil {
			return nil, err
		}
		req.Operands, results[i].Candidates = append(req.Operands, results[i].Candidates), nil
	}
	a, err := s.gather(ctx, req)
	if err != nil {
		return nil, err
	}
	common := partial.Merge(&req, append(results, &partial.Answer{Cost: a.Cost, Notes: a.Notes}))
	a.Cost = common.Cost
	a.Notes = common.Notes
	if common.Unfit != "" {
		return nil, errors.New(common.Unfit)
	}
	return a, nil
}

// joinSizes are the numbers of series on the two sides of a fragment's joins, and the number of nodes that have them.
type joinSizes struct {
	large, small int64
	nodes        int
}

// measure returns the sizes for a fragment. They only decide how it is evaluated, so a repeated one reuses them.
func (s *scattered) measure(ctx context.Context, req partial.Request) (joinSizes, error) {
	history, release := s.history(ctx, &req)
	defer release()
	if history.sizes.nodes > 0 {
		return history.sizes, nil
	}
	req.Measure = true
	a, err := s.gather(ctx, req)
	if err != nil {
		return joinSizes{}, err
	}
	history.sizes = joinSizes{a.Cost.Series, a.Cost.OperandSeries, a.Nodes}
	return history.sizes, nil
}

// evaluateOperand evaluates the small side of a join as a query of its own, and returns its series as
// Candidates. It subtracts their size from room, and stops as soon as that is negative.
func (s *scattered) evaluateOperand(ctx context.Context, x *part, j *vectorJoin, room *int) (*partial.Answer, error) {
	req, source := *x.req, &scattered{Queryable: s.Queryable, e: s.e, isOperand: true, noCache: s.noCache}
	req.Text, req.SkipBuckets = j.text, false
	qry, err := s.e.build(ctx, source, &req)
	if err != nil {
		return nil, err
	}
	defer qry.Close()
	q, trace := qry.(*dispatchedQuery), s.e.trace(j.text, &QueryOptions{Trace: s.tracer != nil})
	q.tracer = trace.tracer
	read, allowed := &lastRead{}, allowanceOf(ctx)
	allowed.Meter = read
	ctx, recorder := downsampled.Record(allowed.Context(ctx))
	out, limit, b := &partial.Answer{}, *room, labels.NewBuilder(labels.EmptyLabels())
	res := source.evaluate(ctx, q, func(ctx context.Context) *promql.Result {
		columnar := q.columnarQuery(q.Statement().(*parser.EvalStmt), source)
		columnar.Workers, columnar.Tracer = allowed.Workers, q.tracer
		r, err := exec.EachSpan(ctx, columnar, func(span *exec.Span) error {
			if span.Histograms != nil {
				return errors.New("the small side of the join contains native histograms")
			}
			series := j.reduce(b, span)
			out.Candidates = append(out.Candidates, series)
			*room -= series.Size()
			if *room < 0 {
				return fmt.Errorf("the small side of the join is larger than %d bytes", limit)
			}
			return nil
		})
		if err != nil {
			return &promql.Result{Err: err}
		}
		*q.Stats().Samples = *r.Stats
		q.order = r.Order
		q.tied = r.Tied
		return &promql.Result{Warnings: r.Notes.Merge(source.warnings())}
	})
	if res.Err != nil {
		return nil, res.Err
	}
	x.operandOrder += q.order
	x.operandTied = x.operandTied || q.tied
	out.Cost = costOf(q.Stats().Samples)
	out.Cost.Metered = read.Load()
	if t := trace.finish(cost{series: out.Cost.Series, samples: out.Cost.SamplesRead}, nil); t != nil {
		t.Name, t.SeriesOut = fmt.Sprintf("send the small side of the join (%d bytes)", limit-*room), int64(len(out.Candidates))
		x.operands = append(x.operands, t)
	}
	out.Notes, err = notesOf(recorder.Summary().Report(res.Warnings), j.text)
	return out, err
}

// reduce returns a series of the operand without the labels and values that the join does not use.
func (j *vectorJoin) reduce(b *labels.Builder, span *exec.Span) *partial.Series {
	out := &partial.Series{Labels: span.Labels}
	if m := j.VectorMatching; m.On {
		b.Reset(span.Labels)
		out.Labels = b.Keep(slices.Concat(m.MatchingLabels, m.Include)...).Labels()
	}
	for i, v := range span.Values {
		if exec.Absent(v) {
			continue
		}
		if j.Op.IsSetOperator() {
			v = 1
		}
		out.Add(span.From+i, v)
	}
	return out
}

// measureJoins counts the series that the large side and the operands of a fragment select.
func measureJoins(ctx context.Context, from *Queryable, stmt *parser.EvalStmt) (*partial.Answer, error) {
	var s separable
	if !s.expr(stmt.Expr) || len(s.joins) == 0 {
		return nil, partial.ErrMalformed
	}
	var reqs []*model.SelectRequest
	add := func(expr parser.Expr) {
		side := *stmt
		side.Expr = expr
		minT, maxT := promql.FindMinMaxTime(&side)
		for _, ms := range parser.ExtractSelectors(expr) {
			reqs = append(reqs, &model.SelectRequest{MinT: minT, MaxT: maxT, Matchers: ms, MaxSeries: from.limits.MaxSeries})
		}
	}
	add(s.joins[len(s.joins)-1].large)
	for _, j := range s.joins {
		add(*j.operand)
	}
	streams, err := model.SelectStreams(ctx, from.r, reqs, "")
	defer model.CloseStreams(streams)
	out := &partial.Answer{}
	for i, count := 0, &out.Cost.Series; err == nil && i < len(streams); i, count = i+1, &out.Cost.OperandSeries {
		err = streams[i].Each(ctx, reqs[i], func(list []model.Series) { *count += int64(len(list)) })
	}
	return out, err
}

// fragmentJoins is the state of the joins of a fragment, if any, on the node that evaluates it.
//
// If a join replaces labels, two series of the large side can cause an error together, even
// if they are on different nodes. That is impossible if the remaining labels, the key, are unique.
type fragmentJoins struct {
	operands  computed
	replaced  []string                // the labels that the joins copy from their operands
	relabeler *relabeler              // nil unless the fragment has label functions, whose result is then the key
	selected  map[uint64]joinedSeries // by the hash of the key
	keys      *joinKeyCache
	withName  func(labels.Labels) labels.Labels
	buf       []byte
}

// joinedSeries is a selected series of the large side.
type joinedSeries struct {
	model.Series // valid until the evaluation ends or restarts
	fingerprint  uint64
}

// joinKeyBytes is the approximate memory of an entry of fragmentJoins.selected.
const joinKeyBytes = 192

// newFragmentJoins replaces the small sides of the joins in stmt with the operands of the request.
func newFragmentJoins(stmt *parser.EvalStmt, req *partial.Request, keys *joinKeyCache) (*fragmentJoins, error) {
	f := &fragmentJoins{selected: map[uint64]joinedSeries{}, keys: keys, withName: req.StoredLabels()}
	if req.Relabels {
		var err error
		f.relabeler, err = newRelabeler(stmt.Expr)
		return f, err
	}
	var s separable
	if len(req.Operands) > 0 && (!s.expr(stmt.Expr) || len(s.joins) != len(req.Operands)) {
		return nil, partial.ErrMalformed
	}
	for i, j := range s.joins {
		f.operands.replace(j.operand, req, nil, req.Operands[i])
		f.replaced = append(f.replaced, j.VectorMatching.Include...)
	}
	return f, nil
}

// changesLabels reports whether the labels of a result can differ from the stored ones in more than the reserved labels.
func (f *fragmentJoins) changesLabels() bool { return len(f.replaced) > 0 || f.relabeler != nil }

func (f *fragmentJoins) key(ls labels.Labels) uint64 {
	f.buf = f.buf[:0]
	ls.Range(func(l labels.Label) {
		if !isReserved(l.Name) && !slices.Contains(f.replaced, l.Name) {
			f.buf = model.AppendKeyLabel(f.buf, l.Name, l.Value)
		}
	})
	return model.HashKey(f.buf)
}

// cachedKey is like key, but decodes the labels of s only if their fingerprint is new.
func (f *fragmentJoins) cachedKey(fingerprint uint64, s interface{ Labels() labels.Labels }) uint64 {
	key, found := f.keys.get(fingerprint)
	if !found {
		key = f.key(s.Labels())
		f.keys.put(fingerprint, key)
	}
	return key
}

// storedKey returns the key of the results of a selected series.
func (f *fragmentJoins) storedKey(s joinedSeries) (uint64, error) {
	if f.relabeler == nil {
		return f.cachedKey(s.fingerprint, s.Series), nil
	}
	id := combineHashes(s.fingerprint, 1) // a result with the same labels can have another key
	if key, found := f.keys.get(id); found {
		return key, nil
	}
	ls, err := f.relabeler.apply(s.Labels())
	if err != nil {
		return 0, err
	}
	key := f.key(ls)
	f.keys.put(id, key)
	return key, nil
}

// register records the keys of selected series, and fails unless they are unique.
func (f *fragmentJoins) register(list []model.Series) error {
	for i := 0; f.changesLabels() && i < len(list); i++ {
		s := joinedSeries{list[i], model.FingerprintOf(list[i])}
		key, err := f.storedKey(s)
		if err != nil {
			return err
		}
		if other, ok := f.selected[key]; ok && other.fingerprint != s.fingerprint {
			return fmt.Errorf("%w: series differ only in labels that the expression replaces", errUnfit)
		}
		f.selected[key] = s
	}
	return nil
}

// storedLabels returns the labels of the selected series that a result series comes from.
func (f *fragmentJoins) storedLabels(ls labels.Labels) labels.Labels {
	if !f.changesLabels() {
		return f.withName(ls)
	}
	if s, ok := f.selected[f.key(ls)]; ok {
		return s.Labels()
	}
	return labels.EmptyLabels()
}

// fragmentSeries is the partial.Identified for a result series of a fragment.
type fragmentSeries struct {
	exec.Identity
	joins *fragmentJoins
}

// Fingerprint implements partial.Identified. If labels are replaced, those of the result do not identify the stored
// series.
func (s *fragmentSeries) Fingerprint() uint64 {
	result := s.Identity.Fingerprint()
	if !s.joins.changesLabels() {
		return result
	}
	return combineHashes(result, s.joins.selected[s.joins.cachedKey(result, s.Identity)].fingerprint)
}

// Stored implements partial.Identified.
func (s *fragmentSeries) Stored() labels.Labels { return s.joins.storedLabels(s.Labels()) }

// finish adds the keys to a response, and subtracts the operands, which the querying node has counted.
func (f *fragmentJoins) finish(a *partial.Answer) {
	a.JoinKeys = slices.Collect(maps.Keys(f.selected))
	for _, v := range f.operands {
		points := v.read.Load()
		a.Cost.Add(partial.Cost{Series: -int64(len(v.series)), Samples: -points, SamplesRead: -points})
	}
}
