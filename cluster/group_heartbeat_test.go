package cluster

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// TestHeartbeatTicker: whoever waits goes on at the same multiple of the period, and a tick
// that nobody waits for leaves nothing behind.
func TestHeartbeatTicker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHeartbeatTicker(100 * time.Millisecond)
		for range 3 {
			var wg sync.WaitGroup
			for i := range 5 {
				wg.Go(func() {
					time.Sleep(time.Duration(i) * 10 * time.Millisecond)
					b.wait(t.Context())
					if d := time.Since(b.start); d%b.every != 0 {
						t.Errorf("woken at %v", d)
					}
				})
			}
			began := time.Now()
			wg.Wait()
			if d := time.Since(began); d != b.every {
				t.Errorf("the last was woken after %v", d)
			}
			time.Sleep(5 * b.every)
		}
	})
}

// TestFollowedUntil: a leader's state is as old as the heartbeat by which the last of a majority
// is known to have followed it in this term.
func TestFollowedUntil(t *testing.T) {
	start := time.Now()
	at := func(s int) time.Time { return start.Add(time.Duration(s) * time.Second) }
	voters := func(names ...raft.ServerID) (out []raft.Server) {
		for _, n := range names {
			out = append(out, raft.Server{ID: n, Address: raft.ServerAddress(n)})
		}
		return out
	}
	var x followers
	answered := func(name string, term uint64, sent int) {
		x.change(raft.ServerAddress(name), func(f *followerState) { f.term, f.sent = term, at(sent) })
	}
	answered("b", 7, 3)
	answered("c", 7, 5)
	answered("d", 6, 8)
	for _, c := range []struct {
		voters []raft.Server
		want   time.Time
	}{
		{voters("a"), at(9)},
		{voters("a", "b"), at(3)},
		{voters("a", "b", "c"), at(5)},
		{voters("a", "b", "d"), at(3)},
		{voters("a", "d", "e"), time.Time{}},
		{voters("b", "c", "d"), at(3)}, // not itself a voter
		{voters("a", "b", "c", "d", "e"), at(3)},
		{nil, time.Time{}},
	} {
		if got := x.followedUntil(c.voters, "a", 7, at(9)); !got.Equal(c.want) {
			t.Errorf("%v: %v, not %v", c.voters, got.Sub(start), c.want.Sub(start))
		}
	}
}

// TestHeartbeatLate: a heartbeat says how fresh a follower is by when the follower had
// answered the one before, however long it was on its way itself; what an earlier life of
// the follower had answered says nothing.
func TestHeartbeatLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		consumed := uint64(10)
		began := time.Now()
		ages := newAgeClock(func() time.Duration { return time.Since(began) })
		tr := &transport{node: &Node{life: 5, ageClock: ages}, ctx: t.Context(), consumed: func() uint64 { return consumed },
			follows: func(uint64) bool { return true }}
		handle := func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil) }
		tr.heartbeatHandler.Store(&handle)
		heartbeat := func(committed uint64, echoed wire.Echo) (said wire.Echo) {
			done := make(chan struct{})
			tr.receiveHeartbeat(wire.Decode(wire.PutEcho(wire.PutUvarints(wire.PutAppendRequest(nil, &raft.AppendEntriesRequest{}), committed), echoed)), func(b []byte, err error) {
				d := wire.Decode(b)
				d.AppendResponse(&raft.AppendEntriesResponse{})
				if said = d.Echo(); err != nil || d.End() != nil {
					t.Errorf("answered %x, %v", b, err)
				}
				close(done)
			})
			<-done
			synctest.Wait()
			return said
		}
		age := func() time.Duration { return tr.fresh.age(ages.now(), consumed) }
		unknown := age()
		first := heartbeat(10, wire.Echo{})
		if age() != unknown {
			t.Error("the first heartbeat, which may be old, makes the state fresh")
		}
		time.Sleep(3 * time.Second) // the next one is on its way
		heartbeat(10, first)
		if age() != 3*time.Second {
			t.Errorf("%v old after a heartbeat that took 3 s", age())
		}
		last := heartbeat(12, heartbeat(10, first))
		if heartbeat(12, last); age() != 3*time.Second {
			t.Errorf("%v old without what was committed meanwhile", age())
		}
		consumed = 12
		if age() != 0 {
			t.Errorf("%v old with all of it", age())
		}
		time.Sleep(time.Second)
		if heartbeat(12, wire.Echo{last.Life + 1, uint64(time.Hour)}); age() != time.Second {
			t.Errorf("%v old by the clock of another life", age())
		}
	})
}

// TestHeartbeatDeposes: a leader that hears of another by a heartbeat alone, as one does that was
// unresponsive while that one was elected, makes no entry in the other's term any more: in two logs
// an index and a term must never stand for two entries.
func TestHeartbeatDeposes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		leader, other := c.leaderOf(0)
		g, n := c.nodes[leader].node.groups.get(0), c.nodes[other].node
		c.await("a connection", func() error { _, err := n.hello(t.Context(), leader); return err })
		log, before := g.node.replicas.Log(), g.raft.LastIndex()
		term := g.raft.CurrentTerm() + 100 // which nobody comes to by an election
		req := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.raftID), Addr: []byte(n.name)}, Term: term}
		m := wire.PutEcho(wire.PutUvarints(wire.PutAppendRequest(wire.ForMember(g.node.raftID), req), 0), wire.Echo{})
		if _, err := n.peers.Link(leader).Call(t.Context(), rpc.KindHeartbeat, 0, m); err != nil {
			t.Fatal(err)
		}
		if err := until(g, g.raft.Apply(g.join(nil, nil), time.Second)).Error(); err == nil {
			t.Error("a leader of an earlier term took an entry")
		}
		for index := before + 1; index <= log.Last(0); index++ {
			if e, err := log.Get(0, index); err != nil || e.Term == term {
				t.Errorf("the leader of an earlier term made entry %d of term %d: %v", index, term, err)
			}
		}
		c.mustWrite("n1", 10, 10)
		c.checkAll()
	})
}
