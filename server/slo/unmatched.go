package slo

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
)

// matchWindow is how long a selector must match no series to count as a mistake instead of an outage. It is the
// longest window of the alerts.
const matchWindow = 72 * time.Hour

// errorRatio returns rawRatio, and a guard that must have a result for the ratio to be valid. The guard is empty
// unless the ratio counts missing series as bad events.
func (o *Objective) errorRatio(p parser.Parser, window time.Duration) (ratio, guard string, err error) {
	if ratio, err = o.rawRatio(p, window); err != nil {
		return "", "", err
	}
	expr, err := p.ParseExpr(ratio)
	if err != nil {
		return "", "", err
	}
	return ratio, strings.Join(guards(expr, false, max(window, matchWindow)), " and "), nil
}

func guarded(ratio, guard string) string {
	if guard == "" {
		return ratio
	}
	return ratio + " and on () (" + guard + ")"
}

// unmatchedAlert fires where the guard suppresses the error ratio of current events. The cause is a mistake in the
// SLO, or an outage that has outlasted the matchWindow, and neither may go unnoticed.
func (o *Objective) unmatchedAlert(ratio string) rulefmt.Rule {
	ls := o.allLabels()
	ls[labelSeverity] = Ticket
	return rulefmt.Rule{Alert: alertUnmatched, Expr: "group(" + ratio + ") unless on () " + o.selector(recordPresent), Labels: ls,
		Annotations: map[string]string{
			"summary":     "SLO {{ $labels.slo }} has events, but its selector of good events has matched no series for 3 days",
			"description": "Either the selector is wrong or all events are failing. The SLO cannot page until the selector matches a series. The page of the SLO in the web UI names the selector.",
		}}
}

// guards returns a condition for each fallback, such as "or vector(0)", in the part of an error ratio that
// is subtracted and therefore counts good events. It holds if a selector of the fallback has matched a series.
func guards(node parser.Node, subtracted bool, window time.Duration) (all []string) {
	op, _ := node.(*parser.BinaryExpr)
	if op != nil && op.Op == parser.LOR && subtracted {
		var alternatives []string
		for _, selector := range selectorsOf(op) {
			alternatives = append(alternatives, present(selector, window))
		}
		if len(alternatives) > 0 {
			return []string{"(" + strings.Join(alternatives, " or ") + ")"}
		}
	}
	for child := range parser.ChildrenIter(node) {
		negates := op != nil && op.Op == parser.SUB && child == op.RHS
		all = append(all, guards(child, subtracted != negates, window)...)
	}
	return all
}

// selectorsOf returns the distinct selectors of an expression, without their modifiers.
func selectorsOf(expr parser.Expr) (list []string) {
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		if s, ok := node.(*parser.VectorSelector); ok {
			list = append(list, (&parser.VectorSelector{Name: s.Name, LabelMatchers: s.LabelMatchers}).String())
		}
		return nil
	})
	slices.Sort(list)
	return slices.Compact(list)
}

func present(selector string, window time.Duration) string {
	return "group(last_over_time(" + selector + "[" + windowName(window) + "]))"
}

// unmatched returns the selectors of an SLO that match no series in the matchWindow.
func (a *API) unmatched(ctx context.Context, o *Objective, now time.Time) (list []string, _ error) {
	ratio, err := o.rawRatio(a.q.Parser(), matchWindow)
	if err != nil {
		return nil, err
	}
	expr, err := a.q.Parser().ParseExpr(ratio)
	if err != nil {
		return nil, err
	}
	for _, selector := range selectorsOf(expr) {
		found, err := a.values(ctx, present(selector, 5*time.Minute), now) // much cheaper, and usually enough
		if err == nil && len(found) == 0 {
			found, err = a.values(ctx, present(selector, matchWindow), now)
		}
		if err != nil {
			return nil, err
		}
		if len(found) == 0 {
			list = append(list, selector)
		}
	}
	return list, nil
}
