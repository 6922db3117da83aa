package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/wal"
)

// largeAppend is what Raft sends a follower that was away while large requests came: as many
// entries as it takes at once, more than a frame and more than a write to the log holds.
func largeAppend() *raft.AppendEntriesRequest {
	r, data := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, PrevLogEntry: 7, LeaderCommitIndex: 90}, make([]byte, 5<<20)
	for i := range uint64(raft.DefaultConfig().MaxAppendEntries) {
		r.Entries = append(r.Entries, &raft.Log{Index: 8 + i, Data: data[i:]})
	}
	return r
}

// TestLargeAppends: a follower answers a request for more than goes over at once. Raft goes by
// what of the request was sent.
func TestLargeAppends(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		x, to := c.nodes["n1"].node.groups.get(0).trans, c.nodes["n2"].node
		req, resp := largeAppend(), &raft.AppendEntriesResponse{}
		if err := x.AppendEntries(to.raftID, "n2", req, resp); err != nil || resp.Term == 0 { // that term is over
			t.Errorf("%+v, %v", resp, err)
		}
		if n := len(req.Entries); n == 0 || n > 2 {
			t.Errorf("%d entries of 5 MiB went together", n)
		}
		p, err := x.AppendEntriesPipeline(to.raftID, "n2")
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		req = largeAppend()
		if _, err := p.AppendEntries(req, &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		f := <-p.Consumer()
		if err := f.Error(); err != nil || f.Response().Term == 0 || f.Response().Success || len(f.Request().Entries) != len(largeAppend().Entries) {
			t.Errorf("%+v, %v", f.Response(), err)
		}
	})
}

// TestPieces: the pieces of a request are together what it is, and each follows on the one before.
func TestPieces(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	data := make([]byte, 2*maxAppend)
	for range 200 {
		r := &raft.AppendEntriesRequest{PrevLogEntry: 7, PrevLogTerm: 3, LeaderCommitIndex: rng.Uint64N(40), Term: 9}
		for i := range rng.Uint64N(20) {
			r.Entries = append(r.Entries, &raft.Log{Index: 8 + i, Term: 3 + i/4, Data: data[:rng.IntN(1<<(4+rng.IntN(20)))]})
		}
		last, term, n := r.PrevLogEntry, r.PrevLogTerm, 0
		ps := pieces(r)
		for k, p := range ps {
			size := 0
			if p.PrevLogEntry != last || p.PrevLogTerm != term || p.Term != r.Term {
				t.Fatalf("piece %d follows on %d of term %d, not %d of %d", k, p.PrevLogEntry, p.PrevLogTerm, last, term)
			}
			for _, l := range p.Entries {
				if l != r.Entries[n] {
					t.Fatalf("piece %d has entry %d in the place of %d", k, l.Index, r.Entries[n].Index)
				}
				last, term, n, size = l.Index, l.Term, n+1, size+len(l.Data)
			}
			if size > maxAppend && len(p.Entries) > 1 || p.LeaderCommitIndex > max(last, r.LeaderCommitIndex) {
				t.Fatalf("piece %d: %d entries of %d bytes, committed up to %d", k, len(p.Entries), size, p.LeaderCommitIndex)
			}
			if k < len(ps)-1 && (len(p.Entries) == 0 || p.LeaderCommitIndex > last) {
				t.Fatalf("piece %d is told that entry %d is committed, which it does not have", k, p.LeaderCommitIndex)
			}
		}
		if n != len(r.Entries) || ps[len(ps)-1].LeaderCommitIndex != r.LeaderCommitIndex {
			t.Fatalf("%d of %d entries in %d pieces", n, len(r.Entries), len(ps))
		}
	}
}

// TestOwnFirst: a follower's success is shown to Raft only when the leader's own log
// holds the entries too; if it never will, there is no success.
func TestOwnFirst(t *testing.T) {
	for _, failure := range []error{nil, wal.ErrFailed} {
		synctest.Test(t, func(t *testing.T) {
			durable := make(chan struct{})
			p := &pipeline{trans: &transport{waitSynced: func(index uint64) error {
				if index != 7 {
					t.Errorf("waits for entry %d", index)
				}
				<-durable
				return failure
			}}, inFlight: make(chan *appendFuture, 1), ready: make(chan raft.AppendFuture, 1)}
			p.ctx, p.cancel = context.WithCancel(t.Context())
			ended := make(chan struct{})
			go func() { p.order(); close(ended) }()
			f := &appendFuture{args: &raft.AppendEntriesRequest{Entries: []*raft.Log{{Index: 6}, {Index: 7}}},
				resp: &raft.AppendEntriesResponse{Success: true}, done: make(chan struct{})}
			close(f.done)
			p.inFlight <- f
			synctest.Wait()
			if len(p.ready) > 0 {
				t.Fatal("Raft was shown a success before the leader's log had the entries")
			}
			close(durable)
			got := <-p.ready
			if got.Response().Success != (failure == nil) {
				t.Errorf("success %t after %v", got.Response().Success, failure)
			}
			_ = p.Close()
			<-ended
		})
	}
}

// TestPipelineEnds: after an append that failed a pipeline takes no more, even if nobody
// reads its answers.
func TestPipelineEnds(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		p, err := c.nodes["n1"].node.groups.get(0).trans.AppendEntriesPipeline("nobody", "nowhere:1")
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		for range 4 * pipelineCap {
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{}); errors.Is(err, raft.ErrPipelineShutdown) {
				return
			}
		}
		t.Fatal("the pipeline goes on")
	})
}
