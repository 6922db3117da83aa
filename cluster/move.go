package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/mover"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// Propose returns the moves that would restore redundancy and balance the replicas, and changes nothing.
// If name is not empty, it assumes that this node is draining or, if drained is false, an ordinary member.
func (n *Node) Propose(ctx context.Context, name string, drained bool) (*placement.Proposal, error) {
	return n.mover.Propose(ctx, name, drained)
}

// Rebalance starts the moves that Propose returned with this ID, or the current proposal if id is empty. It fails
// with ErrRefused if the proposal has changed or a plan is in progress.
func (n *Node) Rebalance(ctx context.Context, id, why string) (*placement.Proposal, error) {
	return n.mover.Rebalance(ctx, id, why)
}

// MoveShard starts to move one replica between nodes. An empty from adds a replica, and an empty to removes one.
func (n *Node) MoveShard(ctx context.Context, shard int, from, to string) error {
	return n.mover.MoveShard(ctx, shard, from, to)
}

// SetPlan pauses, resumes or cancels the plan in progress: state is placement.PlanPaused, PlanRunning or PlanCancelling.
// Cancellation rolls back each move in progress, unless its source has left the group or cannot safely get its vote
// back. Completed moves are kept.
func (n *Node) SetPlan(ctx context.Context, state placement.PlanState) error {
	return n.mover.SetPlan(ctx, state)
}

// DrainNode marks a node as draining, and starts to move its replicas to other nodes. id is as in Rebalance.
func (n *Node) DrainNode(ctx context.Context, name, id string) (*placement.Proposal, error) {
	return n.mover.DrainNode(ctx, name, id)
}

// AddNode gives a new or draining node its share of the replicas. id is as in Rebalance.
func (n *Node) AddNode(ctx context.Context, name, id string) (*placement.Proposal, error) {
	return n.mover.AddNode(ctx, name, id)
}

// ProposeReplacement returns the moves that ReplaceNode would start, and changes nothing.
func (n *Node) ProposeReplacement(ctx context.Context, old, successor string) (*placement.Proposal, error) {
	return n.mover.ProposeReplacement(ctx, old, successor)
}

// ReplaceNode marks a node as draining, and starts to move its replicas to a successor that has joined the cluster.
// The old node may be down. Other members receive the replicas that the successor already has, or that the zone rules
// keep from it. It fails with ErrRefused if a replica cannot be placed. id is as in Rebalance.
func (n *Node) ReplaceNode(ctx context.Context, old, successor, id string) (*placement.Proposal, error) {
	return n.mover.ReplaceNode(ctx, old, successor, id)
}

// RemoveNode permanently removes a node from the cluster. Without force, the node must have no replicas; see
// DrainNode. With force, it must be unreachable, and its replicas are discarded. RemoveNode fails if a shard would
// lose its only replica.
func (n *Node) RemoveNode(ctx context.Context, name string, force bool) error {
	return n.mover.RemoveNode(ctx, name, force)
}

// TransferLeader sets the preferred leader of a shard, or restores the automatic choice if to is empty. The
// leadership is transferred once that node has caught up.
func (n *Node) TransferLeader(ctx context.Context, shard int, to string) error {
	return n.mover.TransferLeader(ctx, shard, to)
}

// PauseHealing prevents or allows the start of automatic plans. It does not affect a plan in progress.
func (n *Node) PauseHealing(ctx context.Context, paused bool) error {
	return n.mover.PauseHealing(ctx, paused)
}

// healIdleRatio is the ratio of pauses to work while a replica that is being healed replays the Raft log.
const healIdleRatio = 4

// Throttle returns how long the leader waits after it has sent entries to a node, which took the given time.
// Replaying the Raft log costs much more per byte than fetching blocks, so it gets only a share of the time.
// Entries from after the node was added are not delayed, so it always catches up.
func (g *group) Throttle(to string, entries []*raft.Log, size int, took time.Duration) time.Duration {
	rate := g.node.opts.HealRate
	if rate <= 0 || len(entries) == 0 || !mover.IsHealing(g.node.clusterMap.Current(), g.id, to) {
		return 0
	}
	if members, _ := g.members(); entries[0].Index >= members.Index {
		return 0
	}
	return max(healIdleRatio*took, time.Duration(int64(size)*int64(time.Second)/rate)-took)
}

func (n *Node) moverOptions() mover.Options {
	o := mover.Options{Map: n.clusterMap, Membership: n.membership, Peers: n.peers, Prober: prober{n},
		HealAfter: n.opts.HealAfter, AutoAdd: n.opts.AutoAdd, Logger: n.opts.Logger, Tracer: n.opts.Tracer}
	o.InitialRecords = n.initialRecords
	if n.opts.onPhase != nil {
		o.OnPhase = func(x *placement.Move) { n.opts.onPhase(n, x) }
	}
	return o
}

// initialRecords returns the records that a new cluster stores together with its first map.
func (n *Node) initialRecords() []model.Change {
	if me := n.identity.get(); me.CreationLevel > 0 {
		return engine.CreationRecords(me.CreationLevel, me.CreationDefaults)
	}
	return nil
}

// prober reports the state of the nodes to the mover and the settings watcher.
type prober struct{ n *Node }

func (p prober) Addresses(name string) []string { return p.n.addresses.Lookup(name) }
func (p prober) Draining() bool                 { return p.n.wantsNoLeadership() }

func (p prober) Ping(ctx context.Context, name string) error {
	_, err := p.n.hello(ctx, name)
	return err
}

func (p prober) Survey(ctx context.Context, names []string) *mover.Survey {
	s := &mover.Survey{Nodes: map[string]mover.NodeReport{}, Limit: p.n.replicas.RetentionBytes()}
	statuses, hellos := p.n.askStatuses(ctx, names)
	for name, h := range hellos {
		r := mover.NodeReport{Responds: h.Name != "", Running: statuses[name] != nil, Connected: h.Connected, Placement: h.Placement,
			FreeSeriesBytes: h.FreeSeriesBytes}
		for _, g := range statuses[name] {
			r.Replicas = append(r.Replicas, mover.ReplicaReport{Group: g.Group, Leads: g.Leads, Bytes: g.Bytes, TierBytes: g.TierBytes})
		}
		s.Nodes[name] = r
	}
	return s
}
