package cluster

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	maxProposals = 4096    // that wait in a node
	maxEntry     = 4 << 20 // bytes of operations joined into one entry
	opRoom       = 16      // bytes that an operation may take in it besides its own
)

// proposalQueue holds the proposals that wait for the Raft groups which this node leads.
type proposalQueue chan *proposal

// run is the goroutine that makes log entries of what waits, in rounds, until ctx ends. A round
// proposes for all groups at once. The next one begins when this one is answered: what comes
// meanwhile shares entries, messages and fsyncs. A group that is stuck holds up the others by
// roundWait at most, unless translate has to wait for the lock of its shard.
func (q proposalQueue) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	<-timer.C
	for {
		select {
		case first := <-q:
			began := time.Now()
			answered, pace := q.propose(first)
			timer.Reset(roundWait)
			select {
			case <-answered:
				timer.Stop()
			case <-timer.C:
			case <-ctx.Done():
				return
			}
			time.Sleep(time.Until(began.Add(pace)))
		case <-ctx.Done():
			return
		}
	}
}

// propose proposes first and whatever waits behind it, in one entry for each group. The
// channel closes when all of these entries are answered. The pace is how long after the start of
// this round the next one may begin. An entry costs three nodes more than what is in it, so the
// more proposals an entry holds, the longer the next may gather.
func (q proposalQueue) propose(first *proposal) (_ <-chan struct{}, pace time.Duration) {
	entries := map[*group]*entry{}
	proposals := 0
	for p := first; p != nil; p = q.next() {
		if p.stamp.term != p.g.raft.CurrentTerm() {
			p.done(0, engine.Result{}, errOvertaken)
			continue
		}
		p.g.translate(p)
		proposals++
		e := entries[p.g]
		if e == nil {
			e = &entry{}
			entries[p.g] = e
		}
		e.proposals = append(e.proposals, p)
		if e.size += len(p.op) + opRoom; e.size >= maxEntry {
			break
		}
	}
	answered := make(chan struct{})
	if len(entries) == 0 {
		close(answered)
		return answered, 0
	}
	var open atomic.Int64
	open.Store(int64(len(entries)))
	one := func() {
		if open.Add(-1) == 0 {
			close(answered)
		}
	}
	links := map[*rpc.Link]int{}
	for g := range entries {
		g.trans.CountLinks(links)
	}
	rpc.Expect(links)
	for g, e := range entries {
		// Raft keeps an entry in memory until it is committed, so it gets none that g.ahead cannot track.
		if len(g.ahead) == cap(g.ahead) {
			e.fail(fmt.Errorf("%w: %s already has %d entries in flight", model.ErrOverloaded, g.name(), entriesAhead))
			one()
			continue
		}
		data := make([]byte, 0, e.size)
		for _, p := range e.proposals {
			data, p.op = g.join(data, p.op), nil
		}
		e.answered = one
		e.future = until(g, g.raft.Apply(data, roundWait))
		g.ahead <- e            // no other goroutine sends
		if g.ctx.Err() != nil { // answerEntries may have ended
			g.answerLeftEntries()
		}
	}
	return answered, min(roundMost, roundPace*time.Duration(proposals/len(entries)-1))
}

// next returns the next proposal that waits; nil if none does.
func (q proposalQueue) next() *proposal {
	select {
	case p := <-q:
		return p
	default:
		return nil
	}
}

func (e *entry) fail(err error) {
	for _, p := range e.proposals {
		p.done(0, engine.Result{}, err)
	}
}
