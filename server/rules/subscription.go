package rules

import (
	"maps"
	"time"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/server/internal/outbox"
	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
)

// subscriptionFile is the GroupSpec.File of subscriptions. Their evaluation times depend on it.
const subscriptionFile = "subscription"

// exemptAlerts is the number of alerts up to which a subscription does not count against Options.StateBytes. Earlier
// releases have evaluated such subscriptions regardless of that limit, and have left all of it to rules.
const exemptAlerts = 500

// Subscription is an alerting rule that notifies only a webhook. It writes no series, has no rule metrics and is not
// listed by the API. Its state is restored from its outbox. It is immutable. See package alerts.
type Subscription struct {
	Outbox        outbox.Options // its Header has the ID, the name and the expression
	For, Interval time.Duration
	Party         fair.Party
	Query         QueryFunc
	// Access returns what the subscription can read now, or an error if it is suspended.
	Access func() (*auth.Access, error)
	// Evaluated receives the outcome of each evaluation.
	Evaluated func(ts time.Time, err error)
}

// SetSubscriptions replaces the subscriptions that this node evaluates, regardless of its lease. A subscription
// continues undisturbed if it has the same address as before, and otherwise restarts from its stored state. It does
// not wait for that.
func (m *Manager) SetSubscriptions(list []*Subscription) {
	m.mu.Lock()
	m.mu.subscriptions = subscriptionGroups(list)
	m.mu.Unlock()
	m.rearrange()
}

// TrackSubscriptions replaces the subscriptions whose input this node records in Options.Arrivals. Every node of a cluster must
// pass all of them, so that the node that evaluates one waits for the samples that the others receive.
func (m *Manager) TrackSubscriptions(list []*Subscription) {
	m.mu.Lock()
	m.mu.trackedSubscriptions = subscriptionGroups(list)
	m.mu.Unlock()
	m.retrack()
}

func subscriptionGroups(list []*Subscription) []GroupSpec {
	groups := make([]GroupSpec, len(list))
	for i, s := range list {
		header := &s.Outbox.Header
		groups[i] = GroupSpec{File: subscriptionFile, Name: header.ID, Interval: s.Interval, untrusted: true, subscription: s,
			Rules: []Spec{{Name: header.Name, Alerting: true, Query: header.Condition, For: s.For}}}
	}
	return groups
}

// subscriptionOptions returns the options of a subscription's group, which is not assigned by the cluster and keeps no
// record of alerts for Alertmanager.
func subscriptionOptions(shared *Options, s *Subscription) *Options {
	o := *shared
	o.isSubscription = true // Its state is in the records, so no handover is needed.
	o.Store = nil
	o.Query = s.Query
	o.AccessOf = func(*auth.Owner) (*auth.Access, error) { return s.Access() }
	return &o
}

// continueSubscription replaces the alerts of a subscription with the stored ones, before its first evaluation.
func (r *rule) continueSubscription(stored []outbox.Alert) {
	list := make([]Alert, len(stored))
	for i, a := range stored {
		list[i] = Alert{State: Pending, Labels: a.Labels, Value: float64(a.Value), ActiveAt: a.ActiveAt, FiredAt: a.FiredAt}
		if a.State == outbox.Firing {
			list[i].State = Firing
		}
	}

	r.alerts.exempt = exemptAlerts
	r.alerts.Replace(list)
	r.continued = true
	r.updateCharge()
}

// forgetResolved removes the resolved alerts, which only Alertmanager receives repeatedly.
func (r *Alerts) forgetResolved() {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.mu.entries, func(_ string, e *alertstate.Entry) bool { return e.State == Inactive })
}
