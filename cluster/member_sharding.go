package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// sharding holds the settings that are fixed when a data directory is created. They determine the shard of
// each series, so they must be equal on all nodes.
type sharding struct {
	baseShards int
	pairLabel  string
}

func (s sharding) String() string {
	return fmt.Sprintf("shards %d and replica-label %q", s.baseShards, s.pairLabel)
}

// baseShards returns the number of shards before any split.
func (st *storage) baseShards() int {
	return st.replicas.Layout().Base
}

func (st *storage) sharding() sharding {
	return sharding{st.baseShards(), st.replicas.PairLabel()}
}

// shardingOf returns a peer's settings.
func shardingOf(peer *helloAnswer) sharding {
	return sharding{peer.BaseShards, peer.PairLabel}
}

// checkFoundersSharding fails if a quorum of the bootstrapping nodes agrees on other settings than this node's.
// Without such a quorum, this node may be the correct one, so it must wait instead.
func (b *bootstrap) checkFoundersSharding(unformed map[string]helloAnswer) error {
	names := map[sharding][]string{}
	for _, name := range slices.Sorted(maps.Keys(unformed)) {
		peer := unformed[name]
		if b.mayStillAgree(&peer) {
			continue
		}
		s := shardingOf(&peer)
		names[s] = append(names[s], name)
		if s != b.storage.sharding() && 2*len(names[s]) > len(b.opts.Peers) {
			return fmt.Errorf("%w: this data directory was created with %v, but most nodes of the cluster (%s) use %v; empty %s and restart this node with their settings",
				ErrIdentity, b.storage.sharding(), listed(names[s]), s, b.opts.Dir)
		}
	}
	return nil
}

// levelSplits is the feature level to which releases up to 0.8.0 raise a cluster before its first split.
const levelSplits = 6

// checkRecordedShards fails if the cluster map has shards that this node lacks, although no shard can have been
// split. That happens if nodes with an older version bootstrapped the cluster without comparing their shards.
func (st *storage) checkRecordedShards(m *placement.Map) error {
	have := st.replicas.Layout().Shards
	if len(m.Shards) <= have || m.Level.Level >= levelSplits {
		return nil
	}
	if st.replicas.SplitStatus().Target > st.baseShards() { // A split does not wait until the level is raised.
		return nil
	}
	return stopError{fmt.Errorf("%w: this data directory was created with shards %d, but other nodes were created with more; empty %s and restart this node with their shards setting",
		ErrIdentity, have, st.opts.Dir)}
}

// confirmSplit checks that a quorum of the group's voters can apply a split from this node, and that no reachable
// voter cannot. The engine repeats a split based on local state only, and a replica stops at an entry that it
// cannot apply.
func (g *group) confirmSplit(ctx context.Context) error {
	voters := g.voters()
	confirmed := 0
	local := g.node.replicas.SplitStatus()
	isRequested := local.Target > local.Shards
	for _, s := range voters {
		name := string(s.Address)
		if name != g.node.name && !g.node.peers.Reachable(name) {
			continue
		}
		switch peer, err := g.node.hello(ctx, name); {
		case err != nil:
		case shardingOf(&peer) != g.node.storage.sharding():
			return fmt.Errorf("%w: the data directory of node %s was created with %v, but that of this node with %v; empty the directory that differs from the other nodes, and restart its node with their settings",
				ErrIdentity, name, shardingOf(&peer), g.node.storage.sharding())
		case peer.Split == nil, // a 0.8.0 node below levelSplits
			!isRequested && peer.Split.Target == peer.BaseShards: // Only the layout of this node shows a split.
			return fmt.Errorf("%w: node %s has not enabled shard splits; if none was requested, check that all data directories were created with the same shards setting", model.ErrUnavailable, name)
		default:
			confirmed++
		}
	}
	if 2*confirmed <= len(voters) {
		return peers.ErrNoQuorum
	}
	return nil
}
