package rules

import (
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/notification"
	"github.com/strandline-db/strandline/server/rules/internal/statepool"
)

// StateBytes returns the memory that counts against Options.StateBytes, or 0 if there is no limit.
func (m *Manager) StateBytes() int64 {
	if m.pool == nil {
		return 0
	}
	used, _ := m.pool.Usage()
	return used
}

// LimitStateBytes sets the memory for the state of rules to at most Options.StateBytes, unless there is no limit.
// Rules keep the state that they have.
func (m *Manager) LimitStateBytes(bytes int64) {
	if m.pool != nil {
		m.pool.Resize(min(bytes, m.o.StateBytes))
	}
}

// limitState makes the rules of an untrusted group use a pool, unless that is nil.
func (g *group) limitState(pool *statepool.Pool) {
	if pool == nil || !g.spec.untrusted {
		return
	}
	owner := g.spec.memoryParty()
	g.staleCharge = pool.NewCharge(owner)
	for _, r := range g.rules {
		r.charge = pool.NewCharge(owner)
		if r.alerts != nil {
			r.alerts.charge = r.charge
		}
	}
}

// chargeLinks charges a rule for the copy of its expression in each notification. That can fail if the alerts
// are older than the rule, as after an edit. Until it succeeds, notifications link to ALERTS instead.
func (g *group) chargeLinks(r *rule) {
	if r.charge == nil || r.alerts == nil || r.alerts.linkBytes > 0 {
		return
	}
	r.alerts.mu.Lock()
	defer r.alerts.mu.Unlock()
	if n := len(notification.Link(g.o.ExternalURL, r.spec.Query, "")); r.charge.Grow(int64(n * len(r.alerts.mu.entries))) {
		r.alerts.linkBytes = n
	}
}

// linksCharged reports whether chargeLinks has succeeded.
func (r *Alerts) linksCharged() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.linkBytes > 0
}

// holdState charges the current state of the group until release is called.
func (g *group) holdState() (release func()) {
	for _, r := range g.rules {
		r.updateCharge()
	}
	var stale int64
	for _, ls := range g.stale {
		stale += seriesBytes(ls)
	}
	g.staleCharge.Set(stale)
	return func() {
		g.staleCharge.Set(0)
		for _, r := range g.rules {
			r.charge.Set(0)
		}
	}
}

// updateCharge sets the charge to the size of the rule's state.
func (r *rule) updateCharge() {
	if r.charge == nil {
		return
	}
	series := r.wrote.Bytes()
	var alerts int64
	if r.alerts != nil {
		r.alerts.mu.Lock()
		if len(r.alerts.mu.entries) > r.alerts.exempt {
			for _, e := range r.alerts.mu.entries {
				alerts += r.alerts.bytes(&e.Alert)
			}
		}
		r.alerts.mu.Unlock()
	}
	r.charge.Set(max(series, alerts)) // alerts include their series, which remain if the group's limit is exceeded
}

// alertBytes returns the memory that is charged for the alerts of all groups.
func (m *Manager) alertBytes() (n int64) {
	for _, g := range m.list() {
		for _, r := range g.rules {
			if r.alerts != nil && r.charge != nil {
				n += r.charge.Bytes()
			}
		}
	}
	return n
}

// seriesBytes estimates the memory of a series that awaits its stale marker.
func seriesBytes(ls labels.Labels) int64 { return 96 + 2*int64(ls.ByteSize()) }

// bytes estimates the memory of an alert, its two series, its queued notification and its JSON encoding. It
// returns 0 if the rule has no limit.
func (r *Alerts) bytes(a *Alert) int64 {
	if r.charge == nil {
		return 0
	}
	return int64(800 + r.linkBytes + 10*jsonBytes(a.Labels) + 3*jsonBytes(a.Annotations) + 4*r.templateBytes(a))
}

// templateBytes returns the size of the rule's labels that have expanded to nothing for an alert. As in
// Prometheus, its two series have the text of these templates.
func (r *Alerts) templateBytes(a *Alert) (n int) {
	r.spec.Labels.Range(func(l labels.Label) {
		if !a.Labels.Has(l.Name) {
			n += len(l.Name) + len(l.Value)
		}
	})
	return n
}

// jsonBytes estimates the size of labels as JSON, in which some characters need six bytes.
func jsonBytes(ls labels.Labels) (n int) {
	ls.Range(func(l labels.Label) {
		for _, text := range [...]string{l.Name, l.Value} {
			n += len(text)
			for _, c := range text {
				if c < ' ' || c == '<' || c == '>' || c == '&' || c == utf8.RuneError {
					n += 5
				}
			}
		}
	})
	return n
}
