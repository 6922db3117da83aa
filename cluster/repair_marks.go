package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// A mark is a log entry of a shard's group that changes nothing. The replicas that it names hash
// what they hold at just that entry, so that two can be compared under writes.
//
// It is markByte, a token, and the names. No payload of the engine begins so. In place of names may
// stand a range of time, of which all replicas hash what they hold (repair_compare.go).
const (
	marksKept = 8 // hashes of the last marks of each kind
)

// marks are the hashes at the last marks of one replica.
type marks struct {
	mu struct {
		sync.Mutex
		kept []*markHash
	}
}

type markHash struct {
	token  string
	index  uint64
	sum    uint64
	err    error
	done   bool
	kind   budget.JobKind
	cancel context.CancelFunc // stops the hash and its comparison
}

// errHashing is the response for a hash that is in progress. That can take hours, and does not make a move blocked.
var errHashing = fmt.Errorf("%w: the hash has not been computed yet", wire.ErrBehind)

// add adds a hash, and cancels the oldest one of the same kind if there are too many. Periodic comparisons
// therefore cannot displace the hash of a move.
func (ms *marks) add(m *markHash) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.mu.kept = append(ms.mu.kept, m)
	count := 0
	for i, old := range slices.Backward(ms.mu.kept) {
		if old.kind == m.kind {
			count++
		}
		if count > marksKept {
			old.cancel()
			ms.mu.kept = slices.Delete(ms.mu.kept, i, i+1)
			return
		}
	}
}

// cancelVerifications cancels and removes the unfinished hashes of moves.
func (ms *marks) cancelVerifications() {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.mu.kept = slices.DeleteFunc(ms.mu.kept, func(m *markHash) bool {
		obsolete := m.kind == budget.JobHash && !m.done
		if obsolete {
			m.cancel()
		}
		return obsolete
	})
}

// hashing reports whether a hash is running or waiting.
func (ms *marks) hashing() bool {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return slices.ContainsFunc(ms.mu.kept, func(m *markHash) bool { return !m.done })
}

// hashingWholeShard reports whether this node is hashing a whole shard, which can occupy the slot for hours.
func hashingWholeShard(jobs *budget.Jobs) bool {
	return slices.ContainsFunc(jobs.Status(), func(j budget.JobStatus) bool {
		return j.Kind == budget.JobHash && j.State != budget.JobPostponed
	})
}

// hashAtMark applies a mark: it starts to hash the current state of the replica.
func (g *group) hashAtMark(index uint64, data []byte) error {
	token, names, err := wire.ParseMark(data)
	if err != nil {
		return err
	}
	r, ranged := parseRange(names)
	kind := budget.JobReplicaComparison
	if !ranged {
		g.marks.cancelVerifications() // A shard has one move at a time, which uses only its latest mark.
		if !slices.Contains(names, g.node.name) {
			return nil
		}
		kind = budget.JobHash
		r = allTime
	} else if now := g.started.Load(); now == nil || index+nearEntries < now.CommitIndex() {
		return nil // of long ago: after a start there are many
	} else if g.marks.hashing() || hashingWholeShard(g.node.replicas.Options().Jobs) {
		return nil // Each waiting hash holds a copy of the head, and pins blocks.
	}
	take, finish := g.node.replicas.Shard(int(g.id)).BeginHashOf(r.from, r.to)
	ctx, cancel := context.WithCancel(g.ctx)
	m := &markHash{token: token, index: index, kind: kind, cancel: cancel}
	g.marks.add(m)
	g.node.wg.Go(func() {
		defer cancel()
		_ = take(ctx) // if it fails, so does finish
		sum, err := g.runHash(ctx, kind, finish)
		g.marks.mu.Lock()
		m.sum = sum
		m.err = err
		m.done = true
		g.marks.mu.Unlock()
		if ranged && err == nil {
			g.compare(ctx, m, r)
		}
	})
	return nil
}

// runHash calls the finish function of shard.Shard.BeginHashOf as a job.
func (g *group) runHash(ctx context.Context, kind budget.JobKind, finish func(context.Context) (index, sum uint64, err error)) (sum uint64, err error) {
	started := false
	err = g.node.replicas.Options().Jobs.Run(ctx, kind, int(g.id), func(ctx context.Context) (err error) {
		started = true
		_, sum, err = finish(ctx)
		return err
	})
	if !started { // Only finish releases the snapshot.
		canceled, cancel := context.WithCancel(g.ctx)
		cancel()
		_, _, _ = finish(canceled)
	}
	return sum, err
}

// answerVerify puts a mark into the log, and says at which entry.
func (g *group) answerVerify(data []byte) ([]byte, error) {
	if !g.leads() {
		return nil, wire.ErrNotLeader
	}
	if !wire.IsMark(data) {
		return nil, rpc.ErrMessage
	}
	if _, _, err := wire.ParseMark(data); err != nil { // in the log it would end all replicas
		return nil, err
	}
	f := until(g, g.raft.Apply(data, g.node.opts.CommitTimeout))
	if err := f.Error(); err != nil {
		return nil, raftError(err)
	}
	return wire.PutUvarints(nil, f.Index()), nil
}

// answerHash says at which entry a mark is and what the replica here hashed there. Of a mark
// that it does not know it says only how far it is: it may have come past it by a snapshot, or
// in an earlier life. A hash that failed is told once, and then unknown.
func (g *group) answerHash(token []byte) ([]byte, error) {
	if g.id == wire.MetaGroup && string(token) == tokenNow {
		index, sum := g.node.storage.hashRecords()
		return wire.PutUvarints(nil, index, sum), nil
	}
	consumed := g.fsm.consumed() // before it looks: the mark may come meanwhile
	g.marks.mu.Lock()
	defer g.marks.mu.Unlock()
	for i, m := range g.marks.mu.kept {
		switch {
		case m.token != string(token):
		case !m.done:
			return nil, errHashing
		case errors.Is(m.err, budget.ErrPostponed) && g.node.replicas.Options().Jobs.Postponed(budget.JobHash, int(g.id)):
			return nil, m.err // Another mark would only make the other replica repeat its hash.
		case m.err != nil:
			g.marks.mu.kept = slices.Delete(g.marks.mu.kept, i, i+1)
			return nil, m.err
		default:
			return wire.PutUvarints(nil, m.index, m.sum), nil
		}
	}
	return wire.PutUvarints(nil, consumed), nil
}
