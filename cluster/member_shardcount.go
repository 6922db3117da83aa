package cluster

import (
	"errors"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/cluster/placement"
)

// With Options.AutoShards, a new data directory starts with the engine's default number of shards. That number
// changes only while the directory is empty:
//
//  1. At a bootstrap, if every founding node has that option. Each reports the number that it prefers, and all use the
//     highest. The bootstrap waits until all have the same number, as it does without the option.
//  2. Before a join, if the cluster was created with more, or still has fewer.

// preferredShards returns the number of shards with which this node would bootstrap a cluster, or 0 if the number in its
// data directory is fixed.
func (st *storage) preferredShards() int {
	if me := st.identity.get(); !st.opts.AutoShards || me.Cluster != "" || me.Restored != nil {
		return 0
	}
	return placement.DefaultShards(max(st.opts.ExpectedNodes, len(st.opts.Peers)))
}

// adoptFoundersShards adds the shards that the founding nodes prefer, once all of them have responded.
func (b *bootstrap) adoptFoundersShards(unformed map[string]helloAnswer, without []string) error {
	preferred := []int{b.storage.preferredShards()}
	for name := range b.opts.Peers {
		if name != b.opts.Name && !slices.Contains(without, name) {
			preferred = append(preferred, unformed[name].PreferredShards)
		}
	}
	if slices.Contains(preferred, 0) {
		return nil
	}
	return b.addShards(slices.Max(preferred))
}

// mayStillAgree reports whether a peer differs from this node at most in a number of shards that both can change.
func (b *bootstrap) mayStillAgree(peer *helloAnswer) bool {
	return peer.PreferredShards > 0 && b.storage.preferredShards() > 0 && peer.PairLabel == b.storage.replicas.PairLabel()
}

// adoptClusterShards gives the empty data directory the number of shards with which the cluster of a member was created.
func (b *bootstrap) adoptClusterShards(member *helloAnswer) error {
	if b.storage.preferredShards() == 0 {
		return nil
	}
	if member.Cluster == "" {
		return errForming
	}

	if b.storage.replicas.Len() <= max(member.BaseShards, member.shards()) {
		return b.addShards(member.BaseShards)
	}
	if err := b.storage.replicas.LowerBaseShards(member.BaseShards); err != nil {
		return fmt.Errorf("%w: %w", errAdoptShards, err)
	}
	return nil
}

var errAdoptShards = errors.New("failed to change the number of shards of the new data directory")

// addShards gives the empty data directory at least count shards.
func (b *bootstrap) addShards(count int) error {
	if err := b.storage.replicas.RaiseBaseShards(count); err != nil {
		return fmt.Errorf("%w: %w", errAdoptShards, err)
	}
	return nil
}
