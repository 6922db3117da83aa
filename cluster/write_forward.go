package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard"
)

// forwarder delivers proposals to their group's leader, which is the local replica or another node.
// A third node relays them if the leader is unreachable.
type forwarder struct {
	ctx     context.Context // ends with the node
	silence time.Duration   // time without a response after which writes to a node are relayed
	leaders *leaders
	queue   *proposalQueue
	hashers leaderHashers
	buffers opBuffers
}

// propose delivers the proposals of one round to the leaders of their groups without blocking. Those for the
// same node are sent together, and before the local ones, because they take longer.
func (f *forwarder) propose(proposals ...*proposal) {
	var local []*proposal
	remote := map[string][]*proposal{}
	for _, p := range proposals {
		l := f.leaders.known(p.group)
		if g := f.leaders.groups.get(p.group); g != nil && g.leads() {
			p.g = g
			local = append(local, p)
		} else if l.name != "" && l.name != f.leaders.peers.Self() {
			p.setTerm(l.term)
			remote[l.name] = append(remote[l.name], p)
		} else {
			p.parts = p.parts.clone() // The requests may reuse their buffers before this attempt ends.
			go f.findAndForward(p)
		}
	}
	for _, leader := range slices.Sorted(maps.Keys(remote)) {
		f.forward(leader, remote[leader])
	}
	for _, p := range local {
		p.encode()
		p.setTerm(p.g.raft.CurrentTerm())
	}
	if len(local) > 0 {
		f.queue.submit(local...)
	}
}

// findAndForward queries other nodes for a group's leader, and forwards a proposal to it.
func (f *forwarder) findAndForward(p *proposal) {
	l, err := f.leaders.find(f.ctx, p.group)
	if p.superseded() { // a new leader may not have seen the later attempt
		p.done(0, shard.Result{}, errSuperseded)
		return
	}
	if err == nil && l.name == f.leaders.peers.Self() {
		err = wire.ErrNotLeader
	}
	if err != nil {
		f.fail(p, err)
		return
	}
	p.setTerm(l.term)
	f.forward(l.name, []*proposal{p})
}

// fail ends an attempt, and makes the next one look up the leader again.
func (f *forwarder) fail(p *proposal, err error) {
	f.leaders.forget(p.group)
	p.done(0, shard.Result{}, err)
}

// forward sends proposals to a remote leader, through a relay if the leader is not responding. If no node is
// responding, the attempts fail immediately, so that their retries can find a new leader.
func (f *forwarder) forward(leader string, proposals []*proposal) {
	if !f.silent(leader) {
		f.sendBatches(leader, proposals...)
		return
	}
	for _, via := range f.leaders.Nodes() {
		if via != f.leaders.peers.Self() && via != leader && !f.silent(via) {
			f.sendThrough(via, proposals)
			return
		}
	}
	for _, p := range proposals {
		f.fail(p, rpc.ErrSilent)
	}
}

// silent reports whether a node has stopped responding to this one.
func (f *forwarder) silent(name string) bool { return f.leaders.peers.Link(name).Silent(f.silence) }

// relay delivers a proposal for a node that cannot reach the leader.
func (f *forwarder) relay(ctx context.Context, id uint64, s stamp, op []byte, respond func([]byte, error)) {
	p := forwardedProposal(s, op, respond)
	p.group = id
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
	f.sendBatches(leader, p)
}

// sendThrough sends one message per proposal to a relay, with all labels. It encodes the operations before it returns.
func (f *forwarder) sendThrough(relay string, proposals []*proposal) {
	l := f.leaders.peers.Link(relay)
	for _, p := range proposals {
		p.encode()
		m := &rpc.Message{Kind: rpc.KindRelayed, Group: p.group, Put: p.put}
		end := l.Trace(p.origin, m)
		l.Send(m, nil, func(b []byte, err error) {
			end(err)
			if err != nil {
				f.fail(p, err)
				return
			}
			d := wire.Decode(b)
			index, r := d.Outcome()
			p.done(index, r, d.End())
		})
	}
}
