package rules

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
)

// maxBackfillEvaluations allows about two years of 20 rules at an interval of 15 seconds.
const maxBackfillEvaluations = 100_000_000

// backfillPlan has the rules of a backfill and the position of each group.
type backfillPlan struct {
	groups []*backfillGroup
	sorted []*backfillRule // inputs first, except within a cycle
	// interleaved means that the result depends on the order of live evaluation, as when a rule reads its
	// own output. Groups are then evaluated one slot at a time, in that order.
	interleaved bool
	evaluations int64
}

// backfillGroup is the part of a group that a backfill evaluates.
type backfillGroup struct {
	spec       *GroupSpec
	access     *auth.Access
	changed    time.Time // when the stored document was saved; zero for other groups
	rules      []*backfillRule
	next, last time.Time // slots
	live       time.Time // a slot that live evaluation has reached
	steps      int       // the size of the next batch
}

// backfillRule is a recording rule with the results of its analysis.
type backfillRule struct {
	*rule
	group     *backfillGroup
	index     int       // in the group
	from      time.Time // no earlier sample is stored
	selectors [][]*labels.Matcher
	inputs    []*backfillRule
	unfilled  [][]*labels.Matcher // selectors that may read a rule which the backfill cannot evaluate
	namesakes []namesake
	// back and ahead are how far the query reads before and after its evaluation time.
	back, ahead time.Duration
	ranged      bool // a range query gives the same results as instant queries
	derived     bool // each selector can read another rule
	runsFirst   bool // live evaluation runs it before an input, so it differs once that input is stored
	planned     bool

	filled         bool          // the backfill has written samples
	exactFrom      time.Time     // the end of the last batch that has read downsampled data
	outdated       time.Time     // of a stored result that differs from the current rule
	outdatedInput  *backfillRule // an input that has outdated results
	differingSteps int           // consecutive
	blocked        bool          // nothing more is written, because it would alternate with outdated results
	losesLabel     bool          // a drop removes a label from its results
	unmatched      promql.Sample // the newest stored result that the backfill does not reproduce, if Metric is set
}

// planBackfill plans the rules of the groups that a request selects, and the rules whose output they read.
// It does not evaluate the excluded groups.
func planBackfill(req *BackfillRequest, groups, excluded []*backfillGroup, q *query.Engine, now time.Time) (*backfillPlan, error) {
	p := &planner{engine: q, start: req.Start}
	recordingRules := func(groups []*backfillGroup) (all []*backfillRule) {
		for _, g := range groups {
			for i := range g.spec.Rules {
				if s := &g.spec.Rules[i]; !s.Alerting {
					g.rules = append(g.rules, &backfillRule{rule: newRule(s, nil), group: g, index: i, from: req.Start})
				}
			}
			all = append(all, g.rules...)
		}
		return all
	}
	p.candidates, p.excluded = recordingRules(groups), recordingRules(excluded)
	selected, err := req.choose(p.candidates)
	if err != nil {
		return nil, err
	}
	for _, r := range selected {
		if err := p.visit(r); err != nil {
			return nil, err
		}
	}
	p.extendInputs()
	for _, g := range groups {
		if g.rules = slices.DeleteFunc(g.rules, func(r *backfillRule) bool { return !r.planned }); len(g.rules) > 0 {
			p.add(g, req.End, now)
		}
	}
	if p.evaluations > maxBackfillEvaluations {
		return nil, fmt.Errorf("the backfill requires %d evaluations, and the maximum is %d; choose a shorter time range", p.evaluations, maxBackfillEvaluations)
	}
	return &p.backfillPlan, nil
}

// choose returns the rules that the request selects, and sets its Team. It fails if they belong to several teams or SLOs.
func (req *BackfillRequest) choose(rules []*backfillRule) ([]*backfillRule, error) {
	rules = slices.DeleteFunc(slices.Clone(rules), func(r *backfillRule) bool { return !req.selects(r) })
	if len(rules) == 0 {
		return nil, errNoBackfillRule
	}
	choices := map[string]bool{}
	for _, r := range rules {
		choice := fmt.Sprintf("--team %q", r.group.team())
		if req.SLO != "" {
			r.outputLabels().MatchLabels(false, commonmodel.MetricNameLabel, "slo", SLOTeamLabel).Range(func(l labels.Label) {
				choice += fmt.Sprintf(" --label %q", l.Name+"="+l.Value)
			})
		}
		choices[choice] = true
	}
	if len(choices) > 1 {
		return nil, fmt.Errorf("the name is ambiguous; add one of these options, or the fields team and labels in the API: %.2000s",
			strings.Join(slices.Sorted(maps.Keys(choices)), "; "))
	}
	req.Team = new(rules[0].group.team())
	return rules, nil
}

func (req *BackfillRequest) selects(r *backfillRule) bool {
	g, ls := r.group, r.outputLabels()
	for name, value := range req.Labels {
		if ls.Get(name) != value {
			return false
		}
	}
	matches := func(want, have string) bool { return want == "" || want == have }
	return matches(req.Rule, r.spec.Name) && matches(req.Group, g.spec.Name) && matches(req.File, g.spec.File) &&
		(req.SLO == "" || g.isSLO() && ls.Get("slo") == req.SLO) && (req.Team == nil || *req.Team == g.team())
}

func (g *backfillGroup) team() string { return cmp.Or(g.spec.Origin, &Origin{}).Team }

// isSLO reports whether the group was generated for an SLO. A namespace of stored groups can also be named SLOFile.
func (g *backfillGroup) isSLO() bool {
	return g.spec.File == SLOFile && (g.spec.Origin == nil || g.spec.Origin.Kind != groupKind)
}

// planner finds the dependencies between rules.
type planner struct {
	backfillPlan
	engine     *query.Engine
	start      time.Time
	candidates []*backfillRule
	excluded   []*backfillRule
}

func (p *planner) visit(r *backfillRule) error {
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
		r.derived = r.derived && slices.ContainsFunc(p.candidates, func(input *backfillRule) bool { return input.mayWrite(selector) })
		if readsAlerts(selector) || slices.ContainsFunc(p.excluded, func(input *backfillRule) bool { return input.mayWrite(selector) }) {
			r.unfilled = append(r.unfilled, selector)
		}
	}
	for _, input := range p.candidates {
		if !slices.ContainsFunc(r.selectors, input.mayWrite) {
			continue
		}
		r.inputs = append(r.inputs, input)
		// In these cases, live evaluation runs before the input has stored its sample for the same time.
		if input.group == r.group && input.index >= r.index || input.group.spec.Offset > r.group.spec.Offset {
			p.interleaved, r.runsFirst = true, true
		}
		if err := p.visit(input); err != nil {
			return err
		}
	}
	p.sorted = append(p.sorted, r)
	return nil
}

func readsAlerts(selector []*labels.Matcher) bool {
	return slices.ContainsFunc(selector, func(m *labels.Matcher) bool {
		return m.Name == commonmodel.MetricNameLabel && m.Type == labels.MatchEqual && (m.Value == alertsMetric || m.Value == forStateMetric)
	})
}

// extendInputs starts each input early enough for the first evaluation of the rules that read it.
func (p *planner) extendInputs() {
	extended := map[*backfillRule]bool{} // as inputs, these close a cycle
	for _, r := range slices.Backward(p.sorted) {
		extended[r] = true
		for _, input := range r.inputs {
			needed := time.UnixMilli(max(0, r.from.Add(-r.group.spec.Interval).Add(-r.back).UnixMilli()))
			if input.group == r.group && r.group.isSLO() { // The rule reads only the results of the same slot.
				needed = r.from
			}
			if !extended[input] && needed.Before(input.from) {
				input.from = needed
			}
		}
	}
}

// add schedules a group. It starts one slot early, to find the series that need a stale marker in the first slot.
func (p *planner) add(g *backfillGroup, end, now time.Time) {
	s := g.spec
	from := slices.MinFunc(g.rules, func(a, b *backfillRule) int { return a.from.Compare(b.from) }).from
	g.next = Slot(s.File, s.Name, s.Interval, from.Add(s.Offset-1))
	g.last = Slot(s.File, s.Name, s.Interval, slices.MinFunc([]time.Time{end.Add(s.Offset), now}, time.Time.Compare))
	g.steps = firstBatchSteps
	p.evaluations += int64(g.remaining()) * int64(len(g.rules))
	p.groups = append(p.groups, g)
}

func (r *backfillRule) analyze(q *query.Engine, t time.Time) error {
	expr, err := q.Parser().ParseExpr(r.spec.Query)
	if err != nil {
		return err
	}
	r.ranged, r.selectors = query.StepsAreIndependent(expr), parser.ExtractSelectors(expr)
	r.selectors = append(r.selectors, query.UsageSelectors(expr)...) // for the implicit selector of info
	r.group.access.Scope.Fixed().Range(func(l labels.Label) {
		for i, selector := range r.selectors {
			r.selectors[i] = append(slices.Clip(selector), &labels.Matcher{Type: labels.MatchEqual, Name: l.Name, Value: l.Value})
		}
	})
	if expr, err = promql.PreprocessExpr(expr, t, t, 0); err != nil || len(r.selectors) == 0 {
		return err
	}
	minT, maxT := promql.FindMinMaxTime(&parser.EvalStmt{Expr: expr, Start: t, End: t, LookbackDelta: q.Options().LookbackDelta})
	r.back, r.ahead = t.Sub(time.UnixMilli(minT)), time.UnixMilli(maxT).Sub(t)
	return nil
}

// outputLabels returns the labels that all series of the rule have.
func (r *backfillRule) outputLabels() labels.Labels {
	b := labels.NewBuilder(r.group.access.Scope.Fixed()).Set(commonmodel.MetricNameLabel, r.spec.Name)
	r.spec.Labels.Range(func(l labels.Label) { b.Set(l.Name, l.Value) })
	return b.Labels()
}

// mayWrite reports whether a selector can match a series of the rule.
func (r *backfillRule) mayWrite(selector []*labels.Matcher) bool {
	return !slices.ContainsFunc(selector, func(m *labels.Matcher) bool {
		if m.Name == commonmodel.MetricNameLabel {
			return !m.Matches(r.spec.Name)
		}
		value := cmp.Or(r.spec.Labels.Get(m.Name), r.group.access.Scope.Fixed().Get(m.Name))
		known := value != "" || m.Name == SLOTeamLabel && r.group.isSLO() // Other labels can come from the query.
		return known && !m.Matches(value)
	})
}

// remaining returns the number of slots that have not been evaluated.
func (g *backfillGroup) remaining() int {
	return int(max(0, g.last.Sub(g.next)/g.spec.Interval+1))
}

// nextBatch returns the group to evaluate next and the number of its slots, or nil if the plan is complete.
func (p *backfillPlan) nextBatch() (earliest *backfillGroup, steps int) {
	for _, g := range p.groups {
		if g.remaining() == 0 {
			continue
		}
		waits := func(r *backfillRule) bool {
			return slices.ContainsFunc(r.inputs, func(in *backfillRule) bool { return in.group != g && in.group.remaining() > 0 })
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
