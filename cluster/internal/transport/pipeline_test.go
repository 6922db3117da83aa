package transport

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/peers/peerstest"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/wal"
)

// TestPieces: the pieces of a request are together what it is, and each follows on the one before.
func TestPieces(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	data := make([]byte, 2*maxAppendBytes)
	for range 200 {
		r := &raft.AppendEntriesRequest{PrevLogEntry: 7, PrevLogTerm: 3, LeaderCommitIndex: rng.Uint64N(40), Term: 9}
		for i := range rng.Uint64N(20) {
			r.Entries = append(r.Entries, &raft.Log{Index: 8 + i, Term: 3 + i/4, Data: data[:rng.IntN(1<<(4+rng.IntN(20)))]})
		}
		last, term, n := r.PrevLogEntry, r.PrevLogTerm, 0
		ps := splitRequest(r)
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
			if size > maxAppendBytes && len(p.Entries) > 1 || p.LeaderCommitIndex > max(last, r.LeaderCommitIndex) {
				t.Fatalf("piece %d: %d entries of %d bytes, committed up to %d", k, len(p.Entries), size, p.LeaderCommitIndex)
			}
			if k < len(ps)-1 && (len(p.Entries) == 0 || p.LeaderCommitIndex > last) {
				t.Fatalf("piece %d has commit index %d, beyond its entries", k, p.LeaderCommitIndex)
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
			p := &pipeline{trans: newTransport(t.Context(), &fakeReplica{synced: func(index uint64) error {
				if index != 7 {
					t.Errorf("waits for entry %d", index)
				}
				<-durable
				return failure
			}}), inFlight: make(chan *appendFuture, 1), ready: make(chan raft.AppendFuture, 1)}
			p.ctx, p.cancel = context.WithCancel(t.Context())
			ended := make(chan struct{})
			go func() { p.deliver(); close(ended) }()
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
// reads its responses.
func TestPipelineEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newTransport(t.Context(), &fakeReplica{})
		x.host.Peers = new(peerstest.Network).Add(t, "me", nil)
		p, err := x.AppendEntriesPipeline("nobody", "nowhere:1")
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		for range 4 * pipelineCap {
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{}); errors.Is(err, raft.ErrPipelineShutdown) {
				return
			}
		}
		t.Fatal("the pipeline is still running")
	})
}

// Only a request that contains nothing new waits for the tick, and it never delays the next one.
func TestIdleChecksWaitForTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := &peerstest.Network{}
		follower := newTransport(t.Context(), &fakeReplica{})
		follower.host.WG = &sync.WaitGroup{}
		network.Add(t, "follower", func(_ context.Context, _ *rpc.Wire, m *rpc.Message, respond func([]byte, error)) {
			follower.Receive(m, respond)
		})
		leader := newTransport(t.Context(), &fakeReplica{synced: func(uint64) error { return nil }})
		leader.host.Peers = network.Add(t, "leader", nil)
		leader.host.Ticker = NewTicker(idleAfter)
		p, err := leader.AppendEntriesPipeline(follower.host.ID, "follower")
		require.NoError(t, err)
		defer p.Close()
		send := func(previous, committed uint64, entries ...*raft.Log) {
			_, err := p.AppendEntries(&raft.AppendEntriesRequest{PrevLogEntry: previous, LeaderCommitIndex: committed, Entries: entries}, &raft.AppendEntriesResponse{})
			require.NoError(t, err)
		}
		received := func() (previous []uint64) {
			synctest.Wait()
			for len(follower.Consumer()) > 0 {
				r := <-follower.Consumer()
				previous = append(previous, r.Command.(*raft.AppendEntriesRequest).PrevLogEntry)
				r.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
				synctest.Wait()
			}
			return previous
		}

		time.Sleep(idleAfter)
		send(1, 1)
		require.Equal(t, []uint64{1}, received(), "a new commit index")

		time.Sleep(idleAfter)
		send(2, 1)
		require.Empty(t, received())
		time.Sleep(idleAfter)
		require.Equal(t, []uint64{2}, received())

		send(3, 1)
		require.Empty(t, received())
		send(4, 1, &raft.Log{Index: 5})
		require.Equal(t, []uint64{3, 4}, received())
		time.Sleep(idleAfter)
		require.Empty(t, received(), "the tick must not repeat the request")
	})
}
