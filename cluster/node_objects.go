package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/mover"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
)

// ReplicaStaleness implements engine.Committer.
func (n *Node) ReplicaStaleness(shard int) time.Duration {
	g := n.groups.meta()
	if shard >= 0 {
		g = n.groups.get(uint64(shard))
	}
	if g == nil {
		return wire.NeverFresh
	}
	return g.Staleness(n.ageClock.Now())
}

// ObjectUses implements engine.Peers. A node that is down may still refer to objects that the others
// have replaced, so it must respond or be removed from the cluster. The exception is a node whose replicas have all
// been rebuilt elsewhere: if it returns, it deletes its copies.
func (n allMembers) ObjectUses(ctx context.Context) (all []engine.ObjectUse, err error) {
	ctx, cancel := context.WithTimeout(ctx, n.opts.CommitTimeout)
	defer cancel()
	m, err := n.clusterMap.Fresh(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range m.Members(placement.StateMember, placement.StateDraining) {
		var uses []engine.ObjectUse
		b, err := n.peers.Call(ctx, name, rpc.KindObjectUse, 0, nil)
		if err == nil {
			err = json.Unmarshal(b, &uses)
		}
		if err != nil && !mover.Vacant(m, name) {
			return nil, fmt.Errorf("node %s did not report its objects; %s: %w", name, mover.StartOrRemove(m, name), err)
		}
		all = append(all, uses...)
	}
	return all, nil
}

func (n *Node) answerObjectUse() ([]byte, error) {
	// An empty replica counts too, because it may adopt old objects while it replays the log.
	return json.Marshal(n.replicas.ObjectUses(func(shard int) bool { return n.groups.get(uint64(shard)) != nil }))
}
