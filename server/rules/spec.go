package rules

import (
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/server/rules/internal/storedgroup"
	"github.com/strandline-db/strandline/server/rules/internal/teamresults"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Spec is a rule as it was written. It is immutable.
type Spec struct {
	Name               string // of the alert or the recorded metric
	Alerting           bool   // false: a recording rule
	Query              string // normalised PromQL
	For, KeepFiringFor time.Duration
	// Labels and Annotations may hold templates in alerting rules.
	Labels, Annotations labels.Labels
	// constant means that the expression has no selectors, so it can be evaluated without the storage.
	constant bool
	// metrics are those that the rule can read. nil means all.
	metrics []string
	// toleratesMissing means that the alert can be evaluated on some of the series; see Partial.
	toleratesMissing bool
	// selectors and withOwnResults are set for the stored rules of teams; see ownresults.go.
	selectors      *teamresults.Selectors
	withOwnResults teamresults.Template
	// webhook is set for a stored rule that notifies a webhook. It has no URL and no secret.
	webhook storedgroup.Webhook
}

// identity is what makes a rule the same one after a reload.
func (s *Spec) identity() string { return s.Name + s.Labels.String() }

// timing returns the settings that affect the state of an alert.
func (s *Spec) timing() alertstate.Rule {
	return alertstate.Rule{For: s.For, KeepFiringFor: s.KeepFiringFor}
}

func (s *Spec) equal(o *Spec) bool {
	return s.Name == o.Name && s.Alerting == o.Alerting && s.Query == o.Query && s.For == o.For &&
		s.KeepFiringFor == o.KeepFiringFor && labels.Equal(s.Labels, o.Labels) && labels.Equal(s.Annotations, o.Annotations) && s.webhook == o.webhook
}

// GroupSpec is a group of rules as it was written. It is immutable.
type GroupSpec struct {
	Name, File string
	Interval   time.Duration
	Offset     time.Duration // how far behind the clock it is evaluated
	Limit      int           // of series or alerts of a rule; 0: none
	Rules      []Spec
	// Late means that the source of the group can be slower than the first Manager.Set after a restart. The
	// state of its alerts is then restored whenever the group is added.
	Late bool
	// Origin is set if the group is from a stored document, and restricts it to the scope of its owner.
	Origin *Origin
	// explicitOffset means that the group sets Offset itself, so it does not wait for late input even if that is 0.
	explicitOffset bool
	// untrusted means that the author is not the operator, so the group's templates and state are limited.
	untrusted bool
	// within is nil unless the group is restricted to these series; see Confine.
	within *scope.Scope
	// input is nil unless the expressions read only these series; see RestrictInput.
	input *scope.Scope
	// invalid is why this node cannot load the document. The rules then have only their text, to be listed.
	invalid error
	// local means that every node evaluates the group on its own metrics; see Options.Gatherer.
	local bool
	// subscription is set if the group consists of an alert subscription; see Manager.SetSubscriptions.
	subscription *Subscription
}

// Key identifies a group.
func (g *GroupSpec) Key() string {
	if g.Origin != nil {
		return g.Origin.key() + ";" + g.Name
	}
	return g.File + ";" + g.Name
}

// isSLO reports whether the group was generated for an SLO. A namespace of the ruler API can also have the name SLOFile.
func (g *GroupSpec) isSLO() bool {
	return g.File == SLOFile && (g.Origin == nil || g.Origin.Kind != groupKind)
}

func (g *GroupSpec) equal(o *GroupSpec) bool {
	if g.Key() != o.Key() || g.File != o.File || g.Origin.owner() != o.Origin.owner() || text(g.invalid) != text(o.invalid) ||
		g.Interval != o.Interval || g.Offset != o.Offset || g.Limit != o.Limit || g.within.String() != o.within.String() || len(g.Rules) != len(o.Rules) ||
		g.subscription != o.subscription || g.explicitOffset != o.explicitOffset || g.input.String() != o.input.String() {
		return false
	}
	for i := range g.Rules {
		if !g.Rules[i].equal(&o.Rules[i]) || g.Rules[i].withOwnResults != o.Rules[i].withOwnResults {
			return false
		}
	}
	return true
}

// Slot returns the last of a group's evaluation times at or before now. They lie an interval
// apart, at an offset that follows from the group's name, so that groups spread over time
// and every run, on whatever node, evaluates at the same times.
func Slot(file, name string, interval time.Duration, now time.Time) time.Time {
	h := labels.FromStrings("name", name, "file", file).Hash()
	offset := int64(h % uint64(interval))
	t := now.UnixNano() - offset
	return time.Unix(0, t-t%int64(interval)+offset).UTC()
}
