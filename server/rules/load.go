package rules

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/internal/alerttemplate"
	"github.com/strandline-db/strandline/server/rules/internal/rulefile"
)

// Defaults apply to a group that does not specify its interval or its offset.
type Defaults struct {
	Interval, Offset time.Duration
}

// Load reads the rule files that match the patterns (filepath.Glob). A pattern without a wildcard must name a file. It
// reports every error with its file and line, wrapping ErrBadRules.
func Load(patterns []string, p parser.Parser, d Defaults) ([]GroupSpec, error) {
	groups, err := specsOfParts(p, d, rulefile.Load(patterns, p)...)
	if err != nil {
		return nil, err
	}
	return groups, nil
}

// Parse reads a rule file, a Kubernetes PrometheusRule manifest, or a List of such manifests. It reports every
// error with its file and line, wrapping ErrBadRules.
func Parse(file string, data []byte, p parser.Parser, d Defaults) ([]GroupSpec, error) {
	return specsOfParts(p, d, rulefile.Parse(file, data, p)...)
}

// ParseUntrusted is Parse for a rule file whose author is not the operator, such as the spec of a Kubernetes
// object. It has limits like those of stored groups, also during evaluation.
func ParseUntrusted(file string, data []byte, p parser.Parser, d Defaults) ([]GroupSpec, error) {
	groups, err := specsOfParts(p, d, rulefile.ParseUntrusted(file, data, p))
	for i := range groups {
		groups[i].untrusted = true
	}
	return groups, err
}

// specsOfParts returns the groups of the valid parts, and the errors of the others.
func specsOfParts(p parser.Parser, d Defaults, parts ...rulefile.Part) ([]GroupSpec, error) {
	var all []GroupSpec
	var errs []error
	for _, part := range parts {
		groups, err := Specs(part.File, &rulefmt.RuleGroups{Groups: part.Groups}, p, d)
		for i := range groups {
			groups[i].File = part.Name
		}
		all = append(all, groups...)
		errs = append(errs, part.Err, err)
	}
	return all, errors.Join(errs...)
}

// Specs converts valid groups that were parsed or generated elsewhere. file names their source. Errors wrap ErrBadRules.
func Specs(file string, parsed *rulefmt.RuleGroups, p parser.Parser, d Defaults) ([]GroupSpec, error) {
	var groups []GroupSpec
	var errs []error
	for _, rg := range parsed.Groups {
		g := GroupSpec{Name: rg.Name, File: file, Interval: time.Duration(rg.Interval), Offset: d.Offset, Limit: rg.Limit}
		if g.Interval == 0 {
			g.Interval = d.Interval
		}
		if rg.QueryOffset != nil {
			g.Offset = time.Duration(*rg.QueryOffset)
			g.explicitOffset = true
		}

		for _, r := range rg.Rules {
			s, err := specOf(&rg, &r, p)
			if err != nil {
				errs = append(errs, fmt.Errorf("%w: %s: group %q: %w", ErrBadRules, file, rg.Name, err))
				continue
			}
			g.Rules = append(g.Rules, s)
		}
		groups = append(groups, g)
	}
	return groups, errors.Join(errs...)
}

func specOf(rg *rulefmt.RuleGroup, r *rulefmt.Rule, p parser.Parser) (Spec, error) {
	expr, err := p.ParseExpr(r.Expr)
	if err != nil {
		return Spec{}, err
	}
	if err := rulefile.CheckTextLengths(rg, r); err != nil {
		return Spec{}, err
	}

	s := Spec{Name: r.Record, Query: query.Format(p, expr, r.Expr), Labels: rulefile.MergeLabels(rg.Labels, r.Labels)}
	s.constant = len(parser.ExtractSelectors(expr)) == 0 && !strings.Contains(s.Query, "info(") // info selects implicitly.
	if r.Alert != "" {
		s.Name = r.Alert
		s.Alerting = true
		s.For = time.Duration(r.For)
		s.KeepFiringFor = time.Duration(r.KeepFiringFor)
		s.Annotations = labels.FromMap(r.Annotations)
		s.toleratesMissing = toleratesMissingSeries(expr, s.Labels)
	}
	s.metrics = inputMetrics(expr, &s)
	return s, nil
}

// Warnings describes the valid rules that probably do not have the intended effect.
func Warnings(groups []GroupSpec) (warnings []string) {
	counts := map[string]int{}
	for _, g := range groups {
		for _, r := range g.Rules {
			// Rules with the same name and labels write the same series, so only one of their values is kept.
			id := r.identity()
			counts[id]++
			if counts[id] == 2 {
				warnings = append(warnings, "more than one rule produces "+r.Name+" "+r.Labels.String())
			}

			if r.Alerting {
				warnings = append(warnings, alerttemplate.LabelWarnings(r.Name, r.Labels)...)
			}
		}
	}
	return warnings
}
