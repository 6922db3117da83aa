package cluster

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/transport"
)

// checkLeaders makes each follower's Raft notice a silent leader within one period of the heartbeats. Raft's own timer
// fires after one to two heartbeat timeouts, and takes as long again if it was slightly early. A follower that has
// noticed does not get the vote of one that has not, so with many groups, some election took seconds.
//
// All nodes have their ticks at the same time. The check waits for this node's offset, so that two followers do not
// split the votes.
func (n *Node) checkLeaders() {
	for tick := 0; n.ctx.Err() == nil; tick++ {
		n.heartbeats.Wait(n.ctx)
		silent := false
		for _, g := range n.groups.running() {
			g.preemptTimers(tick)
			silent = silent || g.leaderIsSilent(n.opts.Heartbeat)
		}
		if silent {
			time.AfterFunc(n.heartbeats.Offset, n.checkLeaderTimeouts)
		}
	}
}

// checkLeaderTimeouts makes Raft check its leader immediately in each group whose leader has timed out.
func (n *Node) checkLeaderTimeouts() {
	for _, g := range n.groups.running() {
		if n.ctx.Err() == nil && g.leaderIsSilent(n.opts.Heartbeat+n.heartbeats.Period) {
			g.expireTimer(g.started.Load())
		}
	}
}

// preemptTimers does the work of Raft's randomized timers at a tick, before they fire. Each of them would
// otherwise wake the process separately, which is most of the CPU time of an idle node. A leader's heartbeat loops
// skip their next pause, and a follower that is in contact with its leader restarts its election timer.
func (g *group) preemptTimers(tick int) {
	r := g.started.Load()
	if r == nil {
		return
	}
	switch state := r.State(); {
	case state == raft.Leader && tick%transport.HeartbeatsHeld == 0,
		state == raft.Follower && tick%(heartbeatsPerTimeout-1) == 0 && time.Since(r.LastContact()) < 2*g.node.heartbeats.Period:
		g.expireTimer(r)
	}
}

// leaderIsSilent reports whether the replica follows a leader that has been silent for a duration.
func (g *group) leaderIsSilent(d time.Duration) bool {
	r := g.started.Load()
	if r == nil || r.State() != raft.Follower {
		return false
	}
	last := r.LastContact()
	leader, _ := r.LeaderWithID()
	return leader != "" && !last.IsZero() && time.Since(last) >= d
}

// expireTimer makes Raft act as if its heartbeat timer had fired, which it does when the timeout becomes shorter.
func (g *group) expireTimer(r *raft.Raft) {
	c := r.ReloadableConfig()
	for _, next := range []time.Duration{g.node.opts.Heartbeat + 1, g.node.opts.Heartbeat} {
		c.HeartbeatTimeout, c.ElectionTimeout = next, next
		if err := r.ReloadConfig(c); err != nil {
			g.node.opts.Logger.Warn("cluster: failed to trigger the Raft heartbeat timeout check", "group", g.name(), "err", err)
			return
		}
	}
}
