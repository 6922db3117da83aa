package mempool

import (
	"context"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// The pool measures more often while reads are running, because they can allocate hundreds of MiB per second.
	idleInterval, busyInterval = 100 * time.Millisecond, 20 * time.Millisecond
	// quietInterval applies without reads, writes and jobs while half of the limit, and at least quietHeadroom, is free.
	quietInterval = 500 * time.Millisecond
	quietHeadroom = 1 << 30
	// reclaimTimeout is the maximum time that a write waits for canceled reads to release their memory.
	reclaimTimeout = time.Second
	// maxUnreservedJobBytes limits the heap that is attributed to jobs regardless of their reservations.
	maxUnreservedJobBytes = 64 << 20
)

// Consumer is a component with an adjustable limit. Its functions must be fast and safe for concurrent use.
type Consumer struct {
	Name string // in metrics
	// Floor and Max are the bounds of the limit, in bytes. Floor applies only to state. It comes out of the headroom if
	// the pool is full, so that an unused feature costs nothing.
	Floor, Max int64
	Used       func() int64
	SetLimit   func(bytes int64)
}

// Jobs is the part of budget.Jobs that a pool uses.
type Jobs interface {
	Used() int64
	Busy() bool
	SetCapacity(bytes int64)
	Pause() (resume func())
}

// Consumers are the components that share a pool with its reads.
type Consumers struct {
	Series         func() SeriesUsage
	SetSeriesLimit func(series, samples int64) // see engine.DB.LimitSeriesBytes
	// Writes returns the memory of the writes and scrapes in flight.
	Writes func() int64
	Jobs   Jobs
	// Degraded reports whether this node may have to do the work of another one. It is optional.
	Degraded func() bool
	State    []Consumer // keep their memory if their limit falls below it
	Caches   []Consumer // release memory if their limit falls below it
}

// Pool is safe for concurrent use.
type Pool struct {
	sizes       atomic.Pointer[Sizes] // written under mu
	reads       *budget.Budget
	clock       clock.Clock
	readHeap    func() Heap
	freeGarbage func()
	throttle    throttle
	quiet       atomic.Bool // at the last measurement; see quietInterval

	mu struct {
		sync.Mutex
		consumers  *Consumers // nil until Attach
		usage      usage
		limits     limits
		unreported unreported
		history    history
		jobs       jobPeak
		guard      guard
		canceled   int64 // reads, by the guard
	}
}

// New returns a pool that sets the capacity of reads. It changes no limit until Attach is called.
func New(s Sizes, reads *budget.Budget) *Pool {
	p := &Pool{reads: reads, clock: clock.Real{}, readHeap: ReadHeap, freeGarbage: debug.FreeOSMemory}
	p.throttle.turn = make(chan struct{}, 1)
	p.sizes.Store(&s)
	return p
}

// Attach adds the consumers and sets their limits. It must be called once, before Run.
func (p *Pool) Attach(c *Consumers) { p.Resize(*p.sizes.Load(), c) }

// Resize replaces the sizes, and sets the limits accordingly. Only the bounds of the consumers may differ from those
// that were passed to Attach.
func (p *Pool) Resize(s Sizes, c *Consumers) {
	p.mu.Lock()
	p.sizes.Store(&s)
	p.mu.consumers = c
	p.mu.Unlock()
	p.balance()
}

// Limit returns Sizes.Limit.
func (p *Pool) Limit() int64 { return p.sizes.Load().Limit }

// Run adjusts the limits and throttles reads and jobs until ctx is canceled.
func (p *Pool) Run(ctx context.Context) {
	p.mu.Lock()
	jobs := p.mu.consumers.Jobs
	p.mu.Unlock()

	p.reads.OnLargeAllocation(func(ctx context.Context, bytes int64) { p.makeRoom(ctx, jobs, bytes) })

	// The guard must keep running during a pause, which cannot stop a read that allocates without reserving.
	var wg sync.WaitGroup
	wg.Go(func() {
		p.repeat(ctx, func() { p.pauseIfDue(ctx, jobs, 0) })
	})
	p.repeat(ctx, func() { p.balance() })
	wg.Wait()
}

// repeat calls fn at the interval of measurements until ctx is canceled.
func (p *Pool) repeat(ctx context.Context, fn func()) {
	for clock.Sleep(ctx, p.clock, clock.UntilMultiple(p.clock.Now(), p.interval())) {
		fn()
	}
}

// interval returns the current interval between measurements.
func (p *Pool) interval() time.Duration {
	switch {
	case p.reads.Used() > 0:
		return busyInterval
	case p.quiet.Load():
		return quietInterval
	}
	return idleInterval
}

// balance measures the consumers and sets their limits. It reports whether the reads are within theirs.
func (p *Pool) balance() (fits bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.mu.consumers
	if c == nil {
		return true
	}
	sizes := p.sizes.Load()
	heap := p.readHeap()
	u := usage{SeriesUsage: c.Series(), state: measure(c.State), caches: measure(c.Caches), writes: c.Writes(), reads: p.reads.Used()}
	u.jobs = c.Jobs.Used()
	jobsOnHeap := u.jobs
	if c.Jobs.Busy() { // Memory that a job fails to reserve must not be taken from series.
		jobsOnHeap = max(jobsOnHeap, min(sizes.jobFloor(), maxUnreservedJobBytes))
	}
	u.recentJobs = p.mu.jobs.observe(heap.Cycles, jobsOnHeap)
	p.mu.unreported.observe(p.clock.Now(), heap, &u)
	u.other = p.mu.unreported.bytes
	degraded := c.Degraded != nil && c.Degraded()
	u.demand = p.mu.history.observe(p.clock.Now(), sumUsed(u.state), p.reads.TakeRulePeak(), degraded)

	l := sizes.divide(u)
	if overfull(heap, sizes.Limit) {
		l.caches = sizes.divideCaches(u.caches, 0)
	}
	setLimits(c.Caches, l.caches)
	setLimits(c.State, l.state)
	c.SetSeriesLimit(l.series, l.samples)
	c.Jobs.SetCapacity(l.jobs)
	p.reads.SetCapacity(l.reads, l.usableReads)
	if p.mu.guard.due(heap, &u, sizes.Limit) && p.reads.CancelLargest(urgent(heap, &u, sizes.Limit)) {
		p.mu.guard.canceled(heap)
		p.mu.canceled++
	}
	p.quiet.Store(u.reads+u.writes+u.jobs == 0 && sizes.Limit-heap.InUse >= max(quietHeadroom, sizes.Limit/2))
	p.mu.usage = u
	p.mu.limits = l
	return u.reads <= l.usableReads
}

func measure(consumers []Consumer) []share {
	shares := make([]share, len(consumers))
	for i, c := range consumers {
		shares[i] = share{used: c.Used(), floor: c.Floor, max: c.Max}
	}
	return shares
}

func setLimits(consumers []Consumer, limits []int64) {
	for i, c := range consumers {
		c.SetLimit(limits[i])
	}
}

// Reclaim takes back the memory that the writes in flight have reserved, and waits briefly until it is released.
func (p *Pool) Reclaim(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reclaimTimeout)
	defer cancel()
	for !p.balance() {
		if !clock.Sleep(ctx, p.clock, busyInterval) {
			return
		}
	}
}

// SpareBytes returns the memory that writes can have after Reclaim, and what they could have if nothing but state
// used any. If the first is less than want, it collects the garbage and measures again.
func (p *Pool) SpareBytes(want int64) (free, idle int64) {
	free, idle = p.spareBytes()
	if free < min(want, idle) {
		runtime.GC() // The last collection may have counted the previous large request as live.
		free, idle = p.spareBytes()
	}
	return free, idle
}

func (p *Pool) spareBytes() (free, idle int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	u := &p.mu.usage
	sizes := p.sizes.Load()
	lendable := sizes.Limit - realReadBytes(sizes.ReadFloor()) - sizes.cacheFloor()
	measured := p.readHeap().Live - u.reads - sumUsed(u.caches)
	return lendable - max(u.held()+u.jobs, measured), lendable - u.held()
}

// Short reports whether the live heap exceeded the capacity of the pool at the last garbage collection.
func (p *Pool) Short() bool { return p.readHeap().Live > p.sizes.Load().capacity() }
