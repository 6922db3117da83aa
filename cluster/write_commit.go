package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
	for i := range ops {
		c.try(i)
	}
	c.sendDue()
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
			if len(c.due) > 0 && len(c.outcomes) == 0 {
				c.sendDue()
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
	due      []*proposal // attempts that have not been sent yet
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

	requiredKeys []int // see proposal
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

// sendDue passes the new attempts to the forwarder together, so that those for the same node share a message.
func (c *commit) sendDue() {
	c.n.forwarder.propose(c.due...)
	c.due = c.due[:0]
}

// report passes an outcome to Commit, or drops it if the channel is full. It must not block, because it can run on
// the goroutine of Commit, or after that has returned.
func (c *commit) report(o outcome) {
	select {
	case c.outcomes <- o:
	default:
	}
}

// try prepares a new attempt of operation i, which supersedes the earlier ones.
func (c *commit) try(i int) { c.tryAbove(i, c.states[i].stamp) }

// tryAbove is like try. The attempt gets a stamp that is higher than floor.
func (c *commit) tryAbove(i int, floor uint64) {
	s := &c.states[i]
	number := s.number.Add(1)
	id := uint64(c.ops[i].Shard)
	s.stamp = c.n.numbers.above(floor)
	s.lead = c.n.leaders.local(id)
	s.sent = time.Now()
	c.checkSoon(i)
	c.due = append(c.due, &proposal{
		group:        id,
		stamp:        stamp{life: c.n.life, number: s.stamp},
		op:           c.ops[i].Bytes,
		requiredKeys: s.requiredKeys,
		keepKeys:     c.ops[i].Retry,
		origin:       c.origin,
		superseded:   func() bool { return s.number.Load() != number },
		done:         func(index uint64, r engine.Result, err error) { c.report(outcome{i, number, index, r, err}) },
	})
}

// resend repeats an attempt that the leader has not proposed, with the series keys that it requires. There is nothing
// to supersede, so the stamp need not rise, which could make leaders reject this node's concurrent writes.
func (c *commit) resend(i int, keys []int) {
	s := &c.states[i]
	s.timer.Stop()
	keys = slices.Concat(s.requiredKeys, keys)
	slices.Sort(keys)
	s.requiredKeys = slices.Compact(keys)
	c.tryAbove(i, s.stamp-1)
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
	resend, mustResend := errors.AsType[*resendError](o.err)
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
	case mustResend:
		c.resend(o.op, resend.keys)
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
