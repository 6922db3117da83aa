package auth

import (
	"context"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

// This file determines which rules are exempt from TeamLabel. A rule from before that label keeps its series, because
// others may depend on them, until it is changed or its team is defined.

// noExemptRules is Owner.Earlier for work without a Basis whose rules have all been changed.
const noExemptRules = "\n"

// exemption has the exempt rules of stored work.
type exemption struct {
	all   bool
	rules []string
}

func (o *Owner) exemption() exemption {
	return exemption{
		all:   o.Basis == "" && o.Earlier == "",
		rules: strings.FieldsFunc(o.Earlier, func(r rune) bool { return r == '\n' }),
	}
}

func (e exemption) hasRules() bool { return e.all || len(e.rules) > 0 }

func (e exemption) isExempt(rule string) bool { return e.all || slices.Contains(e.rules, rule) }

// filter returns the exempt ones of some rules in the format of Owner.Earlier.
func (e exemption) filter(rules []string) string {
	exempt := slices.DeleteFunc(slices.Clone(rules), func(rule string) bool { return !e.isExempt(rule) || strings.Contains(rule, "\n") })
	return strings.Join(exempt, "\n")
}

// OwnerAfter is OwnerOf for a request that changes the work of previous, which has rules with the given names. They stay
// exempt, so the caller must also call Owner.ExemptOnly.
func OwnerAfter(request context.Context, previous *Owner, rules []string) *Owner {
	o, m := OwnerOf(request), Of(request).membership
	if o != nil && previous != nil && m != nil && m.team.Name != "" && m.team.Scope == nil {
		o.Earlier = previous.exemption().filter(rules)
	}
	return o
}

// ExemptOnly returns the owner of work in which only the rules with the given names are unchanged. o may be nil.
func (o *Owner) ExemptOnly(unchanged []string) *Owner {
	if o == nil || o.Author.Team == "" {
		return o
	}
	next := *o
	next.Earlier = o.exemption().filter(unchanged)
	if next.Basis == "" && next.Earlier == "" {
		next.Earlier = noExemptRules
	}
	return &next
}

func isAlertSeries(ls labels.Labels) bool {
	name := ls.Get(model.MetricNameLabel)
	return name == "ALERTS" || name == "ALERTS_FOR_STATE"
}

// ruleOf returns the name of the rule that has written a series.
func ruleOf(ls labels.Labels) string {
	if isAlertSeries(ls) {
		return ls.Get(model.AlertNameLabel)
	}
	return ls.Get(model.MetricNameLabel)
}
