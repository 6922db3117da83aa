package rules

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/arrival"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// maxWait is the longest time by which waiting for samples delays an evaluation.
	maxWait = arrival.MaxWait
	// arrivalsInterval is how often a node fetches the arrivals of the others, and discards old ones.
	arrivalsInterval = 4 * time.Second
	// indexPause is the minimum time between two updates of the tracked groups.
	indexPause = 250 * time.Millisecond
)

// Arrivals records when the input of rules is stored, so that groups can wait for it and repair their results. It can
// be used before the Manager exists. It is safe for concurrent use.
type Arrivals struct {
	tracker  *arrival.Tracker
	clock    clock.Clock
	lookback time.Duration
	outages  atomic.Pointer[Outages] // of the Manager
}

// NewArrivals returns the value for Options.Arrivals. stateDir is Options.StateDir, and lookback the lookback delta of queries.
func NewArrivals(stateDir string, lookback time.Duration, c clock.Clock) *Arrivals {
	return &Arrivals{tracker: arrival.New(stateDir, c), clock: c, lookback: lookback}
}

// Observing returns an Appender that records the writes to next, except for imports. It is for the writes of senders and
// scrapes. The Manager records those of rules.
func (a *Arrivals) Observing(next Appender) Appender { return a.observing(next, arrival.Source{}) }

// ObservingCurrent is like Observing, for a route that receives both imports and current samples. It treats a batch as an import
// if no group could have waited for all of its samples.
func (a *Arrivals) ObservingCurrent(next Appender) Appender {
	return observingAppender{arrivals: a, next: next, onlyCurrent: true}
}

// observing returns next if a is nil.
func (a *Arrivals) observing(next Appender, from arrival.Source) Appender {
	if a == nil {
		return next
	}
	return observingAppender{arrivals: a, next: next, from: from}
}

type observingAppender struct {
	arrivals    *Arrivals
	next        Appender
	from        arrival.Source
	onlyCurrent bool
}

func (a observingAppender) isImport(ctx context.Context, b *model.Batch) bool {
	if model.IsHistory(ctx) {
		return true
	}
	if !a.onlyCurrent {
		return false
	}
	oldest := a.arrivals.clock.Now().Add(-maxWait).UnixMilli()
	return slices.ContainsFunc(b.T, func(t int64) bool { return t < oldest }) ||
		slices.ContainsFunc(b.Hist, func(h model.HistogramSample) bool { return h.T < oldest })
}

// Append implements Appender.
func (a observingAppender) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	res, err := a.next.Append(ctx, b)
	if err == nil && b != nil && !a.isImport(ctx, b) {
		a.arrivals.tracker.Observe(b, res.Rejected, a.from, a.arrivals.outages.Load().RecoveredAt(a.arrivals.clock.Now()))
	}
	return res, err
}

// id identifies a group in the Arrivals of all nodes, and in the keys of its records.
func (g *GroupSpec) id() uint64 { return xxhash.Sum64String(g.Key()) }

func (g *GroupSpec) schedule() arrival.Schedule {
	anyTime := time.Unix(0, 0).Add(g.Interval)
	return arrival.Schedule{Slot: Slot(g.File, g.Name, g.Interval, anyTime), Interval: g.Interval, Offset: g.Offset}
}

// hasOffset reports whether an offset replaces the group's wait for its input.
func (g *GroupSpec) hasOffset() bool { return g.Offset != 0 || g.explicitOffset }

// trackedGroup saves parsing the rules of a group that has not changed.
type trackedGroup struct {
	spec  GroupSpec
	scope string
	input arrival.Group
}

// trackInputs passes the selectors of all groups to the Arrivals whenever they change, until the Manager is closed. That
// includes the groups of other nodes, because any node can receive their input.
func (m *Manager) trackInputs() {
	var tracked map[uint64]trackedGroup
	for {
		var done chan struct{}
		select {
		case done = <-m.inputsChanged:
		case <-m.ctx.Done():
			return
		}
		m.mu.Lock()
		loaded := m.mu.loaded
		specs := slices.Concat(m.mu.wanted, m.mu.trackedSubscriptions)
		m.mu.Unlock()
		if !loaded {
			close(done)
			continue
		}
		tracked = m.watchInputs(specs, tracked)
		close(done)
		clock.Sleep(m.ctx, m.o.Clock, indexPause)
	}
}

// retrack makes trackInputs read the groups again.
func (m *Manager) retrack() {
	if m.o.Arrivals == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	done := make(chan struct{})
	select {
	case m.inputsChanged <- done:
		m.mu.tracked = done
	default: // The pending update includes this change.
	}
}

// awaitTracking waits until the Arrivals have the current groups, so that a renamed one starts with its previous wait.
func (m *Manager) awaitTracking(ctx context.Context) {
	m.mu.Lock()
	done := m.mu.tracked
	m.mu.Unlock()
	if done == nil {
		return
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

func (m *Manager) watchInputs(specs []GroupSpec, previous map[uint64]trackedGroup) map[uint64]trackedGroup {
	tracked := make(map[uint64]trackedGroup, len(specs))
	var inputs []arrival.Group
	for _, s := range specs {
		access, err := m.o.accessOf(s.Origin)
		if s.subscription != nil {
			access, err = s.subscription.Access()
		}
		if s.local || s.invalid != nil || err != nil {
			continue
		}
		access = s.confine(access)
		t, known := previous[s.id()]
		if !known || !t.spec.equal(&s) || t.scope != access.Reads.String() {
			t = trackedGroup{spec: s, scope: access.Reads.String(), input: m.o.Arrivals.inputOf(&s, access)}
		}
		tracked[s.id()] = t
		inputs = append(inputs, t.input)
	}
	m.o.Arrivals.tracker.Watch(inputs)
	return tracked
}

func (a *Arrivals) inputOf(g *GroupSpec, access *auth.Access) arrival.Group {
	out := arrival.Group{ID: g.id(), Schedule: g.schedule(), NoWait: g.hasOffset()}
	for i := range g.Rules {
		r := &g.Rules[i]
		within := g.restrictInput(access.For(r.Query)).Reads
		out.Input += xxhash.Sum64String(within.String() + r.Query)
		for _, in := range r.inputs() {
			s := arrival.Selector{Matchers: in.Matchers, Scope: within, Offset: max(in.Offset, 0)}
			if !r.Alerting {
				s.Reach = s.Offset + in.Range.Length + a.lookback
			}
			out.Selectors = append(out.Selectors, s)
		}
	}
	return out
}

// exchangeArrivals keeps the Arrivals up to date until the Manager is closed.
func (m *Manager) exchangeArrivals() {
	tracker := m.o.Arrivals.tracker
	for clock.Sleep(m.ctx, m.o.Clock, arrivalsInterval) {
		tracker.Expire()
		m.mu.Lock()
		hasGroups := len(m.mu.wanted)+len(m.mu.subscriptions) > 0
		m.mu.Unlock()
		if m.o.isDistributed() && hasGroups && m.o.Node.Active() {
			reports, _, _ := callArrivals.OnPeers(m.ctx, m.o.lease(), tracker.Cursors()) // The next call covers a node that fails.
			tracker.Merge(reports)
		}
	}
}
