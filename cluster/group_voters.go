package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// Replacing a voter takes two Raft configurations, and the first has four voters. If two of them share a zone,
// the group cannot survive the loss of that zone. The leader therefore makes both changes on one request, and
// appends the second as soon as the first is committed.

// changeVoters is the leader's side of setVoters. A leader that is to lose its vote only transfers the
// leadership. If no remaining voter accepts that, it keeps its vote and makes the other changes.
func (g *group) changeVoters(ctx context.Context, c *wire.GroupChange) error {
	members, err := g.bindToMembers(c)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(c.Voters, func(id raft.ServerID) bool { return suffrageIn(members, id) == nil }); i >= 0 {
		return fmt.Errorf("%w: %s is not a member", wire.ErrBehind, c.Voters[i])
	}
	voters, successors := g.probeVoters(ctx, members.Servers, c.Voters)
	if i := slices.IndexFunc(voters, func(x placement.Voter) bool { return x.Node == g.node.name }); i >= 0 && len(successors) == 0 {
		voters[i].After = true
	}
	order, err := g.node.clusterMap.Current().OrderVoterChanges(voters)
	if err != nil {
		return fmt.Errorf("%w: cannot change the voters of %s yet: %w", model.ErrUnavailable, g.name(), err)
	}
	if len(successors) > 0 && !slices.Contains(c.Voters, g.node.raftID) {
		for _, name := range successors {
			if err = g.handLeadershipTo(name); err == nil {
				break
			}
		}
		return err
	}

	defer g.takeTurn()()
	prev := c.Prev
	for _, i := range order {
		var f raft.IndexFuture
		if s := members.Servers[i]; voters[i].After {
			f = g.raft.AddVoter(s.ID, s.Address, prev, peers.ChangeWait)
		} else {
			f = g.raft.DemoteVoter(s.ID, prev, peers.ChangeWait)
		}
		if err := until(g, f).Error(); err != nil {
			return raftError(err)
		}
		prev = f.Index()
	}
	return nil
}

// takeTurn waits until no change of voters or leadership transfer is in progress, and returns the function that lets
// the next one begin. The first of two changes alters the preferred leader, and a transfer would make the second one fail.
//
// The wait is limited, because a change that cannot be committed must not keep a leader from being replaced.
func (g *group) takeTurn() (end func()) {
	select {
	case g.turn <- struct{}{}:
		return func() { <-g.turn }
	case <-time.After(peers.AttemptWait):
	case <-g.ctx.Done():
	}
	return func() {}
}

// probeVoters describes each member for a change to the wanted voters. successors are the other nodes that
// remain voters and can lead.
func (g *group) probeVoters(ctx context.Context, members []raft.Server, wanted []raft.ServerID) (_ []placement.Voter, successors []string) {
	ctx, cancel := context.WithTimeout(ctx, peers.AttemptWait)
	defer cancel()
	voters, canLead := make([]placement.Voter, len(members)), make([]bool, len(members))
	var wg sync.WaitGroup
	for i, s := range members {
		x := &voters[i]
		*x = placement.Voter{Node: string(s.Address), Before: s.Suffrage == raft.Voter, After: slices.Contains(wanted, s.ID), Healthy: s.ID == g.node.raftID}
		if x.Healthy || !x.Before && !x.After {
			continue
		}
		wg.Go(func() {
			lag := uint64(nearEntries)
			if x.Before {
				lag = max(lag, g.node.opts.TrailingLogs)
			}
			p, ok := g.isFollowing(ctx, x.Node, lag)
			x.Healthy, canLead[i] = ok, ok && !p.Draining && x.Before && x.After
		})
	}
	wg.Wait()
	for i, x := range voters {
		if canLead[i] {
			successors = append(successors, x.Node)
		}
	}
	return voters, successors
}

// isFollowing reports whether a node follows this leader and lacks at most lag entries.
func (g *group) isFollowing(ctx context.Context, name string, lag uint64) (peers.Progress, bool) {
	at := g.fsm.consumed() // before the request, because the response is always somewhat outdated
	t, err := g.node.peers.Progress(ctx, name, g.id)
	if err != nil {
		return peers.Progress{}, false
	}
	return t[0], t[0].Term == g.raft.CurrentTerm() && t[0].Applied+lag >= at
}
