package assign

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// minLease outlasts an election and a round that waits for the failed leader.
	minLease = 8 * time.Second
	// checkInterval is how long the end of a lease or the start of a term may go unnoticed.
	checkInterval = 100 * time.Millisecond
	// leaveTimeout limits how long a shutdown waits for the handover.
	leaveTimeout = 3 * time.Second
	// unreadyTime is how long a node keeps its units while it is not ready. It outlasts the election of a shard leader.
	unreadyTime = 5 * time.Second
)

// Cluster is the part of cluster.Node that a Member uses. Its methods are called concurrently.
type Cluster interface {
	// MetadataTerm returns the term in which this node leads, or 0.
	MetadataTerm() uint64
	// SyncMetadata returns nil once this node knows of any leader that was elected before the call.
	SyncMetadata(ctx context.Context) error
	// Ready returns an error if this node cannot store or read samples, for example because its disk is full.
	Ready() error
	// Members returns whether each member should be spared work, for example because it is being drained.
	Members() map[string]bool
	// AskNode sends a request to a member. The error is errors.ErrUnsupported if it runs an older release.
	AskNode(ctx context.Context, name, path, query string) (status int, body []byte, err error)
	AskMetadataLeader(ctx context.Context, path, query string) (status int, body []byte, err error)
}

// Options configure a Member. All except Heartbeat are required.
type Options struct {
	Cluster   Cluster
	Node      string        // name of this node
	Heartbeat time.Duration // Raft's heartbeat timeout, which determines the duration of an election
	Logger    *slog.Logger
}

// Member holds the offers and grants of this node, and coordinates all nodes while this one leads.
type Member struct {
	o        Options
	work     [kinds]*Work
	decision atomic.Pointer[decision] // the last one of this node as the leader
	mu       struct {
		sync.Mutex
		revision   uint64 // also numbers the grants and epochs
		settings   uint64
		token      uint64 // of the latest report
		reported   time.Time
		reports    int
		leaving    bool
		ready      time.Time // when this node was last ready
		epoch      uint64    // 0 without a lease
		expires    time.Time
		leaderTerm uint64 // see grant.LeaderTerm
		nodes      []string
	}
}

// New returns a Member that offers nothing.
func New(o Options) *Member {
	m := &Member{o: o}
	m.mu.revision = rand.Uint64()>>1 + 1 // so that the leader notices a restart
	m.mu.ready = time.Now()
	for kind := range kinds {
		m.work[kind] = &Work{m: m, kind: kind, changed: make(chan struct{}, 1), grants: map[uint64]uint64{}}
	}
	return m
}

// Work returns the units of one kind.
func (m *Member) Work(kind Kind) *Work { return m.work[kind] }

// SetSettings sets a digest of the settings that affect all units. It is part of each unit's version.
func (m *Member) SetSettings(digest uint64) {
	m.lock()
	defer m.mu.Unlock()
	if m.mu.settings != digest {
		m.mu.settings = digest
		m.revokeAllLocked()
	}
}

// Run enforces the lease, and coordinates while this node leads, until ctx ends.
func (m *Member) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		for clock.Sleep(ctx, clock.Real{}, checkInterval) {
			m.mu.Lock()
			m.expireLocked()
			m.mu.Unlock()
		}
	})
	wg.Go(func() { // Ready can block
		for clock.Sleep(ctx, clock.Real{}, roundInterval) {
			if m.o.Cluster.Ready() == nil {
				m.mu.Lock()
				m.mu.ready = time.Now()
				m.mu.Unlock()
			}
		}
	})
	for clock.Sleep(ctx, clock.Real{}, checkInterval) {
		c := &coordinator{o: m.o, term: m.o.Cluster.MetadataTerm(), peers: map[string]*peer{}}
		for c.term != 0 && c.term == m.o.Cluster.MetadataTerm() && ctx.Err() == nil {
			c.round(ctx, m.decision.Store)
			clock.Sleep(ctx, clock.Real{}, roundInterval)
		}
		m.decision.Store(nil)
	}
}

// Leave hands the units of this node over to others before a shutdown. The leader moves them after the
// next report, and their new owners have fetched their state when it requests another.
func (m *Member) Leave() {
	m.lock()
	m.mu.leaving = true
	until := m.mu.reports + 2
	done := m.mu.leaderTerm != 0 || len(m.work[Targets].grants)+len(m.work[RuleGroups].grants) == 0
	m.mu.Unlock()
	for start := time.Now(); !done && time.Since(start) < leaveTimeout; {
		time.Sleep(checkInterval)
		m.lock()
		done = m.mu.reports >= until
		m.mu.Unlock()
	}
}

// lock acquires m.mu and checks the lease, because the process may have been paused.
func (m *Member) lock() {
	m.mu.Lock()
	m.expireLocked()
}

func (m *Member) expireLocked() {
	deposed := m.mu.leaderTerm != 0 && m.mu.leaderTerm != m.o.Cluster.MetadataTerm()
	if m.mu.epoch == 0 || !deposed && time.Now().Before(m.mu.expires) {
		return
	}
	m.mu.epoch, m.mu.leaderTerm = 0, 0
	m.revokeAllLocked()
}

func (m *Member) revokeAllLocked() {
	for _, w := range m.work {
		clear(w.grants)
		w.changedLocked()
	}
}

// Serve responds to a request whose path starts with PathPrefix.
func (m *Member) Serve(ctx context.Context, path, query string) (status int, body []byte) {
	switch path {
	case pathReport:
		return serve(query, func(known uint64) (any, error) { return m.report(known), nil })
	case pathGrant:
		return serve(query, func(g grant) (any, error) { m.apply(g); return nil, nil })
	case pathOwner:
		return serve(query, func(q ownerQuery) (any, error) { return m.owner(ctx, q) })
	}
	return http.StatusNotFound, nil
}

func serve[Q any](query string, handle func(Q) (any, error)) (status int, body []byte) {
	var q Q
	if err := json.Unmarshal([]byte(query), &q); err != nil {
		return http.StatusBadRequest, []byte(err.Error())
	}
	out, err := handle(q)
	if err == nil {
		body, err = json.Marshal(out)
	}
	if err != nil {
		return http.StatusServiceUnavailable, []byte(err.Error())
	}
	return http.StatusOK, body
}

func (m *Member) report(known uint64) report {
	m.lock()
	defer m.mu.Unlock()
	m.mu.token, m.mu.reported, m.mu.reports = rand.Uint64()|1, time.Now(), m.mu.reports+1
	r := report{Token: m.mu.token, Revision: m.mu.revision, Leaving: m.mu.leaving || time.Since(m.mu.ready) > unreadyTime}
	if known == r.Revision {
		return r
	}
	r.Shares = new([kinds]share)
	for kind, w := range m.work {
		s := share{make(map[uint64]uint64, len(w.offers)), make(map[uint64]float64, len(w.grants))}
		for id, version := range w.offers {
			s.Offers[id] = version ^ m.mu.settings
		}
		for id := range w.grants {
			s.Running[id] = w.costs[id]
		}
		r.Shares[kind] = s
	}
	return r
}

func (m *Member) apply(g grant) {
	m.lock()
	defer m.mu.Unlock()
	expires := m.mu.reported.Add(max(minLease, 6*m.o.Heartbeat))
	if g.Token != m.mu.token || !time.Now().Before(expires) {
		return
	}
	m.mu.expires, m.mu.leaderTerm, m.mu.nodes = expires, g.LeaderTerm, g.Nodes
	if m.mu.epoch == 0 {
		m.mu.epoch = m.mu.revision
	}
	for kind, w := range m.work {
		for _, id := range g.Stop[kind] {
			delete(w.grants, id)
		}
		for id, version := range g.Start[kind] {
			if offered, ok := w.offers[id]; ok && offered^m.mu.settings == version && w.grants[id] == 0 {
				w.grants[id] = m.mu.revision
			}
		}
		if len(g.Stop[kind])+len(g.Start[kind]) > 0 {
			w.changedLocked()
		}
	}
}

// owner returns the owner of a unit if a quorum confirms that this node decides that.
func (m *Member) owner(ctx context.Context, q ownerQuery) (string, error) {
	d := m.decision.Load()
	if d == nil || q.Kind >= kinds {
		return "", errUndecided
	}
	return d.units[q.Kind][q.ID].owner, confirmLeadership(ctx, m.o.Cluster, d.term)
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
