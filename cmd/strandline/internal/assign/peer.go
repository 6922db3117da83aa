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
	name    string
	status  status
	clock   clockReading
	changed bool // since the last snapshot

	shares       [kinds]share   // according to its latest report
	running      [kinds]entries // the running lists of shares, with the effect of the grants since that report
	resync       bool           // the next report must not depend on shares
	nodes        uint64         // see report
	costsFetched time.Time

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
	capacity       [kinds]int64 // see report
}

// response is the result of a request to a peer.
type response struct {
	peer *peer
	// The response to a request for a report.
	report report
	base   [kinds]share // to which report.Deltas apply
	costs  bool         // see reportQuery
	// The response to a grant.
	grant *move // nil if the request was for a report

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

// receive updates a peer from the result of its request. known finds a list by its digest.
func (p *peer) receive(r response, known func(kind, index int, digest uint64) (list, bool)) {
	p.busy = false
	p.lagging = r.received.Sub(r.sent) > stepTimeout
	if r.err == nil && r.grant == nil {
		r.err = p.updateShares(&r, known)
	}
	switch {
	case r.err != nil:
		p.failed(r)
	case r.grant != nil:
		p.responded = r.received
		for kind, stopped := range r.grant.stop {
			if len(stopped) > 0 {
				p.running[kind] = p.running[kind].without(stopped, compareKeys)
			}
		}
	default:
		p.reported(&r)
	}
}

// updateShares applies the deltas of a report. It reuses known lists, so that nodes with the same offers share one copy.
func (p *peer) updateShares(r *response, known func(kind, index int, digest uint64) (list, bool)) error {
	shares := r.base
	for kind, deltas := range r.report.Deltas {
		for i, d := range deltas {
			if d == nil {
				continue
			}
			l, ok := known(kind, i, d.Digest)
			if !ok {
				var err error
				if l, err = d.apply(shares[kind][i]); err != nil {
					p.resync = true
					return err
				}
			}
			shares[kind][i] = l
		}
	}
	p.changed = p.changed || digestsOf(shares) != digestsOf(p.shares)
	p.shares = shares
	p.resync = false
	for kind, s := range shares {
		p.running[kind] = s[runningList].entries
	}
	return nil
}

func digestsOf(shares [kinds]share) (digests [kinds][listsPerShare]uint64) {
	for kind, s := range shares {
		for i, l := range s {
			digests[kind][i] = l.digest
		}
	}
	return digests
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

// reported applies the rest of a report.
func (p *peer) reported(response *response) {
	r := &response.report
	now := response.received
	p.token = r.Token
	p.ungranted = true
	p.responded = now
	p.refusals = 0
	p.clock = clockReading{r.Time, now}
	p.renewed = now.Add(-r.LeaseAge)
	if p.since.IsZero() {
		p.since = now
	}
	p.nodes = r.Nodes
	if response.costs {
		p.costsFetched = now
	}
	s := status{live: true, settled: now.Sub(p.since) >= settleTime && !r.Starting, unsynchronized: r.Unsynchronized, fitness: p.status.fitness}
	s.capacity = r.Capacity
	for kind := range kinds {
		s.fitness[kind].leaving = r.Leaving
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
func (p *peer) sending(m move) {
	p.ungranted = false
	for kind, started := range m.start {
		unmeasured := make(entries, len(started))
		for i, e := range started {
			unmeasured[i].key = e.key
		}
		p.running[kind] = p.running[kind].merge(unmeasured)
	}
}

// node returns the peer's input to the plan for one kind of work.
func (p *peer) node(kind Kind) *node {
	n := &node{share: p.shares[kind], name: p.name, fitness: p.status.fitness[kind], capacity: float64(p.status.capacity[kind]),
		unsynchronized: p.status.unsynchronized, settled: p.status.settled, renewed: p.renewed}
	n.share[runningList] = list{entries: p.running[kind]} // a plan needs no digests
	return n
}
