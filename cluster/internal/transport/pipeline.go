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

// Raft counts the entries that go to a follower at once, and not their bytes. Of requests to write
// that are large they would be more than a frame holds, and keep heartbeats and the follower's
// signs of life waiting for as long as they take.

// maxAppendBytes is how many bytes of entries go to a follower in one message; an entry that has more
// goes alone.
const maxAppendBytes = 4 << 20

// batchPrefix returns how many of the first entries go together, and their size.
func batchPrefix(entries []*raft.Log) (n, size int) {
	for ; n < len(entries) && (n == 0 || size+len(entries[n].Data) <= maxAppendBytes); n++ {
		size += len(entries[n].Data)
	}
	return n, size
}

// splitRequest returns a request as several of which each follows on the one before. None tells that
// more is committed than it brings but the last: what the follower has behind it may be overruled.
func splitRequest(r *raft.AppendEntriesRequest) []*raft.AppendEntriesRequest {
	var out []*raft.AppendEntriesRequest
	rest := *r
	for {
		n, _ := batchPrefix(rest.Entries)
		piece := rest
		out = append(out, &piece)
		if n == len(rest.Entries) {
			return out
		}
		last := rest.Entries[n-1]
		piece.Entries, piece.LeaderCommitIndex = rest.Entries[:n], min(rest.LeaderCommitIndex, last.Index)
		rest.Entries, rest.PrevLogEntry, rest.PrevLogTerm = rest.Entries[n:], last.Index, last.Term
	}
}

// appendFuture is a request on its way in a pipeline, and what becomes of it.
type appendFuture struct {
	start time.Time
	args  *raft.AppendEntriesRequest
	resp  *raft.AppendEntriesResponse
	done  chan struct{}
	err   error
	mu    struct {
		sync.Mutex
		open int // pieces without an answer
	}
}

// addResponse takes in the answer to a piece: the follower has the entries if it has taken all.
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

// pipelines is the pipelines of a group.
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
		ready: make(chan raft.AppendFuture, pipelineCap), capacity: semaphore.NewWeighted(maxInFlight)}
	p.ctx, p.cancel = context.WithCancel(t.ctx)
	t.pipelines.add(p)
	go p.deliver()
	return p, nil
}

// pipeline sends appends without waiting for their answers, which it delivers in the
// order of the requests.
type pipeline struct {
	trans    *Transport
	target   raft.ServerAddress
	link     *rpc.Link
	id       raft.ServerID
	group    uint64
	inFlight chan *appendFuture
	ready    chan raft.AppendFuture
	capacity *semaphore.Weighted // for bytes of entries on their way
	ctx      context.Context     // until it is closed
	cancel   context.CancelFunc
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
	p.trans.followers.noteCommit(p.target, args.LeaderCommitIndex)
	ps := splitRequest(args)
	f.mu.open, resp.Success = len(ps), true
	for _, piece := range ps {
		_, size := batchPrefix(piece.Entries)
		size = min(size, maxInFlight)
		if p.capacity.Acquire(p.ctx, int64(size)) != nil {
			return nil, raft.ErrPipelineShutdown
		}
		put := func(dst []byte) []byte { return wire.PutAppendRequest(wire.PutBytes(dst, p.id), piece) }
		p.link.Send(&rpc.Message{Kind: rpc.KindAppend, Group: p.group, Put: put}, nil, func(b []byte, err error) {
			p.capacity.Release(int64(size))
			f.addResponse(b, err)
		})
	}
	return f, nil
}

// deliver delivers the answers. One that failed is delivered too, and ends the pipeline:
// its response says no success, after which Raft reads no more, and must not go on to
// send until there is no room.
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
				f.resp.Success = false // Raft goes by this alone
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
