package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// A node may be removed while it is away, or another folder may take its place. Then it is no
// member of the metadata's group any more, and nobody tells it of the change to the map that says
// so. So it asks while it hears of no leader.

// askIfReplaced asks the other nodes what the map says of this one. If that is what it is, it may
// be no member all the same, and becomes one again.
func (n *Node) askIfReplaced() {
	if !n.lacksLeader(wire.MetaGroup) {
		return
	}
	was := n.askOwnRecord()
	if was != nil && !n.retireIfReplaced(was) && was.Incarnation != "" && n.votesInMeta() {
		if err := n.rejoinIfOut(wire.MetaGroup); err != nil {
			n.opts.Logger.Debug("cluster: failed to determine whether this node is a member of the metadata group", "err", err)
		}
	}
}

// askOwnRecord returns this node's record from the first node that has a current map, or nil. It asks all nodes
// concurrently, because one that cannot reach the metadata leader responds only after a timeout.
func (n *Node) askOwnRecord() *placement.NodeRecord {
	ctx, cancel := context.WithTimeout(n.ctx, peers.AttemptWait)
	defer cancel()
	names := peers.Without(n.clusterMap.Current().Members(placement.StateMember, placement.StateDraining), n.name)
	records := make(chan *placement.NodeRecord, len(names))
	for _, name := range names {
		n.wg.Go(func() {
			record := &placement.NodeRecord{}
			if b, err := n.peers.Link(name).Call(ctx, rpc.KindNode, 0, []byte(n.name)); err != nil || json.Unmarshal(b, record) != nil {
				record = nil // it has no quorum either, or runs a release without this request
			}
			records <- record
		})
	}
	for range names {
		if record := <-records; record != nil {
			return record
		}
	}
	return nil
}

// votesInMeta tells whether this node takes itself for more than one that is about to enter.
func (n *Node) votesInMeta() bool {
	return n.identity.get().Groups[wire.MetaGroup] == voter || n.groups.meta().has(n.raftID)
}

// wasRemoved tells whether this node was removed: as it was told, or read in the map while it
// was a member of the metadata's group still.
func (n *Node) wasRemoved() bool {
	was := n.clusterMap.Current().Nodes[n.name]
	return n.shards.removed.Load() || was.State == placement.StateRemoved && was.Incarnation == n.identity.get().Incarnation
}

// AwaitRemoval waits until this node was removed from the cluster. The error is that of ctx. The caller
// must then stop serving clients, and call Retire.
func (n *Node) AwaitRemoval(ctx context.Context) error {
	for seen := uint64(0); !n.wasRemoved(); {
		if !n.clusterMap.Wait(ctx, &seen, reconcileEvery) { // it may be told so by a node, without a map
			return ctx.Err()
		}
	}
	return nil
}

// Retire waits until a removed node has also left the metadata group, whose quorum may depend on it until
// then. It fences the data directory, so that the node cannot start again. The caller must close the node.
func (n *Node) Retire(ctx context.Context) error {
	for !n.leftMetadataGroup(ctx) {
		select {
		case <-time.After(rejoinPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return n.storage.fenceSelf()
}

func (n *Node) leftMetadataGroup(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, peers.AttemptWait)
	defer cancel()
	v, err := n.membership.View(ctx, wire.MetaGroup)
	return err == nil && v.Find(n.raftID) == nil
}

// answerNode says what the map has of a node, with all that was acknowledged before the
// question: one that has entered is in it.
func (n *Node) answerNode(ctx context.Context, name []byte) ([]byte, error) {
	m, err := n.clusterMap.Fresh(ctx)
	if err != nil {
		return nil, err
	}
	was := m.Nodes[string(name)]
	return json.Marshal(&was)
}

// retireIfReplaced acts on what the map, all of it, says of this node if this folder is no longer
// it; then it returns true. A node is in the map before it hears that it has entered, so
// another folder there came later, also where this one never had a vote.
func (n *Node) retireIfReplaced(was *placement.NodeRecord) bool {
	switch me := n.identity.get(); {
	case was.State == placement.StateRemoved:
		n.shards.removed.Store(true)
		return true
	case was.Incarnation != "" && was.Incarnation != me.Incarnation:
		n.fail(stopError{fmt.Errorf("%w: node %s has since rejoined with a different data directory (ID %s, but this directory has ID %s); empty this directory to rejoin",
			ErrIdentity, n.name, was.Incarnation, me.Incarnation)})
		return true
	}
	return false
}

// stopError stops a node as a failure of its storage does, and says why: the disk is
// in order.
type stopError struct{ error }

// Error omits the text of ErrIdentity, which only peers need.
func (e stopError) Error() string {
	return strings.TrimPrefix(e.error.Error(), ErrIdentity.Error()+": ")
}

// Unwrap makes it both of what callers ask for.
func (e stopError) Unwrap() []error { return []error{e.error, model.ErrFailed} }
