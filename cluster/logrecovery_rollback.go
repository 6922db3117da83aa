package cluster

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/wal"
)

// A data directory can be rolled back to an earlier copy, for example from a snapshot of a disk or
// virtual machine. The node has then lost votes and acknowledged entries. The directory itself
// shows no sign of this, but the other nodes can detect it.
//
// Each start of a node has a random number. The directory stores the numbers of recent starts, each
// with the last WAL batch that the following start found. Each peer stores the number of the last
// start that it has seen, and the WAL position at that time. The directory has been rolled back if:
//
//   - that start ended before that position, or
//   - that start is unknown, and the position is after the beginning of the known history.
//
// Both sides check this. The greeting of a connection contains the dialing node's start history and
// what it has stored about the peer, so both know the result before the first request. The outdated
// node then runs log recovery (logrecovery.go). Until that completes, it takes no part in Raft, and
// its peers reject its requests.
//
// These cases are not rollbacks:
//
//   - Starts that no peer has seen, for example because the peers were down. The history contains
//     them, and also the start that the peers remember.
//   - A peer that was itself rolled back, or was down for a long time. It remembers an earlier
//     start, which is in the history or precedes it.
//   - A crash, because only durable positions are announced.
//   - A delayed greeting. A node has several connections to each peer, and may have announced a
//     later position on another one. The delayed connection is closed at its first request, and the
//     next greeting has the current position. A machine that was rolled back while running,
//     including its memory, keeps sending an old position and remains rejected.
//   - A run of an older binary without this check. The history is stored as WAL values of the
//     metadata stream, which that binary preserves. It adds no start, continues the WAL, and
//     neither sends nor stores positions.
//
// When recovery completes, the starts that the peers reported are added to the history with no end
// position, so that the same evidence cannot trigger recovery again.
//
// A rollback is undetectable if only nodes that are down have seen the later start.
// repair_compare.go and repair_diverged.go detect the resulting differences between replicas.

// start is one run of a node on its data directory.
type start struct {
	Number string `json:"number,omitempty"` // empty: stands for all starts before the retained ones
	End    uint64 `json:"end"`              // last WAL batch of the run
}

const (
	keyStarts    = "Starts"
	keyLastStart = "LastStart/" // and the name of another node
	startsKept   = 32
)

// lastStart is what a node remembers of another.
type lastStart struct {
	Incarnation string `json:"incarnation"`
	start
}

// sameLife reports whether both refer to the same start of the same data directory.
func (l *lastStart) sameLife(as *lastStart) bool {
	return l.Incarnation == as.Incarnation && l.Number == as.Number
}

// startsSaid is the start history in a greeting.
type startsSaid struct {
	Incarnation string     `json:"incarnation,omitempty"` // of the dialing node
	Starts      []start    `json:"starts,omitempty"`      // of the dialing node; the last one is current
	Known       *lastStart `json:"known,omitempty"`       // what the dialing node remembers of the peer
}

// starts holds this node's start history and what it remembers of its peers.
type starts struct {
	log         *wal.Log
	incarnation string
	old         atomic.Bool // the directory was rolled back, and recovery is not complete
	mu          struct {
		sync.Mutex
		own   []start              // the last one is current; its End is not updated
		named map[string]lastStart // what others remember of this node
	}
}

// newStarts loads the history and records a new start.
func newStarts(log *wal.Log, incarnation string) (*starts, error) {
	s := &starts{log: log, incarnation: incarnation}
	s.mu.named = map[string]lastStart{}
	if b, ok := log.Value(metaStream, keyStarts); ok {
		if err := json.Unmarshal(b, &s.mu.own); err != nil {
			return nil, fmt.Errorf("%w: failed to read the start history in the WAL: %w", ErrIdentity, err)
		}
	}
	if len(s.mu.own) == 0 {
		s.mu.own = []start{{}}
	}
	s.mu.own[len(s.mu.own)-1].End = log.Batch()
	return s, s.begin(s.mu.own)
}

// begin durably appends a start to the history. It is not safe for concurrent use.
func (s *starts) begin(before []start) error {
	before = slices.Clone(before)
	for len(before) >= startsKept {
		if before[1].End != math.MaxUint64 {
			before[0].End = before[1].End
		}
		before = slices.Delete(before, 1, 2)
	}
	var random [8]byte
	if _, err := rand.Read(random[:]); err != nil {
		return err
	}
	own := append(before, start{Number: hex.EncodeToString(random[:])})
	b, err := json.Marshal(own)
	if err != nil {
		return err
	}
	if err := s.log.SetValue(metaStream, keyStarts, b); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.own = own
	return nil
}

// known returns the start history. The last entry has the current WAL position.
func (s *starts) known() []start {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := slices.Clone(s.mu.own)
	own[len(own)-1].End = s.log.Batch()
	return own
}

// lacks reports whether a directory with the history own is older than the position was.
func lacks(own []start, was *start) bool {
	if i := slices.IndexFunc(own, func(x start) bool { return x.Number == was.Number }); i >= 0 {
		return was.End > own[i].End
	}
	return was.End > own[0].End
}

// remembered returns the last known start of a peer, or nil.
func (s *starts) remembered(name string) *lastStart {
	was := &lastStart{}
	b, ok := s.log.Value(metaStream, keyLastStart+name)
	if !ok || json.Unmarshal(b, was) != nil {
		return nil
	}
	return was
}

// remember stores a peer's WAL position, unless a later one is already stored.
func (s *starts) remember(name string, now *lastStart) error {
	if was := s.remembered(name); was != nil && now.sameLife(was) && now.End <= was.End {
		return nil
	}
	b, err := json.Marshal(now)
	if err != nil {
		return err
	}
	return s.log.SetValue(metaStream, keyLastStart+name, b)
}

// greetingTo returns the start history for a greeting to a peer.
func (s *starts) greetingTo(to string) startsSaid {
	return startsSaid{Incarnation: s.incarnation, Starts: s.known(), Known: s.remembered(to)}
}

// learnRemembered records what a peer remembers of this node, and reports whether that shows a
// rollback.
func (s *starts) learnRemembered(by string, was *lastStart) (old bool) {
	if was == nil || was.Incarnation != s.incarnation {
		return false
	}
	s.mu.Lock()
	s.mu.named[by] = *was
	s.mu.Unlock()
	return lacks(s.known(), &was.start)
}

// endRecovery updates the history so that what the peers remember cannot trigger recovery again.
func (s *starts) endRecovery() error {
	s.mu.Lock()
	own := slices.Clone(s.mu.own)
	for _, was := range s.mu.named {
		own = append(own, was.start)
	}
	s.mu.Unlock()
	for i := range own {
		own[i].End = math.MaxUint64
	}
	own[0].End = s.log.Batch()
	if err := s.begin(own); err != nil {
		return err
	}
	s.old.Store(false)
	return nil
}

// checkStarts processes the start history of a dialing node. If it returns an error, that node's
// requests must be rejected.
func (lr *logRecovery) checkStarts(from *greeting) error {
	if lr.n.starts.learnRemembered(from.Name, from.Known) {
		lr.noteOldCopy(from.Name)
	}
	if from.Incarnation == "" || len(from.Starts) == 0 {
		return nil
	}
	now := &lastStart{from.Incarnation, from.Starts[len(from.Starts)-1]}
	was := lr.n.starts.remembered(from.Name)
	if was != nil && now.sameLife(was) && now.End < was.End {
		return errLateGreeting
	}
	if was != nil && was.Incarnation == now.Incarnation && lacks(from.Starts, &was.start) {
		lr.n.opts.Logger.Warn("cluster: a peer has lost data since it last connected; rejecting its requests until all nodes have reported their Raft log positions to it", "node", from.Name)
		return errOldCopy
	}
	return lr.n.starts.remember(from.Name, now)
}

const oldCopyText = "this data directory is an outdated copy: it lacks data that it contained when another node last connected"

// noteOldCopy triggers log recovery, unless it is already in progress.
func (lr *logRecovery) noteOldCopy(by string) {
	if loss, err := lr.n.replicas.Log().Doubt(); err == nil && loss.Why != "" || lr.n.starts.old.Swap(true) {
		return
	}
	lr.n.metrics.oldCopies.Inc()
	lr.n.opts.Logger.Error("cluster: "+oldCopyText, "node", by)
	select {
	case lr.oldCopies <- by:
	default:
	}
}

// watchStarts periodically announces the WAL position to the peers, and runs log recovery when a
// rollback is detected.
func (lr *logRecovery) watchStarts() {
	tick := time.NewTicker(tellEvery)
	defer tick.Stop()
	announced := lr.announceLogEnd(0)
	for {
		select {
		case by := <-lr.oldCopies:
			if !lr.n.starts.old.Load() { // the recovery at startup has handled it
				continue
			}
			if err := lr.restart(by); err != nil && lr.n.ctx.Err() == nil {
				lr.n.fail(err)
				return
			}
		case <-tick.C:
			announced = lr.announceLogEnd(announced)
		case <-lr.n.ctx.Done():
			return
		}
	}
}

// announceLogEnd sends the WAL position to the peers if it differs from announced.
func (lr *logRecovery) announceLogEnd(announced uint64) uint64 {
	own := lr.n.starts.known()
	now := lastStart{lr.n.starts.incarnation, own[len(own)-1]}
	b, err := json.Marshal(&now)
	if err != nil || now.End == announced || lr.n.starts.old.Load() {
		return announced
	}
	for _, name := range lr.n.clusterMap.Current().Members(placement.StateMember, placement.StateDraining) {
		if name != lr.n.name { // the greeting carries the initial position
			lr.n.peers.Link(name).Start(rpc.KindStart, 0, b, func([]byte, error) {})
		}
	}
	return now.End
}

// answerStart handles a message from announceLogEnd.
func (lr *logRecovery) answerStart(from string, data []byte) error {
	now := &lastStart{}
	if err := json.Unmarshal(data, now); err != nil {
		return fmt.Errorf("%w: %w", rpc.ErrMessage, err)
	}
	return lr.n.starts.remember(from, now)
}

// restart stops the local groups, runs log recovery and starts them again.
func (lr *logRecovery) restart(by string) error {
	for _, g := range lr.n.groups.running() {
		if err := g.halt(); err != nil {
			return err
		}
	}
	if err := lr.n.replicas.Log().SetDoubt(fmt.Sprintf("%s (%s)", oldCopyText, by)); err != nil {
		return err
	}
	if err := lr.resolve(lr.n.ctx); err != nil {
		return err
	}
	if err := lr.n.runner.dropLost(); err != nil {
		return err
	}
	for id, state := range lr.n.identity.get().Groups {
		if state == leaving {
			continue
		}
		if err := lr.n.runner.restartGroup(id, func() error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

// regain adds the groups in which the peers list this node as a voter, but which the rolled-back
// directory does not contain. It returns nil if there are none.
func (t *tails) regain(reports map[raft.ServerID]*tails) *tails {
	more := &tails{id: t.id, recovering: t.recovering, groups: maps.Clone(t.groups)}
	for _, h := range reports {
		for id := range h.groups {
			if more.has(id) {
				continue
			}
			for _, c := range configurationsOf(id, t, reports) {
				conf := raft.DecodeConfiguration(c.Data)
				if state := suffrageIn(&conf, t.id); state != nil && *state == voter {
					more.groups[id] = tail{}
				}
			}
		}
	}
	if len(more.groups) == len(t.groups) {
		return nil
	}
	return more
}

// regain records such groups. Their replicas start empty, but as voters that have lost their data.
func (s *self) regain(floors map[uint64]raftlog.Position) {
	if s.Groups == nil {
		return
	}
	s.Groups, s.Lost = maps.Clone(s.Groups), maps.Clone(s.Lost)
	for id, floor := range floors {
		if s.Groups[id] == "" {
			if s.Lost == nil {
				s.Lost = map[uint64]uint64{}
			}
			s.Groups[id], s.Lost[id] = voter, floor.Index
		}
	}
}
