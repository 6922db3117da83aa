package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/fingerprint"
	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/transport"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

// group is this node's member of one Raft group.
type group struct {
	node         *Node
	ctx          context.Context // of the replica's life here
	cancel       context.CancelFunc
	ended        chan struct{} // closed when ctx is done, for Raft's futures
	id           uint64        // also the log's stream
	machine      machine
	fsm          *fsm
	store        *raftlog.Store
	cached       *raftlog.Cached // store, for Raft
	snaps        *snapshots
	trans        *transport.Transport
	raft         *raft.Raft
	started      atomic.Pointer[raft.Raft] // raft, for what Raft calls while it starts
	marks        marks
	inFlight     chan *entry                 // given to Raft and not completed yet
	join         func(dst, op []byte) []byte // how operations make an entry
	check        func(op []byte) (admitted []byte, refused []int)
	fence        fence
	spaceWait    spaceWait
	pendingBytes atomic.Int64                     // of the proposals that are queued or in flight; see reserve
	pendingOps   atomic.Int64                     // the number of those proposals
	fingerprints fingerprint.Table                // see translate
	evictions    atomic.Int64                     // proposed and not yet answered; see translate
	recoverTo    atomic.Uint64                    // index that the replica must apply before it serves reads; see recovering
	quarantined  atomic.Bool                      // the replica has diverged, and another begins in its place
	skipsSplit   atomic.Bool                      // the leader has offered a snapshot in place of a split; see awaitChildren
	floor        atomic.Pointer[raftlog.Position] // see group_votes.go; nil if there is none
	stuckCount   int                              // how often in a row unstick saw a candidate with a leader; its own
	turn         chan struct{}                    // capacity 1; see takeTurn
	transferring atomic.Bool                      // the leadership is being transferred, so writes are not proposed
	handing      struct {
		sync.Mutex
		not time.Time // before it leadership is not handed over
	}
	leaving struct {
		sync.Mutex
		on bool // the replica gets no vote: it may be about to go
	}
}

func newGroup(n *Node, id uint64, m machine, log *wal.Log) *group {
	g := &group{node: n, id: id, machine: m, inFlight: make(chan *entry, maxEntriesInFlight), turn: make(chan struct{}, 1)}
	if n.opts.tap != nil {
		m = n.opts.tap.machine(id, m)
		g.machine = m
	}
	g.ctx, g.cancel = context.WithCancel(n.ctx)
	g.ended = make(chan struct{})
	context.AfterFunc(g.ctx, func() { close(g.ended) })
	g.fsm = newFSM(g.ctx, m, n.fail)
	g.fsm.hashAtMark = g.hashAtMark
	g.fsm.applySplit = g.applySplit
	g.fsm.rejectDivergedState = g.rejectDivergedState
	g.store = raftlog.New(&raftlog.Options{Log: log, Stream: wal.StreamID(id), Fail: n.fail, Observer: n.opts.tap, Leads: g.storesOwnEntries, SendsEarly: g.sendsEarly, Flushed: m.mark, Applied: g.fsm.consumed})
	g.cached = raftlog.NewCached(g.store, n.cacheBytes)
	g.snaps = &snapshots{m: m, log: g.store, cutOverruled: g.cutOverruled}
	g.trans = transport.New(g.ctx, n.transportHost(), id, g, g.store)
	g.join, g.check = shard.JoinPayload, shard.Admit
	g.fingerprints.Charge = n.replicas.ChargeSeriesMemory
	return g
}

// start brings Raft up, with its first configuration if it has none. A node that is
// becoming a member has none until a leader sends it.
func (g *group) start(first *raft.Configuration, joining bool) error {
	o := &g.node.opts
	c := raft.DefaultConfig()
	c.LocalID = g.node.raftID
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = o.Heartbeat, o.Heartbeat, o.Heartbeat
	// This timer wakes an idle leader, and announceCommits is faster. It is not longer, because a follower that restarts
	// before the leader's next request can wait this long for the commit index.
	c.CommitTimeout = 4 * o.Heartbeat
	c.BatchApplyCh = true
	c.NoSnapshotRestoreOnStart = true
	c.TrailingLogs = o.TrailingLogs
	c.ShutdownOnRemove = false    // its files are this node's to delete; see leave
	c.SnapshotThreshold = 1 << 62 // the engine says when
	c.SnapshotInterval = 24 * time.Hour
	c.NoLegacyTelemetry = true
	c.Logger = transport.NewLogger(o.Logger.With("group", g.id))
	has, err := raft.HasExistingState(g.store, g.store, g.snaps)
	if err != nil {
		return err
	}
	if !has && !joining {
		if first == nil {
			return fmt.Errorf("%w: the Raft log of group %d is missing although this node was a member, so it must not vote again; remove the node from the cluster and add it again", ErrIdentity, g.id)
		}
		if err := raft.BootstrapCluster(c, g.store, g.store, g.snaps, g.trans, *first); err != nil {
			return err
		}
	}
	recoverTo, err := g.recoveryIndex(joining)
	if err != nil {
		return err
	}
	g.recoverTo.Store(recoverTo)
	g.store.SetReading(true)
	g.raft, err = raft.NewRaft(c, g.fsm, g.cached, selfVoteGuard{g.store, g}, g.snaps, g.trans)
	g.store.SetReading(false)
	if err != nil {
		return err
	}
	if g.id != wire.MetaGroup && !g.votes(g.node.raftID) { // it was stopped while it was joining
		g.recoverTo.Store(math.MaxUint64)
	}
	g.started.Store(g.raft)
	return nil
}

// storesOwnEntries tells, to Raft's own goroutine, whether the entries that it stores are this
// node's as the leader.
func (g *group) storesOwnEntries() bool {
	r := g.started.Load()
	return r != nil && r.State() == raft.Leader
}

// sendsEarly tells, to Raft's own goroutine, whether these entries may go out to the followers
// before they are durable here. That is so for the entries of a leader that needs a follower's
// success for a majority, since raftlog keeps this back until they are. A change of the members may
// make it need none.
func (g *group) sendsEarly(ls []*raft.Log) bool {
	if !g.storesOwnEntries() || len(g.voters()) < 2 {
		return false
	}
	return !slices.ContainsFunc(ls, func(l *raft.Log) bool { return l.Type != raft.LogCommand })
}

// leads tells whether this node believes to lead the group, and can.
func (g *group) leads() bool { return g.raft.State() == raft.Leader && !g.node.stalled() }

// ID returns the ID of the group.
func (g *group) ID() uint64 { return g.id }

// Applied returns the index of the last entry that the state machine has applied.
func (g *group) Applied() uint64 { return g.fsm.consumed() }

// Stalled implements transport.Replica.
func (g *group) Stalled() bool { return g.node.stalled() }

// Follows reports whether this node is a follower in a term.
func (g *group) Follows(term uint64) bool {
	r := g.started.Load()
	return r != nil && r.State() == raft.Follower && r.CurrentTerm() == term
}

// CoveredSnapshot returns the response to a snapshot whose entries are all in the log, and otherwise nil. Raft
// would discard the later entries. Success means only that the replica has the entries up to the snapshot, which is
// true in any term.
func (g *group) CoveredSnapshot(req *raft.InstallSnapshotRequest) *raft.InstallSnapshotResponse {
	if !g.store.Has(req.LastLogIndex, req.LastLogTerm) {
		return nil
	}
	return &raft.InstallSnapshotResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: g.raft.CurrentTerm(), Success: true}
}

// MayAwaitFollower implements transport.Replica. A leadership transfer requires that requests end; see transfer.
func (g *group) MayAwaitFollower(id raft.ServerID, term uint64) bool {
	r := g.started.Load()
	if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term || !g.has(id) {
		return false
	}

	g.handing.Lock()
	defer g.handing.Unlock()
	return !time.Now().Before(g.handing.not)
}

// ResumeReplication proposes an empty entry. In an idle group, Raft would otherwise wait for its CommitTimeout.
func (g *group) ResumeReplication() { g.raft.Apply(g.join(nil, nil), applyWait) }

// unstickCandidate helps a candidate that believes to have a leader. A heartbeat, which is
// handled beside Raft's main goroutine, can set the leader just after that one has cleared
// it to stand for election. Nothing clears it again: the candidate, if its log is not the
// longest, loses every election and refuses everyone else its vote since it has a leader.
// Standing once more as if asked to clears it.
func (g *group) unstickCandidate() {
	if addr, _ := g.raft.LeaderWithID(); g.raft.State() != raft.Candidate || addr == "" {
		g.stuckCount = 0
		return
	}
	if g.stuckCount++; g.stuckCount > 1 { // the first time it may be on its way to be a follower
		g.stuckCount = 0
		g.trans.Campaign()
	}
}

// transfer transfers the leadership to a voter.
//
// Raft notifies the goroutine that replicates to the voter through a queue of one element, which it does not empty when the
// transfer fails. A second transfer would wait for that goroutine, permanently if leadership is lost meanwhile, and this
// node would reject all writes whenever it leads the group again. After a failure, transfers are therefore rejected until
// the request of that goroutine has ended too.
func (g *group) transfer(to raft.Server) error {
	defer g.takeTurn()()

	// The previous turn may have changed the leader or the voters.
	if g.raft.State() != raft.Leader {
		return raftError(raft.ErrNotLeader)
	}
	if !slices.Contains(g.voters(), to) {
		return errSuccessorDemoted
	}

	g.handing.Lock()
	now := time.Now()
	refused := now.Before(g.handing.not)
	if !refused { // one that is refused does not put off the next
		g.handing.not = now.Add(transport.AppendWait + time.Second)
	}
	g.handing.Unlock()
	if refused {
		return errTransferred
	}

	g.transferring.Store(true)
	defer g.transferring.Store(false)
	g.awaitOwnEntries()

	if err := until(g, g.raft.LeadershipTransferToServer(to.ID, to.Address)).Error(); err != nil {
		return raftError(err)
	}

	g.handing.Lock()
	defer g.handing.Unlock()
	g.handing.not = time.Time{}
	return nil
}

// awaitOwnEntries waits until the leader's entries are synced, or its disk counts as stalled. Raft abandons a transfer after
// the election timeout, and sees the successor's progress only after that sync, so it could not leave a slow disk.
func (g *group) awaitOwnEntries() {
	synced := make(chan struct{})
	go func() {
		defer close(synced)
		_ = g.store.WaitSynced(math.MaxUint64) // A failure stops the node.
	}()

	select {
	case <-synced:
	case <-time.After(2 * stallDrop): // for the fsync in progress, and the next one
	}
}

// CommitIndexInTerm returns an index that covers all entries that were acknowledged before the call, as far as the
// leader of a term knows. It returns 0 if this node is not that leader, or has not applied an entry of the term,
// because until then it does not know what earlier leaders have committed.
//
// The leadership is checked last, so that a later leader's commit index is not reported for this term.
func (g *group) CommitIndexInTerm(term uint64) uint64 {
	r := g.started.Load()
	if r == nil || g.fsm.term() < term {
		return 0
	}
	index := r.CommitIndex()
	if !g.leads() || r.CurrentTerm() != term {
		return 0
	}
	return index
}

// raftError is Raft's error as ours. All of them may mean that the entry is in the
// log nevertheless; a retry is harmless.
func raftError(err error) error {
	return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
}

// flush takes a Raft snapshot, if there is something new for one. A leader takes none while
// it hands over, which is soon done or given up.
func (g *group) flush(ctx context.Context) error {
	for {
		err := g.snapshot(ctx)
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) || peers.Pause(ctx) != nil {
			return err
		}
	}
}

func (g *group) snapshot(ctx context.Context) error {
	if at, ok := g.machine.mark(); ok && g.fsm.consumed() == at.Applied {
		return nil
	}
	f := until(g, g.raft.Snapshot())
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		if err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot) || g.ctx.Err() != nil {
			return nil // or the replica is gone, or the node closes
		}
		return raftError(err)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// proposeTermStarts proposes an empty entry at the start of each term that this node leads:
// Raft's own no-op does not come by the state machine, and only an entry that does
// tells that everything of earlier terms has.
func (g *group) proposeTermStarts() {
	defer g.fingerprints.Close()
	var term uint64
	for {
		select {
		case lead := <-g.raft.LeaderCh():
			if !lead {
				g.noteLedUntilNow(term)
				g.fingerprints.Clear()
			} else {
				term = g.raft.CurrentTerm()
				g.raft.Apply(g.join(nil, nil), g.node.opts.CommitTimeout)
				if g.id == wire.MetaGroup { // The coordinator must act before balance can transfer leadership back.
					g.node.clusterMap.Raise()
				}
			}
		case <-g.ctx.Done():
			return
		}
	}
}

func (g *group) name() string { return wire.GroupName(g.id) }

// cacheBytes limits the entries that each group keeps in memory for followers and its own state
// machine. Older entries are read from the WAL.
func (n *Node) cacheBytes() int { return int(n.opts.MemoryBytes/9) / max(1, len(n.groups.running())) }
