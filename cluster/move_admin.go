package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// Any node takes the requests below; what they change is in the map, which the node
// that leads the metadata acts on.

// Propose returns the moves that would bring every shard to where it should lie. Without a name it
// goes by the nodes as they are. With a name it goes by what would be if that node was to be
// drained, or, if drained is false, no longer was.
func (n *Node) Propose(ctx context.Context, name string, drained bool) (*placement.Proposal, error) {
	m, err := n.clusterMap.fresh(ctx)
	if err != nil {
		return nil, err
	}
	away := ""
	if name != "" {
		x, known := m.Nodes[name]
		if !known || x.State == placement.StateRemoved {
			return nil, noSuchNode(m, name)
		}
		if x.State = placement.StateMember; drained {
			x.State, away = placement.StateDraining, name
		}
		m.Nodes[name] = x // m is ours alone
	}
	return placement.Propose(m, away)
}

// Rebalance begins to carry out the moves that Propose returned under this id; "" is for
// whatever they are now. It fails with ErrRefused when others would be needed by now, or
// a plan is under way.
func (n *Node) Rebalance(ctx context.Context, id, why string) (*placement.Proposal, error) {
	m, err := n.clusterMap.fresh(ctx)
	if err != nil {
		return nil, err
	}
	if m.Plan.Open() {
		return nil, planUnderWay(m)
	}
	p, err := placement.Propose(m, "")
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(checkProposal(p, id), n.checkDestinations(ctx, m, p)); err != nil {
		return nil, err
	}
	return p, n.beginPlan(ctx, m, p, why, nil)
}

// checkProposal fails with ErrRefused unless a proposal has the id, or that is "".
func checkProposal(p *placement.Proposal, id string) error {
	if id == "" || id == p.ID {
		return nil
	}
	return fmt.Errorf("%w: the plan has changed from %s to %s; review it again", ErrRefused, id, p.ID)
}

// MoveShard begins to bring one replica from a node to another.
func (n *Node) MoveShard(ctx context.Context, shard int, from, to string) error {
	m, err := n.clusterMap.fresh(ctx)
	switch {
	case err != nil:
		return err
	case shard < 0 || shard >= len(m.Shards):
		return noSuchShard(m, shard)
	case m.Plan.Open():
		return planUnderWay(m)
	case from != "" && !m.Shards[shard].On(from):
		return fmt.Errorf("%w: shard %d has no replica on node %s; its replicas are on %s", ErrRefused, shard, from, strings.Join(m.Shards[shard].Replicas, ", "))
	case to != "" && (m.Shards[shard].On(to) || m.Nodes[to].State != placement.StateMember):
		return fmt.Errorf("%w: node %s already has a replica of shard %d or is not a member; choose another node", ErrRefused, to, shard)
	case from == "" && to == "", to == "" && len(m.Shards[shard].Replicas) == 1:
		return fmt.Errorf("%w: the move would leave the shard without a replica; specify a destination node", ErrRefused)
	}
	moves := []placement.Move{{Shard: shard, From: from, To: to, Phase: placement.PhasePlanned}}
	if err := n.checkRetentionBytes(ctx, m, moves); err != nil {
		return err
	}
	return n.beginPlan(ctx, m, &placement.Proposal{Moves: moves}, "manual move", nil)
}

// beginPlan writes a plan down in the place of the last one, and with it a node whose state the
// plan follows from; nil: no node's.
func (n *Node) beginPlan(ctx context.Context, m *placement.Map, p *placement.Proposal, why string, node *placement.NodeRecord) error {
	if len(p.Moves) == 0 && node == nil {
		return nil
	}
	now := time.Now().UTC()
	plan := placement.Plan{ID: now.Format("20060102-150405.000"), Why: why, State: placement.PlanRunning, Made: now, Moves: len(p.Moves)}
	err := n.clusterMap.change(func(c *model.RecordChange) error {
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
			if to := p.Moves[i].To; to != "" && (node == nil || to != node.Name) && !guarded[to] { // a member still
				guarded[to] = true
				c.Guards = append(c.Guards, model.Guard{Key: placement.NodePrefix + to, Rev: m.Nodes[to].Rev})
			}
		}
		return putMoves(c, m.Moves, p.Moves)
	})
	return n.clusterMap.unlessDone(ctx, err, func(m *placement.Map) bool { return m.Plan != nil && m.Plan.Made.Equal(now) && m.Plan.Why == why })
}

// putMoves adds to c that moves take the place of those that were.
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

// SetPlan pauses, resumes or cancels the plan under way: the state is PlanPaused,
// PlanRunning or PlanCancelling. What is cancelled is rolled back for each move in
// progress, unless its source has left the group or cannot safely get its vote back. Completed moves are kept.
func (n *Node) SetPlan(ctx context.Context, state placement.PlanState) error {
	m, err := n.clusterMap.fresh(ctx)
	if err != nil {
		return err
	}
	return n.setPlan(ctx, m, state, "")
}

// setPlan sets Plan.State and Plan.WaitedFor of the plan in m, unless the plan has changed since.
func (n *Node) setPlan(ctx context.Context, m *placement.Map, state placement.PlanState, waitedFor string) error {
	if !m.Plan.Open() {
		return fmt.Errorf("%w: no plan is in progress", ErrRefused)
	}
	if m.Plan.State == placement.PlanCancelling && state != placement.PlanCancelling {
		return fmt.Errorf("%w: the plan is being cancelled; wait until the cancellation has finished", ErrRefused)
	}
	p := *m.Plan
	p.State, p.WaitedFor = state, waitedFor
	err := n.clusterMap.change(func(c *model.RecordChange) error { return placement.Put(c, placement.PlanKey, p.Rev, &p) })
	return n.clusterMap.unlessDone(ctx, err, func(m *placement.Map) bool { return m.Plan != nil && m.Plan.ID == p.ID && m.Plan.State == state })
}

// DrainNode marks a node as one that is to hold nothing, and begins to move its replicas
// to others: by the moves of that id, "" for whatever they are.
func (n *Node) DrainNode(ctx context.Context, name, id string) (*placement.Proposal, error) {
	return n.changeNodeState(ctx, name, placement.StateDraining, id, "drain "+name)
}

// AddNode gives a node that has entered, or that was to be drained, its part of the shards.
func (n *Node) AddNode(ctx context.Context, name, id string) (*placement.Proposal, error) {
	return n.changeNodeState(ctx, name, placement.StateMember, id, "add "+name)
}

// changeNodeState gives a node its state and begins the moves that follow from it, both or neither.
// A node that was left draining by a refusal would have no vote of the metadata, and no plan.
func (n *Node) changeNodeState(ctx context.Context, name string, state placement.NodeState, id, why string) (*placement.Proposal, error) {
	m, err := n.clusterMap.fresh(ctx)
	if err != nil {
		return nil, err
	}
	x, known := m.Nodes[name]
	switch {
	case !known || x.State == placement.StateRemoved:
		return nil, noSuchNode(m, name)
	case m.Plan.Open():
		return nil, planUnderWay(m)
	case state == placement.StateDraining && len(peers.Without(m.Members(placement.StateMember), name)) == 0:
		return nil, fmt.Errorf("%w: %s is the only member; add another node to receive its replicas first", ErrRefused, name)
	}
	changed := x.State != state
	x.State = state
	m.Nodes[name] = x // m is ours alone
	away := ""
	if state == placement.StateDraining {
		away = name
	}
	p, err := placement.Propose(m, away)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(checkProposal(p, id), n.checkDestinations(ctx, m, p)); err != nil {
		return nil, err
	}
	if !changed {
		return p, n.beginPlan(ctx, m, p, why, nil)
	}
	return p, n.beginPlan(ctx, m, p, why, &x)
}

// RemoveNode takes a node out of the cluster for good. Without force it must hold
// nothing: see DrainNode. With force it must be one that can't be reached, whose
// replicas are given up; it fails when that would leave a shard none.
func (n *Node) RemoveNode(ctx context.Context, name string, force bool) error {
	m, err := n.clusterMap.fresh(ctx)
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
		return fmt.Errorf("%w: node %s stores shards %s; drain it first, or remove it with --force if it is permanently lost", ErrRefused, name, strings.Join(held, ", "))
	case m.Plan.Open() && (len(held) > 0 || m.Planned(name)):
		return planUnderWay(m)
	case len(peers.Without(m.Members(placement.StateMember, placement.StateDraining), name)) == 0:
		return fmt.Errorf("%w: cannot remove the only node; add another node first", ErrRefused)
	}
	if force && len(held) > 0 {
		if _, err := n.hello(ctx, name); name == n.name || err == nil {
			return fmt.Errorf("%w: node %s is reachable; drain it instead", ErrRefused, name)
		}
	}
	x.State = placement.StateRemoved
	err = n.clusterMap.change(func(c *model.RecordChange) error {
		c.Guards = append(c.Guards, model.Guard{Key: placement.PlanKey, Rev: m.Plan.Revision()}) // that of a plan which leads nothing here
		for i := range m.Shards {
			s := m.Shards[i]
			if s.On(name) && len(s.Replicas) == 1 {
				return fmt.Errorf("%w: the only replica of shard %d is on %s and would be lost; move it to another node first", ErrRefused, i, name)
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
	return n.clusterMap.unlessDone(ctx, err, func(m *placement.Map) bool { return m.Nodes[name].State == placement.StateRemoved })
}

// TransferLeader makes a node the one that should lead a shard, or, with "", leaves it
// to the cluster again. The leadership follows once the node has caught up.
func (n *Node) TransferLeader(ctx context.Context, shard int, to string) error {
	m, err := n.clusterMap.fresh(ctx)
	switch {
	case err != nil:
		return err
	case shard < 0 || shard >= len(m.Shards):
		return noSuchShard(m, shard)
	case to != "" && !slices.Contains(m.Shards[shard].Replicas, to):
		return fmt.Errorf("%w: shard %d has no replica on node %q; choose one of %s", ErrRefused, shard, to, strings.Join(m.Shards[shard].Replicas, ", "))
	}
	s := m.Shards[shard]
	s.Leader = to
	err = n.clusterMap.change(func(c *model.RecordChange) error { return placement.Put(c, placement.ShardKey(shard), s.Rev, &s) })
	return n.clusterMap.unlessDone(ctx, err, func(m *placement.Map) bool { return m.Shards[shard].Leader == to })
}

func noSuchNode(m *placement.Map, name string) error {
	return fmt.Errorf("%w: there is no node %q in the cluster; the nodes are %s",
		ErrRefused, name, strings.Join(m.Members(placement.StateMember, placement.StateDraining), ", "))
}

func noSuchShard(m *placement.Map, shard int) error {
	return fmt.Errorf("%w: there is no shard %d; the shards are numbered 0 to %d", ErrRefused, shard, len(m.Shards)-1)
}

func planUnderWay(m *placement.Map) error {
	return fmt.Errorf("%w: a plan is in progress (%s, %s); wait for it or cancel it", ErrRefused, m.Plan.ID, m.Plan.State)
}
