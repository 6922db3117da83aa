package transport

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
)

// TestHeartbeatTicker: all waiters continue at the same multiple of the period, and a tick
// that nobody waits for leaves nothing behind.
func TestHeartbeatTicker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewTicker(100 * time.Millisecond)
		for range 3 {
			var wg sync.WaitGroup
			for i := range 5 {
				wg.Go(func() {
					time.Sleep(time.Duration(i) * 10 * time.Millisecond)
					b.Wait(t.Context())
					if d := time.Since(b.start); d%b.Period != 0 {
						t.Errorf("woken at %v", d)
					}
				})
			}
			began := time.Now()
			wg.Wait()
			if d := time.Since(began); d != b.Period {
				t.Errorf("the last was woken after %v", d)
			}
			time.Sleep(5 * b.Period)
		}
	})
}

func TestTickersOfAllNodesCoincide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period, later = 100 * time.Millisecond, 30 * time.Millisecond
		first := NewTicker(period)
		time.Sleep(later)
		second := NewTicker(period)
		second.Wait(t.Context())
		if d := time.Since(first.start); d != period {
			t.Errorf("the second ticker has ticked %v after the start of the first", d)
		}
		if d := second.Offset - first.Offset; d != later {
			t.Errorf("the offsets differ by %v", d)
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
	x := newTransport(t.Context(), &fakeReplica{})
	x.host.ID = "a"
	answered := func(name string, term uint64, sent int) {
		x.followers.change(raft.ServerAddress(name), func(f *followerState) { f.term, f.sent = term, at(sent) })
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
		if got := x.FollowedUntil(c.voters, 7, at(9)); !got.Equal(c.want) {
			t.Errorf("%v: %v, not %v", c.voters, got.Sub(start), c.want.Sub(start))
		}
	}
}

// TestHeartbeatLate: a heartbeat says how fresh a follower is by when the follower had
// answered the one before, however long it was on its way itself; what an earlier life of
// the follower had answered says nothing.
func TestHeartbeatLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeReplica{applied: 10}
		began := time.Now()
		ages := NewClock(func() time.Duration { return time.Since(began) })
		tr := newTransport(t.Context(), r)
		tr.host.Clock = ages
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
		age := func() time.Duration { return tr.Staleness(ages.Now()) }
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
		r.applied = 12
		if age() != 0 {
			t.Errorf("%v old with all of it", age())
		}
		time.Sleep(time.Second)
		if heartbeat(12, wire.Echo{Life: last.Life + 1, Clock: uint64(time.Hour)}); age() != time.Second {
			t.Errorf("%v old by the clock of another life", age())
		}
	})
}

// TestFreshnessStays: what a late word says of an earlier time does not undo what is known.
func TestFreshnessStays(t *testing.T) {
	var f freshness
	now := time.Now()
	f.observe(now.Add(-time.Second), 5, 5)
	f.observe(now.Add(-time.Hour), 5, 5)
	if age := f.age(now, 5); age != time.Second {
		t.Errorf("the state is %v old", age)
	}
	f.observe(now.Add(-time.Hour), 9, 5) // and it does not hide the next heartbeat
	f.observe(now, 5, 5)
	if age := f.age(now, 5); age != 0 {
		t.Errorf("the state is %v old", age)
	}
}
