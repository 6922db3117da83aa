package live

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Estimates of memory use, in bytes.
const (
	evaluationBytes   = 8 << 10 // an idle evaluation
	stepBytes         = 320     // a step and its entry in the ring
	valueBytes        = 48      // a value and its encodings
	seriesBytes       = 256     // a series in a feed or in the registry, where its labels are added
	windowBytes       = 512     // a series of an incremental evaluation, in addition to its feed
	windowSampleBytes = 24      // including unused capacity
	feedSampleBytes   = 80      // in both buffers of a feed
	backfillBytes     = 256     // a sample while a backfill sorts and groups it
	// smallSourceBytes is the size up to which a source is kept when memory is short.
	smallSourceBytes = 128 << 10
	// maxDebtBytes is how much a running evaluation can grow while other reads use the whole budget.
	maxDebtBytes = 128 << 10
)

var errNoMemory = fmt.Errorf("%w: live queries are using their share of the memory; unsubscribe from some, or retry later", model.ErrOverloaded)

// owner is the usage of a client. An evaluation belongs to the client that started it.
type owner struct {
	name    string
	queries int // guarded by Hub.mu
	bytes   atomic.Int64
}

// account is the memory that an evaluation keeps between runs. The reads that it makes are charged
// separately, so that their failure does not end the evaluation.
type account struct {
	source atomic.Int64 // bytes of the source or sampler after the latest run

	mu      sync.Mutex
	read    *budget.Read // nil after the evaluation has ended
	bytes   int64        // counted for the owner and the hub
	unwatch func() bool
}

// planCharged is like plan. If the query is large, it first waits for a slot and for the memory to parse it.
func (h *Hub) planCharged(ctx context.Context, req *Request) (*plan, error) {
	if parsed := query.ParsedBytes(req.Query); parsed > query.FreeParsedBytes {
		ctx, cancel := context.WithTimeout(ctx, h.engine.Options().Timeout)
		defer cancel()
		_, read, err := h.opts.Budget.Admit(ctx, budget.Request{Client: cmp.Or(req.Client, "live"), What: req.Query})
		defer read.Close()
		if err == nil {
			_, err = read.ReserveParse(parsed)
		}
		if err != nil {
			return nil, kindOf(err)
		}
	}
	return h.plan(req)
}

// openAccount makes the evaluation a read of the budget. The evaluation ends if that is canceled.
func (e *evaluation) openAccount() {
	a := &e.account
	a.mu.Lock()
	defer a.mu.Unlock()
	ctx, read := e.hub.opts.Budget.Hold(context.Background(), e.request())
	a.read, a.unwatch = read, context.AfterFunc(ctx, func() { e.abort(context.Cause(ctx)) })
}

func (e *evaluation) closeAccount() {
	a := &e.account
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unwatch()
	a.read.Close()
	e.addBytesLocked(-a.bytes)
	a.read = nil
}

func (e *evaluation) request() budget.Request {
	return budget.Request{Client: e.owner.name, What: e.plan.text}
}

func (e *evaluation) addBytesLocked(n int64) {
	e.account.bytes += n
	e.owner.bytes.Add(n)
	e.hub.bytes.Add(n)
}

// maxBytes returns the memory for all evaluations. The rest of the budget is for reads that end.
func (h *Hub) maxBytes() int64 { return h.opts.Budget.Capacity() / 4 * 3 }

// headroom returns how many more bytes the owner can have of an amount that all evaluations share. A
// client can have as much as it leaves free, so there is always memory for the next client.
func (e *evaluation) headroom(shared int64) int64 {
	return (shared - e.hub.bytes.Load() - e.owner.bytes.Load()) / 2
}

// spare returns the bytes that are available for state that the evaluation can work without: windows,
// feeds that track late samples, and a long ring. It is negative if memory is short.
func (e *evaluation) spare() int64 { return e.headroom(e.hub.maxBytes() / 2) }

// maxValues returns how many values the ring, the recent steps and the pieces may each keep now.
func (e *evaluation) maxValues() int {
	if e.spare() < 0 {
		return e.hub.opts.RingValues / 16
	}
	return e.hub.opts.RingValues
}

// charge makes the account match the state of the evaluation. It never waits, because the workers
// serve all clients. It is safe for concurrent use.
func (e *evaluation) charge() error {
	a := &e.account
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.read == nil {
		return nil
	}
	e.mu.RLock()
	// Most recent steps are also in the ring.
	size := max(e.mu.ring.bytes, e.mu.recent.bytes) + e.mu.pieces.bytes + e.mu.series.bytes
	e.mu.RUnlock()
	size += evaluationBytes + e.plan.bytes + a.source.Load() + e.heldBytes.Load()
	reserved := a.read.Bytes()
	switch missing := size - reserved; {
	case missing <= 0:
		a.read.Release(-missing)
	case size > e.hub.maxBytes()/2:
		return &model.LimitError{What: "bytes of memory", Limit: e.hub.maxBytes() / 2, Flag: "the server's memory limit",
			Whose: "live query", Remedy: "select fewer series, increase the step, shorten the backfill"}
	case size > a.bytes && size-a.bytes > e.headroom(e.hub.maxBytes()):
		return errNoMemory
	case !a.read.TryReserve(missing) && (reserved == 0 || missing > maxDebtBytes):
		return errNoMemory
	}
	e.addBytesLocked(size - a.bytes)
	return nil
}

// reserve charges the read of ctx. The client's state lasts, so a read that needs that memory too fails
// with a *model.LimitError instead of waiting for it.
func (e *evaluation) reserve(ctx context.Context, n int64) error {
	read := budget.Of(ctx)
	if err := read.Check(n + e.hub.maxBytes()/4); err != nil {
		return err
	}
	return read.Reserve(n)
}

// settle charges for the growth of a run. If memory is short, it first discards the state that the
// evaluation can work without. If the rest does not fit either, the evaluation ends.
func (e *evaluation) settle() {
	if e.hub.opts.Budget == nil {
		return
	}
	e.account.source.Store(e.sourceBytes())
	err := e.charge()
	most := e.hub.opts.RingValues
	if err != nil || e.spare() < 0 {
		most /= 16
		if e.sampler == nil && e.sourceBytes() > smallSourceBytes {
			e.src.close()
			e.useEngine().track.pollingSince = e.hub.opts.Clock.Now()
			e.account.source.Store(0)
		}
	} else if e.mu.ring.maxValues == most {
		return
	}
	e.mu.Lock()
	e.mu.ring.limit(most)
	e.mu.Unlock()
	if err = e.charge(); err != nil {
		e.abort(err)
	}
}

func (e *evaluation) sourceBytes() int64 {
	if e.sampler != nil {
		return feedBytes(&e.sampler.batch, len(e.sampler.names))
	}
	return e.src.bytes()
}

// feedBytes returns the memory of a feed that returned batch and has announced a number of series.
func feedBytes(batch *model.FeedBatch, announced int) int64 {
	return int64(max(batch.Matched, announced)*seriesBytes + cap(batch.Samples)*feedSampleBytes)
}

// bytesOf returns the memory of steps, which may be nil.
func bytesOf(steps ...*Step) (n int64) {
	for _, s := range steps {
		if s != nil {
			n += int64(stepBytes + valueBytes*len(s.Values) + s.histogramBytes)
		}
	}
	return n
}

// Unsent returns the approximate memory, in bytes, of the steps that the subscription retains in
// addition to those of its evaluation. It matters while a subscriber is too slow to poll.
func (s *Subscription) Unsent() int64 {
	s.e.mu.RLock()
	defer s.e.mu.RUnlock()
	if s.fill == nil || s.e.key.samples {
		return 0
	}
	return bytesOf(s.fill.ready...)
}
