package transport

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// Raft has a goroutine and a timer for each group and follower, and sends ten heartbeats per timeout. Here, the
// heartbeats wait for the node's Ticker, which all groups share, and go to each peer in one frame with one
// response. An idle node is therefore woken only by its own ticker and those of its peers.

// Ticker runs functions at the multiples of a period. It is idle while none is scheduled.
type Ticker struct {
	Period time.Duration
	start  time.Time
	mu     struct {
		sync.Mutex
		due []func()
	}
}

// NewTicker returns a Ticker with the given period.
func NewTicker(every time.Duration) *Ticker {
	return &Ticker{Period: every, start: time.Now()}
}

// schedule calls fn at the next tick. All functions share one goroutine, so fn must not block.
func (b *Ticker) schedule(fn func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.mu.due) == 0 {
		time.AfterFunc(b.Period-time.Since(b.start)%b.Period, b.tick)
	}
	b.mu.due = append(b.mu.due, fn)
}

// Wait returns at the next tick, or when ctx ends.
func (b *Ticker) Wait(ctx context.Context) {
	next := make(chan struct{})
	b.schedule(func() { close(next) })
	select {
	case <-next:
	case <-ctx.Done():
	}
}

func (b *Ticker) tick() {
	b.mu.Lock()
	due := b.mu.due
	b.mu.due = make([]func(), 0, len(due))
	b.mu.Unlock()
	for _, fn := range due {
		fn()
	}
}

// isHeartbeat reports whether a request is from Raft's heartbeat loop. Such requests have no log position.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return len(r.Entries) == 0 && r.PrevLogEntry == 0 && r.LeaderCommitIndex == 0
}

// followers is what a leader has sent to each follower and received from it.
type followers struct {
	mu struct {
		sync.Mutex
		followers map[raft.ServerAddress]*followerState
	}
}

type followerState struct {
	committed uint64    // the highest commit index that was sent
	before    uint64    // the commit index at the previous heartbeat
	term      uint64    // of the last acknowledged heartbeat
	sent      time.Time // when that heartbeat was sent
	echo      wire.Echo // from its response
}

// change calls fn with the state of a follower, while holding the lock.
func (t *followers) change(name raft.ServerAddress, fn func(*followerState)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.followers == nil {
		t.mu.followers = map[raft.ServerAddress]*followerState{}
	}
	f := t.mu.followers[name]
	if f == nil {
		f = &followerState{}
		t.mu.followers[name] = f
	}
	fn(f)
}

// noteCommit records that a commit index is being sent to a follower.
func (t *followers) noteCommit(to raft.ServerAddress, index uint64) {
	t.change(to, func(f *followerState) { f.committed = max(f.committed, index) })
}

// Announced reports whether this or a later commit index has been sent to a follower.
func (t *Transport) Announced(to raft.ServerAddress, index uint64) (knows bool) {
	t.followers.change(to, func(f *followerState) { knows = f.committed >= index })
	return knows
}

// claimIdleCommit reports whether the commit index is unchanged since the previous heartbeat, and has not been sent
// to a follower. If so, the caller must send it.
func (t *followers) claimIdleCommit(to raft.ServerAddress, index uint64) (news bool) {
	t.change(to, func(f *followerState) {
		if news = index > f.committed && index == f.before; news {
			f.committed = index
		}
		f.before = index
	})
	return news
}

// FollowedUntil returns the latest time at which a quorum of the voters certainly followed this node as the leader
// of a term. It returns the zero time if no quorum has responded yet.
func (t *Transport) FollowedUntil(voters []raft.Server, term uint64, now time.Time) time.Time {
	t.followers.mu.Lock()
	defer t.followers.mu.Unlock()
	var times []time.Time
	for _, s := range voters {
		at := time.Time{}
		if f := t.followers.mu.followers[s.Address]; s.ID == t.host.ID {
			at = now
		} else if f != nil && f.term == term {
			at = f.sent
		}
		times = append(times, at)
	}
	if len(times) == 0 {
		return time.Time{}
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	return times[len(times)/2]
}

// A heartbeat consists of Raft's request, the leader's commit index, and the echo, which is the follower's own time
// from its last response. The index covers all entries that were committed at that time, however long the heartbeat
// was delayed. The follower derives its staleness from that.
//
// This holds because neither node was in a later term at that time, and every quorum of three or four voters
// includes one of the two. With more voters, or for a non-voter, a deposed leader may be wrong for up to its lease.
// Only the metadata group has such members, and it stores no samples.

// HeartbeatsHeld is the number of heartbeats that may be sent before Raft receives a response.
const HeartbeatsHeld = 2

// heartbeat is one call of Raft's heartbeat loop. While the follower responds promptly, it covers
// HeartbeatsHeld ticks and sends a heartbeat at each, so Raft learns of the responses within half its lease.
// The ticker sends and the link's reader receives, which wakes Raft's goroutine only at the end.
type heartbeat struct {
	t       *Transport
	target  raft.ServerAddress
	term    uint64
	request []byte // the part that is the same at every tick
	left    int    // heartbeats to send
	sent    time.Time
	echo    wire.Echo // from the last response
	resp    raft.AppendEntriesResponse
	done    chan error // capacity 1
}

func (t *Transport) sendHeartbeat(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	h := &heartbeat{t: t, target: target, term: args.Term, request: wire.PutAppendRequest(wire.ForMember(id), args), left: 1, done: make(chan error, 1)}
	var last followerState
	t.followers.change(target, func(f *followerState) { last = *f })
	ticker, wait := t.host.Ticker, controlWait
	if h.echo = last.echo; last.term == args.Term && t.host.Clock.Now().Sub(last.sent) < ticker.Period {
		h.left, wait = HeartbeatsHeld, wait+HeartbeatsHeld*ticker.Period
		ticker.schedule(h.send)
	} else {
		h.send()
	}
	timeout := time.NewTimer(wait)
	defer timeout.Stop()
	select {
	case err := <-h.done:
		*resp = h.resp
		return err
	case <-timeout.C:
		return rpc.ErrSilent
	case <-t.ctx.Done():
		return wire.ErrNoReplica
	}
}

// send sends one heartbeat, and does not block. It also announces a commit index that has not changed since the
// previous heartbeat, which Raft would do only after its CommitTimeout. A leader that cannot vouch for its commit
// index omits the echo, so the follower learns nothing about its staleness.
func (h *heartbeat) send() {
	t := h.t
	if t.replica.Stalled() || t.ctx.Err() != nil {
		h.done <- cmp.Or(t.ctx.Err(), ErrStalled)
		return
	}
	committed := t.replica.CommitIndexInTerm(h.term)
	if h.sent = t.host.Clock.Now(); committed == 0 {
		h.echo = wire.Echo{}
	}
	if t.followers.claimIdleCommit(h.target, committed) {
		go t.replica.AnnounceCommit(committed, h.target) // it may read the WAL
	}
	t.host.Peers.Link(string(h.target)).Start(rpc.KindHeartbeat, t.group, wire.PutEcho(wire.PutUvarints(h.request, committed), h.echo), h.receive)
}

// receive handles the response to a heartbeat.
func (h *heartbeat) receive(b []byte, err error) {
	if err == nil {
		d := wire.Decode(b)
		d.AppendResponse(&h.resp)
		h.echo = d.Echo()
		err = d.End()
	}
	if err == nil && h.resp.Term > h.term {
		err = ErrLaterTerm
	}
	if err != nil || !h.resp.Success {
		h.done <- err
		return
	}
	h.t.followers.change(h.target, func(f *followerState) {
		if h.sent.After(f.sent) || h.term > f.term { // a response can arrive after its timeout
			f.term, f.sent, f.echo = h.term, h.sent, h.echo
		}
	})
	ticker := h.t.host.Ticker
	if h.left--; h.left > 0 && h.t.host.Clock.Now().Sub(h.sent) < ticker.Period {
		ticker.schedule(h.send)
		return
	}
	h.done <- nil
}

// receiveHeartbeat handles a heartbeat on the connection's reader if this node is a follower in the heartbeat's
// term. That writes nothing to disk, and does not wait for Raft's main goroutine, which may be writing. Any other
// heartbeat changes the state and the term, and is left to the main goroutine. Otherwise
//
//  1. an idle leader would create its next entry in the term of its successor, and
//  2. a follower's term could fall below one in which the main goroutine has just voted.
func (t *Transport) receiveHeartbeat(d *wire.Decoder, respond func([]byte, error)) {
	req := d.AppendRequest()
	committed, echoed := d.Uvarint(), d.Echo()
	if err := d.End(); err != nil {
		respond(nil, err)
		return
	}
	answers := make(chan raft.RPCResponse, 1)
	toRaft := raft.RPC{Command: req, RespChan: answers}
	now := wire.Echo{Life: t.host.Life, Clock: uint64(t.host.Clock.Now().Sub(t.host.Clock.start))}
	handle, follows := t.heartbeatHandler.Load(), t.replica.Follows(req.Term)
	if handle == nil || !isHeartbeat(req) || !follows && !t.queue(toRaft) {
		respond(nil, errBusy)
		return
	}
	finish := func() {
		a, ok := t.forwardResponse(answers, func(b []byte, err error) {
			if err == nil {
				b = wire.PutEcho(b, now)
			}
			respond(b, err)
		}).(*raft.AppendEntriesResponse)
		if ok && a.Success && echoed.Life == now.Life {
			t.NoteCommitted(t.host.Clock.start.Add(time.Duration(echoed.Clock)), committed)
		}
	}
	if follows {
		(*handle)(toRaft)
	}
	if len(answers) > 0 {
		finish()
	} else {
		t.host.WG.Go(finish)
	}
}
