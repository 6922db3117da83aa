package cluster

import (
	"sync/atomic"

	"github.com/strandline-db/strandline/cluster/internal/reads"
	"github.com/strandline-db/strandline/cluster/internal/wire"
)

// localShards reports which shards have a usable replica on this node.
type localShards struct {
	opts       *Options
	storage    *storage
	groups     *groups
	clusterMap *clusterMap
	removed    atomic.Bool  // another node or the map has reported that this node was removed
	splitting  atomic.Int32 // number of groups that are applying a split
}

// Holds reports whether the local replica of a shard serves reads.
func (ls *localShards) Holds(i int) bool {
	me, g := ls.storage.identity.get(), ls.groups.get(uint64(i))
	_, lost := me.Lost[uint64(i)]
	return ls.clusterMap.Current().Shards[i].On(ls.opts.Name) && g != nil && !g.quarantined.Load() && me.Groups[uint64(i)] == voter && !lost &&
		!ls.removed.Load() // its map and replicas are no longer updated
}

// readableGroups returns the groups whose local replicas serve reads.
func (ls *localShards) readableGroups() []*group {
	var out []*group
	for _, g := range ls.groups.running() {
		if g.id == wire.MetaGroup || ls.Holds(int(g.id)) {
			out = append(out, g)
		}
	}
	return out
}

// Readable implements reads.Locator.
func (ls *localShards) Readable() []reads.Replica {
	groups := ls.readableGroups()
	replicas := make([]reads.Replica, len(groups))
	for i, g := range groups {
		replicas[i] = g
	}
	return replicas
}

// Replica implements reads.Locator.
func (ls *localShards) Replica(id uint64) reads.Replica {
	if g := ls.groups.get(id); g != nil {
		return g
	}
	return nil
}
