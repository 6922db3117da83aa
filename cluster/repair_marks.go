package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// A mark is a log entry of a shard's group that changes nothing. The replicas that it names hash
// what they hold at just that entry, so that two can be compared under writes.
//
// It is markByte, a token, and the names. No payload of the engine begins so. In place of names may
// stand a range of time, of which all replicas hash what they hold (repair_compare.go).
const (
	marksKept = 8 // hashes of the last marks
)

// marks are the hashes at the last marks of one replica.
type marks struct {
	mu struct {
		sync.Mutex
		kept []*markHash
	}
}

type markHash struct {
	token string
	index uint64
	sum   uint64
	err   error
	done  bool
}

// hashAtMark begins to hash the replica as it is now; it comes from apply.
func (g *group) hashAtMark(index uint64, data []byte) error {
	token, names, err := wire.ParseMark(data)
	r, ranged := parseRange(names)
	if err != nil || !ranged && !slices.Contains(names, g.node.name) {
		return err
	}
	kind := budget.JobReplicaComparison
	if !ranged {
		kind = budget.JobHash
		r = allTime
	} else if now := g.started.Load(); now == nil || index+nearEntries < now.CommitIndex() {
		return nil // of long ago: after a start there are many
	}
	take, finish := g.node.replicas.Shard(int(g.id)).BeginHashOf(r.from, r.to)
	m := &markHash{token: token, index: index}
	g.marks.mu.Lock()
	g.marks.mu.kept = append(g.marks.mu.kept, m)
	if over := len(g.marks.mu.kept) - marksKept; over > 0 {
		g.marks.mu.kept = slices.Delete(g.marks.mu.kept, 0, over)
	}
	g.marks.mu.Unlock()
	g.node.wg.Go(func() {
		_ = take(g.ctx) // if it fails, so does finish
		sum, err := g.runHash(kind, finish)
		g.marks.mu.Lock()
		m.sum, m.err, m.done = sum, err, true
		g.marks.mu.Unlock()
		if ranged && err == nil {
			g.compare(m, r)
		}
	})
	return nil
}

// runHash calls the finish function of engine.Replica.BeginHashOf as a job.
func (g *group) runHash(kind budget.JobKind, finish func(context.Context) (index, sum uint64, err error)) (sum uint64, err error) {
	started := false
	err = g.node.replicas.Jobs().Run(g.ctx, kind, int(g.id), func(ctx context.Context) (err error) {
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
			return nil, fmt.Errorf("%w: the hash has not been computed yet", model.ErrUnavailable)
		case m.err != nil:
			g.marks.mu.kept = slices.Delete(g.marks.mu.kept, i, i+1)
			return nil, m.err
		default:
			return wire.PutUvarints(nil, m.index, m.sum), nil
		}
	}
	return wire.PutUvarints(nil, consumed), nil
}
