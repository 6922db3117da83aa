package shard

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/strandline-db/strandline/shard/model"
)

// merger puts together what several sources say of one series. Sources are
// added from the oldest in the log to the newest; at one timestamp the last wins.
type merger struct {
	cols        model.Columns // floats in the order of their sources
	spare       model.Columns // scratch
	hist        []blob
	intervals   intervals
	starts      []sourceStart
	inOrder     bool  // the floats are known to be in order of time, one a timestamp
	omitStart   int64 // a start timestamp that reads of the head may replace with 0
	bounds      []int // of sorted runs, in sortFloats
	overwritten int64 // values that finish dropped for a different one
	deduped     int64 // samples that deduplication dropped
	deleted     int64 // samples that deletes dropped
}

// sourceStart is where the samples of one source begin.
type sourceStart struct{ floats, hist, intervals int }

func (m *merger) reset() {
	m.cols.Reset()
	clear(m.hist)
	clear(m.intervals)
	m.hist, m.intervals = m.hist[:0], m.intervals[:0]
	m.starts, m.inOrder = m.starts[:0], false
	m.omitStart = 0
	m.overwritten = 0
	m.deduped = 0
	m.deleted = 0
}

// begin starts the next source. Inside one source a histogram is newer than a
// float of the same timestamp (store sees to that in the head; a block has only
// one of them).
func (m *merger) begin() {
	m.starts = append(m.starts, sourceStart{len(m.cols.T), len(m.hist), len(m.intervals)})
}

func (m *merger) float(t int64, v float64, st int64) {
	m.cols.T = append(m.cols.T, t)
	m.cols.V = append(m.cols.V, v)
	if st != 0 || len(m.cols.ST) > 0 {
		m.cols.ST = padded(m.cols.ST, len(m.cols.T)-1)
		m.cols.ST = append(m.cols.ST, st)
	}
}

// padded lengthens start timestamps to n with zeros.
func padded(st []int64, n int) []int64 {
	for len(st) < n {
		st = append(st, 0)
	}
	return st
}

// finish sorts and drops what was overwritten. Afterwards cols.T and hist are
// strictly increasing, and no timestamp is in both.
func (m *merger) finish() {
	if len(m.cols.ST) > 0 {
		m.cols.ST = padded(m.cols.ST, len(m.cols.T))
	}
	var newest map[int64]bool
	if len(m.hist) > 0 && len(m.cols.T) > 0 {
		newest = m.histNewest()
	}
	if !m.inOrder && !increasing(m.cols.T) {
		m.sortFloats()
	}
	var dropped int64
	m.hist, dropped = sortBlobs(m.hist)
	m.overwritten += dropped
	m.intervals = m.intervals.sorted()
	if newest != nil {
		m.dropOlderKind(newest)
	}
}

// histNewest says, for each timestamp of a histogram, whether the newest sample
// there is a histogram; otherwise it is a float.
func (m *merger) histNewest() map[int64]bool {
	newest := make(map[int64]bool, len(m.hist))
	for i, from := range m.starts {
		to := sourceStart{floats: len(m.cols.T), hist: len(m.hist)}
		if i+1 < len(m.starts) {
			to = m.starts[i+1]
		}
		for _, t := range m.cols.T[from.floats:to.floats] {
			if _, both := newest[t]; both {
				newest[t] = false
			}
		}
		for _, b := range m.hist[from.hist:to.hist] {
			newest[b.t] = true
		}
	}
	return newest
}

func increasing(ts []int64) bool {
	for i := 1; i < len(ts); i++ {
		if ts[i] <= ts[i-1] {
			return false
		}
	}
	return true
}

// sortFloats merges the sorted runs in the columns, and keeps the last sample of each timestamp. Runs
// are copied in bulk except where they overlap.
func (m *merger) sortFloats() {
	c := &m.cols
	m.bounds = append(m.bounds[:0], 0)
	for i := 1; i < len(c.T); i++ {
		if c.T[i] < c.T[i-1] {
			m.bounds = append(m.bounds, i)
		}
	}
	for m.bounds = append(m.bounds, len(c.T)); len(m.bounds) > 2; m.spare, *c = *c, m.spare {
		m.spare.Reset()
		bounds, last := m.bounds, len(m.bounds)-1
		m.bounds = bounds[:1]
		for i := 0; i < last; i += 2 {
			end := bounds[min(i+2, last)]
			mergeRuns(&m.spare, c, bounds[i], bounds[i+1], end)
			m.bounds = append(m.bounds, end)
		}
	}
	k := 0
	for i, t := range c.T {
		if i+1 < len(c.T) && c.T[i+1] == t {
			if math.Float64bits(c.V[i+1]) != math.Float64bits(c.V[i]) {
				m.overwritten++
			}
			continue
		}
		if c.T[k], c.V[k] = t, c.V[i]; len(c.ST) > 0 {
			c.ST[k] = c.ST[i]
		}
		k++
	}
	c.T, c.V, c.ST = c.T[:k], c.V[:k], c.ST[:min(k, len(c.ST))]
}

// mergeRuns appends the stable merge of the runs src[a:mid] and src[mid:end] to dst.
func mergeRuns(dst, src *model.Columns, a, mid, end int) {
	take := func(from, to int) int {
		if dst.T, dst.V = append(dst.T, src.T[from:to]...), append(dst.V, src.V[from:to]...); len(src.ST) > 0 {
			dst.ST = append(dst.ST, src.ST[from:to]...)
		}
		return to
	}
	b := mid
	for a < mid && b < end {
		if src.T[a] <= src.T[b] {
			a = take(a, a+countUpTo(src.T[a:mid], src.T[b]))
		} else {
			b = take(b, b+countUpTo(src.T[b:end], src.T[a]-1))
		}
	}
	take(a, mid)
	take(b, end)
}

// countUpTo returns the number of sorted timestamps up to t, in time logarithmic in the result.
func countUpTo(ts []int64, t int64) int {
	n := 1
	for n < len(ts) && ts[n] <= t {
		n *= 2
	}
	from := n / 2
	return from + sort.Search(min(n, len(ts))-from, func(i int) bool { return ts[from+i] > t })
}

// sortBlobs orders blobs by time and keeps the last of each timestamp. dropped
// counts those that said something else.
func sortBlobs(bs []blob) (_ []blob, dropped int64) {
	sorted := true
	for i := 1; i < len(bs) && sorted; i++ {
		sorted = bs[i-1].t < bs[i].t
	}
	if sorted {
		return bs, 0
	}
	slices.SortStableFunc(bs, func(a, b blob) int { return cmp.Compare(a.t, b.t) })
	out := bs[:0]
	for i, b := range bs {
		if i+1 < len(bs) && bs[i+1].t == b.t {
			if !bytes.Equal(bs[i+1].data, b.data) {
				dropped++
			}
			continue
		}
		out = append(out, b)
	}
	return out, dropped
}

// sortExemplars orders exemplars by time. Those of one time stay in the order of the log, each where
// it came last.
func sortExemplars(bs []blob) []blob {
	sorted := true
	for i := 1; i < len(bs) && sorted; i++ {
		sorted = bs[i-1].t < bs[i].t
	}
	if sorted {
		return bs
	}
	slices.SortStableFunc(bs, func(a, b blob) int { return cmp.Compare(a.t, b.t) })
	k, seen := len(bs), map[string]bool{}
	for i := len(bs) - 1; i >= 0; i-- {
		if i+1 < len(bs) && bs[i+1].t != bs[i].t {
			clear(seen)
		}
		if !seen[string(bs[i].data)] {
			seen[string(bs[i].data)] = true
			k--
			bs[k] = bs[i]
		}
	}
	return slices.Delete(bs, 0, k)
}

// dropOlderKind leaves, where a float and a histogram share a timestamp, the newer.
func (m *merger) dropOlderKind(histNewest map[int64]bool) {
	c := &m.cols
	k := 0
	for i, t := range c.T {
		if histNewest[t] {
			m.overwritten++
			continue
		}
		c.T[k], c.V[k] = t, c.V[i]
		if len(c.ST) > 0 {
			c.ST[k] = c.ST[i]
		}
		k++
	}
	c.T, c.V = c.T[:k], c.V[:k]
	if len(c.ST) > 0 {
		c.ST = c.ST[:k]
	}
	had := len(m.hist)
	m.hist = slices.DeleteFunc(m.hist, func(b blob) bool { return !histNewest[b.t] })
	m.overwritten += int64(had - len(m.hist))
}

// clip cuts the merged columns to [minT, maxT].
func (m *merger) clip(minT, maxT int64) {
	c := &m.cols
	lo, _ := slices.BinarySearch(c.T, minT)
	hi := len(c.T)
	if hi > 0 && c.T[hi-1] > maxT {
		var found bool
		if hi, found = slices.BinarySearch(c.T, maxT); found {
			hi++
		}
	}
	hi = max(hi, lo)
	c.T, c.V = c.T[lo:hi], c.V[lo:hi]
	if len(c.ST) > 0 {
		c.ST = c.ST[lo:hi]
	}
	m.hist, m.intervals = clipBlobs(m.hist, minT, maxT), m.intervals.within(minT, maxT)
}

// clipInPlace is clip for who has the columns alone: they keep all their room.
func (m *merger) clipInPlace(minT, maxT int64) {
	c, all := &m.cols, m.cols
	if m.clip(minT, maxT); len(c.T) < len(all.T) {
		c.T, c.V = all.T[:copy(all.T, c.T)], all.V[:copy(all.V, c.V)]
		c.ST = all.ST[:copy(all.ST, c.ST)]
	}
}

func clipBlobs(bs []blob, minT, maxT int64) []blob {
	lo, hi := 0, len(bs)
	for lo < hi && bs[lo].t < minT {
		lo++
	}
	for hi > lo && bs[hi-1].t > maxT {
		hi--
	}
	return bs[lo:hi]
}
