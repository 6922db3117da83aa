package cluster

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
)

// Staleness returns the maximum age of the replica's state. A leader counts from the last time at which a quorum
// certainly followed it, because it may have been deposed since. Until it has applied an entry of its term, it
// counts like a follower.
func (g *group) Staleness(now time.Time) time.Duration {
	if g.leads() && g.fsm.term() >= g.raft.CurrentTerm() {
		at := g.trans.FollowedUntil(g.voters(), g.raft.CurrentTerm(), now)
		if at.IsZero() {
			return g.node.opts.Heartbeat // it has just been elected
		}
		return now.Sub(at)
	}
	return g.trans.Staleness(now)
}

// noteLedUntilNow updates the staleness of a leader that has stepped down, because its last heartbeat as a follower
// may be very old. Once an entry of its term is committed, its commit index covers all entries that were committed
// while a quorum followed it.
func (g *group) noteLedUntilNow(term uint64) {
	at := g.trans.FollowedUntil(g.voters(), term, g.node.ageClock.Now())
	if !at.IsZero() && g.fsm.term() >= term {
		g.trans.NoteCommitted(at, g.raft.CommitIndex())
	}
}

// Staleness returns the maximum age of the data in the local replicas. It is the maximum Duration
// until all of them have caught up with a leader.
func (n *Node) Staleness() time.Duration { return stalest(n.shards.readableGroups()) }

func stalest(groups []*group) time.Duration {
	most := time.Duration(0)
	for _, g := range groups {
		most = max(most, g.Staleness(g.node.ageClock.Now()))
	}
	return most
}

// NeverCaughtUp reports whether the replica has not caught up with a leader since it started.
func (g *group) NeverCaughtUp() bool { return g.Staleness(g.node.ageClock.Now()) == wire.NeverFresh }

// OutOfContact implements reads.Replica.
func (g *group) OutOfContact(now time.Time) bool {
	return !g.leads() && g.Staleness(now) > g.node.opts.livenessTimeout()
}

// StaysOutOfContact implements reads.Replica. It waits because a leader may just have been elected, and a follower
// learns its staleness only from the second heartbeat.
func (g *group) StaysOutOfContact() bool {
	ctx, cancel := context.WithTimeout(g.ctx, g.node.opts.livenessTimeout())
	defer cancel()
	for g.OutOfContact(g.node.ageClock.Now()) {
		if peers.Pause(ctx) != nil {
			return g.ctx.Err() == nil
		}
	}
	return false
}

// LeaderSilentFor implements reads.Replica.
func (g *group) LeaderSilentFor(d time.Duration) bool {
	return !g.leads() && time.Since(g.raft.LastContact()) > d
}
