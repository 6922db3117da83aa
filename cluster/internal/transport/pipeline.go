package transport

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// Raft limits the number of entries per request, but not their size. Large entries would exceed the maximum frame
// size, and delay heartbeats and their responses.

// maxAppendBytes is the maximum size of the entries in one message. A larger entry is sent individually.
const maxAppendBytes = 4 << 20

// idleAfter is the time without a request after which a pipeline is idle.
const idleAfter = time.Second

// batchPrefix returns how many of the first entries fit into one message, and their size.
func batchPrefix(entries []*raft.Log) (n, size int) {
	for ; n < len(entries) && (n == 0 || size+len(entries[n].Data) <= maxAppendBytes); n++ {
		size += len(entries[n].Data)
	}
	return n, size
}

// splitRequest splits a request into consecutive ones that each fit into a message. Only the last may have a commit
// index beyond its entries, because the follower's later entries may conflict with the leader's.
func splitRequest(r *raft.AppendEntriesRequest) []*raft.AppendEntriesRequest {
	var out []*raft.AppendEntriesRequest
	rest := *r
	for {
		n, _ := batchPrefix(rest.Entries)
		part := rest
		out = append(out, &part)
		if n == len(rest.Entries) {
			return out
		}
		last := rest.Entries[n-1]
		part.Entries, part.LeaderCommitIndex = rest.Entries[:n], min(rest.LeaderCommitIndex, last.Index)
		rest.Entries, rest.PrevLogEntry, rest.PrevLogTerm = rest.Entries[n:], last.Index, last.Term
	}
}

// appendFuture is a request in flight in a pipeline.
type appendFuture struct {
	start time.Time
	args  *raft.AppendEntriesRequest
	resp  *raft.AppendEntriesResponse
	done  chan struct{}
	err   error
	mu    struct {
		sync.Mutex
		open int // parts without a response
	}
}

// addResponse merges the response to one part. The request succeeds only if all parts do.
func (f *appendFuture) addResponse(b []byte, err error) {
	var r raft.AppendEntriesResponse
	if err == nil {
		d := wire.Decode(b)
		d.AppendResponse(&r)
		err = d.End()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil && f.err == nil {
		f.err = err
	}
	r.Success = r.Success && f.resp.Success
	r.Term, r.LastLog = max(r.Term, f.resp.Term), max(r.LastLog, f.resp.LastLog)
	*f.resp = r
	if f.mu.open--; f.mu.open == 0 {
		close(f.done)
	}
}

// Error implements raft.Future.
func (f *appendFuture) Error() error { <-f.done; return f.err }

// Start implements raft.AppendFuture.
func (f *appendFuture) Start() time.Time { return f.start }

// Request implements raft.AppendFuture.
func (f *appendFuture) Request() *raft.AppendEntriesRequest { return f.args }

// Response implements raft.AppendFuture.
func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.resp }

// pipelines holds the open pipelines of a group.
type pipelines struct {
	mu struct {
		sync.Mutex
		all []*pipeline
	}
}

func (f *pipelines) add(p *pipeline) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.all = append(f.mu.all, p)
}

func (f *pipelines) remove(p *pipeline) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.all = slices.DeleteFunc(f.mu.all, func(q *pipeline) bool { return p == q })
}

// CountLinks adds one for each link that the group's next entry will go to.
func (t *Transport) CountLinks(links map[*rpc.Link]int) {
	t.pipelines.mu.Lock()
	defer t.pipelines.mu.Unlock()
	for _, p := range t.pipelines.mu.all {
		links[p.link]++
	}
}

// AppendEntriesPipeline implements raft.Transport.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p := &pipeline{trans: t, target: target, link: t.host.Peers.Link(string(target)), id: id, group: t.group, inFlight: make(chan *appendFuture, pipelineCap),
		ready: make(chan raft.AppendFuture, pipelineCap), capacity: semaphore.NewWeighted(maxInFlight), lastAppend: time.Now()}
	p.ctx, p.cancel = context.WithCancel(t.ctx)
	t.pipelines.add(p)
	go p.deliver()
	return p, nil
}

// pipeline sends entries without waiting for the responses, which it delivers in request order.
type pipeline struct {
	trans    *Transport
	target   raft.ServerAddress
	link     *rpc.Link
	id       raft.ServerID
	group    uint64
	inFlight chan *appendFuture
	ready    chan raft.AppendFuture
	capacity *semaphore.Weighted // limits the bytes in flight
	ctx      context.Context     // ends with Close
	cancel   context.CancelFunc

	// These belong to the caller of AppendEntries.
	lastAppend time.Time
	flush      func() // sends the postponed request unless it has been sent; nil if there is none
}

// AppendEntries implements raft.AppendPipeline.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	f := &appendFuture{start: time.Now(), args: args, resp: resp, done: make(chan struct{})}
	select {
	case p.inFlight <- f:
	case <-p.ctx.Done():
		return nil, raft.ErrPipelineShutdown
	}
	if p.trans.replica.Stalled() {
		f.err = ErrStalled
		close(f.done)
		return f, nil
	}
	if p.flush != nil {
		p.flush()
		p.flush = nil
	}
	idle := p.isIdleCheck(f)
	p.lastAppend = f.start
	if idle {
		p.postpone(f)
		return f, nil
	}
	return f, p.send(f)
}

// isIdleCheck reports whether a request only verifies the follower's log position, as Raft does after its CommitTimeout.
func (p *pipeline) isIdleCheck(f *appendFuture) bool {
	return len(f.args.Entries) == 0 && f.start.Sub(p.lastAppend) >= idleAfter && p.trans.Announced(p.target, f.args.LeaderCommitIndex)
}

// postpone sends a request without entries at the next tick, when both nodes are awake, or before the next request.
func (p *pipeline) postpone(f *appendFuture) {
	p.flush = sync.OnceFunc(func() {
		_ = p.send(f) // It needs no capacity, so it does not block, and fails only after Close.
	})
	p.trans.host.Ticker.call(p.flush)
}

// send sends a request, in several messages if it is large.
func (p *pipeline) send(f *appendFuture) error {
	p.trans.followers.noteCommit(p.target, f.args.LeaderCommitIndex)
	ps := splitRequest(f.args)
	f.mu.open = len(ps)
	f.resp.Success = true
	for _, part := range ps {
		_, size := batchPrefix(part.Entries)
		size = min(size, maxInFlight)
		if p.capacity.Acquire(p.ctx, int64(size)) != nil {
			return raft.ErrPipelineShutdown
		}
		request := wire.PutAppend(wire.ForMember(p.id), part, wire.ProtocolOf(p.link))
		p.link.Start(rpc.KindAppend, p.group, request, func(b []byte, err error) {
			p.capacity.Release(int64(size))
			f.addResponse(b, err)
		})
	}
	return nil
}

// deliver passes the responses to Raft. A failure is delivered too, and closes the pipeline: Raft stops reading
// after it, and would otherwise keep sending until it blocks.
func (p *pipeline) deliver() {
	for {
		var f *appendFuture
		select {
		case f = <-p.inFlight:
		case <-p.ctx.Done():
			return
		}
		select {
		case <-f.done:
		case <-p.ctx.Done():
			return
		}
		if f.err == nil {
			if f.err = p.trans.awaitLocalSync(f.args); f.err != nil {
				f.resp.Success = false // Raft ignores the error
			}
		}
		select {
		case p.ready <- f:
		case <-p.ctx.Done():
			return
		}
		if f.err != nil || !f.resp.Success {
			_ = p.Close() // never fails
			return
		}
	}
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.ready }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.cancel()
	p.trans.pipelines.remove(p)
	return nil
}
