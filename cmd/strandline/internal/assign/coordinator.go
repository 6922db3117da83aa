package assign

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	roundInterval  = 500 * time.Millisecond
	requestTimeout = 2 * time.Second
	// replaceAfter is how long a node can fail to respond before its units are granted to others.
	replaceAfter = 3 * time.Second
	// downRounds is the number of consecutive rounds after which a node is replaced earlier, if the requests fail
	// immediately. A node that is merely slow keeps its units for longer, because moving them adds to an overload.
	downRounds = 2
	// settleTime is how long a node must respond before units move to it only for balance.
	settleTime = 10 * time.Second
	// costInterval is the maximum age of the costs that the leader knows.
	costInterval = 30 * time.Second
)

// coordinator assigns the units during one term of this node as the leader. One goroutine uses it.
type coordinator struct {
	o        Options
	term     uint64
	peers    map[string]*peer // all members, including this node
	decision *decision
}

// decision is an immutable plan for all kinds of work.
type decision struct {
	term       uint64
	leaderOnly bool     // a member runs an older release
	nodes      []string // that responded recently
	units      [kinds]map[uint64]unit
}

// peer is the coordinator's view of a member.
type peer struct {
	status    status
	token     uint64 // of its report in this round; 0 if it did not respond
	revision  uint64
	shares    [kinds]share
	fetched   time.Time // when shares was received
	responded time.Time
	refusals  int       // consecutive requests that have failed immediately
	since     time.Time // of its uninterrupted responses
	changed   bool      // since the last decision
	pending   grant     // Stop and Start lead from shares to the decision
}

// status is the part of a peer's state that affects a decision, apart from its shares.
type status struct{ live, old, leaving, settled bool }

// round collects the reports, decides if anything has changed, and sends the grants. Units are stopped
// before they are started elsewhere, so that a new owner can fetch their final state.
func (c *coordinator) round(ctx context.Context, publish func(*decision)) {
	members, changed := c.o.Cluster.Members(), c.decision == nil
	for name := range c.peers {
		if _, ok := members[name]; !ok {
			delete(c.peers, name)
			changed = true
		}
	}
	for name := range members {
		if c.peers[name] == nil {
			c.peers[name] = &peer{}
		}
	}
	c.each(func(name string, p *peer) { c.collect(ctx, name, p, members[name]) })
	for _, p := range c.peers {
		changed, p.changed = changed || p.changed, false
	}
	if changed {
		c.decide()
		publish(c.decision)
	}
	confirm := false
	for _, p := range c.peers {
		confirm = confirm || p.pending.stops() || p.pending.starts()
	}
	if confirm && confirmLeadership(ctx, c.o.Cluster, c.term) != nil {
		return
	}
	c.each(func(name string, p *peer) { c.send(ctx, name, p, grant{Stop: p.pending.Stop}) })
	c.each(func(name string, p *peer) {
		if p.pending.starts() {
			c.send(ctx, name, p, grant{Start: p.pending.Start})
		}
	})
}

func (g *grant) stops() bool  { return len(g.Stop[Targets])+len(g.Stop[RuleGroups]) > 0 }
func (g *grant) starts() bool { return len(g.Start[Targets])+len(g.Start[RuleGroups]) > 0 }

func (c *coordinator) each(f func(string, *peer)) {
	var wg sync.WaitGroup
	for name, p := range c.peers {
		wg.Go(func() { f(name, p) })
	}
	wg.Wait()
}

// collect updates a peer from its report.
func (c *coordinator) collect(ctx context.Context, name string, p *peer, spared bool) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	known := p.revision
	if time.Since(p.fetched) >= costInterval {
		known = 0
	}
	var r report
	sent := time.Now()
	code, body, err := c.o.Cluster.AskNode(ctx, name, pathReport, encode(known))
	before, now := p.status, time.Now()
	if err != nil || code != http.StatusOK || json.Unmarshal(body, &r) != nil {
		p.token, p.since = 0, time.Time{}
		if p.refusals++; now.Sub(sent) > checkInterval {
			p.refusals = 0
		}
		live := before.live && p.refusals < downRounds && now.Sub(p.responded) < replaceAfter
		p.status = status{live: live, old: before.old || errors.Is(err, errors.ErrUnsupported), leaving: before.leaving}
	} else {
		if p.token, p.responded, p.refusals = r.Token, now, 0; p.since.IsZero() {
			p.since = now
		}
		if r.Shares != nil {
			p.revision, p.shares, p.fetched, p.changed = r.Revision, *r.Shares, now, true
		}
		p.status = status{live: true, leaving: r.Leaving || spared, settled: now.Sub(p.since) >= settleTime}
	}
	p.changed = p.changed || p.status != before
}

// decide replaces the decision, and derives the pending grants from it.
func (c *coordinator) decide() {
	d, previous := &decision{term: c.term}, c.decision
	if previous == nil {
		previous = &decision{}
	}
	for _, name := range slices.Sorted(maps.Keys(c.peers)) {
		p := c.peers[name]
		if p.pending, d.leaderOnly = (grant{}), d.leaderOnly || p.status.old; p.status.live {
			d.nodes = append(d.nodes, name)
		}
	}
	if d.leaderOnly && !previous.leaderOnly {
		c.o.Logger.Info("a node runs an older release, so only this node scrapes and evaluates rules")
	}
	for kind := range kinds {
		var nodes []*node
		for _, name := range d.nodes {
			if p := c.peers[name]; !d.leaderOnly || name == c.o.Node {
				nodes = append(nodes, &node{share: p.shares[kind], name: name, leaving: p.status.leaving, settled: p.status.settled})
			}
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

// send sends a grant to a peer that has responded in this round.
func (c *coordinator) send(ctx context.Context, name string, p *peer, g grant) {
	if p.token == 0 {
		return
	}
	if g.Token, g.Nodes = p.token, c.decision.nodes; c.decision.leaderOnly && name == c.o.Node {
		g.LeaderTerm = c.term
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, _, _ = c.o.Cluster.AskNode(ctx, name, pathGrant, encode(g)) // the next round repeats what has not been applied
}
