package mover

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// worker runs one move of the plan on its own goroutine, so that a blocked move delays no other shard.
type worker struct {
	*Mover
	plan  string // ID
	index int    // of the move in the plan
	began time.Time
	// blocked is set while the move's steps keep failing, and ended when its goroutine has returned.
	blocked, ended atomic.Bool

	errorRecorded time.Time // when an error was last recorded
	verifier      Verifier
	trace         moveTrace
}

// RunPlans runs the moves of each plan while this node leads the metadata group. It returns when ctx has ended and
// all workers have stopped.
func (mv *Mover) RunPlans(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	workers := map[int]*worker{} // by shard
	for saw := uint64(0); ; {
		wait := CoordinateEvery
		if p := mv.Map.Current().Plan; mv.Map.Term() != 0 && p.Open() && p.State != placement.PlanPaused {
			wait = coordinateSoon
			if err := mv.dispatchMoves(ctx, &wg, workers); err != nil && ctx.Err() == nil {
				mv.Logger.Debug("cluster: failed to advance the plan", "err", err)
			}
		}
		if !mv.Map.Wait(ctx, &saw, wait) {
			return
		}
	}
}

// dispatchMoves starts a worker for each move that planMoves selects, and ends the plan after its last move.
func (mv *Mover) dispatchMoves(ctx context.Context, wg *sync.WaitGroup, workers map[int]*worker) error {
	m, err := mv.Map.AsLeader(ctx)
	if err != nil || !m.Plan.Open() || m.Plan.State == placement.PlanPaused {
		return err
	}
	running := map[int]runningMove{}
	for shard, c := range workers {
		if !c.ended.Load() {
			running[shard] = runningMove{blocked: c.blocked.Load(), age: time.Since(c.began)}
		}
	}
	start, finished := planMoves(m, running)
	if finished {
		return mv.endPlan(m)
	}
	for _, i := range start {
		c := &worker{Mover: mv, plan: m.Plan.ID, index: i, began: time.Now(), verifier: Verifier{Peers: mv.Peers}, trace: moveTrace{tracer: mv.Tracer}}
		if previous := workers[m.Moves[i].Shard]; previous != nil && previous.ended.Load() {
			c.verifier = previous.verifier // After a pause or a re-election, its hashes may still be in progress.
		}
		workers[m.Moves[i].Shard] = c
		wg.Go(func() { c.run(ctx) })
	}
	return nil
}

func (mv *Mover) endPlan(m *placement.Map) error {
	p := *m.Plan
	if p.State = placement.PlanDone; m.Plan.State == placement.PlanCancelling {
		p.State = placement.PlanCancelled
	}
	mv.Logger.Info("cluster: plan finished", "plan", p.ID, "why", p.Why, "state", p.State)
	return mv.Map.Change(func(ch *model.RecordChange) error { return placement.Put(ch, placement.PlanKey, p.Rev, &p) })
}

// run advances the move until it has ended, the plan is paused or this node is no longer the coordinator.
func (c *worker) run(ctx context.Context) {
	defer c.ended.Store(true)
	for progressed := time.Now(); c.Map.Term() != 0; {
		advanced := false
		m, err := c.Map.AsLeader(ctx)
		if err == nil {
			c.trace.follow(m)
			if !m.Plan.Open() || m.Plan.ID != c.plan || m.Plan.State == placement.PlanPaused || c.index >= len(m.Moves) || m.Moves[c.index].Ended() {
				c.trace.end("the plan was paused")
				return
			}
			advanced, err = c.step(ctx, m)
		}
		if err == nil || errors.Is(err, wire.ErrBehind) {
			progressed = time.Now()
		} else if ctx.Err() == nil {
			c.Logger.Debug("cluster: move step failed", "plan", c.plan, "move", c.index, "err", err)
		}
		c.blocked.Store(time.Since(progressed) > moveBlockedAfter)
		wait := coordinateSoon
		if advanced && err == nil {
			wait = 0
		} else if c.blocked.Load() {
			wait = CoordinateEvery
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			c.trace.end("the coordinator stopped")
			return
		}
	}
	c.trace.end("another node became the coordinator")
}

// step performs the next step of the move, and records the next phase or the error.
func (c *worker) step(ctx context.Context, m *placement.Map) (advanced bool, _ error) {
	x := &m.Moves[c.index]
	next := *x
	if m.Plan.State == placement.PlanCancelling && x.Phase == placement.PhasePlanned {
		next.Phase, next.Error = placement.PhaseUndone, ""
		return true, c.recordMove(m, c.index, &next, nil)
	}
	ctx, cancel := context.WithTimeout(c.trace.step(ctx, m, c.index), 2*peers.ChangeWait)
	defer cancel()
	s, err := c.stepMove(ctx, m, &next)
	if err == nil && (next.Phase != x.Phase || s != nil) {
		next.Error = ""
		if c.OnPhase != nil {
			c.OnPhase(&next)
		}
		return true, c.recordMove(m, c.index, &next, s)
	}
	if err != nil && err.Error() != x.Error && time.Since(c.errorRecorded) > moveErrorEvery {
		c.errorRecorded = time.Now()
		next = *x
		next.Error = err.Error()
		return false, errors.Join(err, c.recordMove(m, c.index, &next, nil))
	}
	return false, err
}
