package exec

import (
	"cmp"
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/shard/model"
)

// narrowing avoids reading the series of a vector matching that cannot match. The held operand is the
// one that is evaluated first: the "one" side of a join, or the right side of and and unless. There are
// three steps:
//
//  1. Before the selection, matchers on the matching labels are copied to the other operand's selector.
//  2. If the streamed operand has selected far fewer series, their signatures filter the held one.
//  3. The signatures that the held operand returns filter the streamed one.
//
// Prometheus reports duplicate series even if they match nothing. Where that is possible, no matchers
// are added, and a series is skipped only if no other selected series has its signature.
type narrowing struct {
	ev             *evaluation
	held, streamed origin
}

// origin is the selector from which all series of an operand derive.
type origin struct {
	sel *selection // nil if there is no such selector
	// signature selects the labels of a stored series that make up the signature of its results.
	signature grouping
	// skippable is set if the results for one signature do not depend on the series of any other.
	skippable bool
	// ambiguous is set if the join fails for two results with one signature, and collides if an
	// operation below it can fail for them.
	ambiguous, collides bool
	// computed is set if there is an operation, which could add annotations, above the selector.
	computed bool
	// dropsName is set if one of those operations drops the metric name from each series.
	dropsName bool
	// assumesUntyped is set if the flags above hold only without __type__ and __unit__ labels.
	assumesUntyped bool
}

// planNarrowing analyzes the operands of e, whose nodes have been built, and performs step 1.
func (ev *evaluation) planNarrowing(e *parser.BinaryExpr) (n narrowing) {
	n.ev = ev
	signature := newSignature(e.VectorMatching)
	if ev.exhaustive || signature.keepsNames() {
		return n
	}
	held, streamed := e.RHS, e.LHS
	if e.VectorMatching.Card == parser.CardOneToMany {
		held, streamed = streamed, held
	}
	n.held = ev.originOf(held, origin{signature: signature, ambiguous: !e.Op.IsSetOperator()})
	n.streamed = ev.originOf(streamed, origin{signature: signature})
	n.streamed.skippable = n.streamed.skippable && e.Op != parser.LUNLESS
	if n.held.sel != nil && n.streamed.sel != nil {
		n.held.addMatchers(&n.streamed)
		n.streamed.addMatchers(&n.held)
	}
	return n
}

// maxOriginDepth limits the operations through which originOf follows an operand. Each join in a chain such as a+b+c
// follows the chain below it, so the cost would otherwise grow faster than the query.
const maxOriginDepth = 32

// originOf follows an operand down to its selector. It returns the zero value if it cannot.
func (ev *evaluation) originOf(expr parser.Expr, o origin) origin {
	o.skippable = true
	for depth := 0; expr != nil && depth < maxOriginDepth; expr = o.descend(expr) {
		depth++
		if _, is := ev.fallbacks[expr]; is {
			break
		}
		vs, is := expr.(*parser.VectorSelector)
		if !is {
			continue
		}
		if sel := ev.selectionFor(vs); sel != nil {
			single := oneMetric(vs.LabelMatchers) != ""
			o.sel = sel
			o.skippable = o.skippable && (single || !o.computed) && !o.signature.selectsNone()
			if ev.typed {
				o.collides = o.collides || o.dropsName
				return o
			}
			unique := o.ambiguous && single && o.signature.includes(grouping{names: reserved, without: true})
			o.ambiguous = o.ambiguous && !unique
			o.assumesUntyped = single && (unique || o.dropsName)
			return o
		}
	}
	return origin{}
}

// selectionFor returns the first selection of a selector, or nil if its node has not been built.
func (ev *evaluation) selectionFor(vs *parser.VectorSelector) *selection {
	if ev.selectionOf == nil {
		ev.selectionOf = map[*parser.VectorSelector]*selection{}
	}
	for _, s := range ev.selectors[ev.indexed:] {
		ev.selectionOf[s.of] = cmp.Or(ev.selectionOf[s.of], s)
	}
	ev.indexed = len(ev.selectors)
	return ev.selectionOf[vs]
}

// descend returns the operand from which the series of expr derive, or nil, and updates o for it.
func (o *origin) descend(expr parser.Expr) parser.Expr {
	switch e := expr.(type) {
	case *parser.ParenExpr:
		return e.Expr
	case *parser.StepInvariantExpr:
		return e.Expr
	case *parser.MatrixSelector:
		return e.VectorSelector
	}
	o.computed = true
	switch e := expr.(type) {
	case *parser.UnaryExpr:
		o.dropsName = true
		return e.Expr
	case *parser.AggregateExpr:
		return o.descendAggregate(e)
	case *parser.BinaryExpr:
		return o.descendBinary(e)
	case *parser.Call:
		switch function := functions.Of(e.Func.Name); {
		case function.Has(functions.Relabels):
			o.collides = true
			if !o.signature.selects(text(e.Args[1])) {
				return e.Args[0]
			}
		case function.Has(functions.Elementwise) && len(e.Args) > 0, hasPerSeriesKernel(e.Func.Name):
			o.dropsName = o.dropsName || !function.Has(functions.KeepsName)
			return e.Args[0]
		}
	}
	return nil
}

func (o *origin) descendAggregate(e *parser.AggregateExpr) parser.Expr {
	by, onePerGroup := newGrouping(e), true
	switch e.Op {
	case parser.COUNT_VALUES:
		return nil
	case parser.TOPK, parser.BOTTOMK: // they keep all labels, and the series of a group compete
		k, is := withoutWrappers(e.Param).(*parser.NumberLiteral)
		onePerGroup, o.skippable = is && k.Val == 1, o.skippable && by.includes(o.signature)
	default:
		o.signature = o.signature.intersect(by)
	}
	o.ambiguous = o.ambiguous && !(onePerGroup && o.signature.includes(by))
	return e.Expr
}

// descendBinary is descend for an operator.
func (o *origin) descendBinary(e *parser.BinaryExpr) parser.Expr {
	m := e.VectorMatching
	switch {
	case ast.TypeOf(e.LHS) == parser.ValueTypeScalar:
		o.dropsName = o.dropsName || !filters(e)
		return e.RHS
	case ast.TypeOf(e.RHS) == parser.ValueTypeScalar:
		o.dropsName = o.dropsName || !filters(e)
		return e.LHS
	case e.Op == parser.LAND, e.Op == parser.LUNLESS:
		return e.LHS
	case e.Op == parser.LOR || slices.ContainsFunc(m.Include, o.signature.selects):
		return nil
	}

	o.signature = o.signature.intersect(resultLabels(e))
	o.skippable = false // The nested join can fail.
	if m.Card == parser.CardOneToMany {
		return e.RHS
	}
	return e.LHS
}

func withoutWrappers(expr parser.Expr) parser.Expr {
	switch e := expr.(type) {
	case *parser.ParenExpr:
		return withoutWrappers(e.Expr)
	case *parser.StepInvariantExpr:
		return withoutWrappers(e.Expr)
	}
	return expr
}

// acceptsMatchers reports whether series can be excluded without looking at their labels.
func (o *origin) acceptsMatchers() bool { return o.skippable && !o.ambiguous && !o.collides }

// maxCopiedMatchers limits the matchers of an operand that addMatchers considers, because it compares each with all
// matchers of the other operand.
const maxCopiedMatchers = 64

// addMatchers copies the selective matchers of the other operand that apply to the signature.
func (o *origin) addMatchers(other *origin) {
	if !o.acceptsMatchers() {
		return
	}

	matchers := other.sel.req.Matchers
	for _, m := range matchers[:min(len(matchers), maxCopiedMatchers)] {
		selective := (m.Type == labels.MatchEqual || m.Type == labels.MatchRegexp && m.Value != ".+") && !m.Matches("")
		if selective && other.signature.selects(m.Name) && o.signature.selects(m.Name) {
			o.addMatcher(m)
		}
	}
}

func (o *origin) addMatcher(m *labels.Matcher) {
	req := o.sel.req
	if slices.ContainsFunc(req.Matchers, func(x *labels.Matcher) bool {
		return identityOf(x) == identityOf(m) || x.Name == m.Name && x.Type == labels.MatchEqual
	}) {
		return
	}
	if !req.Names(m.Name) {
		req.Narrowed = append(req.Narrowed, m.Name)
	}
	req.Matchers = append(slices.Clip(req.Matchers), m)
	o.markNarrowed()
}

// markNarrowed records what the selector must verify because it omits series.
func (o *origin) markNarrowed() {
	o.sel.computed = o.sel.computed || o.computed
	o.sel.assumesUntyped = o.sel.assumesUntyped || o.assumesUntyped
}

// matcherID is equal for identical matchers.
type matcherID struct {
	op          labels.MatchType
	name, value string
}

func identityOf(m *labels.Matcher) matcherID { return matcherID{m.Type, m.Name, m.Value} }

// narrowHeld performs step 2.
func (n *narrowing) narrowHeld(ctx context.Context) error {
	held, streamed := n.held.sel, n.streamed.sel
	if !n.held.skippable || streamed == nil || streamed.stream.Pieces > 1 ||
		held.stream.Pieces == 1 && len(held.first) < 2*len(streamed.first) {
		return nil
	}
	wanted, err := n.signatures(ctx, n.streamed.sel, n.ev.newProjection(n.streamed.signature))
	if err != nil {
		return err
	}
	return n.filter(ctx, &n.held, wanted.has)
}

// narrowStreamed performs step 3. matches must be safe for concurrent use.
func (n *narrowing) narrowStreamed(ctx context.Context, matches func(signature uint64) bool) error {
	o := &n.streamed
	if !o.skippable || !o.acceptsMatchers() && o.sel.stream.Pieces > 1 { // counting would cost more than it saves
		return nil
	}
	return n.filter(ctx, o, matches)
}

// signatureCountBytes is the memory of an entry in the result of signatures.
const signatureCountBytes = 32

// signatures counts the series of a selection by signature. The table is valid until the evaluation ends.
func (n *narrowing) signatures(ctx context.Context, sel *selection, signature *projection) (*table, error) {
	counts := new(n.ev.newTable())
	n.ev.tables = append(n.ev.tables, counts)
	count := func(list []model.Series) {
		for _, src := range list {
			series, _ := counts.add(signature.of(&series{src: src}))
			*series++
		}
	}
	if sel.stream.Pieces == 1 {
		count(sel.first)
	} else if err := sel.stream.Each(ctx, sel.req, count); err != nil {
		return nil, expandingError(ctx, err)
	}
	return counts, n.ev.charge(signatureCountBytes * counts.len)
}

// seriesFilter decides which series of a selection are read.
type seriesFilter struct {
	signature *projection
	keep      func(signature uint64) bool
}

// filter makes the selector of an operand skip the series that do not match and cannot cause an error.
func (n *narrowing) filter(ctx context.Context, o *origin, matches func(signature uint64) bool) error {
	keep, signature := matches, n.ev.newProjection(o.signature)
	if !o.acceptsMatchers() {
		counts, err := n.signatures(ctx, o.sel, signature)
		if err != nil {
			return err
		}
		keep = func(signature uint64) bool {
			series, _ := counts.get(signature)
			return series > 1 || matches(signature)
		}
	} else if n.ev.prepared != nil { // the workers cannot add to the cache
		for _, src := range o.sel.first {
			signature.of(&series{src: src})
		}
	}
	o.sel.filters = append(o.sel.filters, seriesFilter{signature, keep})
	o.markNarrowed()
	return nil
}

// skips reports whether a filter rejects the series. buf is scratch memory.
func (s *selection) skips(x *series, buf *[]byte) bool {
	return slices.ContainsFunc(s.filters, func(f seriesFilter) bool { return !f.keep(f.signature.peek(x, buf)) })
}

// addedMatchers returns the matchers that narrowing has added.
func (s *selection) addedMatchers() []*labels.Matcher {
	return s.req.Matchers[len(s.of.LabelMatchers):]
}

// narrowed reports whether the selector has omitted, or may have omitted, any series so far.
func (s *selection) narrowed() bool { return s.sources.skipped > 0 || len(s.addedMatchers()) > 0 }

// omittedSeries restarts the evaluation without narrowing.
const omittedSeries reason = "series that cannot match may cause annotations or errors"

// checkAnnotations is called when a selector has returned all its series. Operations on native
// histograms add annotations that depend on the samples, and rate adds one for the first series of a
// metric that is not named like a counter. The omitted series cause no others if the metric has floats.
func (s *selector) checkAnnotations() error {
	if s.sel.computed && s.sel.narrowed() && (s.sel.sources.histograms > 0 || !s.returned && !namedLikeCounter(s.metric)) {
		return omittedSeries
	}
	return nil
}
