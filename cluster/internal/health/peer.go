package health

import (
	"slices"
	"time"
)

const (
	// failingProbes is the number of consecutive probes that must fail. One can fail because this node was paused.
	failingProbes = 2
	// roundTripProbes is the number of probes whose minimum is the round-trip time, so that a busy moment does not count.
	roundTripProbes = 8
	// A link is flapping after flappingOutages within outageWindow. One or two are an ordinary restart.
	flappingOutages = 3
	outageWindow    = 2 * time.Minute
	// An outage in which all probes have returned, although late, has less weight. A busy cluster has those at random,
	// so a few on one node are no evidence against it.
	lateWeight     = 1
	failureWeight  = 2
	flappingWeight = flappingOutages * failureWeight
	// probation is how long a node must respond without interruption, per recent outage, before it counts as steady.
	probation = 10 * time.Second
)

// peer is what this node has observed of another one.
type peer struct {
	report   Report
	reported time.Time // when report arrived

	probeSent  time.Time // zero unless a probe is in flight
	failures   int       // of consecutive probes
	roundTrips []time.Duration

	prompt      bool      // the last probe returned in time
	interrupted time.Time // the last probe that did not
	outages     []outage  // the recent series of such probes

	clock    time.Time     // its time of day at the moment measured
	measured time.Duration // by Options.Elapsed
}

type outage struct {
	start  time.Time
	weight int
}

// setReport stores a report. Failed probes of an earlier process are no evidence about a new one.
func (p *peer) setReport(r Report, now time.Time) {
	if r.Life != p.report.Life {
		p.failures = 0
	}
	p.report = r
	p.reported = now
}

func (p *peer) recordFailure(now time.Time) {
	p.failures++
	p.roundTrips = nil
	p.recordInterruption(now, failureWeight)
}

// recordResponse records a probe that has returned. One that took longer than timeout is also an interruption.
func (p *peer) recordResponse(roundTrip, timeout time.Duration, now time.Time) {
	p.failures = 0
	p.roundTrips = append(p.roundTrips, roundTrip)
	if len(p.roundTrips) > roundTripProbes {
		p.roundTrips = p.roundTrips[1:]
	}
	if roundTrip > timeout {
		p.recordInterruption(now, lateWeight)
	} else {
		p.prompt = true
	}
}

func (p *peer) recordInterruption(now time.Time, weight int) {
	if p.prompt {
		p.outages = append(p.recentOutages(now), outage{start: now})
	}
	if len(p.outages) > 0 { // otherwise, it has never been prompt
		current := &p.outages[len(p.outages)-1]
		current.weight = max(current.weight, weight)
	}
	p.prompt = false
	p.interrupted = now
}

func (p *peer) recentOutages(now time.Time) []outage {
	recent := p.outages
	for len(recent) > 0 && now.Sub(recent[0].start) >= outageWindow {
		recent = recent[1:]
	}
	return recent
}

// link returns the state of the link to the peer, and whether it is known.
func (p *peer) link(now time.Time) (Link, bool) {
	l := Link{Failing: p.failures >= failingProbes}
	for _, o := range p.recentOutages(now) {
		l.Outages += o.weight
	}
	l.Flapping = l.Outages >= flappingWeight
	if len(p.roundTrips) > 0 {
		l.RoundTrip = slices.Min(p.roundTrips)
	}
	return l, l.Failing || l.Flapping || len(p.roundTrips) > 0
}

// steady reports whether the peer has responded promptly since its probation began, and no probe has exceeded timeout.
func (p *peer) steady(now time.Time, timeout time.Duration) bool {
	if !p.probeSent.IsZero() && now.Sub(p.probeSent) > timeout {
		return false
	}
	if len(p.outages) == 0 {
		return p.prompt
	}
	outages := max(1, len(p.recentOutages(now)))
	return p.prompt && now.Sub(p.interrupted) >= time.Duration(outages)*probation
}
