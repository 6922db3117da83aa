package mover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// Any node accepts the requests in this file. They change only the map, on which the coordinator then acts.

// change is an operator's request for a plan.
type change struct {
	node      string              // whose state changes; empty for a rebalance
	state     placement.NodeState // the node's new state
	successor string              // the member that replaces the node, if any
}

// Propose implements cluster.Node.Propose.
func (mv *Mover) Propose(ctx context.Context, name string, drained bool) (*placement.Proposal, error) {
	switch {
	case name == "":
		return mv.preview(ctx, change{})
	case drained:
		return mv.preview(ctx, change{node: name, state: placement.StateDraining})
	}
	return mv.preview(ctx, change{node: name, state: placement.StateMember})
}

// ProposeReplacement implements cluster.Node.ProposeReplacement.
func (mv *Mover) ProposeReplacement(ctx context.Context, old, successor string) (*placement.Proposal, error) {
	if successor == "" {
		return nil, errNoSuccessor
	}
	return mv.preview(ctx, change{node: old, state: placement.StateDraining, successor: successor})
}

// Rebalance implements cluster.Node.Rebalance.
func (mv *Mover) Rebalance(ctx context.Context, id, why string) (*placement.Proposal, error) {
	return mv.start(ctx, change{}, id, why)
}

// DrainNode implements cluster.Node.DrainNode.
func (mv *Mover) DrainNode(ctx context.Context, name, id string) (*placement.Proposal, error) {
	return mv.start(ctx, change{node: name, state: placement.StateDraining}, id, "drain "+name)
}

// AddNode implements cluster.Node.AddNode.
func (mv *Mover) AddNode(ctx context.Context, name, id string) (*placement.Proposal, error) {
	return mv.start(ctx, change{node: name, state: placement.StateMember}, id, "add "+name)
}

// ReplaceNode implements cluster.Node.ReplaceNode.
func (mv *Mover) ReplaceNode(ctx context.Context, old, successor, id string) (*placement.Proposal, error) {
	if successor == "" {
		return nil, errNoSuccessor
	}
	return mv.start(ctx, change{node: old, state: placement.StateDraining, successor: successor}, id, "replace "+old+" with "+successor)
}

var errNoSuccessor = fmt.Errorf("%w: specify the node that receives the replicas", wire.ErrRefused)

// preview returns the plan for a change.
func (mv *Mover) preview(ctx context.Context, c change) (*placement.Proposal, error) {
	m, err := mv.Map.Fresh(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.check(m); err != nil {
		return nil, err
	}
	return planChange(m, c, mv.availability(ctx, m))
}

// start changes a node's state and starts the resulting moves atomically. Otherwise, a rejected plan could
// leave a node draining, without a metadata vote and without a plan.
func (mv *Mover) start(ctx context.Context, c change, id, why string) (*placement.Proposal, error) {
	m, err := mv.Map.Fresh(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.check(m); err != nil {
		return nil, err
	}
	switch {
	case m.Plan.Open():
		return nil, planInProgress(m)
	case c.state == placement.StateDraining && len(peers.Without(m.Members(placement.StateMember), c.node)) == 0:
		return nil, fmt.Errorf("%w: %s is the only member; add another node to receive its replicas first", wire.ErrRefused, c.node)
	}
	nodes := mv.availability(ctx, m)
	p, err := planChange(m, c, nodes)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(checkProposal(p, id), checkDestinations(m, p, nodes.down)); err != nil {
		return nil, err
	}
	if err := mv.checkCapacity(ctx, m, p.Moves); err != nil {
		return nil, err
	}
	node := m.Nodes[c.node]
	if node.State == c.state {
		return p, mv.beginPlan(ctx, m, p, why, nil)
	}
	node.State = c.state
	return p, mv.beginPlan(ctx, m, p, why, &node)
}

// check rejects a change that names unsuitable nodes.
func (c change) check(m *placement.Map) error {
	nodes := m.Members(placement.StateMember, placement.StateDraining)
	switch {
	case c == change{}:
		return nil
	case !slices.Contains(nodes, c.node):
		return noSuchNode(m, c.node)
	case c.successor == "":
		return nil
	case !slices.Contains(nodes, c.successor):
		return fmt.Errorf("%w; start the new node with cluster-join first", noSuchNode(m, c.successor))
	case c.successor == c.node:
		return fmt.Errorf("%w: a node cannot replace itself; to rebuild %s, start it with an empty data directory", wire.ErrRefused, c.node)
	case m.Nodes[c.successor].State != placement.StateMember:
		return fmt.Errorf("%w: node %s is marked for draining; run `strandline cluster add %[2]s` first, or choose another node", wire.ErrRefused, c.successor)
	}
	return nil
}

// availability finds the nodes that are down or full. As in healing, a node is down only if no node can reach it.
func (mv *Mover) availability(ctx context.Context, m *placement.Map) (a availability) {
	names := m.Members(placement.StateMember, placement.StateDraining)
	pingCtx, cancel := context.WithTimeout(ctx, 2*peers.HelloWait) // a node that has just started may not be connected yet
	defer cancel()
	responds := make([]bool, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			responds[i] = peers.Retry(pingCtx, func() error { return mv.Prober.Ping(pingCtx, name) }) == nil
		})
	}
	wg.Wait()
	s := mv.Prober.Survey(ctx, names)
	for i, name := range names {
		if !responds[i] && !s.reaches(name) {
			a.down = append(a.down, name)
		}
	}
	a.survey = s
	return a
}

// checkProposal fails with wire.ErrRefused unless id is empty or the proposal's ID.
func checkProposal(p *placement.Proposal, id string) error {
	if id == "" || id == p.ID {
		return nil
	}
	return fmt.Errorf("%w: the plan has changed from %s to %s; review it again", wire.ErrRefused, id, p.ID)
}

// MoveShard implements cluster.Node.MoveShard.
func (mv *Mover) MoveShard(ctx context.Context, shard int, from, to string) error {
	m, err := mv.Map.Fresh(ctx)
	switch {
	case err != nil:
		return err
	case shard < 0 || shard >= len(m.Shards):
		return noSuchShard(m, shard)
	case m.Plan.Open():
		return planInProgress(m)
	case from != "" && !m.Shards[shard].On(from):
		return fmt.Errorf("%w: shard %d has no replica on node %s; its replicas are on %s", wire.ErrRefused, shard, from, strings.Join(m.Shards[shard].Replicas, ", "))
	case to != "" && (m.Shards[shard].On(to) || m.Nodes[to].State != placement.StateMember):
		return fmt.Errorf("%w: node %s already has a replica of shard %d or is not a member; choose another node", wire.ErrRefused, to, shard)
	case from == "" && to == "", to == "" && len(m.Shards[shard].Replicas) == 1:
		return fmt.Errorf("%w: the move would leave the shard without a replica; specify a destination node", wire.ErrRefused)
	}
	moves := []placement.Move{{Shard: shard, From: from, To: to, Phase: placement.PhasePlanned}}
	if err := mv.checkCapacity(ctx, m, moves); err != nil {
		return err
	}
	return mv.beginPlan(ctx, m, &placement.Proposal{Moves: moves}, "manual move", nil)
}

// beginPlan replaces the last plan. If node is not nil, its record is written in the same change.
func (mv *Mover) beginPlan(ctx context.Context, m *placement.Map, p *placement.Proposal, why string, node *placement.NodeRecord) error {
	if len(p.Moves) == 0 && node == nil {
		return nil
	}
	now := time.Now().UTC()
	plan := placement.Plan{ID: now.Format("20060102-150405.000"), Why: why, State: placement.PlanRunning, Made: now, Moves: len(p.Moves)}
	err := mv.Map.Change(func(c *model.RecordChange) error {
		if node != nil {
			if err := placement.Put(c, placement.NodePrefix+node.Name, node.Rev, node); err != nil {
				return err
			}
		}
		if err := placement.Put(c, placement.PlanKey, m.Plan.Revision(), &plan); err != nil {
			return err
		}
		guarded := map[string]bool{}
		for i := range p.Moves {
			if to := p.Moves[i].To; to != "" && (node == nil || to != node.Name) && !guarded[to] { // it must still be a member
				guarded[to] = true
				c.Guards = append(c.Guards, model.Guard{Key: placement.NodePrefix + to, Rev: m.Nodes[to].Rev})
			}
		}
		return putMoves(c, m.Moves, p.Moves)
	})
	return mv.Map.IgnoreConflictIf(ctx, err, func(m *placement.Map) bool { return m.Plan != nil && m.Plan.Made.Equal(now) && m.Plan.Why == why })
}

// putMoves adds changes to c that replace the previous moves.
func putMoves(c *model.RecordChange, were, moves []placement.Move) error {
	for i := range max(len(moves), len(were)) {
		if i >= len(moves) {
			c.Changes = append(c.Changes, model.Change{Key: placement.MoveKey(i), Delete: true})
			continue
		}
		rev := uint64(0)
		if i < len(were) {
			rev = were[i].Rev
		}
		if err := placement.Put(c, placement.MoveKey(i), rev, &moves[i]); err != nil {
			return err
		}
	}
	return nil
}

// SetPlan implements cluster.Node.SetPlan.
func (mv *Mover) SetPlan(ctx context.Context, state placement.PlanState) error {
	m, err := mv.Map.Fresh(ctx)
	if err != nil {
		return err
	}
	return mv.setPlan(ctx, m, state, "")
}

// setPlan sets Plan.State and Plan.WaitedFor of the plan in m, unless the plan has changed since.
func (mv *Mover) setPlan(ctx context.Context, m *placement.Map, state placement.PlanState, waitedFor string) error {
	if !m.Plan.Open() {
		return fmt.Errorf("%w: no plan is in progress", wire.ErrRefused)
	}
	if m.Plan.State == placement.PlanCancelling && state != placement.PlanCancelling {
		return fmt.Errorf("%w: the plan is being cancelled; wait until the cancellation has finished", wire.ErrRefused)
	}
	p := *m.Plan
	p.State, p.WaitedFor = state, waitedFor
	err := mv.Map.Change(func(c *model.RecordChange) error { return placement.Put(c, placement.PlanKey, p.Rev, &p) })
	return mv.Map.IgnoreConflictIf(ctx, err, func(m *placement.Map) bool { return m.Plan != nil && m.Plan.ID == p.ID && m.Plan.State == state })
}

// RemoveNode implements cluster.Node.RemoveNode.
func (mv *Mover) RemoveNode(ctx context.Context, name string, force bool) error {
	m, err := mv.Map.Fresh(ctx)
	if err != nil {
		return err
	}
	x, known := m.Nodes[name]
	if !known || x.State == placement.StateRemoved {
		return noSuchNode(m, name)
	}
	var held []string
	for i := range m.Shards {
		if m.Shards[i].On(name) || m.Shards[i].Learner == name {
			held = append(held, fmt.Sprint(i))
		}
	}
	switch {
	case len(held) > 0 && !force:
		return fmt.Errorf("%w: node %s stores shards %s; drain it first, or remove it with --force if it is permanently lost", wire.ErrRefused, name, strings.Join(held, ", "))
	case m.Plan.Open() && (len(held) > 0 || m.Planned(name)):
		return planInProgress(m)
	case len(peers.Without(m.Members(placement.StateMember, placement.StateDraining), name)) == 0:
		return fmt.Errorf("%w: cannot remove the only node; add another node first", wire.ErrRefused)
	}
	if force && len(held) > 0 {
		if err := mv.Prober.Ping(ctx, name); name == mv.Peers.Self() || err == nil {
			return fmt.Errorf("%w: node %s is reachable; drain it instead", wire.ErrRefused, name)
		}
	}
	x.State = placement.StateRemoved
	err = mv.Map.Change(func(c *model.RecordChange) error {
		c.Guards = append(c.Guards, model.Guard{Key: placement.PlanKey, Rev: m.Plan.Revision()}) // the plan must still not involve the node
		for i := range m.Shards {
			s := m.Shards[i]
			if s.On(name) && len(s.Replicas) == 1 {
				return fmt.Errorf("%w: the only replica of shard %d is on %s and would be lost; move it to another node first", wire.ErrRefused, i, name)
			}
			if s.On(name) || s.Learner == name {
				s.Replicas = peers.Without(s.Replicas, name)
				if s.Learner == name {
					s.Learner = ""
				}
				if err := placement.Put(c, placement.ShardKey(i), s.Rev, &s); err != nil {
					return err
				}
			}
		}
		return placement.Put(c, placement.NodePrefix+name, x.Rev, &x)
	})
	return mv.Map.IgnoreConflictIf(ctx, err, func(m *placement.Map) bool { return m.Nodes[name].State == placement.StateRemoved })
}

// TransferLeader implements cluster.Node.TransferLeader.
func (mv *Mover) TransferLeader(ctx context.Context, shard int, to string) error {
	m, err := mv.Map.Fresh(ctx)
	switch {
	case err != nil:
		return err
	case shard < 0 || shard >= len(m.Shards):
		return noSuchShard(m, shard)
	case to != "" && !slices.Contains(m.Shards[shard].Replicas, to):
		return fmt.Errorf("%w: shard %d has no replica on node %q; choose one of %s", wire.ErrRefused, shard, to, strings.Join(m.Shards[shard].Replicas, ", "))
	}
	s := m.Shards[shard]
	s.Leader = to
	err = mv.Map.Change(func(c *model.RecordChange) error { return placement.Put(c, placement.ShardKey(shard), s.Rev, &s) })
	return mv.Map.IgnoreConflictIf(ctx, err, func(m *placement.Map) bool { return m.Shards[shard].Leader == to })
}

func noSuchNode(m *placement.Map, name string) error {
	return fmt.Errorf("%w: there is no node %q in the cluster; the nodes are %s",
		wire.ErrRefused, name, strings.Join(m.Members(placement.StateMember, placement.StateDraining), ", "))
}

func noSuchShard(m *placement.Map, shard int) error {
	return fmt.Errorf("%w: there is no shard %d; the shards are numbered 0 to %d", wire.ErrRefused, shard, len(m.Shards)-1)
}

func planInProgress(m *placement.Map) error {
	return fmt.Errorf("%w: a plan is in progress (%s, %s); wait for it or cancel it", wire.ErrRefused, m.Plan.ID, m.Plan.State)
}
