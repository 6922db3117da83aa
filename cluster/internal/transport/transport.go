package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
)

const (
	rpcQueue    = 256      // maximum number of requests that wait for a group's Raft
	pipelineCap = 128      // maximum number of appends in flight per group and peer
	maxInFlight = 16 << 20 // maximum size of their entries
)

// Timeouts of Raft requests.
const (
	controlWait = 2 * time.Second // for the response to a heartbeat or a vote request
	// AppendWait is the timeout for log entries, in addition to their transfer time at minBytesPerSecond.
	AppendWait        = 10 * time.Second
	minBytesPerSecond = 256 << 10
)

// Replica is the local member of a Raft group. Its methods must be safe for concurrent use.
type Replica interface {
	// Applied returns the index of the last entry that the state machine has applied.
	Applied() uint64
	// Follows reports whether the replica is a follower in a term.
	Follows(term uint64) bool
	// Stalled reports whether the replica must not send anything that makes or keeps it a leader.
	Stalled() bool
	// CommitIndexInTerm returns an index that covers all acknowledged entries, or 0 if the replica
	// cannot determine one as the leader of the term.
	CommitIndexInTerm(term uint64) uint64
	// AnnounceCommit notifies a follower of a committed entry of the current term. It may read the WAL.
	AnnounceCommit(index uint64, to raft.ServerAddress)
	// Throttle returns how long to pause after entries of a total size were sent to a node.
	Throttle(to string, entries []*raft.Log, size int, took time.Duration) time.Duration
	// MayAwaitFollower reports whether a request to a follower may keep waiting for its unreachable node. It must be
	// false once the replica has stopped replicating to that follower in the term.
	MayAwaitFollower(id raft.ServerID, term uint64) bool
	// ResumeReplication makes Raft send its next request to each follower immediately.
	ResumeReplication()
	// RejectDiverged fails if a leader's request conflicts with an applied entry.
	RejectDiverged(request any) error
	// ReserveSpace fails if there is no disk space for the entries of a request. Otherwise, release must be called
	// once Raft has handled them.
	ReserveSpace(*raft.AppendEntriesRequest) (release func(), err error)
	// CoveredSnapshot returns the response to a snapshot whose entries are all in the log, or nil.
	CoveredSnapshot(*raft.InstallSnapshotRequest) *raft.InstallSnapshotResponse
	// MayVoteFor reports whether the replica may vote for a log that ends at a position.
	MayVoteFor(end raftlog.Position) bool
	// AdmitCandidate may modify a vote request before Raft receives it.
	AdmitCandidate(request any)
	// RejectedCandidate is called after Raft has rejected a vote request. It may read the WAL.
	RejectedCandidate(*raft.RequestVoteRequest)
}

// Log is the replica's Raft log, as implemented by raftlog.Store.
type Log interface {
	Rebase(*raft.AppendEntriesRequest)
	WaitSynced(index uint64) error
}

// Host holds what the transports of a node share.
type Host struct {
	ID     raft.ServerID
	Life   uint64 // random ID of this process
	Peers  *peers.Pool
	Ticker *Ticker
	Clock  *Clock
	WG     *sync.WaitGroup // tracks goroutines
}

// Transport is the raft.Transport of one group.
type Transport struct {
	ctx              context.Context // ends with the replica
	host             Host
	group            uint64
	replica          Replica
	log              Log
	inbox            *inbox
	heartbeatHandler atomic.Pointer[func(raft.RPC)]
	followers        followers
	fresh            freshness
	pipelines        pipelines
}

// New returns the transport of a replica. Pending requests fail when ctx ends.
func New(ctx context.Context, host Host, group uint64, r Replica, log Log) *Transport {
	return &Transport{ctx: ctx, host: host, group: group, replica: r, log: log, inbox: newInbox(ctx)}
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
)

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.inbox.rpcs }

// LocalAddr implements raft.Transport.
func (t *Transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.host.Peers.Self()) }

// EncodePeer implements raft.Transport.
func (t *Transport) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte { return []byte(addr) }

// DecodePeer implements raft.Transport.
func (t *Transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler implements raft.Transport.
func (t *Transport) SetHeartbeatHandler(cb func(raft.RPC)) { t.heartbeatHandler.Store(&cb) }

func (t *Transport) call(target raft.ServerAddress, wait time.Duration, k rpc.Kind, data []byte) (*wire.Decoder, error) {
	if t.replica.Stalled() {
		return nil, ErrStalled
	}
	ctx, cancel := context.WithTimeout(t.ctx, wait)
	defer cancel()
	b, err := t.host.Peers.Link(string(target)).Call(ctx, k, t.group, data)
	return wire.Decode(b), err
}

// AppendEntries implements raft.Transport. It removes the entries that do not fit into one message from args, which
// Raft reads afterwards.
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(args) && t.replica.Stalled() {
		return ErrStalled
	}
	if isHeartbeat(args) {
		return t.sendHeartbeat(id, target, args, resp)
	}
	t.followers.noteCommit(target, args.LeaderCommitIndex)
	n, size := batchPrefix(args.Entries)
	args.Entries = args.Entries[:n]
	began := time.Now()
	request := wire.PutAppend(wire.ForMember(id), args, wire.ProtocolOf(t.host.Peers.Link(string(target))))
	d, err := t.call(target, AppendWait+time.Duration(size/minBytesPerSecond)*time.Second, rpc.KindAppend, request)
	if err != nil {
		args.Entries = nil // They must not stay in memory during an outage.
		t.awaitFollower(id, target, args.Term)
		return err
	}
	d.AppendResponse(resp)
	if err = d.End(); err == nil {
		if err = t.awaitLocalSync(args); err != nil {
			resp.Success = false
		}
	}
	if wait := t.replica.Throttle(string(target), args.Entries, size, time.Since(began)); wait > 0 && resp.Success {
		select {
		case <-time.After(wait):
		case <-t.ctx.Done():
		}
	}
	return err
}

// awaitLocalSync waits until the local log has synced the entries that a follower has acknowledged. See
// raftlog.Store.WaitSynced.
func (t *Transport) awaitLocalSync(args *raft.AppendEntriesRequest) error {
	if n := len(args.Entries); n > 0 {
		return t.log.WaitSynced(args.Entries[n-1].Index)
	}
	return nil
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if t.rejectsVote(args) {
		return ErrBelowFloor
	}
	d, err := t.call(target, controlWait, rpc.KindVote, wire.PutVote(wire.ForMember(id), args))
	if err != nil {
		return err
	}
	resp.RPCHeader, resp.Term, resp.Granted = d.Granted()
	return d.End()
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.rejectsVote(args) {
		return ErrBelowFloor
	}
	d, err := t.call(target, controlWait, rpc.KindPreVote, wire.PutPreVote(wire.ForMember(id), args))
	if err != nil {
		return err
	}
	resp.RPCHeader, resp.Term, resp.Granted = d.Granted()
	return d.End()
}

// InstallSnapshot implements raft.Transport. The data is only a manifest. The follower fetches the blocks before it
// responds, so there is no timeout. If data is an io.Closer, its Close must be idempotent.
func (t *Transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	body, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	b, err := t.host.Peers.Link(string(target)).Call(t.ctx, rpc.KindInstall, t.group, wire.PutInstall(wire.ForMember(id), args, body))
	if err != nil {
		if snapshot, ok := data.(io.Closer); ok {
			err = errors.Join(err, snapshot.Close()) // Its blocks must not be pinned during an outage.
		}
		t.awaitFollower(id, target, args.Term)
		return err
	}
	d := wire.Decode(b)
	resp.RPCHeader, resp.Term, resp.Success = d.Granted()
	return d.End()
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	d, err := t.call(target, controlWait, rpc.KindTimeoutNow, wire.PutHeader(wire.ForMember(id), &args.RPCHeader))
	if err != nil {
		return err
	}
	resp.RPCHeader = d.Header()
	return d.End()
}

// Receive passes a peer's request to Raft without blocking. It calls respond exactly once.
func (t *Transport) Receive(m *rpc.Message, respond func([]byte, error)) {
	d := wire.Decode(m.Data)
	if id := raft.ServerID(d.Bytes()); id != t.host.ID && !d.Bad {
		respond(nil, fmt.Errorf("%w: this node is %s, not %s", wire.ErrIdentity, t.host.ID, id))
		return
	}
	answers := make(chan raft.RPCResponse, 1)
	toRaft := raft.RPC{RespChan: answers}
	switch m.Kind {
	case rpc.KindAppend, rpc.KindAnnounce:
		t.receiveAppend(d, respond)
		return
	case rpc.KindHeartbeat:
		t.receiveHeartbeat(d, respond)
		return
	case rpc.KindVote:
		toRaft.Command = d.Vote()
	case rpc.KindPreVote:
		toRaft.Command = d.PreVote()
	case rpc.KindInstall:
		req, data := d.Install()
		if err := t.replica.RejectDiverged(req); err != nil {
			respond(nil, err)
			return
		}
		if a := t.replica.CoveredSnapshot(req); a != nil && !d.Bad {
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
		respond(nil, ErrBelowFloor)
		return
	}
	if m.Kind == rpc.KindVote || m.Kind == rpc.KindPreVote {
		t.replica.AdmitCandidate(toRaft.Command)
	}
	if !t.inbox.add(toRaft) {
		respond(nil, errBusy)
		return
	}

	go func() {
		response := forwardResponse(t.ctx, answers, respond)
		if vote, ok := response.(*raft.RequestVoteResponse); ok && !vote.Granted {
			t.replica.RejectedCandidate(toRaft.Command.(*raft.RequestVoteRequest))
		}
	}()
}

// receiveAppend handles a request with log entries or a commit index.
func (t *Transport) receiveAppend(d *wire.Decoder, respond func([]byte, error)) {
	req := d.Append()
	if err := d.End(); err != nil {
		respond(nil, err)
		return
	}
	if !wellFormed(req) {
		respond(nil, errMixed)
		return
	}
	if err := t.replica.RejectDiverged(req); err != nil {
		respond(nil, err)
		return
	}

	t.log.Rebase(req)
	respond = t.reserveSpace(req, respond)
	if !t.inbox.addAppend(req, respond) {
		respond(nil, errBusy)
	}
}

// wellFormed reports whether a request can have been built by a leader whose log did not change meanwhile.
//
// Raft reads the log entry by entry, in a goroutine that continues briefly after the leader is deposed. The first
// entries may then be its own, and the later ones its successor's. A flush may also remove an entry.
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

// forwardResponse waits for Raft's response and sends it. After a shutdown Raft never responds, so an error is sent
// instead. The peer would otherwise wait indefinitely, because other groups keep the connection alive.
func forwardResponse(ctx context.Context, answers <-chan raft.RPCResponse, respond func([]byte, error)) any {
	var a raft.RPCResponse
	select {
	case a = <-answers:
	case <-ctx.Done():
		respond(nil, wire.ErrNoReplica)
		return nil
	}
	var b []byte
	switch r := a.Response.(type) {
	case *raft.AppendEntriesResponse:
		r.RPCHeader = raft.RPCHeader{} // The leader ignores it, and it would be most of the response.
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

// rejectsVote reports whether an incoming or outgoing vote request must be dropped.
func (t *Transport) rejectsVote(command any) bool {
	switch r := command.(type) {
	case *raft.RequestVoteRequest:
		return !t.replica.MayVoteFor(raftlog.Position{Term: r.LastLogTerm, Index: r.LastLogIndex})
	case *raft.RequestPreVoteRequest:
		return !t.replica.MayVoteFor(raftlog.Position{Term: r.LastLogTerm, Index: r.LastLogIndex})
	}
	return false
}

// Campaign starts an election immediately, as in a leadership transfer.
func (t *Transport) Campaign() {
	toRaft := raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax,
		ID: []byte(t.host.ID), Addr: []byte(t.host.Peers.Self())}}, RespChan: make(chan raft.RPCResponse, 1)}
	_ = t.inbox.add(toRaft) // if Raft is busy, the heartbeat timeout starts the election
}

// Announce notifies a follower that an entry is committed. This node must have created the entry as the leader. The
// message is then an ordinary AppendEntries request of the entry's term, because a follower that has the entry also
// has all earlier ones.
func (t *Transport) Announce(at raftlog.Position, to raft.Server) {
	t.followers.noteCommit(to.Address, at.Index)
	req := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.host.ID), Addr: []byte(t.host.Peers.Self())},
		Term:      at.Term, PrevLogEntry: at.Index, PrevLogTerm: at.Term, LeaderCommitIndex: at.Index,
	}
	t.host.Peers.Link(string(to.Address)).Start(rpc.KindAnnounce, t.group, wire.PutAppendRequest(wire.ForMember(to.ID), req), func([]byte, error) {})
}
