package rules

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/checkpoint"
	"github.com/strandline-db/strandline/server/rules/internal/evidence"
	"github.com/strandline-db/strandline/server/rules/internal/notification"
	"github.com/strandline-db/strandline/server/rules/internal/statepool"
	"github.com/strandline-db/strandline/server/rules/internal/teamresults"
)

// group is a running group of rules. Only run changes it, but other goroutines can read its state.
type group struct {
	spec        *GroupSpec
	o           *Options
	m           *metrics
	rules       []*rule
	log         *slog.Logger
	teamMetrics *teamresults.Metrics // of the Manager
	local       *localAlerts         // nil unless the group is local
	slots       *ruleSlots           // of the Manager; the operator's groups do not use it
	monitor     *evidence.Monitor    // of the Manager; can be nil
	// allGroups returns a copy of the Manager's groups, including those that other nodes evaluate.
	allGroups func() []GroupSpec
	// stale are series of rules that a reload took away, not yet marked.
	stale       []labels.Labels
	staleCharge *statepool.Charge
	// retired is set when a group of a cluster stops. It ends when its state is no longer needed.
	retired context.Context
	discard context.CancelFunc
	sender  *notification.Sender
	// unannounced is set from a takeover until announce has resent the alerts.
	unannounced atomic.Bool
	// ledger is nil unless the group runs, and has results that can be repaired.
	ledger atomic.Pointer[groupLedger]

	checkpoints checkpoint.Writer
	omitsAlerts bool // the last checkpoint was full
	// takeovers is higher than that of the state from which the group continues.
	takeovers uint64

	grant  uint64        // under which the group runs; 0 if it does not
	next   time.Time     // the first slot that has not been evaluated; zero until the group has its state
	waited time.Duration // how far behind its slots the group is because of late input
	busy   time.Duration // estimated CPU time of the current iteration
	mu     struct {
		sync.Mutex
		started        bool    // the group has its state
		cost           float64 // moving average of busy per interval
		took, ruleTime time.Duration
		at             time.Time // when the last iteration began; zero: never
		next           time.Time // a copy of group.next, which advances after an iteration has stored its results
	}
}

func newGroup(s *GroupSpec, o *Options, m *metrics) *group {
	g := &group{spec: s, o: o, m: m, log: o.Logger.With("file", s.File, "group", s.Name)}
	g.sender = newSender(s, o)
	g.checkpoints = newCheckpointWriter(s, o.Store)
	env := &Environment{Query: o.Query, ExternalURL: o.ExternalURL, ExternalLabels: o.ExternalLabels, Logger: g.log, untrusted: s.untrusted}
	if o.Partial != nil {
		env.partialQuery = o.Partial.Query
	}

	recordings := 0
	for i, id := range ruleIDs(s.Rules) {
		r := newRule(&s.Rules[i], env)
		r.id = id
		if r.alerts == nil {
			r.recordingIndex = recordings
			recordings++
		}
		r.reserve = s.seriesReserve(r.spec)
		r.outbox = g.newOutbox(r.spec)
		g.rules = append(g.rules, r)
	}
	return g
}

func (g *group) timing() (took time.Duration, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.took, g.mu.at
}

// inherit takes over the state of the same group from before a reload. Rules are matched by name and labels, and then
// by their order. It returns the predecessor of each rule that has one.
func (g *group) inherit(old *group) map[*rule]*rule {
	took, at := old.timing()
	g.mu.Lock()
	g.mu.took = took
	g.mu.at = at
	g.mu.Unlock()
	predecessors := map[*rule]*rule{}
	g.checkpoints.Stored = old.checkpoints.Stored
	g.waited = old.waited
	left := map[string][]*rule{}
	for _, r := range old.rules {
		id := r.spec.identity()
		left[id] = append(left[id], r)
	}
	for _, r := range g.rules {
		id := r.spec.identity()
		if len(left[id]) == 0 {
			continue
		}
		was := left[id][0]
		left[id] = left[id][1:]
		r.wrote = was.wrote.Clone()
		predecessors[r] = was
		if r.alerts != nil && was.alerts != nil {
			r.alerts.Replace(nil)
			r.alerts.put(was.alerts.entries()...)
			r.lacksStartTimes = was.lacksStartTimes
		}
	}
	g.stale = old.stale
	for _, rest := range left {
		for _, r := range rest {
			g.stale = append(g.stale, r.wrote.Labels()...)
		}
	}
	return predecessors
}

// run is the life of a group, which evaluates each slot until ctx or its grant ends. The group already has its previous state.
func (g *group) run(ctx context.Context) {
	if ctx.Err() != nil { // The handover may be incomplete.
		return
	}
	defer g.holdState()()

	g.moveToFirstSlot()
	g.openLedger(ctx)
	g.mu.Lock()
	g.mu.started = true
	g.mu.Unlock()

	if g.o.isDistributed() {
		g.unannounced.Store(true)
		g.announce()
	} else {
		g.extend()
	}

	for g.awaitSlot(ctx) && g.o.grant(g.spec) == g.grant {
		g.m.scheduled(g.spec.Key(), 1)
		g.evaluate(ctx, g.next)
		if ctx.Err() != nil { // The next owner repeats this iteration.
			return
		}
		g.saveCheckpoint(ctx)
		g.advance()
	}
}
