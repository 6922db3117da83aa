package pair

import (
	"math"
	"slices"
)

// This file chooses the samples of an open bucket, for which a replica has yet to deliver samples.

// Margin is how far, in milliseconds, the choice of [Chooser.MergeRange] in a bucket depends on samples outside it. Those after the
// bucket show whether it is still open. Those before it matter only if all of its samples are within Margin of its start.
const Margin = 3 * 60 * 1000

// maxLag is how much later than another replica, in milliseconds, a current replica can deliver a scrape. With the defaults of
// Prometheus, an unreachable target delays its up sample by the scrape_timeout of 10 seconds, and the queue adds the
// batch_send_deadline of 5 seconds. A larger value would withhold the newest samples for longer when the leader stops.
const maxLag = 15 * 1000

// openChoice is the choice for an open bucket.
type openChoice struct {
	leader   int
	interval int64
	last     int64 // the time of the leader's last sample, which can be outside the bucket
}

// awaits reports whether a sample of another replica is omitted because the leader's next one can still arrive.
func (o openChoice) awaits(x at) bool { return x.t > o.last }

// findNearby sets c.nearby for the bucket that c.window has.
func (c *Chooser) findNearby(start int64) {
	isYoung := !slices.ContainsFunc(c.window, func(w []at) bool { return len(w) > 0 && w[len(w)-1].t-start >= Margin })

	c.nearby = c.nearby[:0]
	for s, l := range c.lines {
		to := c.next[s]
		from := to - len(c.window[s])
		if isYoung {
			from = search(l[:from], start-Margin)
		} else {
			to += search(l[to:], start+Bucket+Margin)
		}
		c.nearby = append(c.nearby, l[from:to])
	}
}

// chooseOpen returns the choice for the bucket that c.window has, or false if it is not open.
func (c *Chooser) chooseOpen(start int64) (_ openChoice, isOpen bool) {
	end := start + Bucket
	c.findNearby(start)

	var longest []at
	newest := int64(math.MinInt64)
	replicas := 0
	unfinished := false
	for _, l := range c.nearby {
		if len(l) == 0 {
			continue
		}
		last := l[len(l)-1]
		replicas++
		unfinished = unfinished || last.t < end
		newest = max(newest, last.t)
		if len(l) > len(longest) {
			longest = l
		}
	}
	if replicas < 2 || !unfinished {
		return openChoice{}, false
	}

	interval := c.interval(longest)
	if interval <= 0 || interval+maxLag > Margin {
		return openChoice{}, false
	}

	var choice openChoice
	fewestMissed := int64(math.MaxInt64)
	for s, l := range c.nearby {
		if len(l) == 0 {
			continue
		}

		last := l[len(l)-1]
		isOverdue := newest > last.t+interval+maxLag
		if last.stale || isOverdue {
			continue
		}

		isOpen = isOpen || last.t+interval < end
		if missed := missedScrapes(l, start, interval); missed < fewestMissed {
			fewestMissed = missed
			choice = openChoice{leader: s, interval: interval, last: last.t}
		}
	}
	return choice, isOpen && overlap(c.nearby, interval)
}

// missedScrapes returns the number of scrapes in a bucket that a replica has missed before its last sample. Unlike the number of
// its samples, that does not depend on which replica has delivered last.
func missedScrapes(samples []at, start, interval int64) (missed int64) {
	end := start + Bucket
	samples = samples[search(samples, start):]
	if len(samples) == 0 {
		return 0
	}

	missed = (min(samples[0].t, end) - start) / interval
	for i, x := range samples {
		if x.t >= end {
			break
		}
		if x.stale {
			missed++
		}
		if i+1 < len(samples) && wide(x.t, samples[i+1].t, interval) {
			missed += (min(samples[i+1].t-interval/2, end-1) - x.t) / interval
		}
	}
	return missed
}

// overlap reports whether a replica has a sample between two consecutive scrapes of another. The samples that Keep leaves only
// fill each other's gaps, and must all be returned.
func overlap(replicas [][]at, interval int64) bool {
	for s, own := range replicas {
		for _, other := range replicas {
			if len(other) > 0 && other[0].sender != s && interleaves(own, other, interval) {
				return true
			}
		}
	}
	return false
}

// interleaves reports whether a sample of other is between two consecutive scrapes of own.
func interleaves(own, other []at, interval int64) bool {
	for _, x := range other {
		next := search(own, x.t+1)
		if next > 0 && next < len(own) && !wide(own[next-1].t, own[next].t, interval) {
			return true
		}
	}
	return false
}
