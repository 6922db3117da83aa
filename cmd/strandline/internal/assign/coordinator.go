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
	// stepTimeout is how long a step of a round waits for responses or a plan. Later rounds process those that are late.
	stepTimeout = 200 * time.Millisecond
)

// coordinator assigns the units during one term of this node as the leader. One goroutine uses it.
type coordinator struct {
	o         Options
	term      uint64
	ownShares func() [kinds]share
	publish   func(*decision)
	planner   planner
	peers     map[string]*peer // all members, including this node
	removed   bool             // a peer was removed since the last snapshot
	decision  *decision        // nil until the first plan is complete
	inherited clockReading     // the fastest clock that the previous leader knew
	responses chan response
	requests  sync.WaitGroup
}

// run coordinates until the term or ctx ends.
func (c *coordinator) run(ctx context.Context) {
	defer c.requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for c.term == c.o.Cluster.MetadataTerm() && ctx.Err() == nil {
		c.round(ctx)
		c.receive(ctx, roundInterval, func() bool { return false })
	}
}

// round collects the reports, starts a plan if anything has changed, and sends the grants, which renew the leases.
// Each peer has at most one request in flight, so a slow one takes several rounds for this sequence, and delays no
// other. During a slow plan, the grants follow the previous decision.
func (c *coordinator) round(ctx context.Context) {
	c.updateMembers()
	for _, p := range c.peers {
		if !p.busy && !p.ungranted {
			c.requestReport(ctx, p)
		}
	}
	first := c.decision == nil && !c.planner.busy()
	if first { // A node that has not responded yet would lose its units.
		c.receive(ctx, requestTimeout+stepTimeout, func() bool { return !c.anyPeer(func(p *peer) bool { return p.busy }) })
	}
	c.awaitStep(ctx)

	c.adopt(c.planner.poll())
	changed := first || c.removed || c.anyPeer(func(p *peer) bool { return p.changed })
	if changed && !c.planner.busy() {
		c.startPlan()
		c.adopt(c.planner.await(ctx, stepTimeout))
	}
	d := c.decision
	if d == nil {
		d = keepRunning(c.snapshot())
	}

	moves := c.moves(d)
	if len(moves) > 0 && confirmLeadership(ctx, c.o.Cluster, c.term) != nil {
		for _, p := range c.peers {
			p.ungranted = false // its report is outdated now
		}
		return
	}
	c.sendGrants(ctx, d, moves)
	c.awaitStep(ctx)
	if len(moves) > 0 { // start the units that have just stopped
		c.sendGrants(ctx, d, c.moves(d))
		c.awaitStep(ctx)
	}
}

// updateMembers updates the set of peers and their health.
func (c *coordinator) updateMembers() {
	members := c.o.Cluster.Members()
	for name := range c.peers {
		if _, ok := members[name]; !ok {
			delete(c.peers, name)
			c.removed = true
		}
	}
	for name, spared := range members {
		if c.peers[name] == nil {
			c.peers[name] = &peer{name: name, clock: c.inherited}
		}
		c.peers[name].setHealth(c.o.Cluster, spared)
	}
}

func (c *coordinator) anyPeer(f func(*peer) bool) bool {
	for _, p := range c.peers {
		if f(p) {
			return true
		}
	}
	return false
}

// requestReport requests the changes since a peer's last report. The base of its first report is this node's own
// state, because nodes normally offer the same units.
func (c *coordinator) requestReport(ctx context.Context, p *peer) {
	r := response{costs: time.Since(p.costsFetched) >= costInterval}
	switch {
	case p.resync:
	case p.responded.IsZero():
		r.base = c.ownShares()
	default:
		r.base = p.shares
	}
	c.request(ctx, p, func() response {
		r.report, r.err = callReport.OnNode(ctx, c.o.Cluster, p.name, reportQuery{Bases: digestsOf(r.base), Costs: r.costs})
		return r
	})
}

// knownList returns a list that any peer has reported, and whether there is one with the digest.
func (c *coordinator) knownList(kind, index int, digest uint64) (list, bool) {
	for _, p := range c.peers {
		if l := p.shares[kind][index]; l.digest == digest {
			return l, true
		}
	}
	return list{}, false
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
			r.peer.receive(r, c.knownList)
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

// startPlan passes the current state to the planner.
func (c *coordinator) startPlan() {
	c.removed = false
	for _, p := range c.peers {
		p.changed = false
	}
	c.planner.start(c.snapshot())
}

func (c *coordinator) snapshot() snapshot {
	s := snapshot{term: c.term, leader: c.o.Node}
	if c.decision != nil {
		s.previous = c.decision.units
	}
	for _, name := range slices.Sorted(maps.Keys(c.peers)) {
		if p := c.peers[name]; p.status.live {
			for kind := range kinds {
				s.nodes[kind] = append(s.nodes[kind], p.node(kind))
			}
		}
	}
	return s
}

// adopt replaces the decision, unless d is nil.
func (c *coordinator) adopt(d *decision) {
	if d != nil {
		c.decision = d
		c.publish(d)
	}
}

// moves returns what each responding peer must change to follow a decision. It omits the peers that already do.
func (c *coordinator) moves(d *decision) map[*peer]move {
	moves := map[*peer]move{}
	for _, p := range c.peers {
		if !p.status.live {
			continue
		}
		if m := d.moveOf(p); !m.empty() {
			moves[p] = m
		}
	}
	return moves
}

// sendGrants sends a grant to each peer that has reported since its last one, or that can now start units. A unit
// starts only when no responding node runs it, so that the new owner can fetch its final state.
func (c *coordinator) sendGrants(ctx context.Context, d *decision, moves map[*peer]move) {
	var fastest int64
	stopping := [kinds]map[uint64]bool{{}, {}}
	for _, p := range c.peers {
		fastest = max(fastest, p.clock.now())
		for kind, units := range moves[p].stop {
			for _, e := range units {
				stopping[kind][e.key] = true
			}
		}
	}
	for _, p := range c.peers {
		if p.busy || p.token == 0 {
			continue
		}
		m := moves[p]
		for kind, units := range m.start {
			m.start[kind] = slices.DeleteFunc(slices.Clone(units), func(e entry) bool { return stopping[kind][e.key] })
		}
		if !p.ungranted && !m.starts() {
			continue
		}
		g := grant{Token: p.token, Time: fastest, Planning: c.planner.busy()}
		g.setMove(m)
		if p.nodes != d.nodesDigest {
			g.Nodes = d.nodes
		}
		p.sending(m)
		c.request(ctx, p, func() response {
			_, err := callGrant.OnNode(ctx, c.o.Cluster, p.name, g)
			return response{grant: &m, err: err}
		})
	}
}
