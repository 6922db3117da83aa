package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// forwarder brings proposals to the leaders of their groups: to the replica here if that leads, or
// to another node, via a third one if there is no connection.
type forwarder struct {
	ctx     context.Context // ends with the node
	silence time.Duration   // without an answer, after which a node is gone around
	leaders *leaders
}

// linkTo returns the link on which a proposal to a group would go; nil if it stays here, or
// the leader is not known.
func (f *forwarder) linkTo(id uint64) *rpc.Link {
	if l := f.leaders.known(id); l.name != "" && l.name != f.leaders.peers.Self() {
		return f.leaders.peers.Link(l.name)
	}
	return nil
}

// propose brings a proposal to the leader of its group, wherever it is.
func (f *forwarder) propose(id uint64, p *proposal) {
	if g := f.leaders.groups.get(id); g != nil && (g.leads() || f.leaders.localName(id) != "") {
		f.proposeAsKnown(g, p)
		return
	}
	if l := f.leaders.remembered(id); l.name != "" && l.name != f.leaders.peers.Self() {
		f.forward(l, id, p)
		return
	}
	p.op = bytes.Clone(p.op) // its owner may go on meanwhile
	go func() {              // its first time, or after a change of leader
		l, err := f.leaders.find(f.ctx, id)
		if p.overtaken() { // this leader may know nothing of what overtook it
			p.done(0, engine.Result{}, errOvertaken)
			return
		}
		if err == nil && l.name == f.leaders.peers.Self() {
			err = wire.ErrNotLeader
		}
		if err != nil {
			f.leaders.forget(id)
			p.done(0, engine.Result{}, err)
			return
		}
		f.forward(l, id, p)
	}()
}

// proposeAsKnown brings a proposal to the leader that the replica here knows, which may be itself.
func (f *forwarder) proposeAsKnown(g *group, p *proposal) {
	l := g.lead()
	if g.leads() {
		p.op = bytes.Clone(p.op) // its owner may go on without this attempt's answer
		p.stamp.term = l.term
		g.submit(p)
		return
	}
	if l.name == "" || l.name == f.leaders.peers.Self() {
		p.done(0, engine.Result{}, fmt.Errorf("%w: group %d has no leader", model.ErrUnavailable, g.id))
		return
	}
	f.forward(l, g.id, p)
}

// forward sends a proposal to a group's leader, via a peer if that one is silent. Into
// silence nothing is sent: there would be no answer, and there may soon be another leader.
func (f *forwarder) forward(l lead, id uint64, p *proposal) {
	p.stamp.term = l.term
	if !f.silent(l.name) {
		f.forwardTo(l.name, rpc.KindWrite, id, p)
		return
	}
	for _, via := range f.leaders.Nodes() {
		if via != f.leaders.peers.Self() && via != l.name && !f.silent(via) {
			f.forwardTo(via, rpc.KindRelayed, id, p)
			return
		}
	}
	f.leaders.forget(id)
	p.done(0, engine.Result{}, rpc.ErrSilent)
}

// silent tells whether a node does not answer this one, so that writes go via a peer.
func (f *forwarder) silent(name string) bool { return f.leaders.peers.Link(name).Silent(f.silence) }

// relay proposes, or sends to the leader, what comes from a node that can't reach it.
func (f *forwarder) relay(ctx context.Context, id uint64, s stamp, op []byte, respond func([]byte, error)) {
	p := proposalFor(s, op, respond)
	p.origin = rpc.OriginOf(ctx)
	if g := f.leaders.groups.get(id); g != nil && g.leads() {
		g.submit(p)
		return
	}
	leader := f.leaders.known(id).name
	if leader == "" || leader == f.leaders.peers.Self() || f.silent(leader) {
		respond(nil, wire.ErrNotLeader)
		return
	}
	f.forwardTo(leader, rpc.KindWrite, id, p)
}

// forwardTo sends a proposal to a node, encoded before it returns.
func (f *forwarder) forwardTo(to string, k rpc.Kind, id uint64, p *proposal) {
	l := f.leaders.peers.Link(to)
	m := &rpc.Message{Kind: k, Group: id, Put: p.put}
	plain := l.Plain.Load()
	if plain {
		m = &rpc.Message{Kind: k.Unstamped(), Group: id, Data: p.op}
	}
	end := l.Trace(p.origin, m)
	l.Send(m, nil, func(b []byte, err error) {
		end(err)
		if errors.Is(err, rpc.ErrMessage) && !plain {
			l.Plain.Store(true)
			err = errEarlier // and not here: the operation may have been overtaken
		}
		var index uint64
		var r engine.Result
		if err == nil {
			d := wire.Decode(b)
			index, r = d.Outcome(!plain)
			err = d.End()
		} else {
			f.leaders.forget(id)
		}
		p.done(index, r, err)
	})
}
