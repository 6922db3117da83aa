package cluster

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/transport"
)

// onPeerGone is called when a node's connection has ended and its host says that nobody listens
// there any more. The process has died, and that is known long before a heartbeat would be missed.
//
// One follower of each group that the node led stands for election without waiting. It is the next
// voter in order, so that two do not split the votes. The others, and this one if it loses, go by
// the heartbeat.
func (n *Node) onPeerGone(name string) {
	for _, g := range n.groups.running() {
		if leader, _ := g.raft.LeaderWithID(); string(leader) == name && g.next(name) == n.raftID {
			n.opts.Logger.Info("cluster: starting an election because the leader is unreachable", "group", g.name(), "leader", name)
			g.trans.Campaign()
		}
	}
}

// checkLeaders has each follower's Raft notice the silence of its leader at each tick of the
// node's heartbeats. Raft itself looks by a timer that fires anywhere from once to twice the
// heartbeat timeout, and again as late if it came a little too early. A follower that has noticed
// is refused the vote of one that has not, and then rests as long: with many groups, one of them
// took seconds.
func (n *Node) checkLeaders() {
	for tick := 0; n.ctx.Err() == nil; tick++ {
		n.heartbeats.Wait(n.ctx)
		for _, g := range n.groups.running() {
			g.preemptTimers(tick)
			g.checkLeaderTimeout(n.opts.Heartbeat + n.heartbeats.Period)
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

// checkLeaderTimeout makes a follower's Raft check immediately if the leader has been silent for the timeout.
func (g *group) checkLeaderTimeout(timeout time.Duration) {
	r := g.started.Load()
	if r == nil || r.State() != raft.Follower {
		return
	}
	last := r.LastContact()
	if leader, _ := r.LeaderWithID(); leader == "" || last.IsZero() || time.Since(last) < timeout {
		return
	}
	g.expireTimer(r)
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
