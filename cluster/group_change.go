package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// membership asks the leaders of groups for their members, and has them changed.
type membership struct{ leaders *leaders }

// View returns what a group's leader says of it.
func (m *membership) View(ctx context.Context, id uint64) (*wire.GroupView, error) {
	b, err := m.leaders.call(ctx, rpc.KindConfig, id, nil)
	if err != nil {
		return nil, err
	}
	v := &wire.GroupView{}
	return v, json.Unmarshal(b, v)
}

// answerConfig is the other side: only a leader that a majority has followed in its term
// can tell, and only of members that are committed. What is in its log alone the next leader may
// overrule, when one that is to go by it has deleted what it holds and a move has gone on.
func (g *group) answerConfig(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, peers.AttemptWait)
	defer cancel()
	indexes, terms := g.node.readIndex.indexes(ctx, []*group{g}, Linearizable)
	if indexes[0] == 0 {
		return nil, wire.ErrNotLeader
	}
	members, committed := g.members()
	if !committed {
		return nil, fmt.Errorf("%w: a membership change of %s is in progress", model.ErrUnavailable, g.name())
	}
	v := wire.GroupView{Index: members.Index, Term: terms[0], Consumed: g.fsm.consumed(), Leader: g.node.name}
	for _, s := range members.Servers() {
		v.Servers = append(v.Servers, wire.ServerView{ID: s.ID, Node: string(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	return json.Marshal(&v)
}

// Change has a group's leader change its members.
func (m *membership) Change(ctx context.Context, id uint64, c *wire.GroupChange) error {
	b, err := json.Marshal(c)
	if err != nil {
		return err
	}
	_, err = m.leaders.call(ctx, rpc.KindChange, id, b)
	return err
}

// answerChange is the other side of change.
func (g *group) answerChange(ctx context.Context, data []byte) error {
	var c wire.GroupChange
	if err := json.Unmarshal(data, &c); err != nil {
		return fmt.Errorf("%w: %w", rpc.ErrMessage, err)
	}
	if !g.leads() {
		return wire.ErrNotLeader
	}
	var f raft.Future
	switch {
	case len(c.Voters) > 0:
		return g.changeVoters(ctx, &c)
	case c.Add != "":
		f = g.raft.AddNonvoter(c.Add, raft.ServerAddress(wire.NodeName(c.Add)), c.Prev, peers.ChangeWait)
	case c.Promote != "":
		if err := g.checkMayVote(ctx, &c); err != nil {
			return err
		}
		f = g.raft.AddVoter(c.Promote, raft.ServerAddress(wire.NodeName(c.Promote)), c.Prev, peers.ChangeWait)
	case c.Remove != "":
		if err := g.checkMaySpare(ctx, c.Remove, &c); err != nil {
			return err
		}
		f = g.raft.RemoveServer(c.Remove, c.Prev, peers.ChangeWait)
	case c.Transfer != "":
		return g.handLeadershipTo(c.Transfer)
	default:
		return rpc.ErrMessage
	}
	if err := until(g, f).Error(); err != nil {
		return raftError(err)
	}
	return nil
}

// bindToMembers returns the members as they are, and makes a change one that is meant for them
// unless it is meant for others.
func (g *group) bindToMembers(c *wire.GroupChange) (*raft.Configuration, error) {
	seen, _ := g.members()
	if len(seen.Data) == 0 {
		return nil, fmt.Errorf("%w: this node does not know the members of %s", model.ErrUnavailable, g.name())
	}
	if c.Prev == 0 {
		c.Prev = seen.Index
	}
	members := raft.DecodeConfiguration(seen.Data)
	return &members, nil
}

// checkMayVote returns nil if a change gives a vote to a member that has caught up, and makes it
// meant for the members among which that was found: Raft would take in anew one that has left.
func (g *group) checkMayVote(ctx context.Context, c *wire.GroupChange) error {
	members, err := g.bindToMembers(c)
	if err != nil {
		return err
	}
	if suffrageIn(members, c.Promote) == nil {
		return fmt.Errorf("%w: %s is not a member", wire.ErrBehind, c.Promote)
	}
	at := g.fsm.consumed() // before it answers: over a slow link it is always some entries behind what is here by then
	t, err := g.node.peers.Progress(ctx, wire.NodeName(c.Promote), g.id)
	if err == nil && t[0].Applied+nearEntries < at {
		err = fmt.Errorf("%w: at entry %d of %d", wire.ErrBehind, t[0].Applied, at)
	}
	return err
}

// checkMaySpare returns nil if a change takes a vote from a member without which the others can go
// on: a majority of the voters that stay is there. Raft counts by them from the moment that
// the change is in its log, so that otherwise nothing would be committed from then on, not
// even a way back. The change is meant for the members among which that was found.
func (g *group) checkMaySpare(ctx context.Context, id raft.ServerID, c *wire.GroupChange) error {
	members, err := g.bindToMembers(c)
	if err != nil {
		return err
	}
	if state := suffrageIn(members, id); state == nil || *state != voter {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AttemptWait)
	defer cancel()
	var stay errgroup.Group
	var away []string
	var mu sync.Mutex
	voters := 0
	for _, s := range members.Servers {
		if s.Suffrage != raft.Voter || s.ID == id {
			continue
		}
		voters++
		stay.Go(func() error {
			if s.ID == g.node.raftID {
				return nil
			}
			if _, ok := g.isFollowing(ctx, string(s.Address), g.node.opts.TrailingLogs); !ok {
				mu.Lock()
				defer mu.Unlock()
				away = append(away, string(s.Address))
			}
			return nil
		})
	}
	_ = stay.Wait() // away has what was found
	if slices.Sort(away); voters > 0 && voters-len(away) <= voters/2 {
		return fmt.Errorf("%w: %s would lose quorum without %s while %s is down or far behind; start that node, or remove it with --force",
			model.ErrUnavailable, g.name(), wire.NodeName(id), strings.Join(away, ", "))
	}
	return nil
}

// handLeadershipTo gives the leadership to the named voter; "*": to any other.
func (g *group) handLeadershipTo(name string) error {
	for _, s := range g.voters() {
		if to := string(s.Address); to != g.node.name && (name == "*" || name == to) && g.tryTransfer(s) {
			return nil
		}
	}
	return fmt.Errorf("%w: %s cannot currently become the leader of %s", model.ErrUnavailable, name, g.name())
}

// CaughtUp reports whether a node's replica of a group is close to its leader.
func (m *membership) CaughtUp(ctx context.Context, name string, id uint64, v *wire.GroupView) bool {
	if name == m.leaders.peers.Self() {
		g := m.leaders.groups.get(id)
		return g != nil && g.fsm.consumed()+nearEntries >= v.Consumed
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AttemptWait)
	defer cancel()
	t, err := m.leaders.peers.Progress(ctx, name, id)
	return err == nil && t[0].Term > 0 && t[0].Applied+nearEntries >= v.Consumed
}
