package cluster

import (
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal"
)

// TestInstall: a node that was away longer than the log goes back gets the blocks.
func TestInstall(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{TrailingLogs: 1})
		c.mustWrite("n1", 0, 10)
		c.stop("n3")
		for i := range int64(5) {
			c.mustWrite("n1", 100+i*50, 50)
			c.flush("n1")
			c.flush("n2")
		}
		c.mustWrite("n2", 1000, 10)
		c.start("n3")
		c.checkAll()
		installed := 0
		for i := range c.nodes["n3"].node.replicas.Len() {
			if c.nodes["n3"].node.replicas.Shard(i).Manifest().Installed {
				installed++
			}
		}
		if installed == 0 {
			t.Fatal("no shard was installed: the log went back far enough")
		}
		c.mustWrite("n3", 2000, 10)
		c.flush("n3")
		c.stop("n3")
		c.start("n3")
		c.checkAll()
	})
}

// TestAppendAfterInstall: a replica that has stored what follows an installed state takes
// that from the leader once more, which knows nothing of it if the replica went down then.
func TestAppendAfterInstall(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{TrailingLogs: 1})
		c.mustWrite("n1", 0, 10)
		c.stop("n3")
		for i := range int64(5) {
			c.mustWrite("n1", 100+i*50, 50)
			c.flush("n1")
			c.flush("n2")
		}
		c.start("n3")
		c.mustWrite("n3", 1000, 10)
		c.checkAll()
		tried := false
		for _, g := range c.nodes["n3"].node.groups.running() {
			at, _ := g.machine.mark()
			base, last := g.node.replicas.Log().Base(wal.StreamID(g.id)), g.node.replicas.Log().Last(wal.StreamID(g.id))
			if g.leads() || at.Applied != base || base == 0 || last == base {
				continue
			}
			tried = true
			id, _ := g.raft.LeaderWithID()
			req := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, Addr: []byte(id)},
				Term: g.raft.CurrentTerm(), PrevLogEntry: base, PrevLogTerm: at.Term, LeaderCommitIndex: base}
			for i := base + 1; i <= last; i++ {
				var l raft.Log
				if err := g.store.GetLog(i, &l); err != nil {
					t.Fatal(err)
				}
				req.Entries = append(req.Entries, &l)
			}
			answered := make(chan error, 1)
			g.trans.Receive(&rpc.Message{Kind: rpc.KindAppend, Group: g.id, Data: wire.PutAppendRequest(wire.ForMember(g.node.raftID), req)}, func(b []byte, err error) {
				var resp raft.AppendEntriesResponse
				d := wire.Decode(b)
				if d.AppendResponse(&resp); err == nil && !resp.Success {
					err = fmt.Errorf("refused: %+v", resp)
				}
				answered <- err
			})
			if err := <-answered; err != nil {
				t.Errorf("%s, entries %d to %d: %v", g.name(), base+1, last, err)
			}
		}
		if !tried {
			t.Fatal("no shard was installed and went on")
		}
		c.checkAll()
	})
}

// TestLateInstall: a snapshot that comes again after the log has gone on leaves what was
// acknowledged since in the follower's log. Raft itself would drop it.
func TestLateInstall(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		leader, follower := c.leaderOf(0)
		c.flush(leader)
		g := c.nodes[leader].node.groups.get(0)
		m, body, err := g.snaps.Open("")
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(body)
		if err != nil {
			t.Fatal(err)
		}
		c.mustWrite("n1", 10, 10)
		f := c.nodes[follower].node
		if err := f.groups.get(0).fsm.wait(t.Context(), m.Index+1, 0); err != nil {
			t.Fatal(err)
		}
		last := f.replicas.Log().Last(0)
		req := &raft.InstallSnapshotRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(g.node.raftID), Addr: []byte(g.node.name)},
			SnapshotVersion: 1, Term: g.raft.CurrentTerm(), LastLogIndex: m.Index, LastLogTerm: m.Term,
			Configuration: raft.EncodeConfiguration(m.Configuration), ConfigurationIndex: m.ConfigurationIndex, Size: int64(len(data))}
		if _, err := g.node.peers.Link(f.name).Call(t.Context(), rpc.KindInstall, 0, wire.PutInstall(wire.ForMember(f.raftID), req, data)); err != nil {
			t.Fatal(err)
		}
		if now := f.replicas.Log().Last(0); now < last {
			t.Fatalf("the log ended at %d and ends at %d after a late snapshot of entry %d", last, now, m.Index)
		}
		// So it does when appends stood before it in the queue, and it came as far as Raft.
		k, err := f.groups.get(0).snaps.Create(1, m.Index, m.Term, m.Configuration, m.ConfigurationIndex, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := k.Write(data); !errors.Is(err, errCovered) {
			t.Fatalf("a late snapshot was taken: %v", err)
		}
		c.mustWrite("n1", 20, 10)
		c.checkAll()
	})
}

// TestOverruledAboveFlush: a follower agrees with its leader on the entry of its last flush
// when its log begins right behind it, as it does where more than the trailing entries above
// were not committed. There is nothing else to agree on when these are overruled.
func TestOverruledAboveFlush(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		leader, follower := c.leaderOf(0)
		c.flush(follower)
		g, f := c.nodes[leader].node.groups.get(0), c.nodes[follower].node
		at, ok := f.groups.get(0).machine.mark()
		if !ok {
			t.Fatal("the flush has left no mark")
		}
		c.mustWrite("n1", 10, 10)
		if err := f.groups.get(0).fsm.wait(t.Context(), at.Applied+1, 0); err != nil {
			t.Fatal(err)
		}
		if err := f.groups.get(0).cached.DeleteRange(1, at.Applied); err != nil {
			t.Fatal(err)
		}
		for _, x := range []struct {
			prev, term uint64
			want       bool
		}{
			{at.Applied, at.Term, true},
			{at.Applied - 1, at.Term, true}, // it is behind the flush, and so agreed on
		} {
			req := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(g.node.raftID), Addr: []byte(g.node.name)},
				Term: g.raft.CurrentTerm(), PrevLogEntry: x.prev, PrevLogTerm: x.term}
			var got raft.AppendEntriesResponse
			if err := g.trans.AppendEntries(raft.ServerID(f.raftID), raft.ServerAddress(f.name), req, &got); err != nil {
				t.Fatal(err)
			}
			if got.Success != x.want {
				t.Errorf("the log begins behind entry %d, and following on %d of term %d gives %t", at.Applied, x.prev, x.term, got.Success)
			}
		}
		// What is behind the flush is skipped of a request, all of it or its beginning.
		for n, left := range map[uint64]int{1: 0, 2: 0, 4: 2} {
			req := &raft.AppendEntriesRequest{PrevLogEntry: at.Applied - 2, PrevLogTerm: at.Term, Entries: make([]*raft.Log, n), LeaderCommitIndex: at.Applied + 100}
			f.groups.get(0).store.Rebase(req)
			if req.PrevLogEntry != at.Applied || req.PrevLogTerm != at.Term || len(req.Entries) != left || req.LeaderCommitIndex != at.Applied+uint64(left) {
				t.Errorf("%d entries behind %d: %d are left behind %d, committed up to %d", n, at.Applied-2, len(req.Entries), req.PrevLogEntry, req.LeaderCommitIndex)
			}
		}
		c.mustWrite("n1", 20, 10)
		c.checkAll()
	})
}

// markedMachine has an offer of its own, and nothing else.
type markedMachine struct{ machine }

func (markedMachine) offer() ([]byte, shard.Mark, func(), error) {
	return []byte("mine"), shard.Mark{Applied: 7, Term: 2, Configuration: raft.EncodeConfiguration(raft.Configuration{})}, func() {}, nil
}

// TestReceivedOnce: what was received is restored from once; whoever asks for the same
// state later gets this node's own offer, not one of blocks that are at another.
func TestReceivedOnce(t *testing.T) {
	s := &snapshots{m: markedMachine{}}
	k := &sink{s: s, at: shard.Mark{Applied: 7, Term: 2, Configuration: raft.EncodeConfiguration(raft.Configuration{})}}
	k.buf.WriteString("theirs")
	if err := k.Close(); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"theirs", "mine"} {
		_, r, err := s.Open(k.ID())
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(r)
		if err := errors.Join(err, r.Close()); err != nil {
			t.Fatal(err)
		}
		if string(got) != want {
			t.Fatalf("%q, want %q", got, want)
		}
	}
}
