package peers

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// Pool holds the links to the other nodes, by name. Each node has two links, which are created on first use and
// reconnect automatically.
type Pool struct {
	me      string          // this node
	ctx     context.Context // ends all links
	wg      *sync.WaitGroup // tracks the goroutines of the links
	options *rpc.LinkOptions
	local   Handler // handles this node's requests to itself
	mu      struct {
		sync.Mutex
		links map[string]*rpc.Link
		bulks map[string]*rpc.Link // for large messages, so that they delay no others
		stop  map[*rpc.Link]context.CancelFunc
	}
}

// Handler starts to process a request and returns without blocking. It calls respond exactly once.
type Handler func(ctx context.Context, from *rpc.Wire, m *rpc.Message, respond func([]byte, error))

// NewPool returns the pool of the node named me. Its links run until ctx ends.
func NewPool(ctx context.Context, wg *sync.WaitGroup, me string, o *rpc.LinkOptions, local Handler) *Pool {
	p := &Pool{me: me, ctx: ctx, wg: wg, options: o, local: local}
	p.mu.links, p.mu.bulks, p.mu.stop = map[string]*rpc.Link{}, map[string]*rpc.Link{}, map[*rpc.Link]context.CancelFunc{}
	return p
}

// Self returns the name of this node.
func (p *Pool) Self() string { return p.me }

// Buffers returns the frame buffers that the links share.
func (p *Pool) Buffers() *rpc.Buffers { return p.options.Buffers }

// Link returns the link to a node, or to an address.
func (p *Pool) Link(to string) *rpc.Link { return p.linkIn(p.mu.links, to, false) }

// Bulk returns the second link to a node, for large messages. A link detects a dead connection only while a
// request waits, so after a power failure of the peer, the next read would hang for rpc.SilenceTimeout.
// The link is therefore replaced if it has been idle since the first link last connected.
func (p *Pool) Bulk(to string) *rpc.Link { return p.linkIn(p.mu.bulks, to, true) }

func (p *Pool) linkIn(links map[string]*rpc.Link, to string, bulk bool) *rpc.Link {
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
			l.Run(ctx) // returns immediately, and makes all requests fail
		}
	}
	return l
}

// links returns the links, except those for large messages.
func (p *Pool) links() []*rpc.Link {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Values(p.mu.links))
}

// Reachable reports whether another node responds on its link.
func (p *Pool) Reachable(name string) bool { return p.Link(name).Answers() }

// Connected returns the names of the reachable nodes.
func (p *Pool) Connected() (names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, l := range p.mu.links {
		if l.Answers() {
			names = append(names, name)
		}
	}
	return names
}

// Reconnect closes all connections, so that the links send a new greeting.
func (p *Pool) Reconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, links := range []map[string]*rpc.Link{p.mu.links, p.mu.bulks} {
		for _, l := range links {
			l.Drop()
		}
	}
}

// Call sends a request to a node, which may be this one, and returns the response.
func (p *Pool) Call(ctx context.Context, name string, k rpc.Kind, id uint64, data []byte) ([]byte, error) {
	if name != p.me {
		return p.Link(name).Call(ctx, k, id, data)
	}
	ch := make(chan rpc.Reply, 1)
	p.local(ctx, nil, &rpc.Message{Kind: k, Group: id, Data: data}, func(b []byte, err error) { ch <- rpc.Reply{Data: b, Err: err} })
	select {
	case r := <-ch:
		return r.Data, r.Err
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", model.ErrUnavailable, context.Cause(ctx))
	}
}

// Progress is the state of a node's replica of one group.
type Progress struct {
	Term     uint64
	Applied  uint64 // index of the last applied entry
	Draining bool   // the node does not accept leadership
}

// Progress requests the state of another node's replica of each group.
func (p *Pool) Progress(ctx context.Context, name string, groups ...uint64) ([]Progress, error) {
	b, err := p.Link(name).Call(ctx, rpc.KindTerms, 0, wire.PutUvarints(nil, groups...))
	if err != nil {
		return nil, err
	}
	d := wire.Decode(b)
	out := make([]Progress, len(groups))
	for i := range out {
		out[i] = Progress{d.Uvarint(), d.Uvarint(), d.Bool()}
	}
	return out, d.End()
}

// Without returns a copy of names that omits name.
func Without(names []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(x string) bool { return x == name })
}
