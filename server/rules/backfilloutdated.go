package rules

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/shard/model"
)

// deletion is the outdated results of rules that have the same labels. It includes only results that a repeated
// backfill recomputes exactly.
type deletion struct {
	matchers string // all except the metric name
	from     int64
	part     int // for more than maxDeletionRules
}

// maxDeletionRules keeps a warning within its size limit, and is enough for the rules of an SLO.
const maxDeletionRules = 20

// checkOutdated warns about the rules that have outdated results, and names the samples to delete.
func (r *backfillRun) checkOutdated(req *BackfillRequest) {
	var deletions []deletion
	rules := map[deletion][]*backfillRule{}
	for _, x := range r.plan.findOutdated() {
		d := deletion{matchers: selectorOf(r.deletionMatchers(x)...), from: r.recomputableFrom(x)}
		if !x.blocked { // Estimates cannot replace exact results.
			d.from = max(d.from, x.exactFrom.UnixMilli())
		}
		for len(rules[d]) == maxDeletionRules {
			d.part++
		}
		if rules[d] = append(rules[d], x); len(rules[d]) == 1 {
			deletions = append(deletions, d)
		}
	}
	format := func(t time.Time) string { return t.UTC().Truncate(time.Millisecond).Format(time.RFC3339Nano) }
	for _, d := range deletions {
		list, text := rules[d], ""
		if i := slices.IndexFunc(list, (*backfillRule).differs); i >= 0 {
			text = fmt.Sprintf("stored results of %s differ from the current rule, for example at %s, and were kept; the rule or its input has changed since they were recorded. ",
				list[i].spec.Name, format(list[i].outdated))
		}
		if i := slices.IndexFunc(list, func(x *backfillRule) bool { return x.outdatedInput != nil }); i >= 0 {
			text += fmt.Sprintf("%s was computed from outdated results of %s. ", list[i].spec.Name, list[i].outdatedInput.spec.Name)
		}
		selector := selectorOf(append(r.deletionMatchers(list[0]), nameMatcher(list))...)
		if d.from > req.End.UnixMilli() {
			text += "A backfill cannot recompute these results exactly, because samples that they require have expired or are downsampled"
		} else {
			text += fmt.Sprintf("To replace these results, ask an admin to delete %s from %s to %s with strandline delete, after checking with --dry-run that no other rule has such series. "+
				"Then repeat the backfill with --start %s", selector, format(time.UnixMilli(d.from)), format(req.End), format(req.Start))
		}
		r.warn(fmt.Sprint(selector, d.from), text)
	}
}

// findOutdated returns the rules whose stored results differ, and those that read them directly or indirectly.
func (p *backfillPlan) findOutdated() []*backfillRule {
	isOutdated := func(r *backfillRule) bool { return r.differs() || r.outdatedInput != nil }
	for changed := true; changed; { // A cycle requires several passes.
		changed = false
		for _, r := range p.sorted {
			if i := slices.IndexFunc(r.inputs, isOutdated); i >= 0 && r.outdatedInput == nil {
				r.outdatedInput, changed = r.inputs[i], true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(p.sorted), func(r *backfillRule) bool { return !isOutdated(r) })
}

// outputMatchers returns matchers that, together with its name, distinguish the series of a rule from those of other rules.
func (r *backfillRule) outputMatchers() (ms []*labels.Matcher) {
	ls := r.outputLabels()
	ls.MatchLabels(false, commonmodel.MetricNameLabel).Range(func(l labels.Label) {
		ms = append(ms, &labels.Matcher{Type: labels.MatchEqual, Name: l.Name, Value: l.Value})
	})
	ms = append(ms, r.notOthers...)
	for _, union := range r.group.scope.Unions() {
		if len(union) == 1 {
			ms = append(ms, slices.DeleteFunc(slices.Clone(union[0]), func(m *labels.Matcher) bool { return ls.Has(m.Name) })...)
		}
	}
	return ms
}

// deletionMatchers is like outputMatchers, but also selects the results from which a label was dropped. The
// matchers can only be printed.
func (b *Backfills) deletionMatchers(r *backfillRule) []*labels.Matcher {
	ms, own := r.outputMatchers(), r.outputLabels()
	key := b.StoredKey(model.AppendKey(nil, own))
	for i, m := range ms {
		if key != nil && m.Type == labels.MatchEqual && own.Has(m.Name) && !model.KeyLabels(key).Has(m.Name) {
			ms[i] = &labels.Matcher{Type: labels.MatchRegexp, Name: m.Name, Value: regexp.QuoteMeta(m.Value) + "|"}
		}
	}
	return ms
}

// nameMatcher returns a matcher for the metrics that the rules record. It can only be printed.
func nameMatcher(rules []*backfillRule) *labels.Matcher {
	if len(rules) == 1 {
		return &labels.Matcher{Type: labels.MatchEqual, Name: commonmodel.MetricNameLabel, Value: rules[0].spec.Name}
	}
	var names []string
	for _, r := range rules {
		names = append(names, regexp.QuoteMeta(r.spec.Name))
	}
	return &labels.Matcher{Type: labels.MatchRegexp, Name: commonmodel.MetricNameLabel, Value: strings.Join(names, "|")}
}

func selectorOf(ms ...*labels.Matcher) string {
	return (&parser.VectorSelector{LabelMatchers: ms}).String()
}
