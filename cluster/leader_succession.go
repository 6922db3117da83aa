package cluster

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
)

// When the process of a leader dies, its followers know that long before a heartbeat is overdue. They then start
// elections one after the other, so that they do not split the votes:
//
//  1. The voter that follows the leader in the order of the IDs starts immediately.
//  2. That candidate may lack the leader's last entries. A voter that rejects it for that reason takes over.
//
// If neither wins, the heartbeat timeout starts the next election.

// onPeerGone is called when the connection to a node has ended, and its host refuses a new one.
func (n *Node) onPeerGone(name string) {
	for _, g := range n.groups.running() {
		if g.leader() == name && g.voterAfter(name) == n.raftID {
			n.opts.Logger.Info("cluster: starting an election because the leader is unreachable", "group", g.name(), "leader", name)
			g.trans.Campaign()
		}
	}
}

// voterAfter returns the voter that follows the named node, or "" if that node is not a voter.
func (g *group) voterAfter(name string) raft.ServerID {
	voters := g.voters()
	for i, s := range voters {
		if string(s.Address) == name {
			return voters[(i+1)%len(voters)].ID
		}
	}
	return ""
}

// RejectedCandidate starts an election if the candidate's log is behind this replica's, and the term has no leader.
// The log of each candidate is longer than that of the previous one, so the sequence ends.
func (g *group) RejectedCandidate(request *raft.RequestVoteRequest) {
	// Any other candidate has won a pre-vote, so its log is sufficient for a quorum.
	if !request.LeadershipTransfer || !g.awaitsLeader(request.Term) {
		return
	}

	candidate := raftlog.Position{Term: request.LastLogTerm, Index: request.LastLogIndex}
	own, err := tailOf(g.node.replicas.Log(), g.id, g.machine, nil, 0)
	if err != nil || !candidate.Before(own.end) {
		return
	}

	delay, isVoter := g.takeoverDelay()
	if !isVoter {
		return
	}
	time.AfterFunc(delay, func() {
		if g.awaitsLeader(request.Term) {
			g.node.opts.Logger.Info("cluster: starting an election because the candidate lacks log entries", "group", g.name(),
				"candidate", string(request.Addr))
			g.trans.Campaign()
		}
	})
}

// awaitsLeader reports whether this replica is a follower in a term, and knows no leader of it.
func (g *group) awaitsLeader(term uint64) bool { return g.Follows(term) && g.leader() == "" }

// takeoverDelay returns how long this replica waits after it has rejected a candidate. Of three voters, it is the only
// one left. With more, the candidate may still win, and several voters may have rejected it, so they take turns.
func (g *group) takeoverDelay() (_ time.Duration, isVoter bool) {
	voters := g.voters()
	position := slices.IndexFunc(voters, func(s raft.Server) bool { return s.ID == g.node.raftID })
	if len(voters) <= 3 {
		return 0, position >= 0
	}
	return time.Duration(position+1) * g.node.opts.takeoverTurn(), position >= 0
}
