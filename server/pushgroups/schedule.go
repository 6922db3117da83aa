package pushgroups

import (
	"time"

	"github.com/strandline-db/strandline/shard/model/topology"
)

// These durations are in milliseconds.
const (
	maxInterval = 15_000
	// maxClockSkew is how much the clocks of a cluster's healthy nodes can differ.
	maxClockSkew = 2_000
	// maxPushDuration is how long after its timestamp a push can store its samples.
	maxPushDuration = 60_000
)

const (
	// stepsPerSlot is how often a node checks per interval whether a repeat is due.
	stepsPerSlot = 3
	// catchUpSlots is the maximum number of slots in one repeat. After a downtime, rules can evaluate a time before the last slot.
	catchUpSlots = 5
)

// schedule decides which slots are repeated, and when. All times are in milliseconds.
type schedule struct {
	interval int64
	delay    int64  // from a slot to its repeat
	node     string // the name of this one
}

// progress is the last slot that any node has repeated.
type progress struct {
	Slot int64  `json:"slot"`
	Node string `json:"node,omitempty"`
}

func (s *Service) schedule() schedule {
	// A series can have no sample for almost three intervals: one after its push, and more if another node must take over.
	interval := min(maxInterval, s.o.Lookback.Milliseconds()/4)
	c := schedule{interval: max(1, interval/stepsPerSlot) * stepsPerSlot}
	if topology.InCluster(s.o.Node) {
		c.delay = min(maxClockSkew, c.interval/2)
		c.node = s.o.Node.NodeName()
	}
	return c
}

func (c schedule) step() int64 { return c.interval / stepsPerSlot }

// slotAt returns the last slot that is not after t.
func (c schedule) slotAt(t int64) int64 { return t - t%c.interval }

// untilNextStep returns how long to wait before the next call of due.
func (c schedule) untilNextStep(now int64) time.Duration {
	return time.Duration(c.step()-(now-c.delay)%c.step()) * time.Millisecond
}

// due returns the slots that this node must repeat now, in ascending order.
func (c schedule) due(done progress, now int64) (slots []int64) {
	last := c.slotAt(now - c.delay)

	// Progress from a clock that was far ahead must not suspend the repeats.
	if done.Slot > last+c.interval {
		return []int64{last}
	}

	// The node that has repeated the previous slot has one step to repeat this one.
	isOthersTurn := done.Node != c.node && done.Slot == last-c.interval && now-c.delay < last+c.step()
	if isOthersTurn {
		return nil
	}

	first := max(c.slotAt(done.Slot)+c.interval, last-(catchUpSlots-1)*c.interval)
	for slot := first; slot <= last; slot += c.interval {
		slots = append(slots, slot)
	}
	return slots
}

// after returns the slots in which a value is repeated. A client that pushes more often than the interval needs none.
func (c schedule) after(pushedAt int64, slots []int64) []int64 {
	// A push to a node whose clock was far ahead must not suspend the repeats.
	if pushedAt > slots[len(slots)-1]+c.interval+maxPushDuration {
		return slots
	}

	for len(slots) > 0 && slots[0] < pushedAt+c.interval {
		slots = slots[1:]
	}
	return slots
}

// newestSample returns the timestamp of the last sample that has been stored for a value.
func (c schedule) newestSample(pushedAt int64, done progress, now int64) int64 {
	// A restored store has no progress, and that of a clock that was far ahead is wrong.
	slot := done.Slot
	if slot == 0 || slot > now {
		slot = c.slotAt(now)
	}

	if len(c.after(pushedAt, []int64{slot})) == 0 {
		return pushedAt
	}
	return slot
}
