package mover

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// recordMove stores a move and, unless s is nil, its shard's record. It fails if either of them or the plan has
// changed.
func (c *worker) recordMove(m *placement.Map, i int, x *placement.Move, s *placement.ShardRecord) error {
	return c.Map.Change(func(ch *model.RecordChange) error {
		ch.Guards = append(ch.Guards, model.Guard{Key: placement.PlanKey, Rev: m.Plan.Rev})
		if s != nil {
			if err := placement.Put(ch, placement.ShardKey(x.Shard), s.Rev, s); err != nil {
				return err
			}
		}
		return placement.Put(ch, placement.MoveKey(i), x.Rev, x)
	})
}

// stepMove performs one step of the move's phase, and sets the next phase when this one is complete. It returns the
// shard's new record, or nil if that does not change.
func (c *worker) stepMove(ctx context.Context, m *placement.Map, x *placement.Move) (*placement.ShardRecord, error) {
	s := m.Shards[x.Shard]
	s.Replicas = slices.Clone(s.Replicas)
	if m.Plan.State == placement.PlanCancelling && x.Phase != placement.PhaseUndoing && x.Phase != placement.PhaseDeleting {
		return c.rollBack(ctx, x, &s)
	}
	v, err := c.Membership.View(ctx, uint64(x.Shard))
	if err != nil { // a move that is still planned can be cancelled without a quorum
		return nil, err
	}
	to := wire.ServerID(x.To, m.Nodes[x.To].Incarnation)
	if slices.Contains([]placement.Phase{placement.PhaseCatchingUp, placement.PhaseVerifying, placement.PhasePromoting}, x.Phase) && v.Find(to) == nil {
		x.Phase = placement.PhaseAdding // the destination has lost the data directory that was added
		return nil, nil
	}
	switch x.Phase {
	case placement.PhasePlanned:
		if x.To == "" {
			x.Phase = placement.PhaseHandover
			return nil, nil
		}
		if err := c.checkArrival(ctx, m, x); err != nil {
			return nil, err
		}
		x.Phase = placement.PhaseAdding
		s.Learner = x.To
		return &s, nil
	case placement.PhaseAdding:
		return nil, c.addTarget(ctx, x, to, v)
	case placement.PhaseCatchingUp:
		if err := c.checkDestination(ctx, x.To); err != nil {
			return nil, err
		}
		if !c.Membership.CaughtUp(ctx, x.To, uint64(x.Shard), v) {
			return nil, fmt.Errorf("%w: %s", wire.ErrBehind, x.To)
		}
		x.Phase = placement.PhaseVerifying
		return nil, nil
	case placement.PhaseVerifying:
		return nil, c.verifier.Verify(ctx, m, x, v)
	case placement.PhasePromoting:
		if !v.Votes(to) {
			return nil, c.replaceVoter(ctx, uint64(x.Shard), &s, x.From, to, v)
		}
		x.Phase, s.Learner = placement.PhaseHandover, ""
		s.Replicas = append(s.Replicas, x.To)
		return &s, nil
	case placement.PhaseHandover:
		return c.releaseSource(ctx, m, x, to, v)
	case placement.PhaseRemoving:
		if ok, err := c.ensureRemoved(ctx, x.Shard, x.From, v); !ok {
			return nil, err
		}
		x.Phase = placement.PhaseDeleting
		return nil, nil
	case placement.PhaseDeleting:
		if ok, err := c.ensureRemoved(ctx, x.Shard, x.From, v); !ok { // a delayed rejoin may have added it again
			return nil, err
		}
		return nil, c.awaitDeleted(ctx, m, x, x.From, placement.PhaseDone)
	case placement.PhaseUndoing:
		if x.From != "" && v.Votes(to) && !v.VotesOn(x.From) && c.Membership.CaughtUp(ctx, x.To, uint64(x.Shard), v) {
			return c.returnVote(ctx, m, x, v)
		}
		if ok, err := c.ensureRemoved(ctx, x.Shard, x.To, v); !ok {
			return nil, err
		}
		return nil, c.awaitDeleted(ctx, m, x, x.To, placement.PhaseUndone)
	}
	return nil, fmt.Errorf("invalid move phase %q", x.Phase)
}

// addTarget adds a move's destination to the group as a non-voter.
func (c *worker) addTarget(ctx context.Context, x *placement.Move, to raft.ServerID, v *wire.GroupView) error {
	if v.Find(to) != nil {
		x.Phase = placement.PhaseCatchingUp
		return nil
	}
	for _, s := range v.Servers {
		if s.Node == x.To { // an earlier incarnation
			return c.remove(ctx, uint64(x.Shard), v, s)
		}
	}
	if err := c.checkDestination(ctx, x.To); err != nil {
		return err
	}
	return c.Membership.Change(ctx, uint64(x.Shard), &wire.GroupChange{Add: to, Prev: v.Index})
}

// checkDestination fails if a node cannot accept a replica now.
func (c *worker) checkDestination(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, peers.AttemptWait)
	defer cancel()
	none := c.Prober.Draining()
	if name != c.Peers.Self() {
		t, err := c.Peers.Progress(ctx, name, wire.MetaGroup)
		if err != nil {
			return err
		}
		none = t[0].Draining
	}
	if none {
		return fmt.Errorf("%w: node %s is low on disk space or is shutting down", model.ErrUnavailable, name)
	}
	return nil
}

// releaseSource removes a move's source from the map. The source must no longer lead, and the destination must be
// able to replace it, because it may have failed since it became a voter.
func (c *worker) releaseSource(ctx context.Context, m *placement.Map, x *placement.Move, to raft.ServerID, v *wire.GroupView) (*placement.ShardRecord, error) {
	switch {
	case x.From == "":
		x.Phase = placement.PhaseDone
		return nil, nil
	case v.Leader == x.From:
		return nil, c.transferLeadership(ctx, m, x, v)
	case x.To != "" && !(v.Votes(to) && c.Membership.CaughtUp(ctx, x.To, uint64(x.Shard), v)):
		return nil, fmt.Errorf("%w: %s", wire.ErrBehind, x.To)
	}
	s := m.Shards[x.Shard]
	x.Phase = placement.PhaseRemoving // no new reads go to the source
	s.Replicas = peers.Without(s.Replicas, x.From)
	return &s, nil
}

// transferLeadership transfers the leadership of a move's shard to a remaining replica, preferably the destination.
func (c *worker) transferLeadership(ctx context.Context, m *placement.Map, x *placement.Move, v *wire.GroupView) error {
	err := wire.ErrBehind
	for _, name := range append([]string{x.To}, m.Shards[x.Shard].Replicas...) {
		if name == "" || name == x.From {
			continue
		}
		if err = c.Membership.Change(ctx, uint64(x.Shard), &wire.GroupChange{Transfer: name}); err == nil {
			return nil
		}
	}
	return err
}

// ensureRemoved reports whether a node has left a shard's group, and otherwise tries to remove it.
func (c *worker) ensureRemoved(ctx context.Context, shard int, name string, v *wire.GroupView) (bool, error) {
	for _, s := range v.Servers {
		if s.Node == name {
			return false, c.removeStray(ctx, shard, v, s)
		}
	}
	return true, nil
}

// awaitDeleted ends a move once a node has deleted the shard's files. It does not wait for an unreachable node,
// which deletes them when it returns.
func (c *worker) awaitDeleted(ctx context.Context, m *placement.Map, x *placement.Move, name string, then placement.Phase) error {
	ctx, cancel := context.WithTimeout(ctx, peers.AttemptWait)
	defer cancel()
	b, err := c.Peers.Call(ctx, name, rpc.KindHolds, uint64(x.Shard), nil)
	if err == nil && len(b) == 1 && b[0] != 0 && m.Nodes[name].State != placement.StateRemoved {
		return fmt.Errorf("%w: %s is still deleting its files", wire.ErrBehind, name)
	}
	x.Phase = then
	return nil
}

// returnVote gives the vote of a healthy destination back to the source of a cancelled move. That could wait
// indefinitely unless all members are healthy, so otherwise the move is completed.
func (c *worker) returnVote(ctx context.Context, m *placement.Map, x *placement.Move, v *wire.GroupView) (*placement.ShardRecord, error) {
	id, from := uint64(x.Shard), wire.ServerID(x.From, m.Nodes[x.From].Incarnation)
	behind := func(s wire.ServerView) bool { return !c.Membership.CaughtUp(ctx, s.Node, id, v) }
	if v.Find(from) != nil && !slices.ContainsFunc(v.Servers, behind) {
		return nil, c.replaceVoter(ctx, id, &m.Shards[x.Shard], x.To, from, v)
	}
	s := m.Shards[x.Shard]
	x.Phase, s.Replicas = placement.PhaseDeleting, append(peers.Without(s.Replicas, x.From), x.To)
	return &s, nil
}

// rollBack starts to undo a move, or lets it complete if its source has already left the group.
func (c *worker) rollBack(ctx context.Context, x *placement.Move, s *placement.ShardRecord) (*placement.ShardRecord, error) {
	switch x.Phase {
	case placement.PhaseAdding, placement.PhaseCatchingUp, placement.PhaseVerifying, placement.PhasePromoting:
		x.Phase, s.Learner = placement.PhaseUndoing, ""
	case placement.PhaseHandover:
		x.Phase = placement.PhaseUndoing
		s.Replicas = peers.Without(s.Replicas, x.To)
	case placement.PhaseRemoving:
		v, err := c.Membership.View(ctx, uint64(x.Shard))
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(v.Servers, func(m wire.ServerView) bool { return m.Node == x.From }) {
			x.Phase = placement.PhaseDeleting
			return nil, nil
		}
		x.Phase = placement.PhaseUndoing
		s.Replicas = append(peers.Without(s.Replicas, x.To), x.From)
	}
	if x.To == "" { // there is no new replica to remove
		x.Phase = placement.PhaseUndone
	}
	return s, nil
}
