package transport

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/wire"
)

// appendOf returns a request of term 2 with one entry, and the previous one as its commit index.
func appendOf(index uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: index - 1, PrevLogTerm: 2, LeaderCommitIndex: index - 1,
		Entries: []*raft.Log{{Index: index, Term: 2, Data: []byte("x")}}}
}

// withBusyInbox runs a test while Raft handles the append of entry 1. finish completes that append.
func withBusyInbox(t *testing.T, test func(in *inbox, finish func(), stop context.CancelFunc)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		in := newInbox(ctx)
		require.True(t, in.addAppend(appendOf(1), func([]byte, error) {}))
		first := <-in.rpcs

		test(in, func() { first.Respond(&raft.AppendEntriesResponse{Success: true}, nil) }, stop)
	})
}

func TestInboxMergesWaitingAppends(t *testing.T) {
	withBusyInbox(t, func(in *inbox, finish func(), _ context.CancelFunc) {
		announcement := appendOf(4)
		announcement.Entries = nil
		successes := make(chan bool, 4)
		for _, r := range []*raft.AppendEntriesRequest{appendOf(2), appendOf(3), announcement, appendOf(4)} {
			require.True(t, in.addAppend(r, func(b []byte, _ error) {
				var response raft.AppendEntriesResponse
				wire.Decode(b).AppendResponse(&response)
				successes <- response.Success
			}))
		}
		finish()

		merged := <-in.rpcs
		want := appendOf(2)
		want.Entries = append(want.Entries, appendOf(3).Entries[0], appendOf(4).Entries[0])
		want.LeaderCommitIndex = 3
		require.Equal(t, want, merged.Command)
		synctest.Wait()
		require.Empty(t, successes, "no part is acknowledged before Raft has stored it")

		merged.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
		for range cap(successes) {
			require.True(t, <-successes)
		}
	})
}

func TestInboxKeepsOtherAppendsSeparate(t *testing.T) {
	for name, change := range map[string]func(*raft.AppendEntriesRequest){
		"another leader":       func(r *raft.AppendEntriesRequest) { r.Term++ },
		"a gap":                func(r *raft.AppendEntriesRequest) { r.PrevLogEntry++ },
		"a repetition":         func(r *raft.AppendEntriesRequest) { r.PrevLogEntry-- },
		"another entry's term": func(r *raft.AppendEntriesRequest) { r.PrevLogTerm-- },
		"too large":            func(r *raft.AppendEntriesRequest) { r.Entries[0].Data = make([]byte, maxAppendBytes) },
	} {
		t.Run(name, func(t *testing.T) {
			withBusyInbox(t, func(in *inbox, _ func(), _ context.CancelFunc) {
				next := appendOf(3)
				change(next)
				vote := &raft.RequestVoteRequest{Term: 9}
				require.True(t, in.addAppend(appendOf(2), func([]byte, error) {}))
				require.True(t, in.addAppend(next, func([]byte, error) {}))
				require.True(t, in.add(raft.RPC{Command: vote}))

				for _, want := range []any{appendOf(2), next, vote} {
					require.Equal(t, want, (<-in.rpcs).Command)
				}
			})
		})
	}
}

func TestFullInboxRespondsWhenTheReplicaStops(t *testing.T) {
	withBusyInbox(t, func(in *inbox, _ func(), stop context.CancelFunc) {
		errs := make(chan error, rpcQueue)
		for range rpcQueue {
			require.True(t, in.addAppend(appendOf(2), func(_ []byte, err error) { errs <- err }))
		}
		require.False(t, in.addAppend(appendOf(2), nil))
		require.False(t, in.add(raft.RPC{}))

		stop()
		for range rpcQueue {
			require.ErrorIs(t, <-errs, wire.ErrNoReplica)
		}
	})
}
