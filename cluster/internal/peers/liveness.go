package peers

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// A partitioned node cannot detect the partition from its groups: it waits for a leader, as a healthy node does
// during an election. It therefore probes the other nodes while
//
//  1. a local replica has no leader, or
//  2. a request has waited for longer than a commit normally takes.
//
// A request for a group without a reachable quorum then fails long before its timeout, and the client can try
// another node.
//
// A partition may also separate only two nodes. Writes that were sent to a silent node are therefore sent again,
// through a third node if the silent one still leads.

// Groups describes the Raft groups. Its methods must be safe for concurrent use, and must not block.
type Groups interface {
	Nodes() []string           // all members of the cluster
	Voters(id uint64) []string // the nodes that vote in a group
	Leaderless() bool          // whether a local replica knows no leader
}

// Liveness tracks which other nodes respond to this one.
type Liveness struct {
	pool    *Pool
	groups  Groups
	timeout time.Duration
	wake    chan struct{} // signals a new waiter
	mu      struct {
		sync.Mutex
		waiting   map[*waiter]struct{}
		since     time.Time            // when probing began; zero while there is none
		responded map[string]time.Time // the last response of each node
		probed    map[string]bool      // nodes with a probe in flight
	}
}

// waiter is a request that requires a quorum of each of some groups.
type waiter struct {
	groups []uint64
	end    context.CancelCauseFunc
}

// NewLiveness returns a Liveness that considers a node unresponsive after timeout.
func NewLiveness(pool *Pool, groups Groups, timeout time.Duration) *Liveness {
	l := &Liveness{pool: pool, groups: groups, timeout: timeout, wake: make(chan struct{}, 1)}
	l.mu.waiting, l.mu.responded, l.mu.probed = map[*waiter]struct{}{}, map[string]time.Time{}, map[string]bool{}
	return l
}

// WithQuorum returns a context with a timeout. It is also cancelled, with the cause ErrNoQuorum, when this node
// cannot reach a quorum of one of the groups. That check starts after half the liveness timeout.
func (l *Liveness) WithQuorum(ctx context.Context, wait time.Duration, groups []uint64) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	cctx, end := context.WithCancelCause(ctx)
	w := &waiter{groups, end}
	begin := time.AfterFunc(l.timeout/2, func() {
		l.mu.Lock()
		if cctx.Err() == nil {
			l.mu.waiting[w] = struct{}{}
		}
		l.mu.Unlock()
		select {
		case l.wake <- struct{}{}:
		default:
		}
	})
	return cctx, func() {
		end(nil)
		cancel()
		if !begin.Stop() {
			l.mu.Lock()
			delete(l.mu.waiting, w)
			l.mu.Unlock()
		}
	}
}

// Run probes the other nodes whenever that is necessary, until ctx ends.
func (l *Liveness) Run(ctx context.Context) {
	next := time.NewTimer(l.timeout)
	defer next.Stop()
	for {
		select {
		case <-next.C:
		case <-l.wake:
		case <-ctx.Done():
			return
		}
		wait := l.timeout
		if l.probeAll(ctx, l.groups.Leaderless()) {
			wait /= 4
			for _, link := range l.pool.links() {
				link.GiveUpWrites(l.timeout / 2)
			}
		}
		next.Reset(wait)
		for w := range l.waiters() {
			if slices.ContainsFunc(w.groups, l.lacksQuorum) {
				w.end(ErrNoQuorum)
			}
		}
	}
}

func (l *Liveness) waiters() map[*waiter]struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := map[*waiter]struct{}{}
	for w := range l.mu.waiting {
		out[w] = struct{}{}
	}
	return out
}

// probeAll probes every node that has no probe in flight, if there is a reason or a waiter.
func (l *Liveness) probeAll(ctx context.Context, reason bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !reason && len(l.mu.waiting) == 0 {
		l.mu.since = time.Time{}
		clear(l.mu.responded)
		return false
	}
	if l.mu.since.IsZero() {
		l.mu.since = time.Now()
	}
	for _, name := range l.groups.Nodes() {
		if name == l.pool.me || l.mu.probed[name] {
			continue
		}
		l.mu.probed[name] = true
		l.pool.wg.Go(func() { l.probe(ctx, name) })
	}
	return true
}

func (l *Liveness) probe(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	_, err := l.pool.Progress(ctx, name)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.probed[name] = false
	if err == nil {
		l.mu.responded[name] = time.Now()
	}
}

// lacksQuorum reports whether too many voters of a group are unresponsive to form a quorum.
func (l *Liveness) lacksQuorum(id uint64) bool {
	voters := l.groups.Voters(id)
	missing := len(voters)/2 + 1
	for _, name := range voters {
		if name == l.pool.me || !l.Unresponsive(name) {
			missing--
		}
	}
	return len(voters) > 0 && missing > 0
}

// Unresponsive reports whether another node has not responded to probes for the timeout. A node that is only busy
// with a request still responds.
func (l *Liveness) Unresponsive(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.mu.since.IsZero() && time.Since(l.mu.since) >= l.timeout && time.Since(l.mu.responded[name]) >= l.timeout
}

// ErrNoQuorum means that this node cannot reach a quorum of a group.
var ErrNoQuorum = fmt.Errorf("%w: this node cannot reach a quorum of the nodes that store the data", model.ErrUnavailable)
