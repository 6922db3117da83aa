package repairer

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/server/rules/internal/arrival"
	"github.com/strandline-db/strandline/server/rules/internal/backfill"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// checkInterval is how often Work looks for outdated results.
const checkInterval = 2 * time.Second

// State is what a node can do at the moment.
type State int

// The states, in ascending order.
const (
	Inactive    State = iota // it evaluates no rules, as on a standby
	Unavailable              // the storage is unavailable
	Recovering               // senders have had no time to deliver their backlog since
	Available
)

// Group is a group with recording rules.
type Group struct {
	ID    uint64 // see arrival.Group
	Owner string
	Run   *Run // nil unless this node evaluates the group
}

// Arrivals is implemented by arrival.Tracker.
type Arrivals interface {
	Since(group, cursor uint64) ([]arrival.Arrival, uint64)
}

// Evaluator is implemented by backfill.Service. It is called concurrently.
type Evaluator interface {
	Repair(context.Context, *backfill.Repair) (backfill.RepairResult, error)
}

// Store has the records of all nodes. It is safe for concurrent use.
type Store interface {
	Records(prefix string) []model.Record
	ChangeRecords(context.Context, *model.RecordChange) error
}

// Options are the dependencies of Work. All fields are required.
type Options struct {
	// Groups returns the groups of all nodes. The records of other groups are eventually deleted.
	Groups    func() []Group
	State     func() State
	Arrivals  Arrivals
	Evaluator Evaluator
	Store     Store
	Written   prometheus.Counter // of samples
	Clock     clock.Clock
	Logger    *slog.Logger
}

// Work repairs results until ctx ends, and waits for its goroutines.
func Work(ctx context.Context, o Options) {
	records := &records{store: o.Store, log: o.Logger}
	workers := &workers{o: &o}
	defer workers.running.Wait()

	for clock.Sleep(ctx, o.Clock, checkInterval) {
		state := o.State()
		if state == Inactive {
			continue
		}

		groups := o.Groups()
		removed := records.removed(groups, o.Clock.Now())
		for _, g := range groups {
			if g.Run != nil {
				g.Run.adopt(removed, o.Arrivals, o.Clock.Now())
				g.Run.observe(o.Arrivals, g.ID, o.Clock.Now())
			}
		}
		if state == Unavailable {
			continue
		}

		records.save(ctx, groups, removed, o.Clock.Now())
		if state == Available {
			workers.start(ctx, groups)
		}
	}
}

// workers has at most one goroutine per owner.
type workers struct {
	o       *Options
	running sync.WaitGroup
	busy    sync.Map // by Group.Owner
}

// start repairs the groups that are due, except for those of a busy owner.
func (w *workers) start(ctx context.Context, groups []Group) {
	now := w.o.Clock.Now().UnixMilli()
	due := map[string][]*Run{}
	for _, g := range groups {
		if g.Run != nil && g.Run.Due(now) {
			due[g.Owner] = append(due[g.Owner], g.Run)
		}
	}

	for owner, runs := range due {
		if _, busy := w.busy.LoadOrStore(owner, true); busy {
			continue
		}
		w.running.Go(func() {
			defer w.busy.Delete(owner)
			for _, r := range runs {
				r.repair(ctx, w.o)
			}
		})
	}
}
