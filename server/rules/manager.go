package rules

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/server/rules/internal/evidence"
	"github.com/strandline-db/strandline/server/rules/internal/output"
	"github.com/strandline-db/strandline/server/rules/internal/statepool"
	"github.com/strandline-db/strandline/server/rules/internal/targets"
	"github.com/strandline-db/strandline/server/rules/internal/teamresults"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Manager evaluates groups of rules. It is safe for concurrent use.
type Manager struct {
	o             *Options
	metrics       *metrics
	pool          *statepool.Pool // nil: no limit
	slots         *ruleSlots
	monitor       *evidence.Monitor   // nil without Options.Outages
	targets       *targets.Tracker    // likewise
	teamMetrics   teamresults.Metrics // set by the Catalog
	ctx           context.Context
	cancel        context.CancelFunc
	done          sync.WaitGroup
	changed       chan struct{}      // the wanted groups are others than those at work
	inputsChanged chan chan struct{} // see retrack
	mu            struct {
		sync.Mutex
		loaded        bool // Set has been called
		wanted        []GroupSpec
		subscriptions []GroupSpec         // in addition to wanted
		groups        map[string]*running // by key: those that work, or would if this node led
		released      map[string]*group   // by key: stopped groups whose state their next owner can fetch

		trackedSubscriptions []GroupSpec
		tracked              chan struct{} // closed when trackInputs has processed the last change; nil without Arrivals
	}
	withholds atomic.Bool // the last offer omitted a group
	first     bool        // no group has worked yet; control's alone
}

// running is a group with the way to end its goroutine.
type running struct {
	*group
	stop func() // ends it and waits; nil: it does not work
}

// New returns a Manager without groups; see Set.
func New(o *Options) (*Manager, error) {
	opts := Options{}
	if o != nil {
		opts = *o
	}
	opts.EnsureDefaults()

	m := &Manager{o: &opts, changed: make(chan struct{}, 1), inputsChanged: make(chan chan struct{}, 1), first: true}
	m.slots = newRuleSlots()
	var err error
	if m.metrics, err = newMetrics(opts.Registerer); err != nil {
		return nil, err
	}
	if opts.StateBytes > 0 {
		m.pool = statepool.New(opts.StateBytes)
	}
	m.mu.groups = map[string]*running{}
	m.mu.released = map[string]*group{}

	opts.Outages.log().Resume(opts.StateDir)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.startMonitor()
	m.done.Go(m.control)
	m.done.Go(m.renew)
	if opts.isDistributed() {
		m.done.Go(m.maintain)
	}
	if opts.Arrivals != nil {
		opts.Arrivals.outages.Store(opts.Outages)
		m.done.Go(m.trackInputs)
		m.done.Go(m.exchangeArrivals)
	}
	return m, nil
}

// Set replaces the groups. Unchanged groups continue, and a changed one keeps the state of its rules.
// It does not wait for that.
func (m *Manager) Set(groups []GroupSpec) {
	m.mu.Lock()
	m.mu.loaded = true
	m.mu.wanted = slices.Clone(groups)
	for i, g := range groups {
		m.mu.wanted[i].local = g.local && m.o.Gatherer != nil
	}
	m.mu.Unlock()
	m.rearrange()
}

func (m *Manager) wantedGroups() []GroupSpec {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.mu.wanted)
}

// listedSpecs returns the groups that the status API lists, in its order.
func (m *Manager) listedSpecs() []*GroupSpec {
	var specs []*GroupSpec
	for _, g := range m.list() {
		specs = append(specs, g.spec)
	}
	return specs
}

// setTeamMetrics sets the names of the metrics that the rules and SLOs of teams record.
func (m *Manager) setTeamMetrics(names map[string]bool) { m.teamMetrics.Set(names) }

// rearrange makes control call arrange, and updates the tracked inputs.
func (m *Manager) rearrange() {
	m.retrack()
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// Close ends all evaluation and waits. No stale markers are written: another run will go on.
func (m *Manager) Close() error {
	m.cancel()
	m.done.Wait()
	return nil
}

// control starts and stops the groups until the Manager is closed.
func (m *Manager) control() {
	roleChanged := m.o.Node.WatchActive()
	granted := m.o.lease().Changed()

	for {
		m.arrange(m.o.Node.Active(), m.o.StandbyRules())
		select {
		case <-m.ctx.Done():
			m.extendAlerts()
			m.arrange(false, nil)
			return
		case <-m.changed:
		case <-roleChanged:
		case <-granted:
		}
	}
}

// arrange runs the subscriptions and the wanted groups that are granted to this node, or none unless it leads.
// If there are standbyRules, it runs them as the local group in any case. Otherwise, it omits a local group without rules.
func (m *Manager) arrange(leads bool, standbyRules []Spec) {
	m.mu.Lock()
	ruleGroups := m.mu.wanted
	wanted := slices.Concat(ruleGroups, m.mu.subscriptions)
	old := m.mu.groups
	m.mu.Unlock()
	if m.o.isDistributed() {
		m.o.lease().Offer(versions(m.offered(ruleGroups)), nil)
	}
	now := make(map[string]*running, len(wanted))
	var gone []*running
	started := false
	evaluating := leads && !m.o.isDistributed()
	for i := range wanted {
		s := &wanted[i]
		was := old[s.Key()]
		onStandby := s.local && standbyRules != nil
		if onStandby {
			s.Rules = standbyRules
		}
		if s.local && len(s.Rules) == 0 {
			continue
		}
		var grant uint64
		if leads || onStandby {
			grant = m.o.grant(s)
		}
		runsRules := grant != 0 && s.subscription == nil
		evaluating = evaluating || runsRules && !s.local
		if was != nil && was.spec.equal(s) && was.grant == grant {
			now[s.Key()] = was
			continue
		}
		if was != nil && m.release(was) {
			gone = append(gone, was) // the other nodes may have removed it
		}
		started = started || runsRules
		now[s.Key()] = m.replace(s, was, grant)
	}
	for key, r := range old {
		if now[key] == nil {
			m.release(r)
			m.metrics.remove(key)
			gone = append(gone, r)
		}
	}
	m.mu.Lock()
	m.mu.groups = now
	m.mu.Unlock()
	if evaluating {
		m.metrics.leads.Set(1)
	} else {
		m.metrics.leads.Set(0)
	}
	if started {
		m.first = false
	}
	if !leads {
		m.first = true // another node may change the state of the alerts in the meantime
		m.discardReleased()
		return
	}
	m.retire(gone)
}

// replace starts a group in place of was, which has been stopped or is nil. Without a grant, the group does not run.
func (m *Manager) replace(s *GroupSpec, was *running, grant uint64) *running {
	o := m.o
	metrics := m.metrics
	if s.local {
		o = localOptions(m.o, s)
	} else if s.subscription != nil {
		o = subscriptionOptions(m.o, s.subscription)
		metrics = nil
	}
	metrics.add(s)
	r := &running{group: newGroup(s, o, metrics)}
	r.slots = m.slots
	r.monitor = m.monitor
	r.allGroups = m.wantedGroups
	r.teamMetrics = &m.teamMetrics
	r.limitState(m.pool)
	r.grant = grant
	if grant == 0 {
		return r
	}

	isReload := was != nil && was.grant == grant
	if s.local {
		r.makeLocal(m.o)
	}
	if isReload {
		r.inherit(was.group)
	}
	isRestart := m.first || s.Late && was == nil
	if isRestart && !isReload && !s.local && !o.isDistributed() && s.subscription == nil {
		r.restore(r.loadCheckpoint())
	}

	ctx, cancel := context.WithCancel(m.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if o.isDistributed() {
			m.takeOver(ctx, r.group)
		}
		if r.waitsForInput() && !m.o.Arrivals.tracker.Watches(s.id()) {
			m.awaitTracking(ctx)
		}
		r.run(ctx)
	}()
	r.stop = func() {
		cancel()
		<-done
	}
	return r
}

func (r *running) end() {
	if r.stop != nil {
		r.stop()
	}
}

// retire keeps the state of stopped groups charged until their series are marked as stale, and no node can fetch it.
func (m *Manager) retire(gone []*running) {
	end := m.o.Clock.Now()
	for _, r := range gone {
		if r.stop == nil {
			continue
		}
		release := r.holdState()
		m.done.Go(func() {
			defer release()
			if m.markRemoved(cmp.Or(r.retired, m.ctx), r.group, end); r.retired != nil {
				m.expireReleased(r.group)
			}
		})
	}
}

// markRemoved marks the series of a removed group as stale at its end. It skips those that another rule,
// such as the same one in a renamed group, writes within two intervals.
func (m *Manager) markRemoved(ctx context.Context, g *group, end time.Time) {
	series := slices.Clone(g.stale)
	for _, r := range g.rules {
		series = append(series, r.wrote.Labels()...)
	}
	if len(series) == 0 || !g.wait(ctx, end.Add(2*g.spec.Interval+g.waited)) {
		return
	}
	if g.o.isDistributed() {
		if removed, err := g.o.lease().Confirm(ctx, g.spec.unit(), g.grant); err != nil || !removed {
			return
		}
	}
	t := end.Add(-g.spec.Offset).UnixMilli()
	series = slices.DeleteFunc(series, func(ls labels.Labels) bool { return m.writtenSince(ls, t) })
	if err := output.MarkStale(m.ctx, m.o.Appender, series, t); err != nil {
		g.log.Warn("failed to store stale markers for a removed rule group", "err", err)
	}
}

// writtenSince reports whether a series has samples after t; a failure counts as yes.
func (m *Manager) writtenSince(ls labels.Labels, t int64) bool {
	q, err := m.o.Queryable.Querier(t+1, m.o.Clock.Now().UnixMilli())
	if err != nil {
		return true
	}
	defer q.Close()
	var ms []*labels.Matcher
	ls.Range(func(l labels.Label) {
		ms = append(ms, &labels.Matcher{Type: labels.MatchEqual, Name: l.Name, Value: l.Value})
	})
	// The rule of any owner can have taken over the series, and no sample is returned.
	set := q.Select(scope.Unrestricted(m.ctx), false, nil, ms...)
	for set.Next() {
		if labels.Equal(set.At().Labels(), ls) && set.At().Iterator(nil).Next() != chunkenc.ValNone {
			return true
		}
	}
	return set.Err() != nil
}

// originOf returns the origin of a stored group with its owner, or nil if this node does not have the group.
func (m *Manager) originOf(key string) *Origin {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.mu.groups[key]; r != nil {
		return r.spec.Origin
	}
	return nil
}

// list returns the groups sorted by file and name, without the subscriptions.
func (m *Manager) list() []*group {
	m.mu.Lock()
	defer m.mu.Unlock()
	groups := make([]*group, 0, len(m.mu.groups))
	for _, r := range m.mu.groups {
		if r.spec.subscription == nil {
			groups = append(groups, r.group)
		}
	}
	slices.SortFunc(groups, func(a, b *group) int {
		return cmp.Or(strings.Compare(a.spec.File, b.spec.File), strings.Compare(a.spec.Name, b.spec.Name), strings.Compare(a.spec.Key(), b.spec.Key()))
	})
	return groups
}
