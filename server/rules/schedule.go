package rules

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/server/rules/internal/schedule"
	"github.com/strandline-db/strandline/wal/clock"
)

// This file makes a group sleep until the times that package schedule determines.

// minClusterWait covers the separate commits of the shards of one write, and the differences between clocks.
const minClusterWait = time.Second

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
	if wait > 0 && g.o.isDistributed() {
		return max(wait, minClusterWait)
	}
	return wait
}

func (g *group) slotTimes() schedule.Slots {
	return schedule.Slots{Origin: g.spec.schedule().Slot, Interval: g.spec.Interval}
}

func (g *group) position() schedule.Position {
	return schedule.Position{Next: g.next, Waited: g.waited}
}

func (g *group) setPosition(p schedule.Position) {
	g.next = p.Next
	g.waited = p.Waited
}

// moveToFirstSlot sets the slot with which the group starts.
func (g *group) moveToFirstSlot() {
	if !g.waitsForInput() {
		g.waited = 0
	}
	g.setPosition(g.slotTimes().First(g.position(), g.inputWait(), g.o.Clock.Now()))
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
		p, sleep := schedule.Await(g.position(), g.waitConditions(now), now)
		g.setPosition(p)
		if sleep == 0 {
			break
		}
		if !clock.Sleep(ctx, g.o.Clock, sleep) {
			return false
		}
	}
	return true
}

func (g *group) waitConditions(now time.Time) schedule.Conditions {
	outages := g.o.Outages.history()
	c := schedule.Conditions{InputWait: g.inputWait(), RecoveredAt: outages.RecoveredAt(now), RestartedAt: g.o.Outages.log().RestartedAt()}

	// The downtime of the process counts as ongoing until the first check of the storage, but senders can reconnect from its start.
	if outages.Ongoing() && c.RecoveredAt.After(c.RestartedAt) {
		c.RecoveredAt = c.RestartedAt
	}
	return c
}

// advance moves to the next slot after an iteration, and counts the slots that it has missed.
func (g *group) advance() {
	p, missed := g.slotTimes().Advance(g.position(), g.inputWait(), g.o.Clock.Now())
	g.setPosition(p)
	if missed > 0 {
		g.m.missed(g.spec.Key(), missed)
	}
}

// wait returns true at time t, or false as soon as ctx is done.
func (g *group) wait(ctx context.Context, t time.Time) bool {
	return clock.Sleep(ctx, g.o.Clock, t.Sub(g.o.Clock.Now()))
}
