package pair

import (
	"math"
	"slices"
	"sort"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

// Bucket is the length of time, in milliseconds, for which one sender is chosen. The
// windows of blocks are multiples of it.
const Bucket = 10 * 60 * 1000

// gap, in intervals, is what is filled from another sender; spaceBefore and spaceAfter
// how far from its neighbours a filled-in sample must lie. An other sender's samples have any
// phase: with these, a gap of n missing samples gets n.
const (
	gap         = 1.5
	spaceBefore = 0.5
	spaceAfter  = 0.5
)

// Chooser is the scratch memory of choosing. The zero value is ready.
type Chooser struct {
	lines  [][]at // by sender: all its samples in order of time
	window [][]at // by sender: those of the bucket at hand
	nearby [][]at // by sender: the window, and the samples within Margin that affect it
	next   []int  // by sender: the index in lines of the first sample after the window
	others []at   // those of all senders but the winner
	chosen []at
	spare  []at
	gaps   []int64
}

// Outcome is what came of one choice.
type Outcome struct {
	Dropped  int // samples that were not chosen
	Switches int // times that a chosen sample is of another sender than the one before it
}

// at is one sample of one sender.
type at struct {
	t      int64
	sender int
	i      int // in T and V, or in Hist
	hist   bool
	stale  bool
}

// Merge appends the chosen samples to dst, in order of time, and counts. parts are the senders'
// samples, in order of the replica label's value, each in order of time. It treats each bucket
// as complete, and chooses the same samples as Keep.
//
// If parts have estimates, Merge may remove samples from them.
func (c *Chooser) Merge(dst *model.Columns, parts []*model.Columns) Outcome {
	return c.merge(dst, parts, allComplete)
}

// MergeRange is Merge for reads, whose samples may still be arriving. It stays with one sender in
// an open bucket. It appends the samples of the whole buckets that overlap the range from minT to
// maxT, in milliseconds. parts must also have the samples around these buckets; see [Margin].
func (c *Chooser) MergeRange(dst *model.Columns, parts []*model.Columns, minT, maxT int64) Outcome {
	return c.merge(dst, parts, buckets{minT: minT, maxT: maxT, mayBeOpen: true})
}

// buckets specifies the buckets in which samples are chosen: those that overlap a range.
type buckets struct {
	minT, maxT int64
	mayBeOpen  bool
}

var allComplete = buckets{minT: math.MinInt64, maxT: math.MaxInt64}

func (c *Chooser) merge(dst *model.Columns, parts []*model.Columns, within buckets) Outcome {
	var out Outcome
	for _, p := range parts {
		out.Dropped += len(p.T) + len(p.Hist)
	}
	dst.Estimates = append(dst.Estimates, resolveEstimates(parts)...)
	last := -1
	outside := c.choose(parts, within, func(x at) {
		p := parts[x.sender]
		out.Dropped--
		if last >= 0 && last != x.sender {
			out.Switches++
		}
		last = x.sender
		if x.hist {
			dst.Hist = append(dst.Hist, p.Hist[x.i])
			return
		}
		if len(p.ST) > 0 && len(dst.ST) < len(dst.T) {
			dst.ST = append(dst.ST, make([]int64, len(dst.T)-len(dst.ST))...)
		}
		if len(p.ST) > 0 {
			dst.ST = append(dst.ST, p.ST[x.i])
		} else if len(dst.ST) > 0 {
			dst.ST = append(dst.ST, 0)
		}
		dst.T, dst.V = append(dst.T, p.T[x.i]), append(dst.V, p.V[x.i])
	})
	out.Dropped -= outside
	return out
}

// Keep drops from each part the samples that are not chosen.
func (c *Chooser) Keep(parts []*model.Columns) {
	floats, hists := make([]int, len(parts)), make([]int, len(parts))
	c.choose(parts, allComplete, func(x at) { // chosen ones come in order, so that each moves down or stays
		p := parts[x.sender]
		if x.hist {
			k := hists[x.sender]
			p.Hist[k] = p.Hist[x.i]
			hists[x.sender]++
			return
		}
		k := floats[x.sender]
		p.T[k], p.V[k] = p.T[x.i], p.V[x.i]
		if len(p.ST) > 0 {
			p.ST[k] = p.ST[x.i]
		}
		floats[x.sender]++
	})
	for s, p := range parts {
		n := floats[s]
		p.T, p.V = p.T[:n], p.V[:n]
		if len(p.ST) > 0 {
			p.ST = p.ST[:n]
		}
		clear(p.Hist[hists[s]:])
		p.Hist = p.Hist[:hists[s]]
	}
}

// choose calls emit for each chosen sample, in order of time. It returns the number of samples in other buckets.
func (c *Chooser) choose(parts []*model.Columns, within buckets, emit func(at)) (outside int) {
	c.lines = slices.Grow(c.lines[:0], len(parts))[:len(parts)]
	c.next = c.next[:0]
	for s, p := range parts {
		c.lines[s] = appendLine(c.lines[s][:0], s, p)
		c.next = append(c.next, 0)
		outside += len(c.lines[s])
	}

	for {
		start, found := c.nextBucket()
		if !found || start > within.maxT {
			return outside
		}
		if start+Bucket <= within.minT {
			continue
		}

		for _, w := range c.window {
			outside -= len(w)
		}
		for _, x := range c.chooseBucket(start, within.mayBeOpen) {
			emit(x)
		}
	}
}

// nextBucket moves c.window to the next bucket that has samples, and returns its start.
func (c *Chooser) nextBucket() (start int64, found bool) {
	first := int64(math.MaxInt64)
	for s, l := range c.lines {
		if c.next[s] < len(l) {
			first = min(first, l[c.next[s]].t)
		}
	}
	if first == math.MaxInt64 {
		return 0, false
	}

	start = Floor(first)
	c.window = c.window[:0]
	for s, l := range c.lines {
		rest := l[c.next[s]:]
		n := search(rest, start+Bucket)
		c.window = append(c.window, rest[:n])
		c.next[s] += n
	}
	return start, true
}

// search returns the index of the first sample at or after t.
func search(samples []at, t int64) int {
	return sort.Search(len(samples), func(i int) bool { return samples[i].t >= t })
}

// appendLine appends a sender's floats and histograms in one order of time.
func appendLine(out []at, s int, p *model.Columns) []at {
	out = slices.Grow(out, len(p.T)+len(p.Hist))
	i, k := 0, 0
	for i < len(p.T) || k < len(p.Hist) {
		if k == len(p.Hist) || i < len(p.T) && p.T[i] < p.Hist[k].T {
			out = append(out, at{t: p.T[i], sender: s, i: i, stale: value.IsStaleNaN(p.V[i])})
			i++
		} else {
			out = append(out, at{t: p.Hist[k].T, sender: s, i: k, hist: true, stale: staleHistogram(&p.Hist[k])})
			k++
		}
	}
	return out
}

func staleHistogram(h *model.HistogramSample) bool {
	if h.FH != nil {
		return value.IsStaleNaN(h.FH.Sum)
	}
	return value.IsStaleNaN(h.H.Sum)
}

// chooseBucket returns the bucket's chosen samples, valid until the next call.
func (c *Chooser) chooseBucket(start int64, mayBeOpen bool) []at {
	if mayBeOpen {
		if open, isOpen := c.chooseOpen(start); isOpen {
			c.collectOthers(open.leader)
			c.others = slices.DeleteFunc(c.others, open.awaits)
			return c.fillFromOthers(c.window[open.leader], start, open.interval)
		}
	}

	winner, most := 0, -1
	for s, w := range c.window {
		if n := live(w); n > most && len(w) > 0 {
			winner, most = s, n
		}
	}
	chosen := c.window[winner]
	interval := c.interval(chosen)
	if !gappy(chosen, start, interval) {
		return chosen
	}

	c.collectOthers(winner)
	return c.fillFromOthers(chosen, start, interval)
}

// collectOthers sets c.others to the samples that the senders other than the winner have in the bucket.
func (c *Chooser) collectOthers(winner int) {
	c.others = c.others[:0]
	for s, w := range c.window {
		if s != winner {
			c.others = append(c.others, w...)
		}
	}
}

// fillFromOthers returns the winner's samples, and those of c.others that fill its gaps.
func (c *Chooser) fillFromOthers(chosen []at, start, interval int64) []at {
	slices.SortStableFunc(c.others, func(a, b at) int { return compare(a.t, b.t) })
	c.chosen = append(c.chosen[:0], chosen...)
	c.fill(c.others, start, interval)
	return c.chosen
}

// gappy reports whether there is anything to fill.
func gappy(w []at, start, interval int64) bool {
	prev := start - interval/2
	for _, x := range w {
		if wide(prev, x.t, interval) {
			return true
		}
		prev = x.t
	}
	return wide(prev, start+Bucket+interval/2, interval)
}

func wide(prev, next, interval int64) bool { return float64(next-prev) > gap*float64(interval) }

// live counts samples that are no stale markers.
func live(w []at) (n int) {
	for _, x := range w {
		if !x.stale {
			n++
		}
	}
	return n
}

// interval is the median distance of a sender's samples; the bucket, if it has but one.
func (c *Chooser) interval(w []at) int64 {
	c.gaps = c.gaps[:0]
	for i := 1; i < len(w); i++ {
		c.gaps = append(c.gaps, w[i].t-w[i-1].t)
	}
	if len(c.gaps) == 0 {
		return Bucket
	}
	slices.Sort(c.gaps)
	return c.gaps[len(c.gaps)/2]
}

// fill puts others' samples into the gaps of what is chosen, the earliest that fits
// first. The bucket's ends count as samples half an interval beyond them.
func (c *Chooser) fill(other []at, start, interval int64) {
	i := float64(interval)
	prev := start - interval/2
	out := c.spare[:0]
	for k := 0; k <= len(c.chosen); k++ {
		next := start + Bucket + interval/2
		if k < len(c.chosen) {
			next = c.chosen[k].t
		}
		for len(other) > 0 && other[0].t <= prev {
			other = other[1:]
		}
		wide := wide(prev, next, interval)
		for len(other) > 0 && other[0].t < next {
			x := other[0]
			other = other[1:]
			if wide && !x.stale && float64(x.t-prev) >= spaceBefore*i && float64(next-x.t) >= spaceAfter*i {
				out = append(out, x)
				prev = x.t
			}
		}
		if k < len(c.chosen) {
			out = append(out, c.chosen[k])
			prev = next
		}
	}
	c.chosen, c.spare = out, c.chosen
}

func compare[T int | int64](a, b T) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}

// Floor returns the start of the bucket that holds t.
func Floor(t int64) int64 { return t - mod(t, Bucket) }

// mod is the remainder that is never negative.
func mod(t, n int64) int64 { return ((t % n) + n) % n }
