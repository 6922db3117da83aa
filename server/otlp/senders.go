package otlp

import (
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/server/ingest"
)

// This file detects series that several resources or libraries share, where only the request can show that: within one
// millisecond, or in points without a start timestamp. Package ingest detects the other cases from the stored samples.

const (
	senderAdvice = "give each sender its own service.instance.id or host.name, and keep the attributes that distinguish " +
		"the points in otlp-resource-attributes and write-relabel-configs"
	scopeAdvice    = "set `otlp: {promote_scope_metadata: true}` in the configuration file"
	identityAdvice = "set `otlp-identify-resources: true` to make %.100q a label, which starts new series"
)

// queueSenderCheck passes a point to checkSenders. One of its series is enough, because they have the same attributes.
func (a *appender) queueSenderCheck(id ingest.SampleID, point int32) {
	p := &a.points[point]
	p.checked = true
	a.unchecked.add(id, p.origin, point)
	if a.unchecked.n == checkBatchSize {
		a.checkSenders()
	}
}

// checkSenders warns if the values of several processes or libraries alternate in the series of a queued point, which
// makes rates meaningless.
func (a *appender) checkSenders() {
	b := &a.unchecked
	if b.n == 0 {
		return
	}
	warning := func(i int) string {
		p := &a.points[b.points[i]]
		return fmt.Sprintf("metric %.200q: several senders write to the same series, so its values alternate; %s", a.metrics[p.metric].name, a.advice(p))
	}
	if i := a.request.FirstAlternating(b.ids[:b.n], b.origins[:b.n], warning); i >= 0 && a.merged == "" {
		a.merged = warning(i)
	}
	b.n = 0
}

// checkResources warns if two points with the same series and timestamp are from different resources. Even if
// their values are equal, a sum then lacks one of them. This replaces the warning of checkSenders, which knows only
// one of the senders.
func (a *appender) checkResources(first, p *point) {
	if a.resourceRemedy != "" || a.resourceOf(first).hash == a.resourceOf(p).hash {
		return
	}
	a.resourceRemedy = a.resourceAdvice(first, p)
	a.merged = fmt.Sprintf("metric %.200q: several resources write to the same series; %s", a.metrics[p.metric].name, a.resourceRemedy)
}

// collision returns the reason for rejecting first, which p has replaced. checkResources must precede it.
func (a *appender) collision(first, p *point) error {
	if a.resourceOf(first).hash != a.resourceOf(p).hash {
		return fmt.Errorf("%w; %s", errCollision, a.resourceRemedy)
	}
	x, y := a.scopeOf(first), a.scopeOf(p)
	if x.hash != y.hash && !a.settings.PromoteScopeMetadata {
		return fmt.Errorf("%w; they are from the instrumentation scopes %.100q and %.100q, so %s", errCollision, x.name, y.name, scopeAdvice)
	}
	return fmt.Errorf("%w; %s", errCollision, senderAdvice)
}

func (d *decoder) scopeOf(p *point) *scope { return &d.scopes[d.metrics[p.metric].scope] }

func (d *decoder) resourceOf(p *point) *resource { return &d.resources[d.scopeOf(p).resource] }

// advice returns the remedies for a point that shares its series with an unknown sender.
func (a *appender) advice(p *point) string {
	attributes := within(a.attributes, a.resourceOf(p).attributes)
	if key := a.omittedIdentity(attributes, hasInstanceID(attributes)); key != "" {
		return fmt.Sprintf(identityAdvice, key)
	}
	if a.settings.PromoteScopeMetadata {
		return senderAdvice
	}
	return senderAdvice + "; if several libraries use this metric name, " + scopeAdvice
}

// resourceAdvice returns the setting that separates the series of two points from different resources.
func (a *appender) resourceAdvice(first, p *point) string {
	x := within(a.attributes, a.resourceOf(first).attributes)
	y := within(a.attributes, a.resourceOf(p).attributes)
	differing := differingAttributes(x, y)
	hasInstance := hasInstanceID(x)
	if key := a.omittedIdentity(differing, hasInstance); key != "" {
		return fmt.Sprintf(identityAdvice, key)
	}
	isLabel := func(d attribute) bool { return isIdentifying(d.key) || a.settings.promotes(d.key, hasInstance) }
	if len(differing) == 0 || slices.ContainsFunc(differing, isLabel) { // Relabeling or the points themselves replace the label.
		return senderAdvice
	}
	return fmt.Sprintf("add %.100q to otlp-resource-attributes, or give each sender its own service.instance.id", differing[0].key)
}

// omittedIdentity returns the key of an attribute that only settings.identifiesResources would promote, or "".
func (a *appender) omittedIdentity(attributes []attribute, hasInstance bool) string {
	if a.settings.PromoteAllResourceAttributes {
		return ""
	}
	for _, x := range attributes {
		if identifiesResource(x.key, hasInstance) && !a.settings.promotes(x.key, hasInstance) {
			return x.key
		}
	}
	return ""
}

// differingAttributes returns the attributes that only one of two resources has.
func differingAttributes(x, y []attribute) []attribute {
	occurrences := map[attribute]int{}
	all := slices.Concat(x, y)
	for _, a := range all {
		occurrences[a]++
	}
	return slices.DeleteFunc(all, func(a attribute) bool { return occurrences[a] > 1 })
}
