package transport

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
)

// Raft handles one request at a time, and waits for an fsync for each append. A follower whose fsync takes longer than
// the interval between the leader's appends would fall behind by a whole pipeline, which is a minute on a slow disk, and
// a vote request would wait as long. The appends that arrive while Raft is busy with another are therefore merged.

// inbox passes requests to Raft's main goroutine in the order of their arrival. It is safe for concurrent use.
type inbox struct {
	ctx  context.Context // ends with the replica
	rpcs chan raft.RPC
	mu   struct {
		sync.Mutex
		// unanswered is the number of appends that were passed to Raft. held is nil if it is 0. Otherwise, rpcs
		// has a free slot for held.
		unanswered int
		held       *mergedAppend
	}
}

// mergedAppend is consecutive appends of one leader.
type mergedAppend struct {
	request    raft.AppendEntriesRequest
	size       int // of the entries, in bytes
	responders []func([]byte, error)
}

func newInbox(ctx context.Context) *inbox {
	return &inbox{ctx: ctx, rpcs: make(chan raft.RPC, rpcQueue)}
}

// add queues a request that is not merged. It returns false if the queue is full.
func (in *inbox) add(request raft.RPC) bool {
	in.mu.Lock()
	defer in.mu.Unlock()

	in.releaseLocked()
	if len(in.rpcs) == cap(in.rpcs) {
		return false
	}
	in.rpcs <- request
	return true
}

// addAppend queues an append. It returns false if the queue is full. Otherwise, respond is called once, by another goroutine.
func (in *inbox) addAppend(request *raft.AppendEntriesRequest, respond func([]byte, error)) bool {
	in.mu.Lock()
	defer in.mu.Unlock()

	if in.mu.held != nil && in.mu.held.extend(request, respond) {
		return true
	}

	in.releaseLocked()
	if len(in.rpcs) == cap(in.rpcs) {
		return false
	}
	in.mu.held = &mergedAppend{request: *request, size: sizeOf(request.Entries), responders: []func([]byte, error){respond}}
	if in.mu.unanswered == 0 {
		in.releaseLocked()
	}
	return true
}

// releaseLocked passes the held append to Raft, if there is one. It does not block.
func (in *inbox) releaseLocked() {
	merged := in.mu.held
	if merged == nil {
		return
	}
	in.mu.held = nil
	in.mu.unanswered++

	responses := make(chan raft.RPCResponse, 1)
	in.rpcs <- raft.RPC{Command: &merged.request, RespChan: responses}
	go forwardResponse(in.ctx, responses, func(b []byte, err error) {
		in.finishAppend()
		for _, respond := range merged.responders {
			respond(b, err)
		}
	})
}

// finishAppend records that Raft has handled an append, or that the replica has stopped.
func (in *inbox) finishAppend() {
	in.mu.Lock()
	defer in.mu.Unlock()

	in.mu.unanswered--
	if in.mu.unanswered == 0 {
		in.releaseLocked()
	}
}

// extend adds a request if it continues where the previous one ends, and reports whether it has. The result is a request
// that the leader could have sent itself. If it fails, all of its parts fail, and the leader repeats them.
func (m *mergedAppend) extend(next *raft.AppendEntriesRequest, respond func([]byte, error)) bool {
	r := &m.request
	lastIndex, lastTerm := r.PrevLogEntry, r.PrevLogTerm
	if n := len(r.Entries); n > 0 {
		lastIndex, lastTerm = r.Entries[n-1].Index, r.Entries[n-1].Term
	}

	continues := next.Term == r.Term && next.PrevLogEntry == lastIndex && next.PrevLogTerm == lastTerm
	size := m.size + sizeOf(next.Entries)
	if !continues || size > maxAppendBytes || len(m.responders) >= rpcQueue {
		return false
	}

	r.Entries = append(r.Entries, next.Entries...)
	r.LeaderCommitIndex = max(r.LeaderCommitIndex, next.LeaderCommitIndex)
	m.size = size
	m.responders = append(m.responders, respond)
	return true
}

func sizeOf(entries []*raft.Log) (bytes int) {
	for _, e := range entries {
		bytes += len(e.Data)
	}
	return bytes
}
