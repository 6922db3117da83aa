package assign

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	roundInterval  = 500 * time.Millisecond
	requestTimeout = 2 * time.Second
	// stepTimeout is how long a step of a round waits for responses. Later rounds process those that are late.
	stepTimeout = 200 * time.Millisecond
)

// coordinator assigns the units during one term of this node as the leader. One goroutine uses it.
type coordinator struct {
	o         Options
	term      uint64
	peers     map[string]*peer // all members, including this node
	decision  *decision
	inherited clockReading // the fastest clock that the previous leader knew
	responses chan response
	requests  sync.WaitGroup
}

// decision is an immutable plan for all kinds of work.
type decision struct {
	term         uint64
	nodes        []string // that responded recently
	synchronized bool     // at least one of them knows all units
	units        [kinds]map[uint64]unit
}

// run coordinates until the term or ctx ends.
func (c *coordinator) run(ctx context.Context, publish func(*decision)) {
	defer c.requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for c.term == c.o.Cluster.MetadataTerm() && ctx.Err() == nil {
		c.round(ctx, publish)
		c.receive(ctx, roundInterval, func() bool { return false })
	}
}

// round collects the reports, decides if anything has changed, and sends the grants. Each peer has at most
// one request in flight, so a slow one takes several rounds for this sequence, and delays no other.
func (c *coordinator) round(ctx context.Context, publish func(*decision)) {
	changed := c.updateMembers() || c.decision == nil
	for _, p := range c.peers {
		if !p.busy && !p.ungranted {
			c.requestReport(ctx, p)
		}
	}
	if c.decision == nil { // A node that has not responded yet would lose its units.
		c.receive(ctx, requestTimeout+stepTimeout, func() bool { return !c.anyPeer(func(p *peer) bool { return p.busy }) })
	}
	c.awaitStep(ctx)

	changed = changed || c.anyPeer(func(p *peer) bool { return p.changed })
	if changed {
		c.decide()
		publish(c.decision)
	}
	moves := c.anyPeer(func(p *peer) bool { return p.pending.stops() || p.pending.starts() })
	if moves && confirmLeadership(ctx, c.o.Cluster, c.term) != nil {
		for _, p := range c.peers {
			p.ungranted = false // its report is outdated now
		}
		return
	}
	c.sendGrants(ctx)
	c.awaitStep(ctx)
	if moves { // start the units that have just stopped
		c.sendGrants(ctx)
		c.awaitStep(ctx)
	}
}

// updateMembers updates the set of peers and their health, and reports whether one was removed.
func (c *coordinator) updateMembers() (removed bool) {
	members := c.o.Cluster.Members()
	for name := range c.peers {
		if _, ok := members[name]; !ok {
			delete(c.peers, name)
			removed = true
		}
	}
	for name, spared := range members {
		if c.peers[name] == nil {
			c.peers[name] = &peer{name: name, clock: c.inherited}
		}
		c.peers[name].setHealth(c.o.Cluster, spared)
	}
	return removed
}

func (c *coordinator) anyPeer(f func(*peer) bool) bool {
	for _, p := range c.peers {
		if f(p) {
			return true
		}
	}
	return false
}

func (c *coordinator) requestReport(ctx context.Context, p *peer) {
	known := p.revision
	if time.Since(p.fetched) >= costInterval {
		known = 0
	}
	c.request(ctx, p, func() response {
		state, err := callReport.OnNode(ctx, c.o.Cluster, p.name, known)
		return response{report: state, err: err}
	})
}

// request runs call in the background, and passes its result to receive.
func (c *coordinator) request(ctx context.Context, p *peer, call func() response) {
	p.busy = true
	sent := time.Now()
	c.requests.Go(func() {
		r := call()
		r.peer = p
		r.sent = sent
		r.received = time.Now()
		select {
		case c.responses <- r:
		case <-ctx.Done():
		}
	})
}

// receive processes responses until done returns true, but at most for the timeout.
func (c *coordinator) receive(ctx context.Context, timeout time.Duration, done func() bool) {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for !done() {
		select {
		case r := <-c.responses:
			r.peer.receive(r)
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// awaitStep waits for the peers that usually respond promptly.
func (c *coordinator) awaitStep(ctx context.Context) {
	c.receive(ctx, stepTimeout, func() bool { return !c.anyPeer(func(p *peer) bool { return p.busy && !p.lagging }) })
	for _, p := range c.peers {
		p.lagging = p.lagging || p.busy
	}
}

// decide replaces the decision, and derives the pending grants from it.
func (c *coordinator) decide() {
	d, previous := &decision{term: c.term}, c.decision
	if previous == nil {
		previous = &decision{}
	}
	for _, name := range slices.Sorted(maps.Keys(c.peers)) {
		p := c.peers[name]
		p.changed = false
		p.pending = grant{}
		if p.status.live {
			d.nodes = append(d.nodes, name)
			d.synchronized = d.synchronized || !p.status.unsynchronized
		}
	}
	for kind := range kinds {
		var nodes []*node
		for _, name := range d.nodes {
			p := c.peers[name]
			nodes = append(nodes, &node{share: p.shares[kind], name: name, fitness: p.status.fitness[kind],
				unsynchronized: p.status.unsynchronized, settled: p.status.settled, renewed: p.renewed})
		}
		d.units[kind] = plan(nodes, c.o.Node, previous.units[kind])
		for _, name := range d.nodes {
			p := c.peers[name]
			p.pending.Start[kind] = map[uint64]uint64{}
			for id := range p.shares[kind].Running {
				if d.units[kind][id].owner != name {
					p.pending.Stop[kind] = append(p.pending.Stop[kind], id)
				}
			}
		}
		for id, u := range d.units[kind] {
			if p := c.peers[u.owner]; !p.shares[kind].runs(id) {
				p.pending.Start[kind][id] = u.version
			}
		}
	}
	c.decision = d
}

// sendGrants sends a grant to each peer that has reported since its last one, or that can now start units.
func (c *coordinator) sendGrants(ctx context.Context) {
	var fastest int64
	for _, p := range c.peers {
		fastest = max(fastest, p.clock.now())
	}
	for _, p := range c.peers {
		if p.busy || p.token == 0 {
			continue
		}
		g := &grant{Token: p.token, Nodes: c.decision.nodes, Time: fastest, Stop: p.pending.Stop, Start: c.startable(p)}
		if !p.ungranted && !g.starts() {
			continue
		}
		p.sending(g)
		c.request(ctx, p, func() response {
			_, err := callGrant.OnNode(ctx, c.o.Cluster, p.name, *g)
			return response{grant: g, err: err}
		})
	}
}

// startable returns the pending units of a peer that no responding node still runs. Units are stopped before they
// are started elsewhere, so that the new owner can fetch their final state.
func (c *coordinator) startable(p *peer) (start [kinds]map[uint64]uint64) {
	for kind, pending := range p.pending.Start {
		start[kind] = maps.Clone(pending)
		maps.DeleteFunc(start[kind], func(id, _ uint64) bool {
			return c.anyPeer(func(other *peer) bool { return other.status.live && other.shares[kind].runs(id) })
		})
	}
	return start
}
