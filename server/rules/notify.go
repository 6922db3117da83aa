package rules

import (
	"fmt"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/server/rules/internal/notification"
)

// This file connects the groups to package notification.

func newSender(s *GroupSpec, o *Options) *notification.Sender {
	return &notification.Sender{
		Queue: o.Notifier, Clock: o.Clock, ExternalLabels: o.ExternalLabels,
		Interval: s.Interval, ResendDelay: o.ResendDelay, Tolerance: o.OutageTolerance, Clustered: o.isDistributed(),
	}
}

// notify sends the alerts of a rule that are due after its evaluation at ts.
func (g *group) notify(r *rule, ts time.Time) {
	g.sender.SendDue(notifyingRule{g, r}, ts, g.waited, g.source())
}

// renew calls notification.Sender.Renew for all rules.
func (g *group) renew(source alertmanager.Source, isOwner bool) {
	for _, r := range g.rules {
		// A rule without selectors is typically a watchdog, which must expire if no node evaluates rules.
		if r.isRenewable() && (isOwner || !r.spec.constant) {
			g.sender.Renew(notifyingRule{g, r}, source, isOwner)
		}
	}
}

// announce calls notification.Sender.Announce for all rules, once after a takeover. It does nothing while another node can
// have taken over in turn, so each round of renewals calls it again.
func (g *group) announce() {
	if !g.isExclusive() || !g.unannounced.Swap(false) {
		return
	}

	for _, r := range g.rules {
		if r.isRenewable() {
			g.sender.Announce(notifyingRule{g, r}, g.source())
		}
	}
}

// extend calls notification.Sender.Extend for all rules except watchdogs, which must expire while the server is down.
func (g *group) extend() {
	for _, r := range g.rules {
		if r.isRenewable() && !r.spec.constant {
			g.sender.Extend(notifyingRule{g, r}, g.source())
		}
	}
}

// isRenewable reports whether the rule has alerts that must not expire.
func (r *rule) isRenewable() bool { return r.alerts != nil && !r.outcome().invalid }

// source withdraws the queued alerts of the group when its grant ends, or when this side of a standby pair stops being
// the primary. They could otherwise replace the more recent state that the next owner sends.
func (g *group) source() alertmanager.Source {
	// A queue must not keep the group's state alive.
	o := g.o
	unit := g.spec.unit()
	grant := g.grant
	return notification.Withdrawn(func() bool { return !o.Node.Active() || o.isDistributed() && o.lease().Grant(unit) != grant })
}

// link returns the URL of an expression in the web UI.
func (g *group) link(expr string) string {
	team := ""
	if g.spec.Origin != nil {
		team = g.spec.Origin.Team
	}
	return notification.Link(g.o.ExternalURL, expr, team)
}

// notifyingRule implements notification.Rule.
type notifyingRule struct {
	group *group
	rule  *rule
}

// Due implements notification.Rule.
func (n notifyingRule) Due(ts time.Time, validity time.Duration) []Alert {
	return n.group.local.outgoing(n.rule.alerts.Due(ts, n.group.o.ResendDelay, validity/notification.ValidPeriods))
}

// Entries implements notification.Rule.
func (n notifyingRule) Entries() []alertstate.Entry { return n.rule.alerts.entries() }

// Header implements notification.Rule.
func (n notifyingRule) Header() notification.Header {
	spec := n.rule.spec
	header := notification.Header{Labels: spec.Labels, Timing: spec.timing(), Copy: n.group.relayOf(spec)}

	expr := spec.Query
	if n.rule.charge != nil {
		header.Owner = n.group.spec.memoryParty().Key()
		if !n.rule.alerts.linksCharged() {
			expr = fmt.Sprintf("%s{%s=%q}", alertsMetric, labels.AlertName, spec.Name)
		}
	}
	header.Link = n.group.link(expr)
	return header
}
