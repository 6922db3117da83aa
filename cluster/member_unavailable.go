package cluster

import (
	"slices"

	"github.com/strandline-db/strandline/cluster/internal/health"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// UnavailableSeries returns a function that reports whether the series with a key belongs to a shard that has lost its
// quorum because its nodes are down. It returns nil unless some shards have lost their quorum while others and the
// metadata group are available. It does not block, and detects a failure after a few seconds.
func (n *Node) UnavailableSeries() func(key []byte) bool {
	var down []string
	for name, record := range n.Health() {
		if name != n.name && record.Has(health.CauseDown) && !n.peers.Reachable(name) {
			down = append(down, name)
		}
	}
	if len(down) == 0 || n.leaders.local(wire.MetaGroup).name == "" { // this node may be the one that is partitioned
		return nil
	}
	layout, pairLabel := n.replicas.Layout(), n.replicas.PairLabel()
	lost := lostQuorums(n.clusterMap.Current(), down)
	if !slices.Contains(lost, true) || !slices.Contains(lost, false) {
		return nil
	}
	return func(key []byte) bool {
		hash := model.HashKey(key)
		if pairLabel != "" {
			hash = model.PairHash(key, hash, pairLabel)
		}
		return lost[layout.ShardOf(hash)]
	}
}

// lostQuorums reports for each shard whether too many of its replicas are on nodes that are down.
func lostQuorums(m *placement.Map, down []string) []bool {
	lost := make([]bool, len(m.Shards))
	for i, s := range m.Shards {
		up := 0
		for _, name := range s.Replicas {
			if !slices.Contains(down, name) {
				up++
			}
		}
		lost[i] = up <= len(s.Replicas)/2
	}
	return lost
}
