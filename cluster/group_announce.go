package cluster

import (
	"sync"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/wal/clock"
)

// announcements are commits that the followers of this node's groups may not know of. Raft
// tells them with the next entry or after its CommitTimeout, which would have to be short,
// and many messages, for followers to show a write soon.
type announcements struct {
	wake chan struct{} // capacity 1
	mu   struct {
		sync.Mutex
		due map[*group]raftlog.Position // the newest of each
	}
}

func newAnnouncements() *announcements {
	a := &announcements{wake: make(chan struct{}, 1)}
	a.mu.due = map[*group]raftlog.Position{}
	return a
}

// add has a group's committed entry announced before long.
func (a *announcements) add(g *group, at raftlog.Position) {
	a.mu.Lock()
	a.mu.due[g] = at
	a.mu.Unlock()
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

func (a *announcements) take() map[*group]raftlog.Position {
	a.mu.Lock()
	defer a.mu.Unlock()
	due := a.mu.due
	a.mu.due = make(map[*group]raftlog.Position, len(due))
	return due
}

// announceCommits announces the commits that no later entry has carried, until the node closes.
func (n *Node) announceCommits() {
	for {
		select {
		case <-n.announcements.wake:
		case <-n.ctx.Done():
			return
		}
		if !clock.Sleep(n.ctx, clock.Real{}, announceWait) {
			return
		}
		due := n.announcements.take()
		if n.queue.rounds.Busy() && !clock.Sleep(n.ctx, clock.Real{}, n.opts.writeTick()) {
			return
		}
		for g, at := range due {
			if g.pendingOps.Load() > 0 { // the next entry announces it, or else a heartbeat
				continue
			}
			for _, s := range g.others() {
				if !g.trans.Announced(s.Address, at.Index) {
					g.trans.Announce(at, s)
				}
			}
		}
	}
}

// announceTo announces a committed entry to one node, if that is a follower.
func (g *group) announceTo(at raftlog.Position, name string) {
	for _, s := range g.others() {
		if string(s.Address) == name {
			g.trans.Announce(at, s)
		}
	}
}

// AnnounceCommit announces a committed entry to a follower, if this node made it as the
// leader that it is.
func (g *group) AnnounceCommit(index uint64, to raft.ServerAddress) {
	var l raft.Log
	r := g.started.Load()
	if r.State() != raft.Leader || g.cached.GetLog(index, &l) != nil || l.Term != r.CurrentTerm() {
		return
	}
	g.announceTo(raftlog.Position{Term: l.Term, Index: index}, string(to))
}
