package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// Commit implements engine.Committer. It sends each operation to its shard's leader, and waits until all are applied.
func (n *Node) Commit(ctx context.Context, ops []engine.Op) error {
	groups := make([]uint64, len(ops))
	for i := range ops {
		groups[i] = uint64(ops[i].Shard)
	}
	ctx, cancel := n.liveness.WithQuorum(ctx, n.opts.CommitTimeout, groups)
	defer cancel()
	c := newCommit(ctx, n, ops)
	c.tryAll()
	defer c.end()
	for pending := len(ops); pending > 0; {
		select {
		case <-ctx.Done():
			if errors.Is(context.Cause(ctx), peers.ErrNoQuorum) {
				return peers.ErrNoQuorum
			}
			return fmt.Errorf("%w: the write was not confirmed in time", model.ErrUnavailable)
		case <-n.ctx.Done():
			return model.ErrClosed
		case o := <-c.outcomes:
			done, err := c.handleOutcome(&o)
			if err != nil {
				return err
			}
			if done {
				pending--
			}
		}
	}
	return nil
}

// commit is the state of one call to Commit. An operation is retried after a temporary error, or if the leader
// changes before it responds.
type commit struct {
	n        *Node
	origin   rpc.Origin
	ops      []engine.Op
	states   []attempt
	outcomes chan outcome
}

// attempt is the state of an operation's latest attempt.
type attempt struct {
	number atomic.Int64 // counts the attempts; 0 after Commit has returned
	stamp  uint64       // stamp.number of the attempt
	sent   time.Time
	lead   lead // the local replica's leader when it was sent; zero if unknown
	done   bool
	wait   time.Duration // the last delay after a rejection
	timer  *time.Timer
}

// outcome is the result of an attempt, or the expiry of its timer (errSlow, errAgain).
type outcome struct {
	op     int
	number int64
	index  uint64
	r      engine.Result
	err    error
}

func newCommit(ctx context.Context, n *Node, ops []engine.Op) *commit {
	return &commit{n: n, origin: rpc.OriginOf(ctx), ops: ops, states: make([]attempt, len(ops)), outcomes: make(chan outcome, 4*len(ops))}
}

// tryAll starts the first attempt of every operation. Those for remote leaders are sent first, because they take
// longer. Operations for the same node share a frame.
func (c *commit) tryAll() {
	links := map[*rpc.Link]int{}
	var own, others []int
	for i := range c.ops {
		if l := c.n.forwarder.linkTo(uint64(c.ops[i].Shard)); l != nil {
			links[l]++
			others = append(others, i)
		} else {
			own = append(own, i)
		}
	}
	rpc.Expect(links)
	for _, i := range append(others, own...) {
		c.try(i)
	}
}

// report passes an outcome to Commit, or drops it if the channel is full. It must not block, because it can run on
// the goroutine of Commit, or after that has returned.
func (c *commit) report(o outcome) {
	select {
	case c.outcomes <- o:
	default:
	}
}

// try starts a new attempt of operation i, which supersedes the earlier ones.
func (c *commit) try(i int) {
	s := &c.states[i]
	number, id := s.number.Add(1), uint64(c.ops[i].Shard)
	s.stamp, s.lead, s.sent = c.n.numbers.above(s.stamp), c.n.leaders.local(id), time.Now()
	c.checkSoon(i)
	c.n.forwarder.propose(id, &proposal{
		stamp:      stamp{life: c.n.life, number: s.stamp},
		op:         c.ops[i].Bytes,
		origin:     c.origin,
		superseded: func() bool { return s.number.Load() != number },
		done:       func(index uint64, r engine.Result, err error) { c.report(outcome{i, number, index, r, err}) },
	})
}

// checkSoon reports errSlow for the current attempt after leaderWait.
func (c *commit) checkSoon(i int) {
	s := &c.states[i]
	number := s.number.Load()
	s.timer = time.AfterFunc(leaderWait, func() { c.report(outcome{op: i, number: number, err: errSlow}) })
}

// overdue reports whether to retry an attempt that has no response yet:
//
//  1. Immediately if the local replica knows a new leader. The attempt may be stuck at the previous one or at a relay.
//  2. Never while it knows the same leader, because the retry would be queued behind this attempt.
//  3. After a backoff if it knows no leader.
func (c *commit) overdue(i int) bool {
	s := &c.states[i]
	if now := c.n.leaders.local(uint64(c.ops[i].Shard)); now.name != "" {
		return now != s.lead
	}
	return time.Since(s.sent) >= clock.Backoff(peers.AttemptWait, 8*peers.AttemptWait, int(s.number.Load()))
}

// handleOutcome reports whether an outcome completes its operation, and retries after a temporary error or if it is overdue.
// It ignores earlier attempts, even successful ones: the latest could still arrive and overwrite the caller's next write.
func (c *commit) handleOutcome(o *outcome) (done bool, _ error) {
	s := &c.states[o.op]
	switch {
	case s.done, o.number != s.number.Load():
		return false, nil
	case o.err == nil:
		s.done = true
		s.timer.Stop()
		c.ops[o.op].Index, c.ops[o.op].Result = o.index, o.r
		if len(o.r.Refused) > 0 { // the result does not specify which limit rejected a series
			c.ops[o.op].FullNode = c.n.seriesMemory.fullReplica(uint64(c.ops[o.op].Shard))
		}
		return true, nil
	case !errors.Is(o.err, model.ErrUnavailable) && !errors.Is(o.err, model.ErrOverloaded):
		return false, o.err
	case errors.Is(o.err, errSlow) && !c.overdue(o.op):
		c.checkSoon(o.op)
	case errors.Is(o.err, errSlow), errors.Is(o.err, errAgain):
		c.try(o.op)
	default:
		s.timer.Stop()
		s.wait = retryDelay(s.wait, o.err)
		number := s.number.Load()
		s.timer = time.AfterFunc(s.wait, func() { c.report(outcome{op: o.op, number: number, err: errAgain}) })
	}
	return false, nil
}

// retryDelay returns the pause before the next attempt, given the previous pause. It grows slowly if there is no
// leader, because a leadership transfer or a split usually ends within milliseconds.
func retryDelay(previous time.Duration, err error) time.Duration {
	next := max(peers.RetryWait/4, previous+previous/4)
	if errors.Is(err, model.ErrOverloaded) {
		next = max(peers.RetryWait, 2*previous)
	}
	return min(next, 10*peers.RetryWait)
}

// end abandons the unfinished attempts. Later writes from this node supersede them.
func (c *commit) end() {
	for i := range c.states {
		s := &c.states[i]
		s.number.Store(0)
		if s.timer.Stop(); !s.done {
			c.n.numbers.above(s.stamp)
		}
	}
}
