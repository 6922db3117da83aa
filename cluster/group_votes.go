package cluster

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/transport"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/wal"
)

// Raft assumes that a member never forgets an entry that it has acknowledged. A replica can break that
// assumption in two ways, and its vote is restricted until it has caught up:
//
//  1. It has lost or discarded entries while it was a member. It has a floor, and votes only for a log that
//     reaches the floor (logrecovery.go).
//  2. It was removed, deleted and created again under the same Raft ID. A member that has missed these changes
//     still counts it as a voter, and hashicorp/raft grants any vote while its log is empty. It abstains until
//     it has applied the current configuration, which follows everything that it acknowledged before.
//
// In both cases the replica replays old configurations, in which it may be a voter, so it must not stand for
// election either.

// keyWiped marks the stream of a shard from a split whose replica this node may have had and deleted.
const keyWiped = "wiped"

// markWiped records that a new replica of a group would not be this node's first. Only a split can create a
// voter without entries, so only its shards need the mark.
func (st *storage) markWiped(id uint64) error {
	if !st.fromSplit(id) {
		return nil
	}
	return st.replicas.Log().SetValue(wal.StreamID(id), keyWiped, []byte{1})
}

func (st *storage) fromSplit(id uint64) bool {
	return id != wire.MetaGroup && id >= uint64(st.replicas.Layout().Base)
}

// abstains reports whether the local replica of a shard must stay out of elections. The first replica of a
// shard from a split does not abstain: it is a voter from the start, and its quorum may depend on it.
func (st *storage) abstains(id uint64) bool {
	return id != wire.MetaGroup && st.identity.get().Groups[id] == learner && !(st.fromSplit(id) && st.mayFill(id))
}

// allowVote durably records that the local replica may be a voter, as soon as that is safe. It must precede
// the promotion, because a voter that loses its log must never start empty.
func (rc *reconciler) allowVote(ctx context.Context, id uint64) error {
	g := rc.groups.get(id)
	if g == nil {
		return wire.ErrNoReplica
	}
	if rc.storage.abstains(id) {
		ctx, cancel := context.WithTimeout(ctx, peers.ChangeWait)
		defer cancel()
		v, err := rc.membership.View(ctx, id)
		if err != nil {
			return err
		}
		if v.Find(rc.raftID) == nil {
			return fmt.Errorf("%w: %s is not a member", wire.ErrBehind, rc.raftID)
		}
		if err := g.fsm.wait(ctx, v.Index, 0); err != nil {
			return err
		}
	}
	g.leaving.Lock()
	defer g.leaving.Unlock()
	if g.leaving.on || g.ctx.Err() != nil {
		return wire.ErrNoReplica
	}
	return rc.storage.identity.setGroup(id, voter)
}

// MayVoteFor reports whether this replica may vote for a log that ends at p.
func (g *group) MayVoteFor(p raftlog.Position) bool {
	floor := g.floor.Load()
	return !g.node.storage.abstains(g.id) && (floor == nil || !p.Before(*floor))
}

// AdmitCandidate lets Raft consider a candidate that became a voter in entries that this replica lacks.
// hashicorp/raft rejects any candidate that is not a voter in the local configuration, so the two could never
// form a quorum. It uses the ID in a request only for that check, and records the vote by address.
func (g *group) AdmitCandidate(command any) {
	var header *raft.RPCHeader
	var end raftlog.Position
	switch r := command.(type) {
	case *raft.RequestVoteRequest:
		header, end = &r.RPCHeader, raftlog.Position{Term: r.LastLogTerm, Index: r.LastLogIndex}
	case *raft.RequestPreVoteRequest:
		header, end = &r.RPCHeader, raftlog.Position{Term: r.LastLogTerm, Index: r.LastLogIndex}
	default:
		return
	}
	voters := g.voters()
	if len(voters) == 0 || g.votes(raft.ServerID(header.ID)) {
		return
	}
	if own, err := tailOf(g.node.replicas.Log(), g.id, g.machine, nil, 0); err == nil && own.end.Before(end) {
		header.ID = []byte(voters[0].ID)
	}
}

// selfVoteGuard is the raft.StableStore of a group. It applies the restrictions to a replica's vote for itself,
// which does not pass through the transport. That vote alone wins an election if an old configuration has no
// other voter, as in a cluster that grew from one node or was recovered.
type selfVoteGuard struct {
	raft.StableStore
	g *group
}

// keyVotedFor is the key under which Raft stores the candidate before it grants a vote.
const keyVotedFor = "LastVoteCand"

// Set implements raft.StableStore.
func (s selfVoteGuard) Set(key, val []byte) error {
	if g := s.g; string(key) == keyVotedFor && string(val) == g.node.name {
		t, err := tailOf(g.node.replicas.Log(), g.id, g.machine, nil, 0)
		if err != nil {
			return err
		}
		if !g.MayVoteFor(t.end) {
			g.suspendElections()
			return transport.ErrBelowFloor
		}
	}
	return s.StableStore.Set(key, val)
}

// suspendElections stops a candidate from retrying, because each attempt raises the term and would depose the
// real leader. expireTimer restores the timeout when the replica follows a leader again.
func (g *group) suspendElections() {
	r := g.started.Load()
	if r == nil || len(g.voters()) > 1 { // a pre-vote precedes the next attempt, and fails
		return
	}
	c := r.ReloadableConfig()
	c.ElectionTimeout = 24 * time.Hour
	if err := r.ReloadConfig(c); err != nil {
		g.node.opts.Logger.Warn("cluster: failed to suspend the elections of an incomplete replica", "group", g.name(), "err", err)
	}
}

// clearFloors periodically ends the restrictions of the replicas that have caught up.
func (gr *groupRunner) clearFloors() {
	tick := time.NewTicker(balanceEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-gr.ctx.Done():
			return
		}
		if me := gr.storage.identity.get(); len(me.Floors)+len(me.Lost) == 0 {
			continue
		}
		if err := gr.clearReachedFloors(); err != nil {
			gr.storage.fail(err)
			return
		}
	}
}

// clearReachedFloors holds startStopToken, because a floor is recorded before the log that reaches it is
// discarded.
func (gr *groupRunner) clearReachedFloors() error {
	gr.startStopToken <- struct{}{}
	defer func() { <-gr.startStopToken }()
	if err := gr.forgetFilled(); err != nil {
		return err
	}
	me, reached := gr.storage.identity.get(), map[uint64]raftlog.Position{}
	for id, floor := range me.Floors {
		if t, err := tailOf(gr.storage.replicas.Log(), id, gr.storage.machine(id), nil, 0); me.Groups[id] == "" || err == nil && !t.end.Before(floor) {
			reached[id] = floor
		}
	}
	if len(reached) == 0 {
		return nil
	}
	err := gr.storage.identity.change(func(s *self) { // log recovery may have raised a floor meanwhile
		s.Floors = maps.Clone(s.Floors)
		maps.DeleteFunc(s.Floors, func(id uint64, floor raftlog.Position) bool { return reached[id] == floor })
	})
	if err != nil {
		return err
	}
	for _, g := range gr.groups.running() {
		if _, below := gr.storage.identity.get().Floors[g.id]; !below {
			g.floor.Store(nil)
		}
	}
	return nil
}
