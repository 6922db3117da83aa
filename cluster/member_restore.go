package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

// A backup can be restored directly into the nodes of a new cluster:
//
//  1. Each node restores the shards that a bootstrap assigns to it, which depend only on the node names, and all
//     records. Its identity records what it has restored.
//  2. The nodes bootstrap as usual, but only if all of them have restored the same data. Raft cannot detect a
//     difference, because it assumes that equal log positions have equal data.
//  3. Each replica gets the first configuration of its group at the restored index, so no data is transferred.

// restored describes the restore that has created a data directory. It is immutable.
type restored struct {
	engine.RestoredPart
	Nodes []string `json:"nodes"` // of the new cluster, sorted
}

// restoreNode implements engine.RestoreNode.
type restoreNode struct {
	identity *identity
	name     string
	nodes    []string
}

// NewRestoreNode returns the engine.RestoreNode with which a restore into dir creates the data directory of one
// node of a new cluster. name and peers are the node's Options.Name and Options.Peers, of which only the names
// matter. Every peer must restore the same backup before the cluster can bootstrap.
func NewRestoreNode(fsys vfs.FS, dir, name string, peers map[string]string) (engine.RestoreNode, error) {
	o := &Options{Name: name, Peers: peers}
	o.EnsureDefaults()
	switch {
	case len(peers) < placement.Replication:
		return nil, errors.New("cluster-peers: a restore into a cluster requires at least three nodes; for a single node, omit cluster-node and cluster-peers")
	case peers[name] == "":
		return nil, fmt.Errorf("cluster-peers: the list does not include cluster-node %q", name)
	}
	if err := o.Validate(); err != nil {
		return nil, err
	}
	id := &identity{fs: fsys, dir: dir}
	id.now.Store(&self{})
	return &restoreNode{identity: id, name: name, nodes: slices.Sorted(maps.Keys(peers))}, nil
}

// Shards implements engine.RestoreNode.
func (r *restoreNode) Shards(count int) []int { return firstShards(r.name, r.nodes, count) }

// Finish implements engine.RestoreNode.
func (r *restoreNode) Finish(part *engine.RestoredPart) error {
	return r.identity.change(func(s *self) {
		*s = self{Version: restoredVersion, Name: r.name, Incarnation: newIncarnation(), Restored: &restored{*part, r.nodes}}
	})
}

// firstShards returns the shards that a bootstrap of nodes assigns to one of them.
func firstShards(name string, nodes []string, count int) (shards []int) {
	for i, replicas := range placement.Rendezvous(nodes, count) {
		if slices.Contains(replicas, name) {
			shards = append(shards, i)
		}
	}
	return shards
}

// finishRestore drops what only the first start requires.
func (s *self) finishRestore() {
	if s.Restored == nil {
		return
	}
	finished := *s.Restored
	finished.Shards = nil
	s.Version, s.Restored = identityVersion, &finished
}

// String describes the restore for messages.
func (r *restored) String() string {
	if r == nil {
		return "was not restored"
	}
	return fmt.Sprintf("was restored from %s for the nodes %s", r.Source, listed(r.Nodes))
}

// matches reports whether two nodes have restored the same backup for the same cluster, or have both restored none.
func (r *restored) matches(other *restored) bool {
	if r == nil || other == nil {
		return r == other
	}
	return r.Digest == other.Digest && slices.Equal(r.Nodes, other.Nodes)
}

// checkRestored fails if a restored node cannot bootstrap with its settings, or has lost a part of its data since.
func (st *storage) checkRestored() error {
	me, o := st.identity.get(), st.opts
	if me.Restored == nil || me.Started {
		return nil
	}
	if me.Cluster == "" && (len(o.Without) > 0 || !slices.Equal(me.Restored.Nodes, slices.Sorted(maps.Keys(o.Peers)))) {
		return fmt.Errorf("%w: %s %v; list exactly these nodes in cluster-peers, without cluster-without, or restore all nodes again with the new list",
			ErrIdentity, o.Dir, me.Restored)
	}
	changed := func(id uint64) error {
		return fmt.Errorf("%w: the restored data of %s in %s is missing or has changed; empty the directory and restore this node again", ErrIdentity, wire.GroupName(id), o.Dir)
	}
	for _, i := range firstShards(me.Name, me.Restored.Nodes, st.replicas.Len()) {
		want, ok := me.Restored.Shards[i]
		at, adopted := st.machine(uint64(i)).mark()
		if !adopted && (!ok || at.Applied != want.Index) {
			return changed(uint64(i))
		}
	}
	if _, adopted := st.machine(wire.MetaGroup).mark(); !adopted && st.replicas.Revision() != me.Restored.Revision {
		return changed(wire.MetaGroup)
	}
	return nil
}

// restoreConflicts describes the new nodes that do not have the same restored data as this one. It also compares
// the shards that this node lacks, because the other nodes adopt a bootstrap without checking again.
func restoreConflicts(me *self, unformed map[string]helloAnswer) (waits []string) {
	const remedy = "restore the same backup on every node, with the same --time and --cluster-peers"
	all := map[string]*restored{me.Name: me.Restored}
	for _, name := range slices.Sorted(maps.Keys(unformed)) {
		all[name] = unformed[name].Restored
		if !me.Restored.matches(all[name]) {
			waits = append(waits, fmt.Sprintf("%s (whose data directory %v, while that of this node %v; %s)", name, all[name], me.Restored, remedy))
		}
	}
	if waits != nil || me.Restored == nil {
		return waits
	}
	holder := map[int]string{} // the first node with each shard
	for _, name := range slices.Sorted(maps.Keys(all)) {
		for _, i := range slices.Sorted(maps.Keys(all[name].Shards)) {
			if first, ok := holder[i]; !ok {
				holder[i] = name
			} else if all[first].Shards[i] != all[name].Shards[i] {
				return []string{fmt.Sprintf("%s and %s (which have restored different data for shard %d; %s)", first, name, i, remedy)}
			}
		}
	}
	return nil
}

// joinRestored adopts the bootstrap that a peer has completed with this restored node. Restored data cannot join
// any other cluster.
func (b *bootstrap) joinRestored(me *self, formed []self) (waits []string, _ error) {
	for _, peer := range formed {
		switch {
		case peer.Members[me.Name] != me.Incarnation:
			return nil, fmt.Errorf("%w: %s %v, but node %s already belongs to cluster %s; to join that cluster, empty this directory; "+
				"to bootstrap from the backup, stop the other nodes and restore each into an empty directory", ErrIdentity, b.opts.Dir, me.Restored, peer.Name, peer.Cluster)
		case me.Restored.matches(peer.Restored):
			return nil, b.recordMembers(peer.Members, 0, 0)
		}
		// The peer has joined since the bootstrap.
		waits = append(waits, fmt.Sprintf("a restored node (%s belongs to cluster %s, but its data directory %v)", peer.Name, peer.Cluster, peer.Restored))
	}
	return waits, nil
}

// adoptRestored converts restored data into the initial state of the cluster. It can be repeated after a crash.
func (st *storage) adoptRestored(ctx context.Context) error {
	me := st.identity.get()
	if me.Restored == nil || me.Started {
		return nil
	}
	st.opts.Logger.Info("cluster: bootstrapping from restored data", "id", me.Cluster, "source", me.Restored.Source)
	log := st.replicas.Log()
	for id := range st.allGroups() {
		if _, held := me.Restored.Shards[int(id)]; !held && id != wire.MetaGroup {
			continue
		}
		var err error
		c := firstConfiguration(me.Members, id, st.replicas.Len())
		switch at, adopted := st.machine(id).mark(); {
		case !adopted && id == wire.MetaGroup:
			err = st.settleMeta(c)
		case !adopted:
			err = st.replicas.Replica(int(id)).Settle(ctx, withConfiguration(c))
		case log.Last(wal.StreamID(id)) <= at.Applied: // a crash may have preceded the reset
			err = log.Reset(wal.StreamID(id), at.Applied)
		}
		if err != nil {
			return err
		}
		if err := st.raiseTermToMark(id); err != nil {
			return err
		}
	}
	return nil
}
