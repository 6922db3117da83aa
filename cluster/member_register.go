package cluster

import (
	"github.com/strandline-db/strandline/cluster/internal/mover"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// keepRegistered is the goroutine that enters this node into the map and keeps true what that says
// of it.
func (n *Node) keepRegistered() {
	for saw := uint64(0); ; {
		wait := reconcileEvery
		n.raiseFolderLevel()
		if n.register() {
			wait = rejoinPause
		}
		if n.LeadsMetadata() {
			n.clearRolledBackZones()
		}
		if !n.clusterMap.Wait(n.ctx, &saw, wait) {
			return
		}
	}
}

// register keeps what the map says of this node true; again if it is not yet.
func (n *Node) register() (again bool) {
	m := n.clusterMap.Current()
	if !m.Seeded {
		return true // by the metadata's leader, soon
	}
	if _, _, same := n.registration(m); same {
		return false
	}
	// A node that has just joined reads the past of the map first, in which it was another;
	// and clusterMap.current comes a little after what the replica of the metadata has applied.
	m, err := n.clusterMap.Fresh(n.ctx)
	if err != nil {
		return true
	}
	was, now, same := n.registration(m)
	if same || n.retireIfReplaced(&was) {
		return false
	}
	if was.Rev == 0 {
		now.State = placement.StateMember
	}
	err = n.clusterMap.Change(func(c *model.RecordChange) error {
		if topology := n.opts.topology(); !mover.SameTopology(m.Topology[n.name], topology) {
			if err := placement.Put(c, placement.TopologyPrefix+n.name, m.Topology[n.name].Rev, &topology); err != nil {
				return err
			}
		}
		return placement.Put(c, placement.NodePrefix+n.name, was.Rev, &now)
	})
	if err != nil {
		n.opts.Logger.Debug("cluster: failed to register this node's address in the cluster map", "err", err)
	}
	return true
}

// registration returns what a map says of this node and what it should.
func (n *Node) registration(m *placement.Map) (was, now placement.NodeRecord, same bool) {
	was = m.Nodes[n.name]
	now = placement.NodeRecord{Name: n.name, Incarnation: n.identity.get().Incarnation, Address: n.addr, HTTP: n.opts.HTTP, State: was.State,
		Level: n.replicas.Level(), Rev: was.Rev}
	return was, now, was == now && mover.SameTopology(m.Topology[n.name], n.opts.topology())
}

// clearRolledBackZones removes the recorded zone of each non-voter that was rolled back to a version without zones.
// Such a node cannot update the record, and is not ready until the metadata group has placement.MetaVoters voters,
// which Map.Voters may reduce as long as every member has a zone. The node records its zone again when it is upgraded.
func (n *Node) clearRolledBackZones() {
	m := n.clusterMap.Current()
	members := m.Members(placement.StateMember)
	if m.Voters() == placement.MetaVoters(len(members)) {
		return
	}
	for _, name := range members {
		if n.groups.meta().votes(wire.ServerID(name, m.Nodes[name].Incarnation)) || !n.peers.Reachable(name) {
			continue
		}
		if peer, err := n.hello(n.ctx, name); err != nil || peer.Placement != nil {
			continue
		}
		t := m.Topology[name]
		err := n.clusterMap.Change(func(c *model.RecordChange) error {
			return placement.Put(c, placement.TopologyPrefix+name, t.Rev, &placement.Topology{Weight: t.Weight})
		})
		if err == nil { // otherwise, the next call retries
			n.opts.Logger.Warn("cluster: a node runs a version without zones; its zone is ignored until it is upgraded", "node", name, "zone", t.Zone)
		}
	}
}
