package cluster

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/raftlog"
	"github.com/strandline-db/strandline/cluster/rpc"
)

const (
	rpcQueue    = 256      // requests of one group that wait for its Raft
	pipelineCap = 128      // appends of one group to one peer under way
	maxInFlight = 16 << 20 // bytes of entries in them
)

// transport is one group's raft.Transport over the node's links.
type transport struct {
	node             *Node
	ctx              context.Context // the group's
	group            uint64
	rpcs             chan raft.RPC
	heartbeatHandler atomic.Pointer[func(raft.RPC)]
	consumed         func() uint64          // by the state machine
	follows          func(term uint64) bool // tells whether this node is a follower in this term
	covers           func(*raft.InstallSnapshotRequest) *raft.InstallSnapshotResponse
	rejectDiverged   func(command any) error // a leader's; see repair_diverged.go
	admitCandidate   func(command any)       // see group_votes.go
	rebase           func(*raft.AppendEntriesRequest)
	waitSynced       func(index uint64) error // waits until the log here holds the group's entries up to it
	followers        followers
	led              func(term uint64) uint64 // see group.ledIndex
	// announce tells a follower that an entry is committed, if it is one of this term.
	announce  func(index uint64, to raft.ServerAddress)
	pause     func(to string, entries []*raft.Log, size int, took time.Duration) time.Duration // see group.healPause
	fresh     freshness
	pipelines pipelines
	floor     atomic.Pointer[raftlog.Position] // see group_votes.go; nil: none
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
)

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.rpcs }

// LocalAddr implements raft.Transport.
func (t *transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.node.name) }

// EncodePeer implements raft.Transport.
func (t *transport) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte { return []byte(addr) }

// DecodePeer implements raft.Transport.
func (t *transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler implements raft.Transport.
func (t *transport) SetHeartbeatHandler(cb func(raft.RPC)) { t.heartbeatHandler.Store(&cb) }

func (t *transport) call(target raft.ServerAddress, wait time.Duration, k rpc.Kind, data []byte) (*wire.Decoder, error) {
	if t.node.stalled() {
		return nil, errStalled
	}
	ctx, cancel := context.WithTimeout(t.ctx, wait)
	defer cancel()
	b, err := t.node.peers.Link(string(target)).Call(ctx, k, t.group, data)
	return wire.Decode(b), err
}

// AppendEntries implements raft.Transport. Raft goes by the entries that args has left afterwards.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(args) && !t.node.stalled() {
		return t.sendHeartbeat(id, target, args, resp)
	}
	t.followers.noteCommit(target, args.LeaderCommitIndex)
	n, size := fitting(args.Entries)
	args.Entries = args.Entries[:n]
	began := time.Now()
	d, err := t.call(target, appendWait+time.Duration(size/slowest)*time.Second, rpc.KindAppend, wire.PutAppendRequest(wire.ForMember(id), args))
	if err != nil {
		return err
	}
	d.AppendResponse(resp)
	if err = d.End(); err == nil {
		if err = t.ownFirst(args); err != nil {
			resp.Success = false
		}
	}
	if wait := t.pause(string(target), args.Entries, size, time.Since(began)); wait > 0 && resp.Success {
		select {
		case <-time.After(wait):
		case <-t.ctx.Done():
		}
	}
	return err
}

// ownFirst waits until this node's own log holds the entries of a request that a follower
// has answered; see raftlog.Store.WaitSynced.
func (t *transport) ownFirst(args *raft.AppendEntriesRequest) error {
	if n := len(args.Entries); n > 0 {
		return t.waitSynced(args.Entries[n-1].Index)
	}
	return nil
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if t.rejectsVote(args) {
		return errBelowFloor
	}
	d, err := t.call(target, shortWait, rpc.KindVote, wire.PutVote(wire.ForMember(id), args))
	if err != nil {
		return err
	}
	resp.RPCHeader, resp.Term, resp.Granted = d.Granted()
	return d.End()
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.rejectsVote(args) {
		return errBelowFloor
	}
	d, err := t.call(target, shortWait, rpc.KindPreVote, wire.PutPreVote(wire.ForMember(id), args))
	if err != nil {
		return err
	}
	resp.RPCHeader, resp.Term, resp.Granted = d.Granted()
	return d.End()
}

// InstallSnapshot implements raft.Transport. The data is a manifest, not the blocks,
// which the follower fetches before it answers: it may take as long as that takes.
func (t *transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	body, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	b, err := t.node.peers.Link(string(target)).Call(t.ctx, rpc.KindInstall, t.group, wire.PutInstall(wire.ForMember(id), args, body))
	if err != nil {
		return err
	}
	d := wire.Decode(b)
	resp.RPCHeader, resp.Term, resp.Success = d.Granted()
	return d.End()
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	d, err := t.call(target, shortWait, rpc.KindTimeoutNow, wire.PutHeader(wire.ForMember(id), &args.RPCHeader))
	if err != nil {
		return err
	}
	resp.RPCHeader = d.Header()
	return d.End()
}

// receive hands a peer's request to this group's Raft.
func (t *transport) receive(m *rpc.Message, respond func([]byte, error)) {
	d := wire.Decode(m.Data)
	if id := raft.ServerID(d.Bytes()); id != t.node.raftID && !d.Bad {
		respond(nil, fmt.Errorf("%w: this node is %s, not %s", ErrIdentity, t.node.raftID, id))
		return
	}
	answers := make(chan raft.RPCResponse, 1)
	toRaft := raft.RPC{RespChan: answers}
	switch m.Kind {
	case rpc.KindAppend, rpc.KindAnnounce:
		req := d.AppendRequest()
		if !wellFormed(req) {
			respond(nil, errMixed)
			return
		}
		if err := t.rejectDiverged(req); err != nil {
			respond(nil, err)
			return
		}
		t.rebase(req)
		toRaft.Command = req
	case rpc.KindHeartbeat:
		t.receiveHeartbeat(d, respond)
		return
	case rpc.KindVote:
		toRaft.Command = d.Vote()
	case rpc.KindPreVote:
		toRaft.Command = d.PreVote()
	case rpc.KindInstall:
		req, data := d.Install()
		if err := t.rejectDiverged(req); err != nil {
			respond(nil, err)
			return
		}
		if a := t.covers(req); a != nil && !d.Bad {
			respond(wire.PutInstallResponse(nil, a), nil)
			return
		}
		toRaft.Command, toRaft.Reader = req, bytes.NewReader(data)
	case rpc.KindTimeoutNow:
		toRaft.Command = &raft.TimeoutNowRequest{RPCHeader: d.Header()}
	}
	if err := d.End(); err != nil {
		respond(nil, err)
		return
	}
	if t.rejectsVote(toRaft.Command) {
		respond(nil, errBelowFloor)
		return
	}
	if m.Kind == rpc.KindVote || m.Kind == rpc.KindPreVote {
		t.admitCandidate(toRaft.Command)
	}
	if !t.queue(toRaft) {
		respond(nil, errBusy)
		return
	}
	go t.answerFromRaft(answers, respond)
}

// wellFormed tells whether a request can come from a leader that led all the time, over a log that
// stayed.
//
// Raft reads the log entry by entry, in a goroutine that goes on for a moment when the leader is
// overruled. Then the first entries may be the leader's own, and those behind them what the next
// leader made of its log. Or an entry is gone behind a flush.
func wellFormed(r *raft.AppendEntriesRequest) bool {
	term := r.PrevLogTerm
	for _, e := range r.Entries {
		if e.Term < term || e.Type == raftlog.TypeGone {
			return false
		}
		term = e.Term
	}
	return term <= r.Term
}

// queue hands a request to Raft's main goroutine; false if too many wait for that.
func (t *transport) queue(toRaft raft.RPC) bool {
	select {
	case t.rpcs <- toRaft:
		return true
	default:
		return false
	}
}

// answerFromRaft waits for Raft's answer and sends it. Raft answers nothing once it has been
// shut down; then the peer is told so, which would wait for ever on a connection that
// other groups keep alive.
func (t *transport) answerFromRaft(answers <-chan raft.RPCResponse, respond func([]byte, error)) any {
	var a raft.RPCResponse
	select {
	case a = <-answers:
	case <-t.ctx.Done():
		respond(nil, wire.ErrNoReplica)
		return nil
	}
	var b []byte
	switch r := a.Response.(type) {
	case *raft.AppendEntriesResponse:
		b = wire.PutAppendResponse(nil, r)
	case *raft.RequestVoteResponse:
		b = wire.PutGranted(nil, &r.RPCHeader, r.Term, r.Granted)
	case *raft.RequestPreVoteResponse:
		b = wire.PutGranted(nil, &r.RPCHeader, r.Term, r.Granted)
	case *raft.InstallSnapshotResponse:
		b = wire.PutInstallResponse(nil, r)
	case *raft.TimeoutNowResponse:
		b = wire.PutHeader(nil, &r.RPCHeader)
	}
	respond(b, a.Error)
	return a.Response
}
