package engine

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal"
)

// Op is one operation for one shard, and, once committed, its result.
//
// Cluster only.
type Op struct {
	Shard  int
	Bytes  []byte // must not be modified until the commit completes
	Result shard.Result
	Index  uint64 // index of the log entry that contains the operation
	// FullNode, if not empty, is a node with a replica of the shard that has no memory left for new series.
	// The error of the series that Result rejects names it.
	FullNode string
	// Retry reports that the series were rejected because their numbers no longer exist or a split has moved them.
	// The Committer must not replace their labels with numbers from a cache.
	Retry bool
}

// changeRecordsUrgently also works in read-only mode.
func (db *DB) changeRecordsUrgently(ctx context.Context, c *model.RecordChange) error {
	if err := db.claimSpace(0); err != nil {
		return err
	}
	return db.committer.ChangeRecords(ctx, c)
}

// commitUrgently commits encoded operations of one shard, also in read-only mode.
func (db *DB) commitUrgently(ctx context.Context, shard int, encoded [][]byte) error {
	if err := db.claimSpace(0); err != nil {
		return err
	}
	var ops []Op
	for _, b := range encoded {
		ops = append(ops, Op{Shard: shard, Bytes: b})
	}
	return db.committer.Commit(ctx, ops)
}

// request is one caller's operations, waiting.
type request struct {
	ops  []Op
	done chan error // capacity 1
	// alone is set for a split. Its only operation is a whole payload, which gets a batch of its own.
	alone bool
}

// logBatch is what goes to the log in one write: of each shard one entry that joins
// the operations of all waiting requests.
type logBatch struct {
	requests []*request
	entries  []wal.Entry
	ops      [][]*Op // by shard, in the order of the requests
}

const (
	maxWaiting    = 256       // requests in the queue
	maxLogBatch   = 4 << 20   // bytes of operations joined into one batch
	batchesBehind = 2         // batches durable and not yet applied
	smallLogBatch = 256 << 10 // bytes of buffers that a batch always keeps

	// bytesPerApplier is the size of the operations that justify a goroutine. It is about 800 samples of known series.
	bytesPerApplier = 8 << 10
)

// localLog commits to the log of this node. Two goroutines form a pipeline: one
// writes batch n+1 to the log while the other applies batch n. If the second is idle, the first applies a small batch itself.
//
// A caller never writes to the disk, because it could not return at its deadline while the disk is stalled.
type localLog struct {
	db   *DB
	next []uint64 // next log index, by shard; the writer's own
	held *request // taken from the queue, for the next batch; the writer's own

	unapplied atomic.Int32 // batches that the writer has passed to the applier, and that are not complete
	// usualBytes is the slowly decaying maximum of the sizes of batches. It belongs to the goroutine that completes a batch.
	usualBytes int

	queue   chan *request
	durable chan *logBatch
	free    chan *logBatch
	once    sync.Once
	wg      sync.WaitGroup
	mu      struct {
		sync.RWMutex // held for reading while a request is put into the queue
		closed       bool
	}
}

func newLocalLog(db *DB) *localLog {
	l := &localLog{db: db, queue: make(chan *request, maxWaiting), durable: make(chan *logBatch, batchesBehind),
		free: make(chan *logBatch, batchesBehind+2)}
	for range cap(l.free) {
		l.free <- &logBatch{}
	}
	l.wg.Add(2)
	go l.write()
	go l.apply()
	return l
}

// Describe implements Committer.
func (l *localLog) Describe(_ context.Context, mds []model.Metadata) error {
	err := l.db.meta.PutMetadata(mds)
	if err == nil {
		err = l.db.log.CheckInPlace() // Metadata bypasses the WAL, and would also be stored in a removed data directory.
	}
	if err != nil {
		err = fmt.Errorf("%w: metadata: %w", model.ErrFailed, err)
		_ = l.db.fail(err)
		return err
	}
	return nil
}

// Flush implements Committer.
func (l *localLog) Flush(ctx context.Context, i int) error {
	applied, err := l.db.shards()[i].Flush(ctx)
	if err != nil {
		return err
	}
	return l.db.log.TruncateFront(wal.StreamID(i), applied)
}

// Commit implements Committer.
func (l *localLog) Commit(ctx context.Context, ops []Op) error {
	for i := range ops {
		ops[i].Bytes = l.db.limitHistory(ops[i].Shard, ops[i].Bytes, nil)
	}
	return l.submit(ctx, &request{ops: ops, done: make(chan error, 1)})
}

// Split implements Committer.
func (l *localLog) Split(ctx context.Context, i int, payload []byte) error {
	return l.submit(ctx, &request{ops: []Op{{Shard: i, Bytes: payload}}, done: make(chan error, 1), alone: true})
}

func (l *localLog) submit(ctx context.Context, r *request) error {
	if err := l.enqueue(ctx, r); err != nil {
		return err
	}
	select {
	case err := <-r.done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: the write was not confirmed in time", model.ErrOverloaded)
	}
}

func (l *localLog) enqueue(ctx context.Context, r *request) error {
	if err := l.db.raiseToFloor(); err != nil {
		return err
	}

	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.mu.closed {
		return model.ErrClosed
	}
	select {
	case l.queue <- r:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: the write queue is full", model.ErrOverloaded)
	}
}

// write is the goroutine that owns the log's tail.
func (l *localLog) write() {
	defer l.wg.Done()
	defer close(l.durable)
	var failed error
	for first := l.take(); first != nil; first = l.take() {
		if failed != nil {
			first.done <- failed
			continue
		}
		b := <-l.free
		l.gather(b, first)
		if err := l.db.log.Append(b.entries); err != nil {
			failed = fmt.Errorf("%w: %w", model.ErrFailed, err)
			for _, r := range b.requests {
				r.done <- failed
			}
			_ = l.db.fail(failed)
			continue
		}
		l.dispatch(b)
	}
}

// dispatch has a durable batch applied. Waking the applier costs more than applying a small batch.
func (l *localLog) dispatch(b *logBatch) {
	// Batches must be applied in log order, so the writer must not overtake the applier.
	isNext := l.unapplied.Load() == 0
	if isNext && b.size() <= bytesPerApplier {
		l.complete(b)
		return
	}

	l.unapplied.Add(1)
	l.durable <- b
}

// take returns the first request of the next batch, or nil after Close.
func (l *localLog) take() (r *request) {
	if r, l.held = l.held, nil; r != nil {
		return r
	}
	return <-l.queue
}

// gather joins first and the requests that wait behind it into b.
func (l *localLog) gather(b *logBatch, first *request) {
	defer l.encode(b)
	b.requests = append(b.requests[:0], first)
	for size := first.size(); size < maxLogBatch && !first.alone; {
		select {
		case r := <-l.queue:
			if r == nil || r.alone {
				l.held = r
				return
			}
			b.requests = append(b.requests, r)
			size += r.size()
		default:
			return
		}
	}
}

func (r *request) size() int {
	n := 0
	for i := range r.ops {
		n += len(r.ops[i].Bytes)
	}
	return n
}

// encode creates the batch's WAL entries, one per shard. It reuses their buffers.
func (l *localLog) encode(b *logBatch) {
	b.groupByShard()
	b.entries = b.entries[:0]
	for i, ops := range b.ops {
		if len(ops) == 0 {
			continue
		}
		e := b.grow()
		*e = wal.Entry{Stream: wal.StreamID(i), Index: l.nextIndex(i), Term: 1, Data: e.Data[:0]}
		if !b.requests[0].alone {
			e.Data = shard.PayloadHeader(e.Data)
		}
		for _, op := range ops {
			e.Data = append(e.Data, op.Bytes...)
		}
	}
}

// groupByShard fills b.ops.
func (b *logBatch) groupByShard() {
	for _, r := range b.requests {
		for k := range r.ops {
			op := &r.ops[k]
			for len(b.ops) <= op.Shard {
				b.ops = append(b.ops, nil)
			}
			b.ops[op.Shard] = append(b.ops[op.Shard], op)
		}
	}
}

// releaseRequests removes the batch's references to its requests.
func (b *logBatch) releaseRequests() {
	clear(b.requests)
	for i, ops := range b.ops {
		clear(ops)
		b.ops[i] = ops[:0]
	}
}

// size returns the bytes of the batch's entries.
func (b *logBatch) size() (bytes int) {
	for i := range b.entries {
		bytes += len(b.entries[i].Data)
	}
	return bytes
}

// nextIndex reserves the next log index of a shard. A new shard's log starts where the split leaves it,
// so its first write waits for the split.
func (l *localLog) nextIndex(i int) uint64 {
	for len(l.next) <= i {
		l.db.applying.Lock()
		l.next = append(l.next, l.db.log.Last(wal.StreamID(len(l.next)))+1)
		l.db.applying.Unlock()
	}
	l.next[i]++
	return l.next[i] - 1
}

// grow extends the entries by one, whose data buffer is that of an earlier batch.
func (b *logBatch) grow() *wal.Entry {
	if len(b.entries) < cap(b.entries) {
		b.entries = b.entries[:len(b.entries)+1]
	} else {
		b.entries = append(b.entries, wal.Entry{})
	}
	return &b.entries[len(b.entries)-1]
}

// trim releases the buffers if they are much larger than recent batches, as after a burst of new series. usual is the slowly
// decaying maximum of the sizes of earlier batches, and trim returns it for the next one.
func (b *logBatch) trim(usual int) int {
	capacity := 0
	for _, e := range b.entries[:cap(b.entries)] {
		capacity += cap(e.Data)
	}
	usual = max(b.size(), usual-usual/16)
	if capacity > smallLogBatch+4*usual {
		b.entries = nil
	}
	return usual
}

// apply is the goroutine that completes the batches that the writer passes on.
func (l *localLog) apply() {
	defer l.wg.Done()
	for b := range l.durable {
		l.complete(b)
		l.unapplied.Add(-1)
	}
}

// complete applies a durable batch to the shards, responds to its requests and frees it.
func (l *localLog) complete(b *logBatch) {
	err := l.applyBatch(b)
	if err != nil {
		err = fmt.Errorf("%w: %w", model.ErrFailed, err)
		_ = l.db.fail(err)
	}

	for _, r := range b.requests {
		r.done <- err
	}

	b.releaseRequests()
	l.usualBytes = b.trim(l.usualBytes)
	l.free <- b
}

// applyBatch applies a batch, which readers see completely or not at all.
func (l *localLog) applyBatch(b *logBatch) error {
	l.db.applying.RLock()
	defer l.db.applying.RUnlock()
	if b.requests[0].alone {
		e := &b.entries[0]
		return (&Replicas{l.db}).Replica(int(e.Stream)).Split(context.Background(), e.Data, shard.Mark{Applied: e.Index, Term: e.Term}, true)
	}
	if err := l.applyEntries(b); err != nil {
		return err
	}
	l.db.shipper.NoteApplied(b.entries...)
	return nil
}

// applyEntries applies the entries of a large batch in parallel. Batches grow while the pipeline is full, so
// it uses more cores when one cannot keep up.
func (l *localLog) applyEntries(b *logBatch) error {
	if n := b.size() / bytesPerApplier; n > 1 {
		// The writes have reserved their memory, so the workers need no grants.
		workers := budget.NewWorkers(nil, budget.WorkerOptions{Max: min(n, runtime.GOMAXPROCS(0))})
		return inParallel(context.Background(), workers, 0, len(b.entries), func(_ context.Context, i int) error {
			return l.applyEntry(b, i)
		})
	}
	for i := range b.entries {
		if err := l.applyEntry(b, i); err != nil {
			return err
		}
	}
	return nil
}

// applyEntry applies an entry to its shard, and sets the results of its operations.
func (l *localLog) applyEntry(b *logBatch, i int) error {
	e := &b.entries[i]
	results, err := l.db.shards()[e.Stream].Apply(e.Index, e.Data)
	if err != nil {
		return err
	}
	ops := b.ops[e.Stream]
	if len(results) < len(ops) {
		return errors.New("apply returned fewer results than operations")
	}
	for k, op := range ops {
		op.Result = results[k]
		op.Index = e.Index
	}
	return nil
}

// Close implements Committer.
func (l *localLog) Close() error {
	l.once.Do(func() {
		l.mu.Lock()
		l.mu.closed = true
		close(l.queue)
		l.mu.Unlock()
	})
	l.wg.Wait()
	return nil
}
