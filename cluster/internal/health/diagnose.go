package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A node is distant or slow if its round-trip time exceeds the typical one by both the margin and the factor.
const (
	distantMargin   = 50 * time.Millisecond
	slowMargin      = 250 * time.Millisecond // more than the distance between most regions
	roundTripFactor = 3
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
	d.findUnstable(running)
	d.findSlow(running)
	d.findSlowDisks(running)
	d.findWrongClocks(running)
	d.findFullDisks(running)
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

// findUnstable compares each link with the typical one, so that no node is blamed if most are overloaded alike.
func (d *diagnosis) findUnstable(running []string) {
	observers := slices.DeleteFunc(slices.Clone(running), func(node string) bool { return d.reports[node].Recent })
	if len(observers) == 0 {
		observers = running
	}
	_, typical := measureInbound(d, observers, running, func(l Link) (int, bool) { return l.Outages, true })
	culprits, _ := blame(d.members, d.links, func(l Link) bool {
		return l.Flapping && l.Outages >= flappingWeight+2*typical
	})
	unstable := map[string]bool{}
	for _, c := range culprits {
		unstable[c.node] = true
	}
	if 2*len(unstable) > len(d.members) {
		return // If all nodes have restarted recently, typical can be too low.
	}
	for node := range unstable {
		d.add(node, CauseUnstable, "has paused, restarted or lost its connections repeatedly")
	}
}

// measureInbound returns the median of a measure over the links from the observers to each node, and the median of
// those. It skips the links for which measure returns false.
func measureInbound[T cmp.Ordered](d *diagnosis, observers, running []string, measure func(Link) (T, bool)) (byNode map[string]T, typical T) {
	byNode = map[string]T{}
	for _, to := range running {
		var values []T
		for _, from := range observers {
			link, known := d.links[edge{from, to}]
			if value, ok := measure(link); known && ok {
				values = append(values, value)
			}
		}
		if len(values) > 0 {
			byNode[to] = lowMedian(values)
		}
	}
	if len(byNode) > 0 {
		typical = lowMedian(slices.Collect(maps.Values(byNode)))
	}
	return byNode, typical
}

// lowMedian requires at least one value. It sorts the slice.
func lowMedian[T cmp.Ordered](values []T) T {
	slices.Sort(values)
	return values[(len(values)-1)/2]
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

// compareGuilt orders culprits by their share of bad links. If the shares are equal, the inbound one is greater,
// because a port that is blocked on most nodes also spoils most outbound links of the others.
func compareGuilt(a, b culprit) int {
	if order := cmp.Compare(len(a.peers)*b.total, len(b.peers)*a.total); order != 0 || a.inbound == b.inbound {
		return order
	}
	if a.inbound {
		return 1
	}
	return -1
}

// blame explains the bad links with as few nodes as possible, and returns the bad links that remain. It starts with
// the nodes that have the largest share of them, because a bad node also spoils one link of each healthy one. Equally
// bad nodes are blamed together, so the result does not depend on their names.
func blame(nodes []string, links map[edge]Link, bad func(Link) bool) (culprits []culprit, rest []edge) {
	links = maps.Clone(links)
	for {
		suspects := findSuspects(nodes, links, bad)
		if len(suspects) == 0 {
			break
		}
		worst := slices.MaxFunc(suspects, compareGuilt)
		for _, c := range suspects {
			if compareGuilt(c, worst) < 0 {
				continue
			}
			culprits = append(culprits, c)
			for _, peer := range nodes {
				delete(links, c.edgeWith(peer))
			}
		}
	}
	for e, link := range links {
		if bad(link) {
			rest = append(rest, e)
		}
	}
	return culprits, rest
}

// findSuspects returns the nodes of which more than half of the links in one direction are bad. A single bad link is
// not enough, because either end can be at fault.
func findSuspects(nodes []string, links map[edge]Link, bad func(Link) bool) (suspects []culprit) {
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
			if len(c.peers) >= 2 && 2*len(c.peers) > c.total {
				suspects = append(suspects, c)
			}
		}
	}
	return suspects
}

// findSlow compares each node with the typical one, so that a cluster whose links are all slow is healthy.
func (d *diagnosis) findSlow(running []string) {
	roundTrips, typical := measureInbound(d, running, running, func(l Link) (time.Duration, bool) { return l.RoundTrip, !l.Failing })
	for node, roundTrip := range roundTrips {
		d.records[node].RoundTrip = roundTrip.Seconds()
		if roundTrip <= roundTripFactor*typical {
			continue
		}
		if roundTrip > typical+distantMargin {
			d.add(node, causeDistant, "")
		}
		if roundTrip > typical+slowMargin {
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

// findFullDisks adds the state of the disks. It is not a comparison, so all nodes can have this problem.
func (d *diagnosis) findFullDisks(running []string) {
	withSpace := 0
	for _, node := range running {
		if !d.reports[node].DiskFull {
			withSpace++
		}
	}
	spaceIsScarce := withSpace > 0 && 2*withSpace < len(d.members)
	for _, node := range running {
		report := d.reports[node]
		record := d.records[node]
		record.SpareBytes = report.SpareBytes
		record.DiskCritical = report.DiskCritical
		if report.DiskFull {
			d.add(node, CauseDisk, "has less free disk space than min-free-bytes")
			record.keepsWriting = spaceIsScarce && !report.DiskCritical
		}
	}
}

// copyConditions adds the problems that the nodes have detected themselves.
func (d *diagnosis) copyConditions(running []string) {
	d.copyCondition(running, CauseAlertmanager, "cannot deliver alerts: ", func(r Report) string { return r.Alertmanager })
	d.copyCondition(running, CauseDiscovery, "has incomplete service discovery: ", func(r Report) string { return r.Discovery })
	d.copyCondition(running, CauseTargets, "cannot reach scrape targets that other nodes reach: ", func(r Report) string { return r.Targets })
}

// copyCondition adds one condition, unless all nodes report it. Its cause is then outside of the cluster.
func (d *diagnosis) copyCondition(running []string, cause Cause, prefix string, condition func(Report) string) {
	anyUnaffected := slices.ContainsFunc(running, func(node string) bool {
		r, ok := d.reports[node]
		return ok && condition(r) == ""
	})
	for _, node := range running {
		if text := condition(d.reports[node]); text != "" && anyUnaffected {
			d.add(node, cause, prefix+text)
		}
	}
}

func list(nodes []string) string { return strings.Join(nodes, ", ") }
