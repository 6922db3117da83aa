package transport

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// Raft has a goroutine and a timer for each group and follower, and sends ten heartbeats per timeout. Here, the
// heartbeats wait for the node's Ticker, which all groups share, and go to each peer in one message with one
// response. An idle node is therefore woken only by its own ticker and those of its peers.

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
	t         *Transport
	follower  raft.ServerID
	target    raft.ServerAddress
	link      *rpc.Link
	header    raft.RPCHeader
	term      uint64
	left      int // heartbeats to send
	sent      time.Time
	committed uint64    // the commit index at that time, or 0
	echo      wire.Echo // from the last response
	resp      raft.AppendEntriesResponse
	done      chan error // capacity 1
}

func (t *Transport) sendHeartbeat(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	h := &heartbeat{t: t, follower: id, target: target, link: t.host.Peers.Link(string(target)), header: args.RPCHeader, term: args.Term,
		left: 1, done: make(chan error, 1)}
	var last followerState
	t.followers.change(target, func(f *followerState) { last = *f })
	ticker, wait := t.host.Ticker, controlWait
	h.echo = last.echo
	if last.term == args.Term && t.host.Clock.Now().Sub(last.sent) < ticker.Period {
		h.left, wait = HeartbeatsHeld, wait+HeartbeatsHeld*ticker.Period
		ticker.schedule(h)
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

// prepare sets the contents of the next heartbeat, or ends the call and returns false. It also announces a commit
// index that has not changed since the previous heartbeat, which Raft would do only after its CommitTimeout. A leader
// that cannot vouch for its commit index omits the echo, so the follower learns nothing about its staleness.
func (h *heartbeat) prepare() bool {
	t := h.t
	if t.replica.Stalled() || t.ctx.Err() != nil {
		h.done <- cmp.Or(t.ctx.Err(), ErrStalled)
		return false
	}
	h.committed = t.replica.CommitIndexInTerm(h.term)
	h.sent = t.host.Clock.Now()
	if h.committed == 0 {
		h.echo = wire.Echo{}
	}
	if t.followers.claimIdleCommit(h.target, h.committed) {
		go t.replica.AnnounceCommit(h.committed, h.target) // it may read the WAL
	}
	return true
}

// send sends a heartbeat in a message of its own, and does not block.
func (h *heartbeat) send() {
	if !h.prepare() {
		return
	}
	request := wire.PutAppendRequest(wire.ForMember(h.follower), &raft.AppendEntriesRequest{RPCHeader: h.header, Term: h.term})
	h.link.Start(rpc.KindHeartbeat, h.t.group, wire.PutEcho(wire.PutUvarints(request, h.committed), h.echo), h.receive)
}

// receive handles the response to an individual heartbeat.
func (h *heartbeat) receive(b []byte, err error) {
	var echo wire.Echo
	if err == nil {
		d := wire.Decode(b)
		d.AppendResponse(&h.resp)
		echo = d.Echo()
		err = d.End()
	}
	if err == nil && h.resp.Term > h.term {
		err = ErrLaterTerm
	}
	if err != nil || !h.resp.Success {
		h.done <- err
		return
	}
	h.acknowledged(echo)
}

// acknowledged records a successful heartbeat, and schedules the next one or ends the call.
func (h *heartbeat) acknowledged(echo wire.Echo) {
	h.echo = echo
	h.t.followers.change(h.target, func(f *followerState) {
		if h.sent.After(f.sent) || h.term > f.term { // a response can arrive after its timeout
			f.term = h.term
			f.sent = h.sent
			f.echo = h.echo
		}
	})
	ticker := h.t.host.Ticker
	h.left--
	if h.left > 0 && h.t.host.Clock.Now().Sub(h.sent) < ticker.Period {
		ticker.schedule(h)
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
	now := t.host.now()
	handle, follows := t.heartbeatHandler.Load(), t.replica.Follows(req.Term)
	if handle == nil || !isHeartbeat(req) || !follows && !t.inbox.add(toRaft) {
		respond(nil, errBusy)
		return
	}
	finish := func() {
		a, ok := forwardResponse(t.ctx, answers, func(b []byte, err error) {
			if err == nil {
				b = wire.PutEcho(b, now)
			}
			respond(b, err)
		}).(*raft.AppendEntriesResponse)
		if ok && a.Success {
			t.noteEcho(echoed, committed)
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

// now returns the current time as an echo.
func (h *Host) now() wire.Echo {
	return wire.Echo{Life: h.Life, Clock: uint64(h.Clock.Now().Sub(h.Clock.start))}
}

// noteEcho updates the staleness from an accepted heartbeat, unless the echo is from another process.
func (t *Transport) noteEcho(echo wire.Echo, committed uint64) {
	if echo.Life == t.host.Life {
		t.NoteCommitted(t.host.Clock.start.Add(time.Duration(echo.Clock)), committed)
	}
}
