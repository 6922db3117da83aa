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
	maxProposals = 4096    // capacity of the proposalQueue
	maxEntry     = 4 << 20 // bytes of operations joined into one entry
	opOverhead   = 16      // maximum bytes of framing per operation in an entry
)

// proposalQueue holds the proposals that wait for the Raft groups which this node leads.
type proposalQueue chan *proposal

// run proposes the queued operations in rounds, until ctx ends. A round covers all groups, and the next one starts
// when it has completed, so the writes that arrive meanwhile share entries, messages and fsyncs. A stuck group
// delays the others by at most roundWait, unless translate has to wait for the lock of its shard.
func (q proposalQueue) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	<-timer.C
	for {
		select {
		case first := <-q:
			began := time.Now()
			completed, pace := q.propose(first)
			timer.Reset(roundWait)
			select {
			case <-completed:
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

// propose runs one round: it gives Raft one entry per group. The channel is closed when all entries have completed.
// pace is the minimum time between the starts of this round and the next. It grows with the number of proposals
// per entry, because most of an entry's cost does not depend on its size.
func (q proposalQueue) propose(first *proposal) (_ <-chan struct{}, pace time.Duration) {
	entries, proposals := q.collect(first)
	completed := make(chan struct{})
	if len(entries) == 0 {
		close(completed)
		return completed, 0
	}
	var pending atomic.Int64
	pending.Store(int64(len(entries)))
	completeOne := func() {
		if pending.Add(-1) == 0 {
			close(completed)
		}
	}
	links := map[*rpc.Link]int{}
	for g := range entries {
		g.trans.CountLinks(links)
	}
	rpc.Expect(links)
	for g, e := range entries {
		// Raft keeps an entry in memory until it is committed, so it gets none that g.inFlight cannot track.
		if len(g.inFlight) == cap(g.inFlight) {
			e.fail(fmt.Errorf("%w: %s already has %d entries in flight", model.ErrOverloaded, g.name(), maxEntriesInFlight))
			completeOne()
			continue
		}
		data := make([]byte, 0, e.size)
		for _, p := range e.proposals {
			data, p.op = g.join(data, p.op), nil
		}
		e.completed = completeOne
		e.future = until(g, g.raft.Apply(data, roundWait))
		g.inFlight <- e         // no other goroutine sends
		if g.ctx.Err() != nil { // completeEntries may have ended
			g.completeRemainingEntries()
		}
	}
	return completed, min(roundMost, roundPace*time.Duration(proposals/len(entries)-1))
}

// collect combines first and the queued proposals into one entry per group, until an entry is full.
// It rejects proposals of an earlier term, and returns the number of the others.
func (q proposalQueue) collect(first *proposal) (entries map[*group]*entry, proposals int) {
	entries = map[*group]*entry{}
	for p := first; p != nil; p = q.next() {
		if p.stamp.term != p.g.raft.CurrentTerm() {
			p.done(0, engine.Result{}, errSuperseded)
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
		if e.size += len(p.op) + opOverhead; e.size >= maxEntry {
			break
		}
	}
	return entries, proposals
}

// next returns the next queued proposal, or nil.
func (q proposalQueue) next() *proposal {
	select {
	case p := <-q:
		return p
	default:
		return nil
	}
}
