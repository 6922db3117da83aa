package cluster

import (
	"errors"
	"math"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

// loadReplicas has the shards loaded. Meanwhile a node that has run before passes writes on to the
// leaders, as one without replicas does. It does not listen yet, so nobody waits for its shards.
func (n *Node) loadReplicas() error {
	if !n.identity.get().Started {
		return n.replicas.Load(nil)
	}
	n.noteAddresses()
	if err := n.clusterMap.load(); err != nil {
		return err
	}
	return n.replicas.Load(n)
}

// noteAddresses takes in where the other nodes were when this one entered.
func (n *Node) noteAddresses() {
	for name, addr := range n.identity.get().Addresses {
		n.addresses.SetListed(name, addr)
	}
}

// startGroups brings up the groups of which this node has replicas; of a cluster that
// has just formed, those that follow from its members.
func (n *Node) startGroups() error {
	me := n.identity.get()
	var first func(uint64) *raft.Configuration
	if !me.Started && me.Groups == nil {
		first = func(id uint64) *raft.Configuration { return firstConfiguration(me.Members, id, n.replicas.Len()) }
		me.Groups = map[uint64]replicaState{}
		for id := range n.storage.allGroups() {
			if s := suffrageIn(first(id), n.raftID); s != nil {
				me.Groups[id] = *s
			}
		}
	} else if me.Started && me.Groups == nil { // of before nodes could do without some
		me.Groups = map[uint64]replicaState{}
		for id := range n.storage.allGroups() {
			me.Groups[id] = voter
		}
	}
	for id := range n.storage.allGroups() {
		switch state := me.Groups[id]; state {
		case "":
		case leaving:
			if err := n.storage.wipe(id); err != nil {
				return err
			}
		default:
			var c *raft.Configuration
			if first != nil {
				c = first(id)
			}
			if err := n.startGroup(id, c, state == learner); err != nil {
				return err
			}
		}
	}
	if me.Started {
		return nil
	}
	return n.identity.change(func(s *self) { s.Started, s.Groups = true, me.Groups })
}

// startGroup begins to run this node's replica of a group.
func (n *Node) startGroup(id uint64, first *raft.Configuration, empty bool) error {
	n.startStopToken <- struct{}{}
	defer func() { <-n.startStopToken }()
	if n.ctx.Err() != nil {
		return model.ErrClosed
	}
	if n.groups.get(id) != nil {
		return nil
	}
	return n.runGroup(id, first, empty)
}

// halt ends what a replica does. It stays until another begins in its place, for those who ask it.
func (g *group) halt() error {
	g.cancel()
	if err := errors.Join(g.raft.Shutdown().Error(), g.store.WaitSynced(math.MaxUint64)); err != nil {
		return err
	}
	return g.flushApplied()
}

// restartGroup halts this node's replica of a group, if it has one, and begins anew on what between
// makes of its files.
func (n *Node) restartGroup(id uint64, between func() error) error {
	n.startStopToken <- struct{}{}
	defer func() { <-n.startStopToken }()
	if n.ctx.Err() != nil {
		return model.ErrClosed
	}
	if g := n.groups.get(id); g != nil {
		if err := g.halt(); err != nil {
			return err
		}
	}
	if err := between(); err != nil {
		return err
	}
	return n.runGroup(id, nil, n.identity.get().Groups[id] == learner)
}

// runGroup begins to run a replica. Its caller holds startStopToken.
func (n *Node) runGroup(id uint64, first *raft.Configuration, empty bool) error {
	g := newGroup(n, id, n.storage.machine(id), n.replicas.Log())
	if id == wire.MetaGroup {
		g.join, g.check = func(dst, op []byte) []byte { return append(dst, op...) }, engine.AdmitMetadata
	}
	if floor, ok := n.identity.get().Floors[id]; ok {
		g.floor.Store(&floor)
	}
	if err := g.start(first, empty); err != nil {
		return err
	}
	n.wg.Go(g.answerEntries)
	n.wg.Go(g.proposeTermStarts)
	n.groups.put(g)
	return nil
}

// leave ends this node's replica of a group, of which it is a member no longer, and
// deletes its files.
func (n *Node) leave(id uint64) error {
	if err := n.identity.setGroup(id, leaving); err != nil {
		return err
	}
	if err := n.stopGroup(id); err != nil {
		return err
	}
	return n.storage.wipe(id)
}

func (n *Node) stopGroup(id uint64) error {
	n.startStopToken <- struct{}{}
	defer func() { <-n.startStopToken }()
	g := n.groups.remove(id)
	if g == nil {
		return nil
	}
	g.cancel()
	return g.raft.Shutdown().Error()
}

// wipe deletes the files and the log of a replica. Its term and vote are kept, so that a later replica
// neither votes twice in a term nor follows a deposed leader. See group_votes.go.
func (st *storage) wipe(id uint64) error {
	if id != wire.MetaGroup {
		if err := st.replicas.Shard(int(id)).Wipe(st.ctx); err != nil {
			return err
		}
	}
	if err := st.markWiped(id); err != nil {
		return err
	}
	if err := st.replicas.Log().Reset(wal.StreamID(id), 0); err != nil {
		return err
	}
	return st.identity.setGroup(id, "")
}
