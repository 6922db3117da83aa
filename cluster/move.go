package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/mover"
	"github.com/strandline-db/strandline/cluster/placement"
)

// Propose returns the moves that would bring every shard to where it should lie. Without a name it
// goes by the nodes as they are. With a name it goes by what would be if that node was to be
// drained, or, if drained is false, no longer was.
func (n *Node) Propose(ctx context.Context, name string, drained bool) (*placement.Proposal, error) {
	return n.mover.Propose(ctx, name, drained)
}

// Rebalance begins to carry out the moves that Propose returned under this id; "" is for
// whatever they are now. It fails with ErrRefused when others would be needed by now, or
// a plan is under way.
func (n *Node) Rebalance(ctx context.Context, id, why string) (*placement.Proposal, error) {
	return n.mover.Rebalance(ctx, id, why)
}

// MoveShard begins to bring one replica from a node to another.
func (n *Node) MoveShard(ctx context.Context, shard int, from, to string) error {
	return n.mover.MoveShard(ctx, shard, from, to)
}

// SetPlan pauses, resumes or cancels the plan under way: the state is PlanPaused,
// PlanRunning or PlanCancelling. What is cancelled is rolled back for each move in
// progress, unless its source has left the group or cannot safely get its vote back. Completed moves are kept.
func (n *Node) SetPlan(ctx context.Context, state placement.PlanState) error {
	return n.mover.SetPlan(ctx, state)
}

// DrainNode marks a node as one that is to hold nothing, and begins to move its replicas
// to others: by the moves of that id, "" for whatever they are.
func (n *Node) DrainNode(ctx context.Context, name, id string) (*placement.Proposal, error) {
	return n.mover.DrainNode(ctx, name, id)
}

// AddNode gives a node that has entered, or that was to be drained, its part of the shards.
func (n *Node) AddNode(ctx context.Context, name, id string) (*placement.Proposal, error) {
	return n.mover.AddNode(ctx, name, id)
}

// RemoveNode takes a node out of the cluster for good. Without force it must hold
// nothing: see DrainNode. With force it must be one that can't be reached, whose
// replicas are given up; it fails when that would leave a shard none.
func (n *Node) RemoveNode(ctx context.Context, name string, force bool) error {
	return n.mover.RemoveNode(ctx, name, force)
}

// TransferLeader makes a node the one that should lead a shard, or, with "", leaves it
// to the cluster again. The leadership follows once the node has caught up.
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
	if n.opts.onPhase != nil {
		o.OnPhase = func(x *placement.Move) { n.opts.onPhase(n, x) }
	}
	return o
}

// prober reports the state of the nodes to the mover and the settings watcher.
type prober struct{ n *Node }

func (p prober) Addresses(name string) []string { return p.n.addresses.Lookup(name) }
func (p prober) Draining() bool                 { return p.n.wantsNoLeadership() }
func (p prober) RetentionBytes() int64          { return p.n.replicas.RetentionBytes() }

func (p prober) Ping(ctx context.Context, name string) error {
	_, err := p.n.hello(ctx, name)
	return err
}

func (p prober) Survey(ctx context.Context, names []string) *mover.Survey {
	s := &mover.Survey{Nodes: map[string]mover.NodeReport{}, Limit: p.RetentionBytes()}
	statuses, hellos := p.n.askStatuses(ctx, names)
	for name, h := range hellos {
		r := mover.NodeReport{Responds: h.Name != "", Running: statuses[name] != nil, Connected: h.Connected, Placement: h.Placement}
		for _, g := range statuses[name] {
			r.Replicas = append(r.Replicas, mover.ReplicaReport{Group: g.Group, Leads: g.Leads, Bytes: g.Bytes, TierBytes: g.TierBytes})
		}
		s.Nodes[name] = r
	}
	return s
}
