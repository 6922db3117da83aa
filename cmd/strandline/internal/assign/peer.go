package assign

import "time"

const (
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

// peer is the coordinator's view of a member.
type peer struct {
	name     string
	status   status
	revision uint64       // of shares; 0 if they must be requested
	shares   [kinds]share // includes the effect of the grants since the report
	fetched  time.Time    // when shares was received
	clock    clockReading
	changed  bool  // since the last decision
	pending  grant // Stop and Start lead from shares to the decision

	token     uint64 // of its latest report; 0 if the request failed
	ungranted bool   // no grant has followed that report yet
	busy      bool   // a request is in flight
	lagging   bool   // its last request took longer than stepTimeout, so no round waits for it
	responded time.Time
	renewed   time.Time // its lease, according to its latest report
	refusals  int       // consecutive requests that have failed immediately
	since     time.Time // of its uninterrupted responses
}

// status is the part of a peer's state that affects a decision, apart from its shares.
type status struct {
	live, settled  bool
	unsynchronized bool // see report
	fitness        [kinds]fitness
}

// response is the result of a request to a peer.
type response struct {
	peer           *peer
	grant          *grant // nil if the request was for a report
	report         report
	err            error
	sent, received time.Time
}

// clockReading is the time of a node's clock at some moment.
type clockReading struct {
	unixMilli int64 // 0 if the time is unknown
	at        time.Time
}

// now returns the current time of that clock, or 0 if the reading is too old to matter.
func (r clockReading) now() int64 {
	age := time.Since(r.at)
	if r.unixMilli == 0 || age > 2*minLease {
		return 0
	}
	return r.unixMilli + age.Milliseconds()
}

// receive updates a peer from the result of its request.
func (p *peer) receive(r response) {
	p.busy = false
	p.lagging = r.received.Sub(r.sent) > stepTimeout
	switch {
	case r.err != nil:
		p.failed(r)
	case r.grant != nil:
		p.responded = r.received
		for kind, stopped := range r.grant.Stop {
			for _, id := range stopped {
				delete(p.shares[kind].Running, id)
			}
		}
	default:
		p.reported(&r.report, r.received)
	}
}

func (p *peer) failed(r response) {
	p.token = 0
	p.ungranted = false
	p.since = time.Time{}
	if r.received.Sub(r.sent) > checkInterval {
		p.refusals = 0
	} else if r.grant == nil { // so that each round counts once
		p.refusals++
	}
	s := p.status
	s.live = s.live && p.refusals < downRounds && r.received.Sub(p.responded) < replaceAfter
	s.settled = false
	p.setStatus(s)
}

func (p *peer) reported(r *report, now time.Time) {
	p.token = r.Token
	p.ungranted = true
	p.responded = now
	p.refusals = 0
	p.clock = clockReading{r.Time, now}
	p.renewed = now.Add(-r.LeaseAge)
	if p.since.IsZero() {
		p.since = now
	}
	if r.Shares != nil {
		p.revision = r.Revision
		p.shares = *r.Shares
		p.fetched = now
		p.changed = true
	}
	s := status{live: true, settled: now.Sub(p.since) >= settleTime && !r.Starting, unsynchronized: r.Unsynchronized, fitness: p.status.fitness}
	for kind := range kinds {
		s.fitness[kind].leaving = r.Leaving && !r.Unhealthy
		s.fitness[kind].wrongClock = r.WrongClock
	}
	p.setStatus(s)
}

// setHealth applies the leader's view of the peer.
func (p *peer) setHealth(c Cluster, spared bool) {
	s := p.status
	for kind := range kinds {
		s.fitness[kind].penalty = c.Penalty(p.name, kind)
		s.fitness[kind].spared = spared
	}
	p.setStatus(s)
}

func (p *peer) setStatus(s status) {
	p.changed = p.changed || s != p.status
	p.status = s
}

// sending records a grant before it is sent. Its units count as running from now on, because a request that
// fails may still have been applied. The next report corrects that.
func (p *peer) sending(g *grant) {
	p.ungranted = false
	p.pending.Stop = [kinds][]uint64{}
	for kind, started := range g.Start {
		if p.shares[kind].Running == nil {
			p.shares[kind].Running = map[uint64]float64{}
		}
		for id := range started {
			p.shares[kind].Running[id] = 0
			delete(p.pending.Start[kind], id)
		}
	}
	if g.stops() || g.starts() {
		p.revision = 0
	}
}
