package arrival

import (
	"maps"
	"slices"
	"time"
)

// MaxWait is the longest time for which a group waits.
const MaxWait = time.Minute

const (
	second  = 1000
	maxWait = int64(MaxWait / time.Millisecond)
	// maxTimestamp keeps the arithmetic on timestamps from overflowing. It is in the year 2223.
	maxTimestamp = 8e12

	// retention is how long an arrival is kept.
	retention = 180 * second
	// mergePeriod is the resolution of Arrival.At for arrivals that affect the same evaluation.
	mergePeriod = 10 * second
)

// Arrival describes samples that a group reads.
type Arrival struct {
	At int64 `json:"at"` // when the last of them was stored
	// First is the first slot whose evaluation reads them.
	First int64 `json:"first"`
	// Last is the latest time at which a recording rule reads them. It is before First if none does.
	Last int64 `json:"last,omitempty"`
	// Wait is how long an evaluation would have to wait for samples like these. It is 0 if they are older than MaxWait.
	Wait int64 `json:"wait,omitempty"`
	// Assumed means that the series are unknown, so the group may not read them.
	Assumed bool `json:"assumed,omitempty"`

	sequence uint64 // of the last change
	remote   bool   // another node has received the samples
}

// isBacklog reports whether no wait could have been long enough.
func (a *Arrival) isBacklog() bool { return a.At-a.First > maxWait }

// mergesWith reports whether two arrivals can be merged without making an evaluation seem early that was not.
func (a *Arrival) mergesWith(b *Arrival) bool {
	return a.At/mergePeriod == b.At/mergePeriod && a.remote == b.remote && a.Assumed == b.Assumed &&
		(a.Last < a.First) == (b.Last < b.First) && (a.First == b.First || a.isBacklog() && b.isBacklog())
}

// history has the recent arrivals of a group, approximately in the order of their times.
type history struct {
	id       uint64
	input    uint64 // Group.Input
	noWait   bool   // Group.NoWait
	arrivals []Arrival
	upstream map[uint64]Upstream // by the groups whose results it reads

	firstAt int64 // Arrival.At of the first samples of the current input; 0 until they arrive
	steady  steadyLag
}

// newHistory returns a history that causes the same wait as like, which may be nil, and no repair.
func newHistory(id uint64, like *history) *history {
	h := &history{id: id, upstream: map[uint64]Upstream{}}
	if like != nil {
		for _, a := range like.arrivals {
			h.add(Arrival{At: a.At, First: a.First, Wait: a.Wait})
		}
		maps.Copy(h.upstream, like.upstream)
		h.firstAt = like.firstAt
		h.steady = like.steady
	}
	return h
}

// setInput records the digest of the group's selectors. If they have changed, the lag of the input is unknown again.
func (h *history) setInput(input uint64) {
	if h.input != 0 && h.input != input {
		h.firstAt = 0
	}
	h.input = input
}

// Upstream describes the results of one group for another that reads them.
type Upstream struct {
	At int64 `json:"at"` // when Delay was measured
	// Delay is how much longer than the writer the reader must wait. It is negative if the reader's slots are later anyway.
	Delay int64 `json:"delay"`

	sequence uint64 // of the last change; 0 if another node has measured it
}

// addUpstream keeps the longest recent delay that a wait can cover.
func (h *history) addUpstream(group uint64, u Upstream, sequence uint64) {
	if u.Delay > maxWait {
		return
	}

	if old, known := h.upstream[group]; !known || u.Delay >= old.Delay || u.At-old.At > retention/2 {
		u.sequence = sequence
		h.upstream[group] = u
	}
}

func (h *history) add(a Arrival) {
	if h.firstAt == 0 && !a.Assumed {
		h.firstAt = a.At
	}

	for i := len(h.arrivals) - 1; i >= 0 && a.At-h.arrivals[i].At < 2*mergePeriod; i-- {
		if known := &h.arrivals[i]; known.mergesWith(&a) {
			known.At = max(known.At, a.At)
			known.First = min(known.First, a.First)
			known.Last = max(known.Last, a.Last)
			known.Wait = max(known.Wait, a.Wait)
			known.sequence = a.sequence
			return
		}
	}
	h.arrivals = append(h.arrivals, a)
}

// expire removes the arrivals that were stored long before now, or seemingly after it.
func (h *history) expire(now int64) {
	expired := func(at int64) bool { return now-at > retention || at-now > retention }
	h.arrivals = slices.DeleteFunc(h.arrivals, func(a Arrival) bool { return expired(a.At) })
	maps.DeleteFunc(h.upstream, func(_ uint64, u Upstream) bool { return expired(u.At) })
}

// after returns the arrivals that have changed after a sequence number.
func (h *history) after(sequence uint64) (list []Arrival) {
	for _, a := range h.arrivals {
		if a.sequence > sequence {
			list = append(list, a)
		}
	}
	return list
}
