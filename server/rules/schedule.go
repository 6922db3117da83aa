package rules

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// This file decides when a group evaluates which slot. Waiting for input delays an evaluation, but does not change its timestamp.

const (
	// minClusterWait covers the separate commits of the shards of one write, and the differences between clocks.
	minClusterWait = time.Second
	// reconnectTime is how long senders get after an outage to begin to deliver their backlog. Prometheus retries every 5 seconds.
	reconnectTime = 10 * time.Second
	// waitCheckInterval is how often a waiting group checks whether its wait has become shorter.
	waitCheckInterval = 2 * time.Second
)

// waitsForInput reports whether the group adapts to the lateness of its input. An explicit offset replaces that.
func (g *group) waitsForInput() bool {
	return g.o.Arrivals != nil && !g.spec.hasOffset()
}

// inputWait returns how long after a slot the group currently evaluates it. It is safe for concurrent use.
func (g *group) inputWait() time.Duration {
	if !g.waitsForInput() {
		return 0
	}
	wait := g.o.Arrivals.tracker.Wait(g.spec.id())
	if wait > 0 && g.o.Cluster != nil {
		return max(wait, minClusterWait)
	}
	return wait
}

// slotAt returns the group's last slot at or before t.
func (g *group) slotAt(t time.Time) time.Time {
	return Slot(g.spec.File, g.spec.Name, g.spec.Interval, t)
}

// firstSlot returns the slot with which the group starts. After a handover, that is the one that is due, unless the
// previous owner has evaluated it.
func (g *group) firstSlot() time.Time {
	now := g.o.Clock.Now()
	g.waited = max(g.waited, g.inputWait())
	if !g.waitsForInput() {
		g.waited = 0
	}
	slot := g.slotAt(now.Add(-g.waited))
	if g.next.IsZero() {
		return slot.Add(g.spec.Interval)
	}
	for slot.Before(g.next) && !slot.After(now) {
		slot = slot.Add(g.spec.Interval)
	}
	return slot
}

// awaitSlot publishes the next slot, and waits for it and for its input. It returns false if ctx ends.
func (g *group) awaitSlot(ctx context.Context) bool {
	g.mu.Lock()
	g.mu.next = g.next
	g.mu.Unlock()
	if !g.wait(ctx, g.next) {
		return false
	}
	for g.waitsForInput() {
		now := g.o.Clock.Now()
		late := now.Sub(g.next)
		wait := g.inputWait()
		if !g.o.Outages.history().Ongoing() {
			wait = min(max(wait, g.o.Outages.history().RecoveredAt(now).Add(reconnectTime).Sub(g.next)), maxWait)
		}
		if restarted := g.o.Outages.log().RestartedAt(); !restarted.IsZero() { // Otherwise, a server in a crash loop might never evaluate.
			wait = min(wait, reconnectTime+max(0, g.next.Sub(restarted)/2))
		}
		// When the wait becomes shorter, the group evaluates the slots in between instead of missing them.
		g.waited = max(wait, min(g.waited, late))
		if late >= wait || late < -maxWait { // The latter means that the clock was set back.
			break
		}
		if !clock.Sleep(ctx, g.o.Clock, min(wait-late, waitCheckInterval)) {
			return false
		}
	}
	return true
}

// advance moves to the next slot after an iteration. It skips the slots for which the iteration has left no time.
func (g *group) advance() {
	now := g.o.Clock.Now()
	g.next = g.next.Add(g.spec.Interval)
	if now.Sub(g.next)-g.waited >= g.spec.Interval {
		g.waited = min(g.waited, g.inputWait())
		missed := (now.Sub(g.next) - g.waited) / g.spec.Interval
		g.m.missed(g.spec.Key(), int(missed))
		g.next = g.next.Add(missed * g.spec.Interval)
	} else if now.Sub(g.next) < -2*g.spec.Interval { // the clock was set back
		g.next = g.slotAt(now).Add(g.spec.Interval)
	}
}

// wait returns true at time t, or false as soon as ctx is done.
func (g *group) wait(ctx context.Context, t time.Time) bool {
	return clock.Sleep(ctx, g.o.Clock, t.Sub(g.o.Clock.Now()))
}
