package shard

import (
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard/internal/index"
)

// idleness is what has happened since a series' last sample came. It does not go by that sample's
// time, so the series of a sender that lags or brings the past are as active as any.
type idleness struct {
	flushes uint8
	// sweeps has one count per clock. Both clocks run while a sender lags, so their sum would count the time twice.
	sweeps [clockKinds]uint8
}

// expired reports whether the series has been without a sample for long enough by either clock.
func (i idleness) expired() bool {
	return max(i.sweeps[presentClock], i.sweeps[pastClock]) > idleSweeps
}

// The clocks of dataClocks.
const (
	presentClock = iota
	pastClock
	clockKinds
)

// idleSweeps is into how many parts the time is divided after which a series is idle.
const idleSweeps = 3

func oneMore(n uint8) uint8 { return min(n, math.MaxUint8-1) + 1 }

// emptiedBy reports whether a delete that matches the series removes its newest sample and all its
// samples in memory.
func (s *series) emptiedBy(d *Delete) bool {
	inRange := func(st *store) bool { return !st.any() || d.has(st.minT) && d.has(st.maxT) }
	for g := s.older(); g != nil; g = g.next {
		if !inRange(&g.store) {
			return false
		}
	}
	if s.lastT == math.MinInt64 && !s.hasData() {
		return d.MaxT >= farTime // the newest sample is in a block, and its time is unknown
	}

	active := s.active()
	return inRange(&active) && (s.lastT == math.MinInt64 || d.has(s.lastT))
}

// dataClocks tell the time by the samples that come. They stand still while nothing is written.
type dataClocks struct {
	// present goes by the newest sample. past goes by large writes of older ones, which may bring an
	// hour in seconds while others write the present. Each is as it was at its last sweep.
	present, past int64
	visited       []int64 // where past was at its last sweeps
	// bulk is the newest time in the last large write since Sweep was called, and bulkSeries its size.
	bulk       int64
	bulkSeries uint64
}

func (c *dataClocks) wrote(series uint64, newest int64) {
	if 2*series >= c.bulkSeries {
		c.bulk, c.bulkSeries = newest, max(series, c.bulkSeries)
	}
}

// advance updates a clock that has progressed by a step. It returns that clock, and the time range in which the
// newest sample of a series must be for the series to age. The past clock does not age current series.
func (c *dataClocks) advance(present, step int64) (clock int, minT, maxT int64, moved bool) {
	ofPast := c.bulkSeries > 0 && c.bulk+step < present
	c.bulkSeries = 0
	switch {
	case present >= c.present+step:
		c.present = present
		return presentClock, math.MinInt64, math.MaxInt64, true
	case ofPast && c.bulk >= c.past+step:
		c.past = c.bulk
		return pastClock, math.MinInt64 + 1, c.bulk, c.visit(step)
	case ofPast && c.bulk+step < c.past: // an import begins further back
		c.past = c.bulk
	}
	return 0, 0, 0, false
}

// mostVisited is how many times of the past are remembered.
const mostVisited = 32

// visit tells whether past has come to a new time. Senders that lag by different times take it back
// and forth, and no time passes by that.
func (c *dataClocks) visit(step int64) bool {
	if slices.ContainsFunc(c.visited, func(t int64) bool { return t-step < c.past && c.past < t+step }) {
		return false
	}
	c.visited = append(c.visited[max(0, len(c.visited)+1-mostVisited):], c.past)
	return true
}

// Sweep ages the series, if the time of the data has gone on by a part of idleAfter since it last did,
// and tells whether there are Idle ones now. Samples that are ahead of now count as of now.
func (s *Shard) Sweep(now time.Time, idleAfter time.Duration) (idle bool) {
	h := s.head
	h.mu.Lock()
	defer h.mu.Unlock()
	h.purgeLocked(nil) // the postponed series
	h.mu.emptied = h.stillEmptiedLocked()
	idle = len(h.mu.emptied) > 0

	h.mu.clocks.present = min(h.mu.clocks.present, now.UnixMilli()) // the clock may have been set back
	present := max(h.mu.clocks.present, min(h.mu.maxT, now.UnixMilli()))
	clock, minT, maxT, moved := h.mu.clocks.advance(present, max(1, idleAfter.Milliseconds()/idleSweeps))
	if !moved {
		return idle
	}
	for x := range h.mu.byNo.all {
		t := x.lastT
		if _, maxT := x.activeRange(); x.hasActive() {
			t = max(t, maxT)
		}
		if t >= minT && t <= maxT {
			x.idle.sweeps[clock] = oneMore(x.idle.sweeps[clock])
			idle = idle || x.idle.expired()
		}
	}
	return idle
}

// Idle returns, in order, the numbers of series that have brought no sample during the last n
// flushes, for the time that Sweep is given, or since a delete emptied them.
func (s *Shard) Idle(n int) []uint32 {
	h := s.head
	h.mu.RLock()
	defer h.mu.RUnlock()
	var out []uint32
	for x := range h.mu.byNo.all {
		if int(x.idle.flushes) >= n && !x.hasData() || x.idle.expired() {
			out = append(out, x.no)
		}
	}
	return out
}

// Emptied returns, in order, those of the Idle series that a delete has emptied. Unlike Idle, it does not visit all series.
func (s *Shard) Emptied() []uint32 {
	s.head.mu.RLock()
	defer s.head.mu.RUnlock()
	return s.head.stillEmptiedLocked()
}

// stillEmptiedLocked returns the sorted numbers of the emptied series that have not been dropped or written to since.
func (h *head) stillEmptiedLocked() (numbers []uint32) {
	for _, no := range h.mu.emptied {
		if s := h.mu.byNo.get(no); s != nil && s.idle.expired() {
			numbers = append(numbers, no)
		}
	}
	return index.SortSet(numbers)
}
