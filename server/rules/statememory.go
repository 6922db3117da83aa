package rules

import (
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/fair"
)

// smallState is the size up to which the state of a rule can use the memory that larger ones must leave free.
const smallState = 64 << 10

// statePool limits the memory that untrusted rules keep between evaluations: their alerts, and the series that
// they must mark as stale. It is separate from the read budget, because that memory cannot be freed by
// canceling a read. It is safe for concurrent use.
type statePool struct {
	mu     sync.Mutex
	size   int64 // at most Options.StateBytes
	free   int64 // negative if groups have arrived with more state than fits
	large  int64 // the sum of the charges above smallState
	owners map[fair.Party]int64
	groups map[string]int64 // by fair.Party.Group
}

func newStatePool(size int64) *statePool {
	return &statePool{size: size, free: size, owners: map[fair.Party]int64{}, groups: map[string]int64{}}
}

// StateBytes returns the memory that counts against Options.StateBytes, or 0 if there is no limit.
func (m *Manager) StateBytes() int64 {
	if m.pool == nil {
		return 0
	}
	m.pool.mu.Lock()
	defer m.pool.mu.Unlock()
	return m.pool.size - m.pool.free
}

// LimitStateBytes sets the memory for the state of rules to at most Options.StateBytes, unless there is no limit.
// Rules keep the state that they have.
func (m *Manager) LimitStateBytes(bytes int64) {
	if m.pool == nil {
		return
	}
	m.pool.mu.Lock()
	defer m.pool.mu.Unlock()
	size := min(bytes, m.o.StateBytes)
	m.pool.free += size - m.pool.size
	m.pool.size = size
}

// stateCharge is the part of a statePool that one rule uses. A nil *stateCharge has no limit.
type stateCharge struct {
	pool  *statePool
	owner fair.Party
	bytes atomic.Int64 // written under pool.mu
}

// limitState makes the rules of an untrusted group use a pool, unless that is nil.
func (g *group) limitState(pool *statePool) {
	if pool == nil || !g.spec.untrusted {
		return
	}
	owner := g.spec.memoryParty()
	g.staleCharge = &stateCharge{pool: pool, owner: owner}
	for _, r := range g.rules {
		if r.charge = (&stateCharge{pool: pool, owner: owner}); r.alerts != nil {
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
	if n := len(g.link(r.spec.Query)); r.charge.grow(int64(n * len(r.alerts.mu.entries))) {
		r.alerts.linkBytes = n
	}
}

// linksCharged reports whether chargeLinks has succeeded.
func (r *Alerts) linksCharged() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.linkBytes > 0
}

// grow charges n more bytes if they fit. One rule can use half of the pool, the large rules of a team two
// thirds, and a team seven eighths, so that neither can take the memory of small rules and other teams. A tenant has the
// same limits within the part that its team can use.
// Small rules have a quarter of the pool even if large ones have filled it, as after the failure of another node.
func (c *stateCharge) grow(n int64) bool {
	if c == nil || n <= 0 {
		return true
	}
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	rule := c.bytes.Load() + n
	team := c.pool.groups[c.owner.Group] + n
	tenant := c.pool.owners[c.owner] + n
	free := c.pool.free - n
	if rule <= smallState {
		free += max(0, c.pool.large-c.pool.size/4*3)
	}
	if team/7 > free {
		return false
	}
	if c.owner.Tenant != "" {
		free -= (free + team) / 8 // the part that the team must leave
	}
	if tenant/7 > free || rule > smallState && (tenant+rule)/2 > free {
		return false
	}
	c.setLocked(rule)
	return true
}

// set changes the charge to n bytes, even beyond the limits.
func (c *stateCharge) set(n int64) {
	if c != nil {
		c.pool.mu.Lock()
		defer c.pool.mu.Unlock()
		c.setLocked(n)
	}
}

func (c *stateCharge) setLocked(n int64) {
	old := c.bytes.Swap(n)
	if old > smallState {
		c.pool.large -= old
	}
	if n > smallState {
		c.pool.large += n
	}
	change := n - old
	c.pool.free -= change
	addUsage(c.pool.owners, c.owner, change)
	addUsage(c.pool.groups, c.owner.Group, change)
}

// addUsage changes an entry of a map, and deletes it if it becomes zero.
func addUsage[K comparable](usage map[K]int64, key K, change int64) {
	usage[key] += change
	if usage[key] == 0 {
		delete(usage, key)
	}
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
	g.staleCharge.set(stale)
	return func() {
		g.staleCharge.set(0)
		for _, r := range g.rules {
			r.charge.set(0)
		}
	}
}

// updateCharge sets the charge to the size of the rule's state.
func (r *rule) updateCharge() {
	if r.charge == nil {
		return
	}
	series := outputsBytes(r.wrote.list)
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
	r.charge.set(max(series, alerts)) // alerts include their series, which remain if the group's limit is exceeded
}

// alertBytes returns the memory that is charged for the alerts of all groups.
func (m *Manager) alertBytes() (n int64) {
	for _, g := range m.list() {
		for _, r := range g.rules {
			if r.alerts != nil && r.charge != nil {
				n += r.charge.bytes.Load()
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
