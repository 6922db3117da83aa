package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// peers are the ways to the other nodes, by name. Each has two links, which are made when they are
// first asked for, and connect again by themselves.
type peers struct {
	me      string          // this node
	ctx     context.Context // ends all links
	wg      *sync.WaitGroup // of the node, which joins them
	options *rpc.LinkOptions
	here    handler // answers what this node asks itself
	mu      struct {
		sync.Mutex
		links map[string]*rpc.Link
		bulks map[string]*rpc.Link // for what is large, so that it keeps nothing else waiting
		stop  map[*rpc.Link]context.CancelFunc
	}
}

// handler starts the work of a request and returns. It calls respond once, when that is done.
type handler func(ctx context.Context, from *rpc.Wire, m *rpc.Message, respond func([]byte, error))

func newPeers(ctx context.Context, wg *sync.WaitGroup, me string, o *rpc.LinkOptions, here handler) *peers {
	p := &peers{me: me, ctx: ctx, wg: wg, options: o, here: here}
	p.mu.links, p.mu.bulks, p.mu.stop = map[string]*rpc.Link{}, map[string]*rpc.Link{}, map[*rpc.Link]context.CancelFunc{}
	return p
}

// link returns the link to a node, or to an address.
func (p *peers) link(to string) *rpc.Link { return p.linkIn(p.mu.links, to, false) }

// bulk returns the second link to a node, for large messages. A link detects a dead connection only while a
// request waits, so after a power failure of the peer, the next read would hang for rpc.SilenceTimeout.
// The link is therefore replaced if it has been idle since the first link last connected.
func (p *peers) bulk(to string) *rpc.Link { return p.linkIn(p.mu.bulks, to, true) }

func (p *peers) linkIn(links map[string]*rpc.Link, to string, bulk bool) *rpc.Link {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := links[to]
	if first := p.mu.links[to]; bulk && l != nil && first != nil && l.IdleSinceConnect(first) {
		p.mu.stop[l]()
		delete(p.mu.stop, l)
		l = nil
	}
	if l == nil {
		ctx, stop := context.WithCancel(p.ctx)
		l = rpc.NewLink(p.options, to, bulk)
		links[to], p.mu.stop[l] = l, stop
		if ctx.Err() == nil {
			p.wg.Go(func() { l.Run(ctx) })
		} else {
			l.Run(ctx) // which has ended: nobody is to wait for it
		}
	}
	return l
}

// links returns the links on which requests go.
func (p *peers) links() []*rpc.Link {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Values(p.mu.links))
}

// connected returns those that answer on their links.
func (p *peers) connected() (names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, l := range p.mu.links {
		if l.Answers() {
			names = append(names, name)
		}
	}
	return names
}

// pingAll keeps the result of connected current, because a hung peer is noticed only when it is sent a
// request.
func (p *peers) pingAll() {
	for _, l := range p.links() {
		l.Ping()
	}
}

// reconnect ends the connections, so that new ones say what has become known.
func (p *peers) reconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, links := range []map[string]*rpc.Link{p.mu.links, p.mu.bulks} {
		for _, l := range links {
			l.Drop()
		}
	}
}

// call asks a node, which may be this one.
func (p *peers) call(ctx context.Context, name string, k rpc.Kind, id uint64, data []byte) ([]byte, error) {
	if name != p.me {
		return p.link(name).Call(ctx, k, id, data)
	}
	ch := make(chan rpc.Reply, 1)
	p.here(ctx, nil, &rpc.Message{Kind: k, Group: id, Data: data}, func(b []byte, err error) { ch <- rpc.Reply{Data: b, Err: err} })
	select {
	case r := <-ch:
		return r.Data, r.Err
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", model.ErrUnavailable, context.Cause(ctx))
	}
}
