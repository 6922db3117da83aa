package cluster

import "time"

// staleness returns how old this replica's state may be. A leader counts from when a majority
// followed it for sure, since it may have been overruled after that. Before an entry of its term
// has been applied, it knows no more than a follower.
func (g *group) staleness(now time.Time) time.Duration {
	if g.leads() && g.fsm.term() >= g.raft.CurrentTerm() {
		at := g.trans.FollowedUntil(g.voters(), g.raft.CurrentTerm(), now)
		if at.IsZero() {
			return g.node.opts.Heartbeat // it has just been elected
		}
		return now.Sub(at)
	}
	return g.trans.Staleness(now)
}

// noteLedUntilNow notes, when this node leads no longer, until when a majority followed it in
// that term: what it heard as a follower is from before, perhaps long before. All that had been
// committed by then is within its commit index once an entry of the term is.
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
		most = max(most, g.staleness(g.node.ageClock.Now()))
	}
	return most
}
