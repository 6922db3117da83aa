package assign

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// minLease outlasts an election and a round that waits for the failed leader.
	minLease = 8 * time.Second
	// checkInterval is how long the end of a lease or the start of a term may go unnoticed.
	// It equals the default interval between Raft heartbeats, so that both share a wakeup.
	checkInterval = 125 * time.Millisecond
	// leaveTimeout limits how long a shutdown waits for the handover.
	leaveTimeout = 3 * time.Second
	// exclusiveTime is how long after a report the leader cannot have replaced the node.
	exclusiveTime = downRounds * roundInterval
	// offerDelay is how long after Discovery.Synchronized the rule groups of the last objects may not be offered yet.
	offerDelay = time.Second
	// handoverReports is the number of reports that a handover takes. The leader moves the units after the first
	// one, and their new owners have fetched their state when it requests the second.
	handoverReports = 2
	// maxClockSkew is the maximum difference between the results of Cluster.Now on two nodes.
	maxClockSkew = 4 * time.Second
)

// Cluster is the part of cluster.Node that a Member uses. Its methods are called concurrently.
type Cluster interface {
	// MetadataTerm returns the term in which this node leads, or 0.
	MetadataTerm() uint64
	// SyncMetadata returns nil once this node knows of any leader that was elected before the call.
	SyncMetadata(ctx context.Context) error
	// Penalty returns 0 if a member is fit for a kind of work, and otherwise the severity of its problems. It does not block.
	Penalty(node string, kind Kind) int
	// Now returns the time for timestamps, which is correct even if the local clock is not. It does not block.
	Now() time.Time
	// Members returns whether each member should be spared work, for example because it is being drained.
	Members() map[string]bool
	// AskNode sends a request to a member.
	AskNode(ctx context.Context, name, path, query string) (status int, body []byte, err error)
	AskMetadataLeader(ctx context.Context, path, query string) (status int, body []byte, err error)
}

// Discovery is the state of this node's service discovery. Its methods are called concurrently, and do not block.
type Discovery interface {
	// Synchronized reports whether this node knows all units, except for those of an incomplete Source. Otherwise,
	// a unit that it lacks may still exist.
	Synchronized() bool
	// Starting reports whether this node has just started and is waiting for discovery. Until then, no units
	// move to it for balance.
	Starting() bool
}

// Options configure a Member. All except Heartbeat are required.
type Options struct {
	Cluster   Cluster
	Node      string        // name of this node
	Heartbeat time.Duration // Raft's heartbeat timeout, which determines the duration of an election
}

// Member holds the offers and grants of this node, and coordinates all nodes while this one leads.
type Member struct {
	o             Options
	work          [kinds]*Work
	subscriptions *LeaderWork
	owners        ownerClient
	decide        func(snapshot) *decision // tests replace it
	decision      atomic.Pointer[decision] // the last one of this node as the leader
	mu            struct {
		sync.Mutex
		revision     uint64 // numbers the grants and epochs
		settings     uint64
		token        uint64 // of the latest report
		reported     time.Time
		leaving      bool
		handover     int          // while leaving, the number of reports until the units have moved
		synchronized time.Time    // since when Discovery.Synchronized is true; zero if it is not
		starting     bool         // see Discovery.Starting
		epoch        uint64       // 0 without a lease
		renewed      time.Time    // when the report of the last grant was made
		fastest      clockReading // see grant.Time
		nodes        []string
		nodesDigest  uint64
	}
}

// New returns a Member that offers nothing.
func New(o Options) *Member {
	m := &Member{o: o, decide: decide, subscriptions: &LeaderWork{changed: make(chan struct{}, 1)}}
	m.owners.leader = o.Cluster
	m.mu.revision = rand.Uint64()>>1 + 1 // so that the numbers do not repeat after a restart
	m.mu.starting = true
	for kind := range kinds {
		m.work[kind] = &Work{m: m, kind: kind, changed: make(chan struct{}, 1), grants: map[uint64]holding{}}
	}
	return m
}

// Work returns the units of one kind.
func (m *Member) Work(kind Kind) *Work { return m.work[kind] }

// Subscriptions returns the work of evaluating the alert subscriptions and calling their webhooks.
func (m *Member) Subscriptions() *LeaderWork { return m.subscriptions }

// SetSettings sets a digest of the settings that affect all units. It is part of each unit's version.
func (m *Member) SetSettings(digest uint64) {
	m.lock()
	defer m.mu.Unlock()
	if m.mu.settings != digest {
		m.mu.settings = digest
		m.revokeAllLocked()
	}
}

// Run enforces the lease, watches discovery, and coordinates while this node leads, until ctx ends.
func (m *Member) Run(ctx context.Context, discovery Discovery) {
	var wg sync.WaitGroup
	defer wg.Wait()
	leading := make(chan uint64)
	defer close(leading)
	wg.Go(func() {
		for term := range leading {
			m.coordinate(ctx, term, &wg)
		}
	})
	defer m.subscriptions.setTerm(0)
	for clock.Sleep(ctx, clock.Real{}, clock.UntilMultiple(time.Now(), checkInterval)) {
		term := m.o.Cluster.MetadataTerm()
		m.subscriptions.setTerm(term)
		m.check(discovery.Synchronized(), discovery.Starting())
		if term == 0 {
			continue
		}
		select {
		case leading <- term:
		default: // a coordinator is running
		}
	}
}

// coordinate runs a coordinator until the term or ctx ends. plans tracks the goroutines of its planner.
func (m *Member) coordinate(ctx context.Context, term uint64, plans *sync.WaitGroup) {
	m.lock()
	inherited := m.mu.fastest
	m.mu.Unlock()
	c := &coordinator{o: m.o, term: term, ownShares: m.shares, publish: m.decision.Store, planner: planner{decide: m.decide, running: plans},
		peers: map[string]*peer{}, inherited: inherited, responses: make(chan response)}
	c.run(ctx)
	m.decision.Store(nil)
}

// check ends an expired lease, and records the state of discovery.
func (m *Member) check(synchronized, starting bool) {
	m.lock()
	defer m.mu.Unlock()
	m.mu.starting = starting
	if !synchronized {
		m.mu.synchronized = time.Time{}
	} else if m.mu.synchronized.IsZero() {
		m.mu.synchronized = time.Now()
	}
}

// Leave hands the units of this node over to others before a shutdown.
func (m *Member) Leave() {
	m.lock()
	m.mu.leaving = true
	m.mu.handover = handoverReports
	done := len(m.work[Targets].grants)+len(m.work[RuleGroups].grants) == 0
	m.mu.Unlock()
	for start := time.Now(); !done && time.Since(start) < leaveTimeout; {
		time.Sleep(checkInterval)
		m.lock()
		done = m.mu.handover == 0
		m.mu.Unlock()
	}
}

// lock acquires m.mu and checks the lease, because the process may have been paused.
func (m *Member) lock() {
	m.mu.Lock()
	if m.mu.epoch != 0 && time.Since(m.mu.renewed) >= m.leaseDuration() {
		m.mu.epoch = 0
		m.revokeAllLocked()
	}
}

func (m *Member) leaseDuration() time.Duration { return max(minLease, 6*m.o.Heartbeat) }

func (m *Member) revokeAllLocked() {
	for _, w := range m.work {
		clear(w.grants)
		w.changedLocked()
	}
}

// Calls returns the handlers for the calls of other nodes.
func (m *Member) Calls() []httpjson.CallHandler {
	return []httpjson.CallHandler{
		callReport.Handle(func(_ context.Context, q reportQuery) (report, error) {
			return m.report(q), nil
		}),
		callGrant.Handle(func(_ context.Context, g grant) (*struct{}, error) {
			m.apply(g)
			return nil, nil
		}),
		callOwners.Handle(m.serveOwners),
	}
}

// report serves callReport.
func (m *Member) report(q reportQuery) report {
	m.lock()
	defer m.mu.Unlock()
	r := report{nodeState: m.reportStateLocked(), Nodes: m.mu.nodesDigest}
	for kind, w := range m.work {
		w.updateListsLocked(q.Costs)
		r.Capacity[kind] = w.reportedMemory.capacity
		for i, base := range q.Bases[kind] {
			r.Deltas[kind][i] = w.lists[i].since(base)
		}
	}
	return r
}

// reportStateLocked begins a new report. Grants for earlier ones are ignored from now on.
func (m *Member) reportStateLocked() nodeState {
	m.mu.token = rand.Uint64() | 1
	m.mu.reported = time.Now()
	m.mu.handover = max(0, m.mu.handover-1)
	return nodeState{
		Token:          m.mu.token,
		Leaving:        m.mu.leaving,
		Unsynchronized: m.mu.synchronized.IsZero() || time.Since(m.mu.synchronized) < offerDelay,
		Starting:       m.mu.starting,
		Time:           m.o.Cluster.Now().UnixMilli(),
		LeaseAge:       time.Since(m.mu.renewed),
	}
}

// shares returns the current lists of this node.
func (m *Member) shares() (shares [kinds]share) {
	m.lock()
	defer m.mu.Unlock()
	for kind, w := range m.work {
		w.updateListsLocked(false)
		for i := range w.lists {
			shares[kind][i] = w.lists[i][0]
		}
	}
	return shares
}

// apply serves callGrant.
func (m *Member) apply(g grant) {
	m.lock()
	defer m.mu.Unlock()
	if g.Token != m.mu.token || time.Since(m.mu.reported) >= m.leaseDuration() {
		return
	}
	m.mu.renewed = m.mu.reported
	if g.Nodes != nil {
		m.mu.nodes = g.Nodes
		m.mu.nodesDigest = digestOfNames(g.Nodes)
	}
	if g.Planning && m.mu.handover > 0 {
		m.mu.handover = handoverReports
	}
	// The limit keeps a node that has not detected its wrong clock yet from suspending the work of this one.
	m.mu.fastest = clockReading{min(g.Time, m.o.Cluster.Now().Add(maxClockSkew).UnixMilli()), time.Now()}
	if m.mu.epoch == 0 {
		m.mu.epoch = m.mu.revision
	}
	for kind, w := range m.work {
		for _, id := range g.Stop[kind] {
			delete(w.grants, id)
		}
		for id, version := range g.Start[kind] {
			if offered, ok := w.offers[id]; ok && offered^m.mu.settings == version && w.grants[id].grant == 0 {
				w.grants[id] = holding{grant: m.mu.revision, after: m.mu.fastest.unixMilli}
			}
		}
		if len(g.Stop[kind])+len(g.Start[kind]) > 0 {
			w.changedLocked()
		}
	}
}

// errUndecided means that there is no current decision, as during an election.
var errUndecided = fmt.Errorf("%w: the leader of the metadata group has not assigned the targets and rule groups yet", model.ErrUnavailable)

func confirmLeadership(ctx context.Context, c Cluster, term uint64) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := c.SyncMetadata(ctx); err != nil {
		return err
	}
	if c.MetadataTerm() != term {
		return errUndecided
	}
	return nil
}
