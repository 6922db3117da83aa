package mempool

import (
	"slices"
	"time"
)

// Series never return memory on request, so they must leave free what the other consumers will need again.

const (
	// settleTime is how long targets and rules can take to reach their usual size after a start, or after a
	// failed node has returned.
	settleTime = 5 * time.Minute
	// detectionTime is how long a node can do the work of another one before it reports that the cluster is degraded.
	detectionTime = 15 * time.Second
	// rulePeakPeriod is the minimum time for which the memory of a rule evaluation is remembered.
	rulePeakPeriod = 10 * time.Minute
	// ruleShare is the inverse of the share of their memory that series can lose to rule evaluations. The manual
	// recommends a margin of a fifth, so a large rule does not cause planned series to be rejected.
	ruleShare = 6
)

// demand is the memory that the consumers have needed in the past, in bytes.
type demand struct {
	usualState int64 // without series, and without the work of other nodes
	ruleReads  int64 // the capacity for reads that the largest recent rule evaluation has required
	restored   int64 // limits.reserved before a recent restart
}

// reserve returns the part of available that series must leave free.
func (s Sizes) reserve(u *usage, available int64) int64 {
	// State can grow by half, for example when a node takes over the targets of a failed one.
	state := max(u.other, baseBytes) + max(sumUsed(u.state), u.usualState/2*3)
	rules := min(realReadBytes(u.ruleReads-s.ReadFloor()), (available-state)/ruleShare)
	return max(state+max(0, rules), u.restored)
}

// window keeps the minimum and the maximum of the values of the current and the previous period.
type window struct {
	start     time.Time // of the current period
	low, high [2]int64  // current, previous
}

func (w *window) add(now time.Time, period time.Duration, value int64) (low, high int64) {
	if now.Sub(w.start) >= period {
		*w = window{start: now, low: [2]int64{value, w.low[0]}, high: [2]int64{value, w.high[0]}}
	}
	w.low[0] = min(w.low[0], value)
	w.high[0] = max(w.high[0], value)
	return slices.Min(w.low[:]), slices.Max(w.high[:])
}

// history derives the demand from successive measurements.
type history struct {
	demand
	started      time.Time
	settled      time.Time // when the state no longer includes the work of other nodes
	state, rules window
}

func (h *history) observe(now time.Time, state, ruleReads int64, degraded bool) demand {
	if h.started.IsZero() {
		h.started = now
	}
	if now.Sub(h.started) >= settleTime {
		h.restored = 0
	}

	lastingState, _ := h.state.add(now, detectionTime, state)
	switch {
	case degraded && h.usualState > 0: // Every cluster is degraded while its nodes start.
		h.settled = now.Add(settleTime)
	case !degraded && !now.Before(h.settled):
		h.usualState = lastingState
	}

	_, h.ruleReads = h.rules.add(now, rulePeakPeriod, ruleReads)
	return h.demand
}

// Reserved returns the memory that series currently leave to scrape targets, rules and unreported consumers, in bytes.
func (p *Pool) Reserved() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.limits.reserved
}

// Restore makes series leave free what Reserved returned before a restart, until targets and rules have had time to
// claim their memory again. It must be called before Attach, and returns the limit of series until then.
func (p *Pool) Restore(reserved int64) (seriesBytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.history.restored = reserved
	return p.sizes.Load().divide(usage{demand: p.mu.history.demand}).series
}
