package rules

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/checkpoint"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// handoverTime is how long the state of a stopped group remains valid for its next owner.
	handoverTime = 30 * time.Second
	// costInterval is how often the costs of the groups are reported.
	costInterval = 5 * time.Second
	// These estimate the CPU time that a rule uses in addition to its query.
	ruleOverhead   = time.Millisecond
	sampleOverhead = 2 * time.Microsecond
)

// unit returns the ID of a group's unit. It omits the file, so that a group is not evaluated twice if its
// path differs between nodes. A stored group is a unit of its own.
func (g *GroupSpec) unit() uint64 {
	if g.Origin != nil {
		return xxhash.Sum64String(g.Key())
	}
	return xxhash.Sum64String(g.Name)
}

// offers reports whether this node can evaluate a group as the other nodes would.
func (m *Manager) offers(g *GroupSpec) bool {
	return g.Origin == nil || m.o.problem(g) == nil && !m.o.TeamDiffers(g.Origin.Team)
}

// offered returns the groups that the cluster may assign to this node.
func (m *Manager) offered(groups []GroupSpec) []GroupSpec {
	offered := slices.DeleteFunc(slices.Clone(groups), func(g GroupSpec) bool { return !m.offers(&g) })
	m.withholds.Store(len(offered) < len(groups))
	return offered
}

// versions returns the argument of Lease.Offer.
func versions(groups []GroupSpec) map[uint64]uint64 {
	out := map[uint64]uint64{}
	for _, g := range groups {
		if g.local {
			continue
		}
		text := fmt.Appendf(nil, "%q %d %d %d", g.File, g.Interval, g.Offset, g.Limit)
		if g.Origin != nil {
			owner := g.Origin.owner()
			text = fmt.Appendf(text, "{%q %q}", owner.Author, owner.Scope) // the text must be the same in all releases
		}
		for _, r := range g.Rules {
			text = fmt.Appendf(text, "%q %t %q %d %d %s %s", r.Name, r.Alerting, r.Query, r.For, r.KeepFiringFor, r.Labels, r.Annotations)
			text = append(text, r.webhook.ID...) // a release that ignores the webhook has another version
		}
		out[g.unit()] += xxhash.Sum64(text)
	}
	return out
}

// grant is topology.Lease.Grant. Local groups and subscriptions are always granted.
func (o *Options) grant(s *GroupSpec) uint64 {
	if s.local || s.subscription != nil {
		return 1
	}
	return o.lease().Grant(s.unit())
}

// release stops a group. In a cluster, it reports whether the group has state, which it keeps for the next owner.
func (m *Manager) release(r *running) bool {
	r.end()
	if !r.o.isDistributed() || r.next.IsZero() {
		return false
	}
	m.metrics.stopped(r.spec.Key())
	r.retired, r.discard = context.WithCancel(m.ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.released[r.spec.Key()] = r.group
	return true
}

// expireReleased discards the state of a released group when it is outdated, or this node has resumed the group.
// Without a lease, it keeps the state to renew the firing alerts.
func (m *Manager) expireReleased(g *group) {
	defer g.discard()
	waiting := clock.Sleep(g.retired, m.o.Clock, min(g.next.Sub(m.o.Clock.Now())+g.waited, g.spec.Interval)+handoverTime+g.spec.Interval)
	lostLease := false
	for waiting && !m.o.hasLease() && m.o.Clock.Now().Sub(g.next) < m.o.OutageTolerance {
		lostLease = true
		waiting = clock.Sleep(g.retired, m.o.Clock, handoverTime)
	}
	if lostLease { // The lease can return before the next owner has its grant.
		clock.Sleep(g.retired, m.o.Clock, handoverTime)
	}
	if m.ctx.Err() != nil {
		return // other nodes fetch the state during a shutdown
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.released[g.spec.Key()] == g {
		delete(m.mu.released, g.spec.Key())
	}
}

// discardReleased discards the state of all released groups when the other side of a standby pair has taken over.
// That side may have evaluated them for a long time already, so the age of a state does not show whether it is current.
func (m *Manager) discardReleased() {
	if m.ctx.Err() != nil {
		return // other nodes fetch the state during a shutdown
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, g := range m.mu.released {
		g.discard()
	}
	clear(m.mu.released)
}

// maintain reports the costs of the groups, and updates the offer when the settings of other nodes have changed it.
func (m *Manager) maintain() {
	for clock.Sleep(m.ctx, m.o.Clock, costInterval) {
		costs := map[uint64]float64{}
		withheld := false
		for _, g := range m.list() {
			withheld = withheld || !m.offers(g.spec)
			g.mu.Lock()
			costs[g.spec.unit()] += g.mu.cost
			g.mu.Unlock()
		}
		m.o.lease().SetCosts(costs)
		if withheld || m.withholds.Load() {
			m.rearrange()
		}
	}
}

// groupState is the state of a stopped group, as it is sent to the next owner.
type groupState struct {
	Next, At  time.Time
	Took      time.Duration
	Waited    time.Duration `json:",omitempty"` // see group.waited
	Takeovers uint64        `json:",omitempty"` // see group.takeovers
	Stale     []labels.Labels
	Sent      []byte // the stored checkpoint
	Rules     []ruleState
}

// isLaterThan reports whether a state is more recent than another one of the same group. An interrupted iteration
// changes alerts without advancing the slot, so the slots alone do not show that.
func (s *groupState) isLaterThan(other *groupState) bool {
	if s.Next.Equal(other.Next) {
		return s.Takeovers > other.Takeovers
	}
	return s.Next.After(other.Next)
}

type ruleState struct {
	Spec    Spec
	Series  []labels.Labels
	Health  Health
	Err     string
	At      time.Time
	Took    time.Duration
	Invalid bool `json:",omitempty"`
	checkpoint.Handover
}

// state returns the state of a group that has stopped.
func (g *group) state() *groupState {
	s := &groupState{Next: g.next, Waited: g.waited, Takeovers: g.takeovers, Stale: g.stale, Sent: g.checkpoints.Stored}
	s.Took, s.At = g.timing()

	for _, r := range g.rules {
		o := r.outcome()
		rs := ruleState{Spec: *r.spec, Series: r.wrote.Labels(), Health: o.health, Err: text(o.err), At: o.at, Took: o.took, Invalid: o.invalid}
		if r.alerts != nil {
			rs.Handover = checkpoint.NewHandover(r.alerts.entries(), !r.lacksStartTimes)
		}
		s.Rules = append(s.Rules, rs)
	}
	return s
}

// group returns a group that has the state, and cannot run.
func (s *groupState) group() *group {
	g := &group{stale: slices.Clone(s.Stale), waited: s.Waited}
	g.checkpoints.Stored = s.Sent
	g.mu.took = s.Took
	g.mu.at = s.At

	specs := make([]Spec, len(s.Rules))
	for i := range s.Rules {
		specs[i] = s.Rules[i].Spec
	}
	for i, id := range ruleIDs(specs) {
		r := s.Rules[i].rule()
		r.id = id
		g.rules = append(g.rules, r)
	}
	return g
}

func (s *ruleState) rule() *rule {
	r := newRule(&s.Spec, nil)
	r.wrote.Add(s.Series)

	o := outcome{health: s.Health, at: s.At, took: s.Took, invalid: s.Invalid}
	if s.Err != "" {
		o.err = errors.New(s.Err)
	}
	r.setOutcome(o)

	if r.alerts != nil {
		alerts, complete := s.Alerts()
		r.alerts.put(alerts...)
		r.lacksStartTimes = !complete
	}
	return r
}

// releasedState returns the state of a group that this node no longer evaluates, or nil. It waits for the
// group to stop if its grant has only just ended.
func (m *Manager) releasedState(key string) *groupState {
	m.mu.Lock()
	r, g := m.mu.groups[key], m.mu.released[key]
	m.mu.Unlock()
	if r != nil && r.grant != 0 && r.grant != m.o.grant(r.spec) {
		if r.end(); !r.next.IsZero() {
			g = r.group
		}
	}
	if g == nil {
		return nil
	}
	return g.state()
}

// takeOver continues a group from the state of its previous owner. It uses the stored checkpoint if there is no such state,
// as for a new group or after that owner has failed.
func (m *Manager) takeOver(ctx context.Context, g *group) {
	m.mu.Lock()
	own := m.mu.released[g.spec.Key()]
	m.mu.Unlock()

	latest := &groupState{}
	if own != nil {
		latest = own.state()
	}
	states, unreachable, _ := callState.OnPeers(ctx, m.o.lease(), g.spec.Key()) // The checkpoint replaces the state of a node that fails.
	for _, s := range states {
		if s != nil && s.isLaterThan(latest) {
			latest = s
		}
	}
	if ctx.Err() != nil {
		return
	}

	g.takeovers = latest.Takeovers + 1
	stored := g.loadCheckpoint()
	age := m.o.Clock.Now().Sub(latest.Next) - latest.Waited

	// An unreachable node can have evaluated the group as soon as the next slot was due.
	mayBeOutdated := age >= g.spec.Interval || age >= 0 && len(unreachable) > 0
	hasLaterOwner := mayBeOutdated && !bytes.Equal(g.checkpoints.Stored, latest.Sent)
	switch {
	case latest.Next.IsZero() || hasLaterOwner:
		g.restore(stored)
	case age > handoverTime+g.spec.Interval: // It has the changes that its node could not store without a quorum.
		c := latest.group().checkpoint()
		c.Complete = false
		g.restore(*c)
	default:
		g.resume(latest)
		if own != nil {
			own.discard() // Otherwise, each edit would keep and charge another copy.
		}
	}
}

// resume applies the state of a group, whose rules may differ as after a reload.
func (g *group) resume(s *groupState) {
	for r, was := range g.inherit(s.group()) {
		r.setOutcome(was.outcome())
	}
	g.next = s.Next
}

// localNextSlot returns the zero time unless this node evaluates the group.
func (m *Manager) localNextSlot(key string) time.Time {
	m.mu.Lock()
	r := m.mu.groups[key]
	m.mu.Unlock()
	if r == nil {
		return time.Time{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.next
}

// nextSlot returns the first slot of a group for which live evaluation can still store results. It is zero
// if no reachable node evaluates the group.
func (m *Manager) nextSlot(ctx context.Context, key string) time.Time {
	next := m.localNextSlot(key)
	others, _, _ := callNext.OnPeers(ctx, m.o.lease(), key)
	for _, t := range others {
		if !t.IsZero() && (next.IsZero() || t.Before(next)) {
			next = t
		}
	}
	return next
}
