package peers

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// A node that is cut off can't know it from its groups alone: it waits for a leader, as a sound
// node does during an election. So it asks the other nodes for a sign of life while
//
//  1. a group here has no leader, or
//  2. something here has waited for longer than a commit takes.
//
// What waits for a group of which no majority answers is told so, long before its time is over. It
// then goes to another node.
//
// A partition may cut the connection of two nodes and leave all others. So what was sent to a node
// that has fallen silent is sent again: via a peer, if that node still leads.

// Groups describes the Raft groups. Its methods must be safe for concurrent use, and must not block.
type Groups interface {
	Nodes() []string           // all members of the cluster
	Voters(id uint64) []string // the nodes that vote in a group
	Leaderless() bool          // whether a local replica knows no leader
}

// Liveness tells which of the other nodes answer this one.
type Liveness struct {
	pool    *Pool
	groups  Groups
	timeout time.Duration
	wake    chan struct{} // something begins to wait
	mu      struct {
		sync.Mutex
		waiting  map[*waiter]struct{}
		since    time.Time            // since when the others are asked; zero: they are not
		answered map[string]time.Time // when a node answered last
		probed   map[string]bool      // nodes that have a question to answer
	}
}

// waiter is something that waits for a majority of each of some groups.
type waiter struct {
	groups []uint64
	end    context.CancelCauseFunc
}

func NewLiveness(pool *Pool, groups Groups, timeout time.Duration) *Liveness {
	l := &Liveness{pool: pool, groups: groups, timeout: timeout, wake: make(chan struct{}, 1)}
	l.mu.waiting, l.mu.answered, l.mu.probed = map[*waiter]struct{}{}, map[string]time.Time{}, map[string]bool{}
	return l
}

// WithQuorum returns a context that ends, its cause being ErrNoQuorum, when this node
// is found to reach no majority of one of the groups, a little after the call at the
// earliest.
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

// Run is the goroutine that asks for signs of life while there is a reason to, until ctx ends.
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

// probeAll asks every node that has nothing to answer yet, if there is a reason to.
func (l *Liveness) probeAll(ctx context.Context, reason bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !reason && len(l.mu.waiting) == 0 {
		l.mu.since = time.Time{}
		clear(l.mu.answered)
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
		l.mu.answered[name] = time.Now()
	}
}

// lacksQuorum tells whether no majority of a group's voters has answered for as long as the timeout.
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

// Unresponsive tells whether another node has given no sign of life for as long as the timeout,
// although it was asked for one. One that works on a request gives it.
func (l *Liveness) Unresponsive(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.mu.since.IsZero() && time.Since(l.mu.since) >= l.timeout && time.Since(l.mu.answered[name]) >= l.timeout
}

// ErrNoQuorum: this node reaches no majority of a group.
var ErrNoQuorum = fmt.Errorf("%w: this node cannot reach a quorum of the nodes that store the data", model.ErrUnavailable)
