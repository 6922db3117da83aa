package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// Ready returns nil when another node may stop without taking the majority with it, as far as that
// depends on this one:
//
//  1. Every group with a replica here has a leader, and this node is not far behind it.
//  2. The cluster's map is written down.
//  3. This node has the replicas and votes that it should.
//
// A node that is nearly out of disk space is not ready either, so that load balancers send writes to the
// other nodes. If none of them accepts writes, it stays ready for reads and deletes.
func (n *Node) Ready() error {
	if why := n.waits.Load(); why != nil && *why != "" { // it was found to run on an older copy of its folder
		return wire.Unavailable("%s", *why)
	}
	if err := n.checkLost(); err != nil {
		return err
	}
	if n.registrar.wasRemoved() {
		return wire.Unavailable("this node was removed from the cluster")
	}
	now := n.ageClock.Now()
	for _, g := range n.shards.readableGroups() {
		if addr, _ := g.raft.LeaderWithID(); addr == "" {
			return wire.Unavailable("%s has no leader", g.name())
		}
		if age := g.Staleness(now); age > readyAge {
			return wire.Unavailable("the local replica of %s is behind its leader", g.name())
		}
	}
	m := n.clusterMap.Current()
	if !m.Seeded { // nor can anything be asked of the cluster's map before
		return errForming
	}
	for i := range m.Shards {
		if n.lacksShard(m, i) {
			return wire.Unavailable("the replica of shard %d is not complete yet", i)
		}
	}
	if n.lacksMetaVote(m) {
		return wire.Unavailable("the metadata replica is not complete yet")
	}
	if n.replicas.ReadOnly() && n.peerAcceptsWrites(m) {
		return fmt.Errorf("%w: free disk space is below min-free-bytes; other nodes accept writes", model.ErrReadOnly)
	}
	return nil
}

// LacksQuorum reports whether this node cannot reach a quorum of a group of which it has a replica.
func (n *Node) LacksQuorum() bool {
	return slices.ContainsFunc(n.groups.running(), func(g *group) bool {
		voters := n.leaders.Voters(g.id)
		reachable := 0
		for _, name := range voters {
			if name == n.name || n.peers.Reachable(name) {
				reachable++
			}
		}
		return len(voters) > 0 && reachable <= len(voters)/2
	})
}

// peerAcceptsWrites reports whether another node is reachable, has disk space and is not shutting down.
func (n *Node) peerAcceptsWrites(m *placement.Map) bool {
	ctx, cancel := context.WithTimeout(n.ctx, statusWait)
	defer cancel()
	return slices.ContainsFunc(peers.Without(m.Members(placement.StateMember), n.name), func(name string) bool {
		if !n.peers.Reachable(name) {
			return false
		}
		t, err := n.peers.Progress(ctx, name, wire.MetaGroup)
		return err == nil && !t[0].Draining
	})
}

// lacksShard reports whether a shard should have a replica on this node and has no complete one. The source of a
// move loses its vote shortly before the map shows that.
func (n *Node) lacksShard(m *placement.Map, i int) bool {
	return m.Shards[i].On(n.name) && !(n.shards.Holds(i) && (n.voting(uint64(i)) || successorOf(m, i, n.name) != ""))
}

// voting tells whether this node has a vote in a group.
func (n *Node) voting(id uint64) bool {
	g := n.groups.get(id)
	return g != nil && g.votes(n.raftID)
}

// lacksMetaVote reports whether this node is about to become a voter of the metadata group.
func (n *Node) lacksMetaVote(m *placement.Map) bool {
	if m.Nodes[n.name].State != placement.StateMember || n.voting(wire.MetaGroup) {
		return false
	}
	voters := slices.DeleteFunc(m.Members(placement.StateMember), func(name string) bool {
		return !n.groups.meta().votes(wire.ServerID(name, m.Nodes[name].Incarnation))
	})
	return len(voters) < m.Voters() && !m.WeakensVoters(voters, n.name)
}
