package backfill

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
)

// reason is why a result cannot be recomputed.
type reason int

const (
	noObstacle reason = iota
	inputExpired
	inputEstimated
	inputMissing
	inputDeleted
	inputFormerlyExpired
	orderDependent
	notReturned
	earlierDefinition // like notReturned, for the results of a repaired rule before its last edit
	otherTimestamps
	resultDownsampled
	resultDropped
	evaluationFailed
	reasonCount
)

// obstacle prevents the recomputation of a result, unless it is the zero value.
type obstacle struct {
	reason   reason
	selector string // for inputMissing
}

func (o obstacle) String() string {
	switch o.reason {
	case inputExpired:
		return "retention may have removed samples that the rule reads"
	case inputEstimated:
		return "the rule reads downsampled data or possible deltas"
	case inputMissing:
		return fmt.Sprintf("%.300s has no samples at that time, or none before the range that the rule reads", o.selector)
	case inputDeleted:
		return "samples that the rule may read were deleted; ignore deletions to use the remaining samples"
	case inputFormerlyExpired:
		return "a former retention rule may have removed samples that the rule reads; if you have imported them again, ignore deletions"
	case orderDependent:
		return "the rule reads its own output or that of a later rule"
	case notReturned, earlierDefinition:
		return "the current rule does not return them; if its labels or grouping have changed, sums count both the old and the new series until you delete the old ones"
	case otherTimestamps:
		return "the series has results at other timestamps, as after an import or after a change of the group's name or interval"
	case resultDownsampled:
		return "the stored results are downsampled"
	case resultDropped:
		return "the metric or one of its labels is dropped"
	case evaluationFailed:
		return "the rule fails with the current input"
	}
	return ""
}

// inputProbe is a query that has a result wherever one selector of a rule returns samples.
type inputProbe struct {
	selector, expr string
	window         time.Duration // that the selector covers; 0 for an instant selector
}

// probesOf returns the distinct probes of an expression. maxWindow is used for ranges that are duration expressions.
func probesOf(expr parser.Expr, maxWindow time.Duration) (probes []inputProbe) {
	parser.Inspect(expr, func(node parser.Node, path []parser.Node) error {
		selector, ok := node.(*parser.VectorSelector)
		if !ok || isInfoFilter(selector, path) {
			return nil
		}
		if p := newProbe(*selector, path, maxWindow); !slices.Contains(probes, p) {
			probes = append(probes, p)
		}
		return nil
	})
	return probes
}

// isInfoFilter reports whether a selector is the second argument of info, which only filters labels.
func isInfoFilter(selector parser.Expr, path []parser.Node) bool {
	if len(path) == 0 {
		return false
	}
	call, ok := path[len(path)-1].(*parser.Call)
	return ok && call.Func.Name == "info" && len(call.Args) > 1 && call.Args[1] == selector
}

func newProbe(selector parser.VectorSelector, path []parser.Node, maxWindow time.Duration) inputProbe {
	selector.Anchored = false // last_over_time accepts neither
	selector.Smoothed = false
	p := inputProbe{selector: selector.String(), expr: "group(" + selector.String() + ")"}
	computed := false
	for _, node := range slices.Backward(path) {
		switch node := node.(type) {
		case *parser.MatrixSelector:
			matrix := *node
			matrix.VectorSelector = &selector
			p.selector = matrix.String()
			p.expr = "group(last_over_time(" + p.selector + "))"
			p.window += node.Range
			computed = computed || node.RangeExpr != nil
		case *parser.SubqueryExpr:
			p.expr = "last_over_time(" + p.expr + node.ShortString() + ")"
			p.window += node.Range
			computed = computed || node.RangeExpr != nil
		}
	}
	if computed {
		p.window = maxWindow
	}
	return p
}

// findObstacles returns, by step, why the results of a rule may be less accurate than the stored ones. It must be called after
// the rule has been evaluated, because retention advances in the meantime.
func (b *batch) findObstacles(ctx context.Context, r *plannedRule, notes Estimates) ([]obstacle, error) {
	if b.repair != nil {
		return b.repairObstacles(r), nil
	}
	if r.runsFirst {
		return slices.Repeat([]obstacle{{reason: orderDependent}}, b.steps), nil
	}
	if len(notes.Warnings)+len(notes.Infos) > 0 {
		return slices.Repeat([]obstacle{{reason: inputEstimated}}, b.steps), nil
	}
	obstacles := make([]obstacle, b.steps)
	for _, p := range r.probes {
		// Only a sample before the range shows that the start of the range has not expired under an earlier retention.
		for _, shift := range slices.Compact([]time.Duration{0, p.window}) {
			found, err := b.probe(ctx, r, p.expr, shift)
			if err != nil {
				return nil, err
			}
			for step := range obstacles {
				if !found[step] {
					obstacles[step] = obstacle{reason: inputMissing, selector: p.selector}
				}
			}
		}
	}
	if len(r.selectors) == 0 {
		return obstacles, nil
	}
	cutoff, err := b.latestCutoff(ctx)
	if err != nil {
		return nil, err
	}
	for _, selector := range r.selectors {
		cutoff = max(cutoff, b.ExpiredBefore(selector))
	}
	for step := range obstacles {
		if b.timeOf(step).Add(-r.back).UnixMilli() < cutoff {
			obstacles[step] = obstacle{reason: inputExpired}
		}
	}
	return obstacles, nil
}

// markFormerlyExpired sets the obstacles of the steps at which a rule may have read samples that a former retention rule has
// removed. It keeps other obstacles, which include those of the current rules.
func (b *batch) markFormerlyExpired(r *plannedRule, obstacles []obstacle) {
	back := r.back
	if b.repair != nil { // as in repairObstacles
		back = min(back, maxExactRange)
	}

	cutoff := b.removedBefore(r)
	for step := range obstacles {
		if obstacles[step].reason == noObstacle && b.timeOf(step).Add(-back).UnixMilli() < cutoff {
			obstacles[step] = obstacle{reason: inputFormerlyExpired}
		}
	}
}

// probe reports, by step, whether an expression has a result at the time shift before that step.
func (b *batch) probe(ctx context.Context, r *plannedRule, expr string, shift time.Duration) ([]bool, error) {
	run := func(ctx context.Context, expr string, t time.Time) (promql.Vector, error) {
		v, _, err := b.host.Query(ctx, expr, t)
		return v, err
	}
	if r.ranged && b.steps > 1 {
		res, err := b.Engine.Range(ctx, expr, b.start.Add(-shift), b.timeOf(b.steps-1).Add(-shift), b.group.spec.Interval,
			query.QueryOptions{Client: Client, Source: query.SourceRule, Rule: r.spec.Name, NoCache: true})
		if err != nil {
			return nil, err
		}
		defer res.Close()
		run = stepsOf(res.Value.(promql.Matrix)) // the type of every range query
	}
	found := make([]bool, b.steps)
	for step := range found {
		v, err := run(ctx, expr, b.timeOf(step).Add(-shift))
		if err != nil {
			return nil, err
		}
		found[step] = len(v) > 0
	}
	return found, nil
}
