package slo

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	prommodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
)

// This file detects that the input of an SLO has vanished. The SLO then has no current error ratio, like one without events.
// An idle counter usually still has samples. But a quiet service may be scaled to zero, or restart without the counters that it
// creates at their first event. The input is therefore missing only if it ends while there are events, or a native histogram replaces it.

const (
	// missingAfter is the time without samples after which the input is missing. It is the shortest window of the alerts.
	missingAfter = 5 * time.Minute
	// missingFor delays the alert further, so that a slow redeployment does not raise it.
	missingFor = 2 * time.Minute

	// A series is expected to continue if it has minSteadySamples in steadyWindow. At its last presence, the window covers 10
	// minutes of it, so a series whose own interval exceeds missingAfter has fewer.
	steadyWindow     = 15 * time.Minute
	minSteadySamples = 3

	// missingLookback keeps the last result of recordMissing in effect while an outage of Strandline leaves a gap in it.
	missingLookback = time.Hour
)

// input is a selector of an SLO.
type input struct {
	selector string
	native   string        // selects the native histogram that would replace it; empty unless it can be part of a classic one
	offset   time.Duration // including that of the subqueries around it
}

// over returns the range selector for a window.
func (in input) over(window time.Duration) string {
	text := in.selector + "[" + windowName(window) + "]"
	if in.offset > 0 {
		text += " offset " + prommodel.Duration(in.offset).String()
	}
	return text
}

// present returns an expression that has a result if the input has current samples.
func (in input) present() string { return "group(last_over_time(" + in.over(missingAfter) + "))" }

// steady returns an expression that has a result if a series of the input would also have samples without events. That excludes
// deltas, which it recognizes because their increase is their sum.
func (in input) steady() string {
	const format = "group(count_over_time(%[1]s) >= %[2]d unless (abs(increase(%[1]s) / sum_over_time(%[1]s) - 1) < 1e-6" +
		" or abs(histogram_count(increase(%[1]s)) / histogram_count(sum_over_time(%[1]s)) - 1) < 1e-6))"
	return fmt.Sprintf(format, in.over(steadyWindow), minSteadySamples)
}

// nativeSelector returns the value of input.native.
func nativeSelector(s *parser.VectorSelector) string {
	name, isClassic := strings.CutSuffix(s.Name, "_bucket")
	if !isClassic {
		name, isClassic = strings.CutSuffix(s.Name, "_count")
	}
	if !isClassic || name == "" {
		return ""
	}

	matchers := slices.DeleteFunc(slices.Clone(s.LabelMatchers), func(m *labels.Matcher) bool {
		return m.Name == prommodel.MetricNameLabel || m.Name == prommodel.BucketLabel
	})
	return (&parser.VectorSelector{Name: name, LabelMatchers: matchers}).String()
}

// replaced returns an expression that has a result if the native form of the input has current samples.
func (in input) replaced() string {
	native := input{selector: in.native, offset: in.offset}
	return "group(histogram_count(last_over_time(" + native.over(missingAfter) + ")))"
}

// anyOf returns an expression that has a result if the condition has one for any input.
func anyOf(inputs []input, condition func(input) string) string {
	var alternatives []string
	for _, in := range inputs {
		alternatives = append(alternatives, condition(in))
	}
	return "(" + strings.Join(alternatives, " or ") + ")"
}

// inputsOf returns the distinct selectors of an expression, and those of them that it subtracts. It omits the selectors
// that do not read the current time or a constant offset before it.
func inputsOf(expr parser.Expr) (all, subtracted []input) {
	parser.Inspect(expr, func(node parser.Node, path []parser.Node) error {
		s, ok := node.(*parser.VectorSelector)
		if !ok {
			return nil
		}

		plain := &parser.VectorSelector{Name: s.Name, LabelMatchers: s.LabelMatchers}
		in := input{selector: plain.String(), native: nativeSelector(s), offset: s.OriginalOffset}
		isRelative := s.Timestamp == nil && s.OriginalOffsetExpr == nil
		isSubtracted := false
		for _, parent := range slices.Backward(path) {
			switch p := parent.(type) {
			case *parser.SubqueryExpr:
				in.offset += p.OriginalOffset
				isRelative = isRelative && p.Timestamp == nil && p.OriginalOffsetExpr == nil
			case *parser.BinaryExpr:
				isSubtracted = isSubtracted != (p.Op == parser.SUB && node == p.RHS)
			}
			node = parent
		}

		if isRelative && !slices.Contains(all, in) {
			all = append(all, in)
		}
		if isRelative && isSubtracted && !slices.Contains(subtracted, in) {
			subtracted = append(subtracted, in)
		}
		return nil
	})
	return all, subtracted
}

// requiredInputs are the selectors without which an SLO has no error ratio. Those of bad events are not among them, because
// many clients create such a series only with its first error.
type requiredInputs struct {
	// events are the selectors of all events, or of the whole error ratio if that is not a fraction. Any of them is enough.
	events []input
	// good are the other selectors of good events. They are required only while unrated has a result.
	good []input
	// unrated has a result if there are events, but no error ratio. With a fallback, missing good events count as errors instead.
	unrated string
	// quiet has a result if a recent period had no events. It is empty if the events are unknown.
	quiet string
}

func (o *Objective) requiredInputs(p parser.Parser) (required requiredInputs, _ error) {
	ratioText, err := o.rawRatio(p, missingAfter)
	if err != nil {
		return required, err
	}
	ratio, err := p.ParseExpr(ratioText)
	if err != nil {
		return required, err
	}
	all, subtracted := inputsOf(ratio)

	eventsText := strings.ReplaceAll(o.eventsQuery(p), placeholder, windowName(missingAfter))
	events, err := p.ParseExpr(eventsText)
	if err != nil { // The events are unknown.
		return requiredInputs{events: all}, nil
	}
	required.events, _ = inputsOf(events)
	if len(required.events) == 0 {
		return requiredInputs{events: all}, nil
	}

	required.good = slices.DeleteFunc(subtracted, func(in input) bool { return slices.Contains(required.events, in) })
	required.unrated = "group((" + eventsText + ") > 0) unless on () (" + ratioText + ")"
	required.quiet = fmt.Sprintf("min_over_time(sum(%s)[%s:%s]) == 0", eventsText, windowName(steadyWindow), windowName(missingAfter))
	return required, nil
}

// missingInputRules returns the rules that record whether the input of the SLO is missing, and the alert on that.
//
// The alert reads a recorded series instead of the input. After an outage of Strandline, a recording rule has no result until its
// input is back or overdue, so the gap is not taken for missing input.
func (o *Objective) missingInputRules(p parser.Parser) ([]rulefmt.Rule, error) {
	required, err := o.requiredInputs(p)
	if err != nil || len(required.events) == 0 {
		return nil, err
	}

	// steady ends together with the input, so its last result states whether more samples were expected.
	present := anyOf(required.events, input.present)
	steady := anyOf(required.events, input.steady)
	if required.quiet != "" {
		steady += " unless on () " + required.quiet
	}
	steady = "(" + steady + " or vector(0)) and on () " + present

	expected := "last_over_time(" + o.selector(recordSteady) + "[" + windowName(o.Window) + "])"
	classic := slices.DeleteFunc(slices.Clone(required.events), func(in input) bool { return in.native == "" })
	if len(classic) > 0 {
		expected = "(" + expected + " or " + anyOf(classic, input.replaced) + ")"
	}

	missing := expected + " unless on () " + present
	if len(required.good) > 0 {
		missing = "(" + missing + ") or (" + required.unrated + " unless on () " + anyOf(required.good, input.present) + ")"
	}

	alertLabels := o.allLabels()
	alertLabels[labelSeverity] = Ticket
	return []rulefmt.Rule{
		{Record: recordSteady, Expr: steady, Labels: o.allLabels()},
		{Record: recordMissing, Expr: "max(" + missing + ") or vector(0)", Labels: o.allLabels()},
		{Alert: alertMissing, Expr: o.missingCondition(), For: prommodel.Duration(missingFor), Labels: alertLabels, Annotations: map[string]string{
			"summary": "SLO {{ $labels.slo }} receives no samples, so it cannot detect errors",
			"description": "Its series have ended. Check that the service is running and is scraped, and whether its metrics were renamed or have become native histograms. " +
				"The page of the SLO in the web UI lists the selectors without samples.",
		}},
	}, nil
}

func (o *Objective) missingCondition() string {
	return "last_over_time(" + o.selector(recordMissing) + "[" + windowName(missingLookback) + "]) == 1"
}

// missingSelectors returns the required selectors without current samples, if the rules have recorded that the input is missing.
func (a *API) missingSelectors(ctx context.Context, o *Objective, now time.Time) (list []string, _ error) {
	recorded, err := a.values(ctx, o.missingCondition(), now)
	if err != nil || len(recorded) == 0 {
		return nil, err
	}
	required, err := o.requiredInputs(a.q.Parser())
	if err != nil {
		return nil, err
	}

	// The samples can have returned since, or the SLO can have been corrected.
	for _, inputs := range [][]input{required.events, required.good} {
		if len(inputs) == 0 {
			continue
		}
		found, err := a.values(ctx, anyOf(inputs, input.present), now)
		if err != nil {
			return nil, err
		}
		if len(found) > 0 {
			continue
		}

		for _, in := range inputs {
			list = append(list, in.selector)
		}
		break // Without any events, the good ones need no mention.
	}
	return list, nil
}
