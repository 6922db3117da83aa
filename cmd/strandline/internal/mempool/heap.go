package mempool

import (
	"runtime/metrics"
	"slices"
	"time"
)

// Heap is a measurement of the Go heap and the goroutine stacks.
type Heap struct {
	Live      int64  // bytes, as of the last garbage collection
	InUse     int64  // bytes now, including garbage, fragmentation and metadata
	Cycles    uint64 // completed collections
	Allocated uint64 // bytes since the process started
}

// ReadHeap measures the heap of this process.
func ReadHeap() Heap {
	samples := []metrics.Sample{
		{Name: "/gc/cycles/total:gc-cycles"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
	}
	metrics.Read(samples)
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	return Heap{Cycles: uint64(value(0)), Live: value(1) + value(2), InUse: value(3) - value(4) - value(5), Allocated: uint64(value(6))}
}

// Memory counts as unreported only after it has been live for this long, and in this many collections.
const (
	unreportedAfter  = 30 * time.Second
	unreportedCycles = 3
)

// unreported estimates the long-lived memory that no consumer reports. It ignores peaks, because senders drop
// the series that are rejected during one.
type unreported struct {
	bytes  int64
	cycles uint64       // of the last observation
	recent []lowerBound // oldest first
}

type lowerBound struct {
	at    time.Time
	bytes int64
}

// observe updates the estimate after each garbage collection. The real size of reads, writes and jobs is uncertain,
// so a collection gives only bounds, and the estimate changes only if it is outside them.
func (e *unreported) observe(now time.Time, h Heap, u *usage) {
	if h.Cycles == e.cycles {
		return
	}
	e.cycles = h.Cycles
	upper := h.Live - u.Series - u.Samples - sumUsed(u.state) - sumUsed(u.caches)
	// A collection counts what is allocated meanwhile as live, and a job allocates several times its memory.
	e.recent = append(e.recent, lowerBound{now, upper - 2*u.recentJobs - u.writes - u.reads/2*3})
	for len(e.recent) > unreportedCycles && now.Sub(e.recent[1].at) >= unreportedAfter {
		e.recent = e.recent[1:]
	}
	if len(e.recent) >= unreportedCycles && now.Sub(e.recent[0].at) >= unreportedAfter {
		lower := upper
		for _, b := range e.recent {
			lower = min(lower, b.bytes)
		}
		e.bytes = max(e.bytes, lower)
	}
	e.bytes = max(0, min(e.bytes, upper))
}

// guard decides when to cancel a read because the heap is nearly full.
type guard struct {
	// staleUntil is the first collection whose result no longer includes the last canceled read.
	staleUntil uint64
	inUse      int64 // at the last cancellation
}

// jobPeak remembers the memory of jobs for as long as the heap can contain it.
type jobPeak struct {
	cycles uint64   // of the last observation
	bytes  [3]int64 // the maximum since the last collection, and in the intervals before it
}

// observe returns the most memory that jobs have used since the third-last collection. Memory that is released
// during a collection counts as live until the next one has finished.
func (p *jobPeak) observe(cycles uint64, bytes int64) int64 {
	for range min(cycles-p.cycles, uint64(len(p.bytes))) {
		copy(p.bytes[1:], p.bytes[:])
		p.bytes[0] = 0
	}
	p.cycles = cycles
	p.bytes[0] = max(p.bytes[0], bytes)
	return slices.Max(p.bytes[:])
}

// without returns the heap without memory that will be freed even if no read is canceled. It subtracts at most a
// twentieth of the limit, so that the process stays within the limit of its container.
func without(h Heap, transient, limit int64) Heap {
	ignored := min(transient, limit/20)
	return Heap{Live: h.Live - ignored, InUse: h.InUse - ignored, Cycles: h.Cycles}
}

// urgent reports whether even a rule or a small read must be canceled. The collector of a full server can fall behind
// a flush, or behind a read that streams many times the memory that it has reserved. Neither is a reason.
func urgent(h Heap, u *usage, limit int64) bool {
	return exceeded(without(h, u.recentJobs+2*u.reads, limit), limit)
}

// overfull reports whether the live heap leaves the collector too little headroom, or the heap has exceeded the limit.
func overfull(h Heap, limit int64) bool { return h.Live > limit/10*9 || exceeded(h, limit) }

// exceeded reports whether the collector has failed to keep the heap within the limit.
func exceeded(h Heap, limit int64) bool { return h.InUse > limit+limit/50 }

// due reports whether to cancel a read. It does not if the consumers that cannot be canceled explain the size of the heap.
func (g *guard) due(h Heap, u *usage, limit int64) bool {
	explained := u.held() + u.writes + min(u.recentJobs, limit/8) // a high estimate must not disable the guard
	if !overfull(without(h, u.recentJobs, limit), limit) || max(h.Live, h.InUse-limit/8)-explained < limit/16 {
		return false
	}
	return h.Cycles >= g.staleUntil || h.InUse > max(g.inUse, limit)+limit/50
}

// canceled records a cancellation. The collection in progress may already have marked the memory of the read.
func (g *guard) canceled(h Heap) { *g = guard{staleUntil: h.Cycles + 2, inUse: h.InUse} }
