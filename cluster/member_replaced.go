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

// checkReplaced requests this node's record from the other nodes, if the metadata group has no known leader. If the
// record is valid but the group has removed this node, it rejoins.
func (rc *reconciler) checkReplaced() {
	if !rc.lacksLeader(wire.MetaGroup) {
		return
	}
	was := rc.fetchOwnRecord()
	if was != nil && !rc.registrar.retireIfReplaced(was) && was.Incarnation != "" && rc.votesInMeta() {
		if err := rc.rejoinIfOut(wire.MetaGroup); err != nil {
			rc.opts.Logger.Debug("cluster: failed to determine whether this node is a member of the metadata group", "err", err)
		}
	}
}

// fetchOwnRecord returns this node's record from the first node that has a current map, or nil. It asks all nodes
// concurrently, because one that cannot reach the metadata leader responds only after a timeout.
func (rc *reconciler) fetchOwnRecord() *placement.NodeRecord {
	ctx, cancel := context.WithTimeout(rc.ctx, peers.AttemptWait)
	defer cancel()
	names := peers.Without(rc.clusterMap.Current().Members(placement.StateMember, placement.StateDraining), rc.opts.Name)
	records := make(chan *placement.NodeRecord, len(names))
	for _, name := range names {
		rc.wg.Go(func() {
			record := &placement.NodeRecord{}
			if b, err := rc.peers.Link(name).Call(ctx, rpc.KindNode, 0, []byte(rc.opts.Name)); err != nil || json.Unmarshal(b, record) != nil {
				record = nil // it is down, or has no quorum either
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

// votesInMeta reports whether this node has finished joining the metadata group.
func (rc *reconciler) votesInMeta() bool {
	return rc.storage.identity.get().Groups[wire.MetaGroup] == voter || rc.groups.meta().has(rc.raftID)
}

// wasRemoved reports whether this node was removed, according to another node or the local map.
func (r *registrar) wasRemoved() bool {
	was := r.clusterMap.Current().Nodes[r.opts.Name]
	return r.shards.removed.Load() || was.State == placement.StateRemoved && was.Incarnation == r.storage.identity.get().Incarnation
}

// AwaitRemoval waits until this node was removed from the cluster. The error is that of ctx. The caller
// must then stop serving clients, and call Retire.
func (n *Node) AwaitRemoval(ctx context.Context) error {
	for seen := uint64(0); !n.registrar.wasRemoved(); {
		if !n.clusterMap.Wait(ctx, &seen, reconcileEvery) { // a peer can report the replacement without a new map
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

// retireIfReplaced returns true, and retires this node, if its record in the current map shows that it was removed
// or replaced. A node is in the map before its join succeeds, so any other incarnation there is a later one, even
// if this node never voted.
func (r *registrar) retireIfReplaced(was *placement.NodeRecord) bool {
	switch me := r.storage.identity.get(); {
	case was.State == placement.StateRemoved:
		r.shards.removed.Store(true)
		return true
	case was.Incarnation != "" && was.Incarnation != me.Incarnation:
		r.storage.fail(stopError{fmt.Errorf("%w: node %s has since rejoined with a different data directory (ID %s, but this directory has ID %s); empty this directory to rejoin",
			ErrIdentity, r.opts.Name, was.Incarnation, me.Incarnation)})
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
