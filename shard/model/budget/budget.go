package budget

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// Class determines the slots and the memory that a read can use.
type Class uint8

// The classes of reads.
const (
	Client Class = iota // API requests and live queries
	Peer                // work for other nodes, which must not wait for queries that wait for those nodes
	Rule                // rules, alert subscriptions and SLOs
	classes
)

// String returns the name of the class in metrics and in the API.
func (c Class) String() string { return [classes]string{"client", "peer", "rule"}[c] }

// unlimited is the capacity of a budget without a limit.
const unlimited = math.MaxInt64

// Options configure a Budget. A zero field selects the default.
type Options struct {
	// Bytes is the memory that all reads can use together, until SetCapacity changes it. Default: no limit.
	Bytes int64
	// Slots is the number of reads of each class that run concurrently. Default: 20.
	Slots int
	// Queued is the number of reads of each class that can wait for a slot. It does not apply to
	// rules. Default: 10 times Slots. Negative: no queue.
	Queued int
	// Wait is the maximum time that a read waits for memory. Default: 5s.
	Wait time.Duration
	// Clock is the system clock by default.
	Clock clock.Clock
	// Logger, if set, receives evictions of reads that cannot restart, at most one per second.
	Logger *slog.Logger
}

// Request describes a read.
type Request struct {
	Class  Class
	Client string // reads with the same class and client have one share of the budget
	What   string // an expression or a path, for Status
	// Periodic marks a rule that is not in the class Rule. See TakeRulePeak and Budget.victim.
	Periodic bool
}

// Budget is safe for concurrent use. A nil *Budget has no limits.
type Budget struct {
	opts     Options
	capacity atomic.Int64          // written under mu
	pause    atomic.Pointer[pause] // nil if there is none
	makeRoom atomic.Pointer[func(context.Context, int64)]
	starved  atomic.Int32 // reservations that wait for memory; written under mu
	// softLimit is the usage beyond which no worker is started. Reservations can exceed it.
	softLimit atomic.Int64

	mu       sync.Mutex
	usable   int64 // the part of capacity that can be reserved now
	lastID   uint64
	turns    uint64 // slots granted so far
	accounts map[*account]struct{}
	clients  map[clientKey]*client
	pools    [classes][slotKinds]pool
	bytes    [classes]int64
	freed    chan struct{} // closed when memory is released; nil if no read waits for that
	failures Failures
	rulePeak int64     // see TakeRulePeak
	logged   time.Time // of the last eviction in the log
	borrower *account  // the last read that has received a loan; nil after it is closed
	// workerBytes is the sum of all grants to workers; see grant.go.
	workerBytes int64
	// contending has the restartable reads that have waited for memory, or are running after a restart.
	contending map[*account]struct{}
}

type clientKey struct {
	class Class
	name  string
}

// client is the usage of one client. It is guarded by Budget.mu.
type client struct {
	accounts        int
	bytes           int64
	starved         int // reservations that wait for memory
	restarted       int // accounts that repeat a failed read
	trials          int // running accounts that are on trial
	running, queued [slotKinds]int
	lastTurn        uint64
}

// New returns a budget.
func New(o Options) *Budget {
	o.Bytes = cmp.Or(o.Bytes, unlimited)
	o.Slots = cmp.Or(o.Slots, 20)
	o.Queued = max(0, cmp.Or(o.Queued, 10*o.Slots))
	o.Wait = cmp.Or(o.Wait, 5*time.Second)
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.Real{})
	// IDs begin at random, so that an ID from another node or from before a restart matches no read.
	b := &Budget{opts: o, usable: o.Bytes, lastID: rand.Uint64N(1 << 62), accounts: map[*account]struct{}{}, clients: map[clientKey]*client{},
		contending: map[*account]struct{}{}}
	b.capacity.Store(o.Bytes)
	b.softLimit.Store(unlimited)
	return b
}

// Failures counts the reads that a budget has failed, by cause, including those that were then restarted.
type Failures struct {
	TooLarge, NoMemory, QueueFull, QueueTimeout, Evicted int64
}

// State is what a read is doing.
type State string

// The states of a read.
const (
	Queued  State = "queued"  // waiting for a slot
	Running State = "running" // has a slot
	Waiting State = "waiting" // waiting for memory
	Sending State = "sending" // has yielded its slot
	Holding State = "holding" // began without a slot
)

// ReadStatus describes a read that has not been closed.
type ReadStatus struct {
	Request
	ID    uint64
	State State
	Since time.Time
	Bytes int64
}

// Status is the usage of a budget.
type Status struct {
	Capacity, Bytes int64 // Capacity is math.MaxInt64 if there is no limit
	Slots           int
	Failures        Failures
	Reads           []ReadStatus // oldest first
}

// Status returns the current usage.
func (b *Budget) Status() Status {
	if b == nil {
		return Status{Capacity: unlimited}
	}
	b.mu.Lock()
	s := Status{Capacity: b.Capacity(), Slots: b.opts.Slots, Failures: b.failures}
	for a := range b.accounts {
		r := ReadStatus{Request: a.Request, ID: a.id, State: a.state, Since: a.since, Bytes: a.granted.Load()}
		if a.starved > 0 {
			r.State = Waiting
		}
		s.Bytes += r.Bytes
		s.Reads = append(s.Reads, r)
	}
	b.mu.Unlock()
	slices.SortFunc(s.Reads, func(x, y ReadStatus) int { return cmp.Compare(x.ID, y.ID) })
	return s
}

// Cancel cancels the context of the read with the given ID, and reports whether there is one.
func (b *Budget) Cancel(id uint64, cause error) bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for a := range b.accounts {
		if a.id == id {
			a.cancel(cause)
			return true
		}
	}
	return false
}

// Hold begins a read that takes no slot. The read must use the returned context, and be closed.
//
// If ctx already has a read, the new one is a part of it: both count as one against the limits and
// in Status, but each releases its own memory when it is closed.
func (b *Budget) Hold(ctx context.Context, req Request) (context.Context, *Read) {
	if b == nil {
		return ctx, nil
	}
	r := &Read{}
	b.mu.Lock()
	if parent := Of(ctx); parent != nil && parent.account.budget == b && parent.account.parts > 0 {
		r.parent, r.account = parent, parent.account
		r.account.What = cmp.Or(req.What, r.account.What)
	} else {
		r.account = b.open(req)
		ctx, r.account.cancel = context.WithCancelCause(ctx)
	}
	r.account.parts++
	b.mu.Unlock()
	r.ctx = context.WithValue(ctx, readKey{}, r)
	return r.ctx, r
}

// Admit is like Hold, but also waits for a slot, unless an enclosing read has one. It fails with
// model.ErrOverloaded if the queue is full, and with the cause of ctx when that is done. See also Pause.
func (b *Budget) Admit(ctx context.Context, req Request) (context.Context, *Read, error) {
	readCtx, r := b.Hold(ctx, req)
	if r == nil {
		return ctx, nil, nil
	}
	readCtx, err := r.acquireSlot(readCtx)
	if err != nil {
		r.Close()
		return ctx, nil, err
	}
	return readCtx, r, nil
}

// open requires b.mu.
func (b *Budget) open(req Request) *account {
	key := clientKey{req.Class, req.Client}
	c := b.clients[key]
	if c == nil {
		c = &client{}
		b.clients[key] = c
	}
	c.accounts++
	b.lastID++
	a := &account{Request: req, budget: b, client: c, id: b.lastID, since: b.opts.Clock.Now(), state: Holding}
	b.accounts[a] = struct{}{}
	return a
}

// close requires b.mu.
func (b *Budget) close(a *account) {
	if a.restarted {
		a.client.restarted--
	}
	if (a.Class == Rule || a.Periodic) && !a.oversized {
		b.rulePeak = max(b.rulePeak, a.peak)
	}
	b.grant(a, -a.granted.Load())
	b.stopContending(a)
	if b.borrower == a {
		b.borrower = nil
	}
	delete(b.accounts, a)
	if a.client.accounts--; a.client.accounts == 0 {
		delete(b.clients, clientKey{a.Class, a.Client})
	}
	a.cancel(nil)
}
