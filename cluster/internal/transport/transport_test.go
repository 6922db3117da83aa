package transport

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/strandline-db/strandline/cluster/internal/peers/peerstest"
	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestEndedGroupAnswers: a request that came before its group ended here is answered,
// though Raft does not.
func TestEndedGroupAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		x := newTransport(ctx, &fakeReplica{})
		answers := make(chan error, 1)
		x.Receive(&rpc.Message{Kind: rpc.KindInstall, Data: wire.PutInstall(wire.ForMember("me"), &raft.InstallSnapshotRequest{}, nil)},
			func(_ []byte, err error) { answers <- err })
		<-x.Consumer() // Raft has it, and is shut down
		cancel()
		if err := <-answers; !errors.Is(err, wire.ErrNoReplica) {
			t.Error(err)
		}
	})
}

// TestMixedAppends: a follower takes no request that its leader has put together while its log
// was cut: with what another leader made of the end, or with an entry that went behind a flush,
// of which only the term is left.
func TestMixedAppends(t *testing.T) {
	log, err := wal.Open("log", &wal.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	s := raftlog.New(&raftlog.Options{Log: log, Stream: 1, Fail: func(err error) { t.Error(err) }, Applied: func() uint64 { return 0 }, Flushed: func() (shard.Mark, bool) { return shard.Mark{Applied: 2, Term: 5}, true }})
	for i := range uint64(3) {
		if err := s.StoreLog(&raft.Log{Index: i + 1, Term: 5, Data: []byte("x")}); err != nil {
			t.Fatal(err)
		}
	}
	read := func(index uint64) *raft.Log {
		var l raft.Log
		if err := s.GetLog(index, &l); err != nil {
			t.Fatal(err)
		}
		return &l
	}
	before := read(1)
	if err := s.DeleteRange(1, 2); err != nil { // by the flush, between two reads of one request
		t.Fatal(err)
	}
	gone, behind := read(2), read(3)
	for _, c := range []struct {
		why  string
		req  raft.AppendEntriesRequest
		want bool
	}{
		{"all behind the flush", raft.AppendEntriesRequest{Term: 6, PrevLogEntry: 2, PrevLogTerm: gone.Term, Entries: []*raft.Log{behind}}, true},
		{"a heartbeat", raft.AppendEntriesRequest{Term: 6}, true},
		{"an entry that is gone", raft.AppendEntriesRequest{Term: 6, PrevLogEntry: 1, PrevLogTerm: before.Term, Entries: []*raft.Log{gone, behind}}, false},
		{"the next leader's entry", raft.AppendEntriesRequest{Term: 6, PrevLogEntry: 1, PrevLogTerm: 5, Entries: []*raft.Log{{Index: 2, Term: 6}, {Index: 3, Term: 7}}}, false},
		{"the next leader's entry from before", raft.AppendEntriesRequest{Term: 6, PrevLogEntry: 1, PrevLogTerm: 6, Entries: []*raft.Log{{Index: 2, Term: 5}}}, false},
		{"the next leader's end", raft.AppendEntriesRequest{Term: 6, PrevLogEntry: 1, PrevLogTerm: 7}, false},
	} {
		x := newTransport(t.Context(), &fakeReplica{})
		var refused error
		x.Receive(&rpc.Message{Kind: rpc.KindAppend, Data: wire.PutAppendRequest(wire.ForMember("me"), &c.req)}, func(_ []byte, err error) { refused = err })
		if took := len(x.Consumer()) == 1; took != c.want || took != (refused == nil) {
			t.Errorf("%s: taken %t, %v", c.why, took, refused)
		}
	}
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeReplica is a follower that accepts every request. It implements Replica and Log.
type fakeReplica struct {
	Replica // methods that no test reaches
	applied uint64
	floor   raftlog.Position
	synced  func(index uint64) error
}

func (r *fakeReplica) Applied() uint64                      { return r.applied }
func (*fakeReplica) Follows(uint64) bool                    { return true }
func (*fakeReplica) Stalled() bool                          { return false }
func (*fakeReplica) RejectDiverged(any) error               { return nil }
func (*fakeReplica) AdmitCandidate(any)                     {}
func (*fakeReplica) Rebase(*raft.AppendEntriesRequest)      {}
func (r *fakeReplica) MayVoteFor(end raftlog.Position) bool { return !end.Before(r.floor) }
func (r *fakeReplica) WaitSynced(index uint64) error        { return r.synced(index) }

func (*fakeReplica) RejectedCandidate(*raft.RequestVoteRequest) {}

func (*fakeReplica) ReserveSpace(*raft.AppendEntriesRequest) (func(), error) { return func() {}, nil }

func (*fakeReplica) CoveredSnapshot(*raft.InstallSnapshotRequest) *raft.InstallSnapshotResponse {
	return nil
}

func newTransport(ctx context.Context, r *fakeReplica) *Transport {
	return New(ctx, Host{ID: "me", Life: 5}, 0, r, r)
}

// TestVoteRequests checks that a request reaches Raft only if it is for this incarnation, and both
// replicas may vote for the candidate's log.
func TestVoteRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := &peerstest.Network{Errors: []error{ErrBelowFloor, wire.ErrIdentity}}
		voter := newTransport(t.Context(), &fakeReplica{floor: raftlog.Position{Term: 2, Index: 7}})
		network.Add(t, "voter", func(_ context.Context, _ *rpc.Wire, m *rpc.Message, respond func([]byte, error)) {
			voter.Receive(m, respond)
		})
		candidate := newTransport(t.Context(), &fakeReplica{floor: raftlog.Position{Term: 2, Index: 5}})
		candidate.host.Peers = network.Add(t, "candidate", nil)
		var resp raft.RequestVoteResponse
		request := func(id raft.ServerID, last uint64) error {
			return candidate.RequestVote(id, "voter", &raft.RequestVoteRequest{Term: 3, LastLogTerm: 2, LastLogIndex: last}, &resp)
		}

		require.Equal(t, ErrBelowFloor, request("me", 4), "the request must not be sent")
		require.ErrorIs(t, request("me", 6), ErrBelowFloor)
		require.ErrorIs(t, request("earlier", 7), wire.ErrIdentity)
		require.Empty(t, voter.Consumer())

		go func() {
			r := <-voter.Consumer()
			r.Respond(&raft.RequestVoteResponse{Term: r.Command.(*raft.RequestVoteRequest).Term, Granted: true}, nil)
		}()
		require.NoError(t, request("me", 7))
		require.Equal(t, uint64(3), resp.Term)
		require.True(t, resp.Granted)
	})
}
