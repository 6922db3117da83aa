package cluster

import (
	"sync"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
)

// freshness tracks how old a follower's state may be.
type freshness struct {
	mu struct {
		sync.Mutex
		at      time.Time // everything that was committed then is here
		nextAt  time.Time // what was committed then
		nextIdx uint64    // lies within this index
	}
}

// heard notes that all which was committed at a time lies within an index. What is known of a
// later time stays known.
func (f *freshness) heard(at time.Time, committed, consumed uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.advanceLocked(consumed)
	if f.mu.nextAt.IsZero() && at.After(f.mu.at) {
		f.mu.nextAt, f.mu.nextIdx = at, committed
	}
	f.advanceLocked(consumed)
}

func (f *freshness) advanceLocked(consumed uint64) {
	if !f.mu.nextAt.IsZero() && consumed >= f.mu.nextIdx {
		f.mu.at, f.mu.nextAt = f.mu.nextAt, time.Time{}
	}
}

func (f *freshness) age(now time.Time, consumed uint64) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.advanceLocked(consumed)
	if f.mu.at.IsZero() {
		return wire.NeverFresh
	}
	return now.Sub(f.mu.at)
}

// staleness returns how old this replica's state may be. A leader counts from when a majority
// followed it for sure, since it may have been overruled after that. Before an entry of its term
// has been applied, it knows no more than a follower.
func (g *group) staleness(now time.Time) time.Duration {
	if g.leads() && g.fsm.term() >= g.raft.CurrentTerm() {
		at := g.trans.followers.followedUntil(g.voters(), g.node.raftID, g.raft.CurrentTerm(), now)
		if at.IsZero() {
			return g.node.opts.Heartbeat // it has just been elected
		}
		return now.Sub(at)
	}
	return g.trans.fresh.age(now, g.fsm.consumed())
}

// noteLedUntilNow notes, when this node leads no longer, until when a majority followed it in
// that term: what it heard as a follower is from before, perhaps long before. All that had been
// committed by then is within its commit index once an entry of the term is.
func (g *group) noteLedUntilNow(term uint64) {
	at := g.trans.followers.followedUntil(g.voters(), g.node.raftID, term, g.node.ageClock.now())
	if !at.IsZero() && g.fsm.term() >= term {
		g.trans.fresh.heard(at, g.raft.CommitIndex(), g.fsm.consumed())
	}
}

// Staleness returns the maximum age of the data in the local replicas. It is the maximum Duration
// until all of them have caught up with a leader.
func (n *Node) Staleness() time.Duration { return stalest(n.readableGroups()) }

func stalest(groups []*group) time.Duration {
	most := time.Duration(0)
	for _, g := range groups {
		most = max(most, g.staleness(g.node.ageClock.now()))
	}
	return most
}
