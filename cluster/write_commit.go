package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// Commit implements engine.Committer.
func (n *Node) Commit(ctx context.Context, ops []engine.Op) error {
	groups := make([]uint64, len(ops))
	for i := range ops {
		groups[i] = uint64(ops[i].Shard)
	}
	ctx, cancel := n.liveness.WithQuorum(ctx, n.opts.CommitTimeout, groups)
	defer cancel()
	c := newCommit(ctx, n, ops)
	defer c.end()
	for open := len(ops); open > 0; {
		select {
		case <-ctx.Done():
			if errors.Is(context.Cause(ctx), peers.ErrNoQuorum) {
				return peers.ErrNoQuorum
			}
			return fmt.Errorf("%w: the write was not confirmed in time", model.ErrUnavailable)
		case <-n.ctx.Done():
			return model.ErrClosed
		case o := <-c.outcomes:
			done, err := c.takeOutcome(&o)
			if err != nil {
				return err
			}
			if done {
				open--
			}
		}
	}
	return nil
}

// commit is one Commit under way. An operation is tried again if the node that was asked does not
// lead, or if it does not answer and another node leads by now. The answer to the last attempt
// counts.
type commit struct {
	n        *Node
	origin   rpc.Origin
	ops      []engine.Op
	states   []attempt
	outcomes chan outcome
}

// attempt is how far an operation has come.
type attempt struct {
	number atomic.Int64 // of the last one, the only one that counts; 0 when nobody waits any more
	stamp  uint64       // its number for the leader
	sent   time.Time
	lead   lead // as the replica here knew it then; zero: it did not, or there is none
	done   bool
	wait   time.Duration // before the next one, after a refusal
	timer  *time.Timer
}

// outcome is what became of one attempt.
type outcome struct {
	op     int
	number int64
	index  uint64
	r      engine.Result
	err    error
}

func newCommit(ctx context.Context, n *Node, ops []engine.Op) *commit {
	c := &commit{n: n, origin: rpc.OriginOf(ctx), ops: ops, states: make([]attempt, len(ops)), outcomes: make(chan outcome, 4*len(ops))}
	c.tryAll()
	return c
}

// tryAll sends all operations for the first time. Those of groups that others lead go first, since
// they have the longer way. What goes to one node shares a frame.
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

// report never blocks: who answers late must not wait, and what is dropped is asked
// for again.
func (c *commit) report(o outcome) {
	select {
	case c.outcomes <- o:
	default:
	}
}

func (c *commit) try(i int) {
	s := &c.states[i]
	number, id := s.number.Add(1), uint64(c.ops[i].Shard)
	s.stamp, s.lead, s.sent = c.n.numbers.above(s.stamp), c.n.leaders.local(id), time.Now()
	c.checkSoon(i)
	overtaken := func() bool { return s.number.Load() != number }
	c.n.forwarder.propose(id, &proposal{stamp: stamp{life: c.n.life, number: s.stamp}, op: c.ops[i].Bytes, origin: c.origin, overtaken: overtaken, done: func(index uint64, r engine.Result, err error) {
		c.report(outcome{i, number, index, r, err})
	}})
}

// checkSoon has an attempt looked at again if it has not been answered soon.
func (c *commit) checkSoon(i int) {
	s := &c.states[i]
	number := s.number.Load()
	s.timer = time.AfterFunc(leaderWait, func() { c.report(outcome{op: i, number: number, err: errSlow}) })
}

// overdue tells whether an attempt without an answer is to be made anew:
//
//  1. At once if the replica here knows another leader by now. The attempt may wait at the one
//     before, or at a node that passes it on to that.
//  2. Never while it knows the same leader, where the next attempt would stand behind this one.
//  3. After some time if it knows none.
func (c *commit) overdue(i int) bool {
	s := &c.states[i]
	if now := c.n.leaders.local(uint64(c.ops[i].Shard)); now.name != "" {
		return now != s.lead
	}
	return time.Since(s.sent) >= clock.Backoff(peers.AttemptWait, 8*peers.AttemptWait, int(s.number.Load()))
}

// takeOutcome takes an outcome in; done if it is the success of the operation's last attempt.
// That of an earlier one does not count: the last may still be on its way, to come when the
// caller has written something newer.
func (c *commit) takeOutcome(o *outcome) (done bool, _ error) {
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

// end leaves what has not been answered: what this node sends later overtakes it.
func (c *commit) end() {
	for i := range c.states {
		s := &c.states[i]
		s.number.Store(0)
		if s.timer.Stop(); !s.done {
			c.n.numbers.above(s.stamp)
		}
	}
}

// Describe implements engine.Committer.
func (n *Node) Describe(ctx context.Context, mds []model.Metadata) error {
	op, err := json.Marshal(mds)
	if err != nil {
		return err
	}
	_, err = n.commitMeta(ctx, op)
	return err
}

// ChangeRecords implements engine.Committer.
func (n *Node) ChangeRecords(ctx context.Context, c *model.RecordChange) error {
	if err := c.Validate(); err != nil { // the cluster's map comes by no other door
		return err
	}
	op, err := json.Marshal(c)
	if err != nil {
		return err
	}
	a, err := n.commitMeta(ctx, op)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, n.opts.CommitTimeout)
	defer cancel()
	if err := n.groups.meta().fsm.wait(ctx, a.index, 0); err != nil {
		return err
	}
	if err := engine.Conflict(c, &a.r); err != nil && !(a.again && n.storage.recordsMatch(c)) {
		return err
	}
	return nil
}

// recordsMatch reports whether the records have the values that a change would give them.
func (st *storage) recordsMatch(c *model.RecordChange) bool {
	want := map[string]model.Change{} // the last of each
	for _, x := range c.Changes {
		want[x.Key] = x
	}
	for key, x := range want {
		is := slices.ContainsFunc(st.replicas.Records(key), func(r model.Record) bool { return r.Key == key && (x.Delete || bytes.Equal(r.Value, x.Value)) })
		if is == x.Delete {
			return false
		}
	}
	return true
}

// metaOutcome is what became of a proposal of the metadata's group.
type metaOutcome struct {
	index uint64
	r     engine.Result
	again bool // it was proposed more than once: an earlier attempt may have been done
}

// commitMeta commits one proposal of the metadata's group. After a refusal it tries
// again: a change of records whose first attempt was done in silence meets its own
// guards then; see recordsMatch.
func (n *Node) commitMeta(ctx context.Context, op []byte) (metaOutcome, error) {
	ctx, cancel := n.liveness.WithQuorum(ctx, n.opts.CommitTimeout, []uint64{wire.MetaGroup})
	defer cancel()
	type answer struct {
		metaOutcome
		err error
	}
	number := uint64(0)
	for again := false; ; again = true {
		done := make(chan answer, 1)
		number = n.numbers.above(number)
		n.forwarder.propose(wire.MetaGroup, &proposal{stamp: stamp{life: n.life, number: number}, op: op, origin: rpc.OriginOf(ctx), overtaken: func() bool { return ctx.Err() != nil }, done: func(index uint64, r engine.Result, err error) { done <- answer{metaOutcome{index, r, again}, err} }})
		select {
		case a := <-done:
			if !errors.Is(a.err, model.ErrUnavailable) && !errors.Is(a.err, model.ErrOverloaded) {
				return a.metaOutcome, a.err
			}
		case <-time.After(peers.AttemptWait):
		case <-ctx.Done():
			return metaOutcome{}, fmt.Errorf("%w: the metadata change was not confirmed in time", model.ErrUnavailable)
		case <-n.ctx.Done():
			return metaOutcome{}, model.ErrClosed
		}
		if peers.Pause(ctx) != nil {
			return metaOutcome{}, fmt.Errorf("%w: the metadata group has no leader", model.ErrUnavailable)
		}
	}
}
