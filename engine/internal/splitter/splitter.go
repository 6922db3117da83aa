package splitter

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// clusterPrefix covers the Plan and the cluster map, on which the leadership of a shard depends.
	clusterPrefix = "cluster/"
	planKey       = clusterPrefix + "split"
	// Pause is the time between two splits, in which writes catch up. It also applies after a failure.
	Pause = 200 * time.Millisecond
)

// Plan is the request to split shards. It remains after it has been carried out.
type Plan struct {
	From   int `json:"from"`
	Target int `json:"target"`
}

var planTable = recordtable.JSON[Plan](planKey)

// Put returns the change that records the plan.
func (p Plan) Put() (model.Change, error) { return planTable.Put(planKey, p) }

// Env is the configuration and the dependencies of a Splitter. All of them must be safe for concurrent use.
type Env struct {
	Passive    bool // only repeats lost splits, and only unless Replicated
	Replicated bool
	Clock      clock.Clock
	Logger     *slog.Logger
	Shards     Shards

	Record       func(key string) model.Record
	WatchRecords func(prefix string) (changed <-chan struct{}, stop func())
	// ChangeRecords also works in read-only mode.
	ChangeRecords func(context.Context, *model.RecordChange) error

	Leads func(shard int) bool
	// ProposeSplit commits the split of a shard that results in a layout.
	ProposeSplit func(ctx context.Context, shard int, after model.Layout) error
}

// Shards are the local replicas.
type Shards interface {
	All() []*shard.Shard // the list only grows
	LayoutOf(shards int) model.Layout
	LacksSplit() bool // whether the manifest of any shard is older than the layout
}

// Splitter carries out the Plan.
type Splitter struct {
	env       Env
	proposing timing.Mutex
	failure   atomic.Pointer[string] // of the last attempt
}

// New returns a Splitter that does nothing until Run or Next is called.
func New(env Env) *Splitter { return &Splitter{env: env, proposing: make(timing.Mutex, 1)} }

// Plan returns the recorded plan, or the zero value.
func (s *Splitter) Plan() (plan Plan) {
	if json.Unmarshal(s.env.Record(planKey).Value, &plan) != nil {
		return Plan{}
	}
	return plan
}

// Failure returns the error of Run's last attempt, or "".
func (s *Splitter) Failure() string {
	if text := s.failure.Load(); text != nil {
		return *text
	}
	return ""
}

// Cancel deletes the plan. It waits for the split in progress, because the next start relies on the plan while
// the WAL has a split to replay.
func (s *Splitter) Cancel(ctx context.Context) error {
	s.proposing.Lock()
	defer s.proposing.Unlock()
	s.failure.Store(nil)
	return s.env.ChangeRecords(ctx, &model.RecordChange{Changes: []model.Change{{Key: planKey, Delete: true}}})
}

// RepeatLost completes the splits of a standalone server whose log entries engine.Recover could not read.
// It must precede all writes, because a split fills only an empty shard.
func (s *Splitter) RepeatLost() (err error) {
	for pending := true; pending && err == nil && s.env.Shards.LacksSplit(); {
		pending, err = s.Next(context.Background())
	}
	return err
}

// Run proposes the splits of the shards that this node leads, until ctx is done.
func (s *Splitter) Run(ctx context.Context) {
	changed, stop := s.env.WatchRecords(clusterPrefix)
	defer stop()
	for {
		pending, err := s.Next(ctx)
		if err == nil {
			s.failure.Store(nil)
		} else if text := err.Error(); ctx.Err() == nil && s.failure.Swap(&text) == nil {
			s.env.Logger.Warn("failed to split a shard; retrying", "err", err)
		}
		if !pending {
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return
			}
		}
		if !clock.Sleep(ctx, s.env.Clock, Pause) {
			return
		}
	}
}

// Next proposes at most one split, and reports whether any may still be due. Besides the next split of
// the plan, that includes an earlier one that a shard has lost in a disaster recovery.
func (s *Splitter) Next(ctx context.Context) (pending bool, _ error) {
	// A tool must not change the shards of a cluster, whose other nodes repeat a lost split.
	if s.env.Passive && s.env.Replicated {
		return false, nil
	}

	s.proposing.Lock()
	defer s.proposing.Unlock()
	shards := s.env.Shards.All()
	l, last := s.env.Shards.LayoutOf(len(shards)), len(shards)-1
	if !s.env.Passive && s.Plan().Target > l.Shards {
		pending, last = true, l.Shards
	}
	for child := l.Base; child <= last; child++ {
		for _, i := range []int{l.Parent(child), child} {
			if i >= l.Shards || shards[i].Partition().LastSplit() > child {
				continue
			}
			if s.env.Leads(i) {
				if err := s.env.ProposeSplit(ctx, i, s.env.Shards.LayoutOf(child+1)); err != nil {
					return true, fmt.Errorf("shard %d: %w", i, err)
				}
				return true, nil
			}
			pending = pending || shards[i].Applied() > 0 // otherwise, this node has no replica
		}
	}
	return pending, nil
}
