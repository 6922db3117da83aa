package cluster

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/rounds"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// commit delivers the merged operations of one round. An operation is retried after a temporary error, or if the leader
// changes before it responds.
type commit struct {
	n        *Node
	origin   rpc.Origin
	attempts []attempt
	pending  int // operations
	outcomes chan outcome
	due      []*attempt // those that have not been sent yet
}

// attempt is the state of an operation's latest attempt.
type attempt struct {
	group uint64
	op    mergedOp // nil after the operation has ended

	number  atomic.Int64  // counts the attempts; 0 after the operation has ended
	stamp   uint64        // stamp.number
	sent    *proposal     // nil unless it awaits a response
	checked time.Time     // when it was sent, or when the replicas were last queried for their leader
	wait    time.Duration // the last delay after a rejection

	requiredKeys []int // see proposal
}

// outcome is the result of an attempt, or errAgain.
type outcome struct {
	of     *attempt
	number int64
	index  uint64
	r      shard.Result
	err    error
}

// newCommit merges the requests of a round. The spans on other nodes belong to the first request that is traced.
func newCommit(n *Node, writes []*rounds.Write[*request]) *commit {
	ops := mergeRequests(writes)
	traced := slices.IndexFunc(writes, func(w *rounds.Write[*request]) bool { return trace.SpanFromContext(w.Value.ctx).IsRecording() })
	c := &commit{n: n, origin: rpc.OriginOf(writes[max(0, traced)].Value.ctx), attempts: make([]attempt, len(ops)), pending: len(ops),
		outcomes: make(chan outcome, 4*len(ops))}
	for i, op := range ops {
		a := &c.attempts[i]
		a.group = uint64(op[0].Shard)
		a.op = op
		c.try(a, 0)
	}
	return c
}

// run returns when every operation has a result or no request waits for it, or when the node closes.
func (c *commit) run() {
	check := time.NewTicker(leaderWait)
	defer check.Stop()
	for c.pending > 0 {
		if len(c.due) > 0 && len(c.outcomes) == 0 {
			c.sendDue()
		}
		select {
		case o := <-c.outcomes:
			c.handleOutcome(&o)
		case <-check.C:
			for i := range c.attempts {
				c.checkLeader(&c.attempts[i])
			}
		case <-c.n.ctx.Done():
			return
		}
	}
}

// try prepares a new attempt, which supersedes the earlier ones. It gets a stamp that is higher than floor. A request that fails
// is either omitted, or raises the stamps of later writes above this one.
func (c *commit) try(a *attempt, floor uint64) {
	a.number.Add(1)
	a.sent = nil
	a.stamp = c.n.numbers.above(floor)
	remaining := a.op.withoutFailed()
	if len(remaining) == 0 {
		c.end(a)
		return
	}
	if len(remaining) < len(a.op) {
		a.op = remaining
		a.requiredKeys = nil
	}
	c.due = append(c.due, a)
}

// sendDue passes the new attempts to the forwarder together, so that those for the same node share a message.
func (c *commit) sendDue() {
	now := time.Now()
	proposals := make([]*proposal, len(c.due))
	for i, a := range c.due {
		proposals[i] = c.newProposal(a)
		a.sent = proposals[i]
		a.checked = now
	}
	c.due = c.due[:0]
	c.n.forwarder.propose(proposals...)
}

func (c *commit) newProposal(a *attempt) *proposal {
	number := a.number.Load()
	op := a.op
	return &proposal{
		group:        a.group,
		stamp:        stamp{life: c.n.life, number: a.stamp},
		parts:        op,
		requiredKeys: a.requiredKeys,
		origin:       c.origin,
		superseded:   func() bool { return a.number.Load() != number || len(op.withoutFailed()) < len(op) },
		done:         func(index uint64, r shard.Result, err error) { c.report(outcome{a, number, index, r, err}) },
	}
}

// report passes an outcome to run, or drops it if the channel is full. It must not block, because it can be called on
// the goroutine of run, or after that has returned.
func (c *commit) report(o outcome) {
	select {
	case c.outcomes <- o:
	default:
	}
}

// checkLeader retries an attempt without a response if its group has a new leader, because it may be stuck at the previous one or
// at a relay. With the same leader, a retry would only be replicated a second time.
func (c *commit) checkLeader(a *attempt) {
	if a.sent == nil {
		return
	}
	if len(a.op.withoutFailed()) == 0 {
		c.end(a)
		return
	}
	term := a.sent.sentTerm.Load()
	if l := c.n.leaders.known(a.group); l.name != "" && l.term > term {
		c.try(a, a.stamp)
		return
	}
	if c.n.leaders.localName(a.group) == "" && time.Since(a.checked) >= peers.AttemptWait-leaderWait {
		a.checked = time.Now()
		c.n.wg.Go(func() { _, _ = c.n.leaders.query(c.n.ctx, a.group) }) // The next check uses the result.
	}
}

// handleOutcome completes an operation, or retries it after a temporary error. It ignores earlier attempts, even successful ones:
// the latest could still arrive and overwrite the caller's next write.
func (c *commit) handleOutcome(o *outcome) {
	a := o.of
	resend, mustResend := errors.AsType[*resendError](o.err)
	switch {
	case o.number != a.number.Load():
	case o.err == nil:
		fullNode := ""
		if len(o.r.Refused) > 0 { // The result does not specify which limit rejected a series.
			fullNode = c.n.seriesMemory.fullReplica(a.group)
		}
		a.op.complete(o.index, o.r, fullNode)
		c.end(a)
	case mustResend:
		c.resend(a, resend.keys)
	case errors.Is(o.err, errAgain):
		c.try(a, a.stamp)
	case errors.Is(o.err, model.ErrUnavailable), errors.Is(o.err, model.ErrOverloaded):
		c.retryLater(a, o.err)
	default:
		for _, p := range a.op {
			p.request.respond(o.err)
		}
		c.end(a)
	}
}

// resend repeats an attempt that the leader has not proposed, with the series keys that it requires. There is nothing
// to supersede, so the stamp need not rise, which could make leaders reject this node's concurrent writes.
func (c *commit) resend(a *attempt, keys []int) {
	keys = slices.Concat(a.requiredKeys, keys)
	slices.Sort(keys)
	a.requiredKeys = slices.Compact(keys)
	c.try(a, a.stamp-1)
}

func (c *commit) retryLater(a *attempt, err error) {
	if a.wait == 0 && !errors.Is(err, model.ErrOverloaded) {
		for _, p := range a.op { // An unavailable shard must not delay the next rounds.
			c.n.requests.Done(&p.request.write)
		}
	}
	a.sent = nil
	a.wait = retryDelay(a.wait, err)
	again := outcome{of: a, number: a.number.Load(), err: errAgain}
	time.AfterFunc(a.wait, func() { c.report(again) })
}

func (c *commit) end(a *attempt) {
	a.number.Store(0)
	a.sent = nil
	a.op = nil
	c.pending--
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
