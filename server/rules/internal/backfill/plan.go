package backfill

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/rules/internal/inputs"
)

// maxEvaluations allows about two years of 20 rules at an interval of 15 seconds.
const maxEvaluations = 100_000_000

// plan has the rules of a backfill and the position of each group.
type plan struct {
	groups []*plannedGroup
	sorted []*plannedRule // inputs first, except within a cycle
	// interleaved means that the result depends on the order of live evaluation, as when a rule reads its
	// own output. Groups are then evaluated one slot at a time, in that order.
	interleaved bool
	evaluations int64
}

// plannedGroup is the part of a group that a backfill evaluates.
type plannedGroup struct {
	spec       *Group
	rules      []*plannedRule
	next, last time.Time // slots
	live       time.Time // a slot that live evaluation has reached
	steps      int       // the size of the next batch
}

// plannedRule is a recording rule with the results of its analysis.
type plannedRule struct {
	spec      *Rule
	recorder  Recorder // in the state after the last complete batch
	group     *plannedGroup
	index     int       // in the group
	from      time.Time // no earlier sample is stored
	selectors [][]*labels.Matcher
	inputs    []*plannedRule
	unfilled  [][]*labels.Matcher // selectors that may read a rule which the backfill cannot evaluate
	namesakes []namesake
	probes    []inputProbe
	// timedInputs has the selectors that follow the evaluation time.
	timedInputs []inputs.Selector
	// back and ahead are how far the query reads before and after its evaluation time.
	back, ahead time.Duration
	ranged      bool // a range query gives the same results as instant queries
	derived     bool // each selector can read another rule
	runsFirst   bool // live evaluation runs it before an input, so it differs once that input is stored
	planned     bool

	filled         bool         // the backfill has written samples
	exactFrom      time.Time    // the end of the last batch that has read downsampled data
	outdated       time.Time    // of a stored result that differs from the current rule
	outdatedInput  *plannedRule // an input that has outdated results
	differingSteps int          // consecutive
	blocked        bool         // nothing more is written, because it would alternate with outdated results
}

// newPlan plans the rules of the groups that a request selects, and, unless it is a recomputation, the rules
// whose output they read. It does not evaluate the excluded groups.
func newPlan(req *Request, permitted, excluded []Group, q *query.Engine, now time.Time) (*plan, error) {
	p := &planner{engine: q, start: req.Start}
	var groups []*plannedGroup
	for i := range permitted {
		g := newPlannedGroup(&permitted[i], req.Start)
		groups = append(groups, g)
		p.candidates = append(p.candidates, g.rules...)
	}
	for i := range excluded {
		p.excluded = append(p.excluded, newPlannedGroup(&excluded[i], req.Start).rules...)
	}
	selected, err := req.choose(p.candidates)
	if err != nil {
		return nil, err
	}
	if req.Recompute {
		p.only = selected
	}
	for _, r := range selected {
		if err := p.visit(r); err != nil {
			return nil, err
		}
	}
	if !req.Recompute {
		p.extendInputs()
	}
	for _, g := range groups {
		g.rules = slices.DeleteFunc(g.rules, func(r *plannedRule) bool { return !r.planned })
		if len(g.rules) > 0 {
			p.add(g, req.End, now)
		}
	}
	if p.evaluations > maxEvaluations {
		return nil, fmt.Errorf("the backfill requires %d evaluations, and the maximum is %d; choose a shorter time range", p.evaluations, maxEvaluations)
	}
	return &p.plan, nil
}

func newPlannedGroup(spec *Group, from time.Time) *plannedGroup {
	g := &plannedGroup{spec: spec}
	for i := range spec.Rules {
		r := &spec.Rules[i]
		g.rules = append(g.rules, &plannedRule{spec: r, recorder: r.Recorder, group: g, index: i, from: from})
	}
	return g
}

// planner finds the dependencies between rules.
type planner struct {
	plan
	engine     *query.Engine
	start      time.Time
	candidates []*plannedRule
	excluded   []*plannedRule
	only       []*plannedRule // if not nil, other rules are not evaluated
}

func (p *planner) visit(r *plannedRule) error {
	if r.planned {
		return nil
	}
	r.planned = true
	if err := r.analyze(p.engine, p.start); err != nil {
		return fmt.Errorf("rule %q: %w", r.spec.Name, err)
	}
	p.findNamesakes(r)
	r.derived = true
	for _, selector := range r.selectors {
		r.derived = r.derived && slices.ContainsFunc(p.candidates, func(input *plannedRule) bool { return input.mayWrite(selector) })
		if readsAlerts(selector) || slices.ContainsFunc(p.excluded, func(input *plannedRule) bool { return input.mayWrite(selector) }) {
			r.unfilled = append(r.unfilled, selector)
		}
	}
	for _, input := range p.candidates {
		if !slices.ContainsFunc(r.selectors, input.mayWrite) {
			continue
		}
		// In these cases, live evaluation runs before the input has stored its sample for the same time.
		if input.group == r.group && input.index >= r.index || input.group.spec.Offset > r.group.spec.Offset {
			p.interleaved = p.only == nil // A recomputation writes no results of such a rule.
			r.runsFirst = true
		}
		if p.only != nil && !slices.Contains(p.only, input) {
			continue
		}
		r.inputs = append(r.inputs, input)
		if err := p.visit(input); err != nil {
			return err
		}
	}
	p.sorted = append(p.sorted, r)
	return nil
}

func readsAlerts(selector []*labels.Matcher) bool {
	return slices.ContainsFunc(selector, func(m *labels.Matcher) bool {
		return m.Name == commonmodel.MetricNameLabel && m.Type == labels.MatchEqual && (m.Value == "ALERTS" || m.Value == "ALERTS_FOR_STATE")
	})
}

// extendInputs starts each input early enough for the first evaluation of the rules that read it.
func (p *planner) extendInputs() {
	extended := map[*plannedRule]bool{} // as inputs, these close a cycle
	for _, r := range slices.Backward(p.sorted) {
		extended[r] = true
		for _, input := range r.inputs {
			needed := time.UnixMilli(max(0, r.from.Add(-r.group.spec.Interval).Add(-r.back).UnixMilli()))
			if input.group == r.group && r.group.spec.SLO { // The rule reads only the results of the same slot.
				needed = r.from
			}
			if !extended[input] && needed.Before(input.from) {
				input.from = needed
			}
		}
	}
}

// add schedules a group. It starts one slot early, to find the series that need a stale marker in the first slot.
func (p *planner) add(g *plannedGroup, end, now time.Time) {
	s := g.spec
	from := slices.MinFunc(g.rules, func(a, b *plannedRule) int { return a.from.Compare(b.from) }).from
	g.next = s.Live.Slot(from.Add(s.Offset - 1))
	g.last = s.Live.Slot(slices.MinFunc([]time.Time{end.Add(s.Offset), now}, time.Time.Compare))
	g.steps = firstBatchSteps
	p.evaluations += int64(g.remaining()) * int64(len(g.rules))
	p.groups = append(p.groups, g)
}

func (r *plannedRule) analyze(q *query.Engine, t time.Time) error {
	expr, err := q.Parser().ParseExpr(r.spec.Query)
	if err != nil {
		return err
	}
	r.ranged = query.StepsAreIndependent(expr)
	r.selectors = parser.ExtractSelectors(expr)
	r.selectors = append(r.selectors, query.UsageSelectors(expr)...) // for the implicit selector of info
	r.group.spec.Access.Scope.Fixed().Range(func(l labels.Label) {
		for i, selector := range r.selectors {
			r.selectors[i] = append(slices.Clip(selector), &labels.Matcher{Type: labels.MatchEqual, Name: l.Name, Value: l.Value})
		}
	})
	if expr, err = promql.PreprocessExpr(expr, t, t, 0); err != nil || len(r.selectors) == 0 {
		return err
	}
	r.timedInputs = r.inputsOf(expr)
	minT, maxT := promql.FindMinMaxTime(&parser.EvalStmt{Expr: expr, Start: t, End: t, LookbackDelta: q.Options().LookbackDelta})
	r.back = t.Sub(time.UnixMilli(minT))
	r.ahead = time.UnixMilli(maxT).Sub(t)
	if expr, err = q.Parser().ParseExpr(r.spec.Query); err != nil { // Preprocessing has modified it.
		return err
	}
	r.probes = probesOf(expr, r.back)
	return nil
}

// outputLabels returns the labels that all series of the rule have.
func (r *plannedRule) outputLabels() labels.Labels {
	b := labels.NewBuilder(r.group.spec.Access.Scope.Fixed()).Set(commonmodel.MetricNameLabel, r.spec.Name)
	r.spec.Labels.Range(func(l labels.Label) { b.Set(l.Name, l.Value) })
	return b.Labels()
}

// mayWrite reports whether a selector can match a series of the rule.
func (r *plannedRule) mayWrite(selector []*labels.Matcher) bool {
	return !slices.ContainsFunc(selector, func(m *labels.Matcher) bool {
		if m.Name == commonmodel.MetricNameLabel {
			return !m.Matches(r.spec.Name)
		}
		value := cmp.Or(r.spec.Labels.Get(m.Name), r.group.spec.Access.Scope.Fixed().Get(m.Name))
		known := value != "" || m.Name == SLOTeamLabel && r.group.spec.SLO // Other labels can come from the query.
		return known && !m.Matches(value)
	})
}

// digest identifies everything in the rules that determines their results.
func (p *plan) digest() string {
	h := sha256.New()
	for _, r := range p.sorted {
		g := r.group.spec
		fmt.Fprintf(h, "%q %q %d %d %q ", g.File, g.Name, g.Interval, g.Offset, g.Access.Reads.String())
		fmt.Fprintf(h, "%q %q %q\n", r.spec.Name, r.spec.Query, r.spec.Labels.String())
	}
	return hex.EncodeToString(h.Sum(nil)[:12])
}

// checkUnchanged fails if live evaluation no longer uses the planned rules and scope.
func (g *plannedGroup) checkUnchanged() error {
	if g.spec.Live.Changed() {
		return fmt.Errorf("group %q was changed or removed during the backfill; start the backfill again", g.spec.Name)
	}
	return nil
}

// remaining returns the number of slots that have not been evaluated.
func (g *plannedGroup) remaining() int {
	return int(max(0, g.last.Sub(g.next)/g.spec.Interval+1))
}

// nextBatch returns the group to evaluate next and the number of its slots, or nil if the plan is complete.
func (p *plan) nextBatch() (earliest *plannedGroup, steps int) {
	for _, g := range p.groups {
		if g.remaining() == 0 {
			continue
		}
		waits := func(r *plannedRule) bool {
			return slices.ContainsFunc(r.inputs, func(in *plannedRule) bool { return in.group != g && in.group.remaining() > 0 })
		}
		if !p.interleaved && !slices.ContainsFunc(g.rules, waits) {
			return g, min(g.steps, g.remaining())
		}
		if earliest == nil || g.next.Before(earliest.next) {
			earliest = g
		}
	}
	return earliest, 1 // also for groups that read each other
}
