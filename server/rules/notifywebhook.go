package rules

import (
	"context"
	"strings"
	"time"

	"github.com/strandline-db/strandline/server/internal/outbox"
	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/server/rules/internal/evidence"
)

// maxHeaderText is the maximum size of a rule's expression and of its link in a webhook message. Longer ones are omitted.
const maxHeaderText = 8 << 10

// relayOf returns Options.Relay if it receives the alerts of a rule. It recognizes the built-in alerts by their names, because
// copies in rule files can replace them. The alerts of teams and tenants never reach it.
func (g *group) relayOf(s *Spec) Relay {
	origin := g.spec.Origin
	isBuiltIn := !g.spec.untrusted && strings.HasPrefix(s.Name, "Strandline")
	isOperatorSLO := g.spec.isSLO() && s.webhook.ID == "" && (origin == nil || origin.Team == "" && origin.tenant == "")
	if isBuiltIn || isOperatorSLO {
		return g.o.Relay
	}
	return nil
}

// newOutbox returns the outbox of a rule of the group, or nil if the rule has no webhook.
func (g *group) newOutbox(s *Spec) *outbox.Outbox {
	if g.spec.subscription != nil {
		return outbox.New(g.spec.subscription.Outbox)
	}
	if s.webhook.ID == "" || g.o.Store == nil {
		return nil
	}
	header := outbox.Header{ID: s.webhook.ID, Name: s.Name, Namespace: g.spec.File, Group: g.spec.Name}
	if len(s.Query) <= maxHeaderText {
		header.Condition = s.Query
	}
	if link := g.link(s.Query); len(link) <= maxHeaderText && g.o.ExternalURL != nil {
		header.GeneratorURL = link
	}
	return outbox.New(outbox.Options{Store: g.o.Store, Header: header, Dropped: g.m.webhookDropped})
}

// refreshOutbox prepares the outbox of a rule for the evaluation at ts. Before its first one, a subscription restores its
// alerts from there.
func (g *group) refreshOutbox(r *rule, ts time.Time) error {
	if r.outbox == nil {
		return nil
	}
	state, err := r.outbox.Refresh(ts)
	if err == nil && g.spec.subscription != nil && !r.continued {
		r.continueSubscription(state.Alerts())
	}
	return err
}

// notifyWebhook passes the alerts of a successful evaluation to the rule's outbox, if it has one.
func (g *group) notifyWebhook(ctx context.Context, r *rule, check *evidence.Check) error {
	if r.outbox == nil {
		return nil
	}

	// The outbox can have a firing alert that the checkpoint has lacked, and that the query cannot return yet.
	mayLackAlerts := r.lacksStartTimes || check.Partial || check.FollowsOutage() || r.alerts.omitted > 0
	e := &outbox.Evaluation{At: check.At, Alerts: r.alerts.observed(), ExternalLabels: g.o.ExternalLabels(), Complete: !mayLackAlerts}

	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	err := r.outbox.Commit(ctx, e)
	if err == nil && g.spec.subscription != nil {
		r.alerts.forgetResolved()
	}
	return err
}

// observed returns the alerts for an outbox. A restored alert counts as pending until an evaluation has returned or
// resolved it, so that it is neither resolved nor sent without evidence.
func (r *Alerts) observed() []outbox.Observed {
	entries := r.sortedEntries(func(*alertstate.Entry) bool { return true })
	list := make([]outbox.Observed, len(entries))
	for i, e := range entries {
		a := outbox.Alert{State: outbox.Pending, Labels: e.Labels, Value: outbox.Number(e.Value), ActiveAt: e.ActiveAt, FiredAt: e.FiredAt}
		if e.State == Inactive {
			a.State = outbox.Resolved
		} else if e.State == Firing && !e.Unconfirmed {
			a.State = outbox.Firing
		}
		list[i] = outbox.Observed{Alert: a, Annotations: e.Annotations, ResolvedAt: e.ResolvedAt}
	}
	return list
}
