package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A node is slow if its round-trip time exceeds the typical one by both the margin and the factor.
const (
	slowMargin = 50 * time.Millisecond
	slowFactor = 3
)

// snapshot is what one node knows at one time.
type snapshot struct {
	self    string
	members []string          // sorted, including self
	reports map[string]Report // the recent ones, including that of self
	// clocks has the offsets of the clocks that have been measured from that of self, including its own.
	clocks map[string]time.Duration
}

// edge is a link from one node to another.
type edge struct{ from, to string }

// diagnosis holds the records of all members while diagnose fills them in.
type diagnosis struct {
	snapshot
	records map[string]*Record
	links   map[edge]Link // between running nodes
}

// diagnose returns the record of each member, with the problems that the snapshot shows.
func diagnose(s snapshot) map[string]Record {
	d := diagnosis{snapshot: s, records: map[string]*Record{}, links: map[edge]Link{}}
	for _, node := range s.members {
		d.records[node] = &Record{}
	}
	running := d.findDown()
	d.collectLinks(running)
	d.findFailingLinks()
	d.findUnstable()
	d.findSlow(running)
	d.findWrongClocks(running)
	d.copyConditions(running)

	out := make(map[string]Record, len(d.records))
	for node, r := range d.records {
		out[node] = *r
	}
	return out
}

// add records a problem, unless the node already has one with that cause.
func (d *diagnosis) add(node string, cause Cause, detail string) {
	if r := d.records[node]; !r.Has(cause) {
		r.Problems = append(r.Problems, Problem{Cause: cause, Detail: detail})
	}
}

// findDown diagnoses the members that do not run, and returns the others.
func (d *diagnosis) findDown() (running []string) {
	var silent []string
	for _, node := range d.members {
		switch {
		case d.reports[node].Starting:
			d.add(node, CauseDown, "has not finished starting")
		case d.isSilent(node):
			d.add(node, CauseDown, "is down or unreachable")
			silent = append(silent, node)
		default:
			running = append(running, node)
		}
	}
	if len(silent) > 1 && len(silent) == len(d.members)-1 {
		d.add(d.self, CauseIsolated, "has no contact with "+list(silent)+"; either they are down or its network has failed")
	}
	return running
}

// isSilent reports whether the local node fails to reach a node, and nothing shows that it is running.
func (d *diagnosis) isSilent(node string) bool {
	if _, ok := d.reports[node]; ok {
		return false
	}
	for _, r := range d.reports {
		if link, ok := r.Links[node]; ok && !link.Failing {
			return false
		}
	}
	return d.reports[d.self].Links[node].Failing
}

func (d *diagnosis) collectLinks(running []string) {
	for _, from := range running {
		for _, to := range d.members {
			link, ok := d.reports[from].Links[to]
			if !ok || from == to {
				continue
			}
			if link.Failing {
				d.records[from].CannotReach = append(d.records[from].CannotReach, to)
				d.records[to].UnreachableFrom = append(d.records[to].UnreachableFrom, from)
			}
			if !d.records[to].Has(CauseDown) {
				d.links[edge{from, to}] = link
			}
		}
	}
}

func (d *diagnosis) findFailingLinks() {
	culprits, rest := blame(d.members, d.links, func(l Link) bool { return l.Failing })
	for _, c := range culprits {
		if c.inbound {
			d.add(c.node, CauseInbound, "does not accept connections from "+list(c.peers))
		} else {
			d.add(c.node, CauseOutbound, "cannot connect to "+list(c.peers))
		}
	}
	peers := map[string][]string{}
	for _, e := range rest {
		peers[e.from] = append(peers[e.from], e.to)
		peers[e.to] = append(peers[e.to], e.from)
	}
	for node, others := range peers {
		slices.Sort(others)
		d.add(node, CauseLink, "has a failing link with "+list(slices.Compact(others)))
	}
}

func (d *diagnosis) findUnstable() {
	culprits, _ := blame(d.members, d.links, func(l Link) bool { return l.Flapping })
	for _, c := range culprits {
		d.add(c.node, CauseUnstable, "has paused, restarted or lost its connections repeatedly")
	}
}

// culprit is a node most of whose links in one direction are bad.
type culprit struct {
	node    string
	inbound bool
	peers   []string // at the other ends of the bad links
	total   int      // of its links in that direction
}

// edgeWith returns the culprit's link to or from a peer.
func (c *culprit) edgeWith(peer string) edge {
	if c.inbound {
		return edge{peer, c.node}
	}
	return edge{c.node, peer}
}

// blame explains the bad links with as few nodes as possible, and returns the bad links that remain. It starts with
// the node that has the largest share of them, because a bad node also spoils one link of each healthy one.
func blame(nodes []string, links map[edge]Link, bad func(Link) bool) (culprits []culprit, rest []edge) {
	links = maps.Clone(links)
	for {
		worst := worstNode(nodes, links, bad)
		if len(worst.peers) == 0 {
			break
		}
		culprits = append(culprits, worst)
		for _, peer := range nodes {
			delete(links, worst.edgeWith(peer))
		}
	}
	for e, link := range links {
		if bad(link) {
			rest = append(rest, e)
		}
	}
	return culprits, rest
}

// worstNode returns the node with the largest share of bad links in one direction, if that is more than half. A single
// bad link is not enough, because either end can be at fault.
func worstNode(nodes []string, links map[edge]Link, bad func(Link) bool) culprit {
	worst := culprit{total: 1}
	for _, node := range nodes {
		for _, inbound := range []bool{true, false} {
			c := culprit{node: node, inbound: inbound}
			for _, peer := range nodes {
				link, ok := links[c.edgeWith(peer)]
				if !ok {
					continue
				}
				c.total++
				if bad(link) {
					c.peers = append(c.peers, peer)
				}
			}
			isMajority := len(c.peers) >= 2 && 2*len(c.peers) > c.total
			if isMajority && len(c.peers)*worst.total > len(worst.peers)*c.total {
				worst = c
			}
		}
	}
	return worst
}

// findSlow compares each node with the typical one, so that a cluster whose links are all slow is healthy.
func (d *diagnosis) findSlow(running []string) {
	roundTrips := map[string]time.Duration{}
	for _, to := range running {
		var measured []time.Duration
		for _, from := range running {
			if link, ok := d.links[edge{from, to}]; ok && !link.Failing {
				measured = append(measured, link.RoundTrip)
			}
		}
		if len(measured) > 0 {
			roundTrips[to] = medianOf(measured).low
		}
	}
	if len(roundTrips) == 0 {
		return
	}
	typical := medianOf(slices.Collect(maps.Values(roundTrips))).low
	for node, roundTrip := range roundTrips {
		d.records[node].RoundTrip = roundTrip.Seconds()
		if roundTrip > typical+slowMargin && roundTrip > slowFactor*typical {
			d.add(node, CauseSlow, fmt.Sprintf("has a round-trip time of %s, compared with %s for the other nodes",
				roundTrip.Round(time.Millisecond), typical.Round(100*time.Microsecond)))
		}
	}
}

func (d *diagnosis) findWrongClocks(running []string) {
	m := medianOf(slices.Collect(maps.Values(d.clocks)))
	for _, node := range running {
		offset, ok := d.clocks[node]
		if !ok {
			continue
		}
		d.records[node].ClockOffset = m.deviation(offset).Seconds()
		if detail := m.describe(offset, d.reports[node].WrongClock); detail != "" {
			d.add(node, CauseClock, detail)
		}
	}
}

// copyConditions adds the problems that the nodes have detected themselves.
func (d *diagnosis) copyConditions(running []string) {
	for _, node := range running {
		r := d.reports[node]
		d.records[node].SpareBytes = r.SpareBytes
		d.records[node].DiskCritical = r.DiskCritical
		if r.DiskFull {
			d.add(node, CauseDisk, "has less free disk space than min-free-bytes")
		}
		if r.Alertmanager != "" {
			d.add(node, CauseAlertmanager, "cannot deliver alerts: "+r.Alertmanager)
		}
		if r.Discovery != "" {
			d.add(node, CauseDiscovery, "has incomplete service discovery: "+r.Discovery)
		}
	}
}

func list(nodes []string) string { return strings.Join(nodes, ", ") }
