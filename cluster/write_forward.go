package cluster

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// forwarder delivers proposals to their group's leader, which is the local replica or another node.
// A third node relays them if the leader is unreachable.
type forwarder struct {
	ctx     context.Context // ends with the node
	silence time.Duration   // time without a response after which writes to a node are relayed
	leaders *leaders
}

// linkTo returns the link to a group's leader, or nil if the leader is local or unknown.
func (f *forwarder) linkTo(id uint64) *rpc.Link {
	if l := f.leaders.known(id); l.name != "" && l.name != f.leaders.peers.Self() {
		return f.leaders.peers.Link(l.name)
	}
	return nil
}

// propose delivers a proposal to its group's leader without blocking. It gets the leader from the local replica,
// from the cache or from other nodes, in that order.
func (f *forwarder) propose(id uint64, p *proposal) {
	if g := f.leaders.groups.get(id); g != nil && (g.leads() || f.leaders.localName(id) != "") {
		f.proposeViaReplica(g, p)
		return
	}
	if l := f.leaders.remembered(id); l.name != "" && l.name != f.leaders.peers.Self() {
		f.forward(l, id, p)
		return
	}
	p.op = bytes.Clone(p.op) // the caller may reuse it before this attempt ends
	go f.findAndForward(id, p)
}

// findAndForward queries other nodes for a group's leader, and forwards a proposal to it.
func (f *forwarder) findAndForward(id uint64, p *proposal) {
	l, err := f.leaders.find(f.ctx, id)
	if p.superseded() { // a new leader may not have seen the later attempt
		p.done(0, engine.Result{}, errSuperseded)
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
}

// proposeViaReplica submits a proposal if the local replica is the leader, and otherwise forwards it to that replica's leader.
func (f *forwarder) proposeViaReplica(g *group, p *proposal) {
	l := g.lead()
	if g.leads() {
		p.op = bytes.Clone(p.op) // the caller may reuse it before this attempt ends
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

// forward sends a proposal to a remote leader, through a relay if the leader is not responding. If no node is
// responding, the attempt fails immediately, so that its retry can find a new leader.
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

// silent reports whether a node has stopped responding to this one.
func (f *forwarder) silent(name string) bool { return f.leaders.peers.Link(name).Silent(f.silence) }

// relay delivers a proposal for a node that cannot reach the leader.
func (f *forwarder) relay(ctx context.Context, id uint64, s stamp, op []byte, respond func([]byte, error)) {
	p := forwardedProposal(s, op, respond)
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

// forwardTo sends a proposal to a node. It encodes the operation before it returns.
func (f *forwarder) forwardTo(to string, k rpc.Kind, id uint64, p *proposal) {
	l := f.leaders.peers.Link(to)
	m := &rpc.Message{Kind: k, Group: id, Put: p.put}
	end := l.Trace(p.origin, m)
	l.Send(m, nil, func(b []byte, err error) {
		end(err)
		var index uint64
		var r engine.Result
		if err == nil {
			d := wire.Decode(b)
			index, r = d.Outcome()
			err = d.End()
		} else {
			f.leaders.forget(id)
		}
		p.done(index, r, err)
	})
}
