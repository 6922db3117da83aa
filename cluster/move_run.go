package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// maxCopies is the maximum number of moves in the cluster that copy data concurrently. Each node receives
// one of them at a time.
const maxCopies = 8

// mover runs one move of the plan on its own goroutine, so that a blocked move delays no other shard.
type mover struct {
	n     *Node
	plan  string // ID
	index int    // of the move in the plan
	began time.Time
	// blocked is set while the move's steps keep failing, and ended when its goroutine has returned.
	blocked, ended atomic.Bool

	noted time.Time // when an error was last recorded
	mark  mark      // the latest
	trace moveTrace
}

// runPlans is the goroutine that starts the movers while this node leads the metadata group.
func (n *Node) runPlans() {
	movers := map[int]*mover{} // by shard
	for saw := uint64(0); ; {
		wait := coordinateEvery
		if p := n.clusterMap.current().Plan; n.LeadsMetadata() && p.Open() && p.State != placement.PlanPaused {
			wait = coordinateSoon
			if err := n.dispatchMoves(movers); err != nil && n.ctx.Err() == nil {
				n.opts.Logger.Debug("cluster: failed to advance the plan", "err", err)
			}
		}
		if !n.clusterMap.changed.wait(n.ctx, &saw, wait) {
			return
		}
	}
}

// dispatchMoves starts a mover for the first unfinished move of each shard, as far as the limits on
// copying allow, and ends the plan after its last move.
func (n *Node) dispatchMoves(movers map[int]*mover) error {
	m, err := n.leaderMap(n.ctx)
	if err != nil || !m.Plan.Open() || m.Plan.State == placement.PlanPaused {
		return err
	}
	var next []int
	seen, receiving := map[int]bool{}, map[string]bool{}
	_, healing := healingNode(m) // then the next copy also waits for the verification of the previous one
	for i := range m.Moves {
		x := &m.Moves[i]
		if x.Ended() || seen[x.Shard] {
			continue
		}
		seen[x.Shard] = true
		switch c := movers[x.Shard]; {
		case c == nil || c.ended.Load():
			next = append(next, i)
			if copies(x) && x.Phase != placement.PhasePlanned { // resumed after a pause or a change of coordinator
				receiving[x.To] = true
			}
		case (healing || copies(x)) && !c.blocked.Load() && time.Since(c.began) < moveTurn:
			receiving[x.To] = true
		}
	}
	if len(seen) == 0 {
		return n.endPlan(m)
	}
	for _, i := range next {
		x := &m.Moves[i]
		if copies(x) && x.Phase == placement.PhasePlanned {
			if receiving[x.To] || len(receiving) >= maxCopies {
				continue
			}
			receiving[x.To] = true
		}
		c := &mover{n: n, plan: m.Plan.ID, index: i, began: time.Now(), trace: moveTrace{tracer: n.opts.Tracer}}
		movers[x.Shard] = c
		n.wg.Go(c.run)
	}
	return nil
}

// copies reports whether a move still has to copy a replica to its destination.
func copies(x *placement.Move) bool {
	return x.To != "" && (x.Phase == placement.PhasePlanned || x.Phase == placement.PhaseAdding || x.Phase == placement.PhaseCatchingUp)
}

func (n *Node) endPlan(m *placement.Map) error {
	p := *m.Plan
	if p.State = placement.PlanDone; m.Plan.State == placement.PlanCancelling {
		p.State = placement.PlanCancelled
	}
	n.opts.Logger.Info("cluster: plan finished", "plan", p.ID, "why", p.Why, "state", p.State)
	return n.clusterMap.change(func(ch *model.RecordChange) error { return placement.Put(ch, placement.PlanKey, p.Rev, &p) })
}

// run advances the move until it has ended, the plan is paused or this node is no longer the coordinator.
func (c *mover) run() {
	defer c.ended.Store(true)
	for progressed := time.Now(); c.n.LeadsMetadata(); {
		advanced := false
		m, err := c.n.leaderMap(c.n.ctx)
		if err == nil {
			c.trace.follow(m)
			if !m.Plan.Open() || m.Plan.ID != c.plan || m.Plan.State == placement.PlanPaused || c.index >= len(m.Moves) || m.Moves[c.index].Ended() {
				c.trace.end("the plan was paused")
				return
			}
			advanced, err = c.step(m)
		}
		if err == nil || errors.Is(err, wire.ErrBehind) {
			progressed = time.Now()
		} else if c.n.ctx.Err() == nil {
			c.n.opts.Logger.Debug("cluster: move step failed", "plan", c.plan, "move", c.index, "err", err)
		}
		c.blocked.Store(time.Since(progressed) > moveBlockedAfter)
		wait := coordinateSoon
		if advanced && err == nil {
			wait = 0
		} else if c.blocked.Load() {
			wait = coordinateEvery
		}
		select {
		case <-time.After(wait):
		case <-c.n.ctx.Done():
			c.trace.end("the coordinator stopped")
			return
		}
	}
	c.trace.end("another node became the coordinator")
}

// step performs the next step of the move, and records the next phase or the error.
func (c *mover) step(m *placement.Map) (advanced bool, _ error) {
	x := &m.Moves[c.index]
	next := *x
	if m.Plan.State == placement.PlanCancelling && x.Phase == placement.PhasePlanned {
		next.Phase, next.Error = placement.PhaseUndone, ""
		return true, c.noteMove(m, c.index, &next, nil)
	}
	ctx, cancel := context.WithTimeout(c.trace.step(c.n.ctx, m, c.index), 2*peers.ChangeWait)
	defer cancel()
	s, err := c.stepMove(ctx, m, &next)
	if err == nil && (next.Phase != x.Phase || s != nil) {
		next.Error = ""
		if c.n.opts.onPhase != nil {
			c.n.opts.onPhase(c.n, &next)
		}
		return true, c.noteMove(m, c.index, &next, s)
	}
	if err != nil && err.Error() != x.Error && time.Since(c.noted) > moveErrorEvery {
		c.noted = time.Now()
		next = *x
		next.Error = err.Error()
		return false, errors.Join(err, c.noteMove(m, c.index, &next, nil))
	}
	return false, err
}
