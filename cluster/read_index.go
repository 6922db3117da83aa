package cluster

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// readIndex brings replicas here to what a read wants to see. It asks the leaders of their groups
// for an entry that the replicas must have come to: Raft's read index.
type readIndex struct{ leaders *leaders }

// ask asks a node for the indexes of groups that it leads. A 0, or nothing, stands for a group of
// which it can't tell.
func (x *readIndex) ask(ctx context.Context, leader string, groups []*group, level Level) []uint64 {
	if leader == "" {
		return nil
	}
	ctx, cancel := x.leaders.whileLed(ctx, leader, groups)
	defer cancel()
	switch leader {
	case x.leaders.peers.Self():
		indexes, _ := x.indexes(ctx, groups, level)
		return indexes
	}
	req := wire.PutBytes(wire.PutUvarints(nil, uint64(level)), x.leaders.peers.Self())
	for _, g := range groups {
		req = wire.PutUvarints(req, g.id)
	}
	to, mode := x.route(leader)
	b, err := x.leaders.peers.Link(to).Call(ctx, rpc.KindReadIndex, mode, req)
	if err != nil {
		return nil
	}
	var out []uint64
	for d := wire.Decode(b); len(d.B) > 0; {
		out = append(out, d.Uvarint())
	}
	return out
}

// The modes of a rpc.KindReadIndex request, which are sent as rpc.Message.Group. A version without relays treats both
// alike, and returns no index for a group that it does not lead.
const (
	readIndexDirect = iota
	readIndexRelayed
)

// route returns the node that receives a request for a leader, and the mode of the request. If a link fails in one
// direction, a replica stays current although it cannot connect to its leader, so a third node relays the request.
func (x *readIndex) route(leader string) (to string, mode uint64) {
	pool := x.leaders.peers
	if pool.Reachable(leader) {
		return leader, readIndexDirect
	}
	relays := slices.DeleteFunc(slices.Clone(x.leaders.Nodes()), func(name string) bool {
		return name == pool.Self() || !pool.Reachable(name)
	})
	if len(relays) == 0 {
		return leader, readIndexDirect
	}
	return relays[rand.IntN(len(relays))], readIndexRelayed // so that a retry can choose one that reaches the leader
}

// relay passes a request to the leader of a group, and returns its response.
func (x *readIndex) relay(ctx context.Context, group uint64, request []byte) ([]byte, error) {
	leader, err := x.leaders.find(ctx, group)
	if err != nil {
		return nil, err
	}
	b, err := x.leaders.peers.Call(ctx, leader.name, rpc.KindReadIndex, readIndexDirect, request)
	if err != nil || wire.Decode(b).Uvarint() == 0 { // it may no longer be the leader
		x.leaders.forget(group)
	}
	return b, err
}

// answer handles the request of ask. The requesting node waits for the indexes, so it is notified immediately that
// they are committed.
func (x *readIndex) answer(ctx context.Context, mode uint64, data []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, peers.AttemptWait)
	defer cancel()
	d := wire.Decode(data)
	level, from := Level(d.Uvarint()), string(d.Bytes())
	if mode == readIndexRelayed {
		first := d.Uvarint() // all groups of a request have the same leader
		if d.Bad {
			return nil, rpc.ErrMessage
		}
		return x.relay(ctx, first, data)
	}
	var groups []*group
	for len(d.B) > 0 {
		g := x.leaders.groups.get(d.Uvarint())
		if g == nil {
			return nil, wire.ErrNoReplica
		}
		groups = append(groups, g)
	}
	if err := d.End(); err != nil {
		return nil, err
	}
	indexes, terms := x.indexes(ctx, groups, level)
	for i, g := range groups {
		if indexes[i] != 0 {
			g.announceTo(raftlog.Position{Term: terms[i], Index: indexes[i]}, from)
		}
	}
	return wire.PutUvarints(nil, indexes...), nil
}

// indexes returns an index for each group that this node leads, and the terms in which it led them.
// A replica that has come to the index shows what the level asks for. It is 0 for the other groups.
//
// An entry of the leader's own term is committed first, so that its commit index covers everything
// acknowledged in earlier terms. At level Linearizable a majority must say, after the call began,
// that it knows no later term.
func (x *readIndex) indexes(ctx context.Context, groups []*group, level Level) (indexes, terms []uint64) {
	indexes, terms = make([]uint64, len(groups)), make([]uint64, len(groups))
	for i, g := range groups {
		terms[i] = g.raft.CurrentTerm()
		if g.leads() && g.fsm.wait(ctx, 0, terms[i]) == nil {
			indexes[i] = g.CommitIndexInTerm(terms[i])
		}
	}
	if level == Linearizable {
		x.confirm(ctx, groups, terms, indexes)
	}
	return indexes, terms
}

// confirm clears the index of each group of which no majority knows the term as the newest. It asks
// each peer once for all groups.
//
// A node may answer with a later folder for a voter that is lost. No harm comes of it: whoever
// leads takes the lost voter out, by a majority, before it lets the later one in. So if that one
// knows this term, it knows none in which another node leads.
func (x *readIndex) confirm(ctx context.Context, groups []*group, terms, indexes []uint64) {
	missing := make([]int, len(groups)) // votes to a majority
	asked := map[string][]int{}         // by node
	for i, g := range groups {
		if indexes[i] == 0 {
			continue
		}
		voters := g.voters()
		missing[i] = len(voters)/2 + 1
		for _, s := range voters {
			if s.ID != g.node.raftID {
				asked[string(s.Address)] = append(asked[string(s.Address)], i)
			} else if g.raft.CurrentTerm() == terms[i] {
				missing[i]--
			}
		}
	}
	type answer struct {
		of      []int
		members []peers.Progress
	}
	answers := make(chan answer, len(asked))
	for name, of := range asked {
		go func() {
			ids := make([]uint64, len(of))
			for k, i := range of {
				ids[k] = groups[i].id
			}
			ts, err := x.leaders.peers.Progress(ctx, name, ids...)
			if err != nil {
				ts = nil
			}
			answers <- answer{of, ts}
		}()
	}
	for range asked {
		a := <-answers
		for k, t := range a.members {
			if i := a.of[k]; t.Term == terms[i] {
				missing[i]--
			}
		}
		if slices.Max(missing) <= 0 {
			break
		}
	}
	for i := range groups {
		if missing[i] > 0 {
			indexes[i] = 0
		}
	}
}

// answerTerms says how far this node is in each of the groups.
func (n *Node) answerTerms(data []byte) ([]byte, error) {
	var out []byte
	for d := wire.Decode(data); len(d.B) > 0; {
		g := n.groups.get(d.Uvarint())
		if g == nil { // nothing can be said; no leader has term 0
			out = wire.PutBool(wire.PutUvarints(out, 0, 0), true)
			continue
		}
		out = wire.PutUvarints(out, g.raft.CurrentTerm(), g.fsm.consumed())
		out = wire.PutBool(out, n.wantsNoLeadership())
	}
	return out, nil
}
