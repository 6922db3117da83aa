package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/reads"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard/model"
)

// sync is Sync for some of the groups that have a replica here.
func (x *readIndex) sync(ctx context.Context, w *Wanted, groups []*group) (time.Duration, error) {
	if err := x.awaitRecovery(ctx, groups); err != nil {
		return 0, err
	}
	for _, a := range w.Applied {
		for _, g := range groups {
			if g.id != uint64(a.Shard) {
				continue
			}
			if err := g.wait(ctx, a.Index); err != nil {
				return 0, err
			}
		}
	}
	level := w.Level
	if level == Stale {
		age := stalest(groups)
		if w.MaxStaleness == 0 || age <= w.MaxStaleness {
			return age, nil
		}
		level = Linearizable // one that leads, for all it knows, may be older than the bound
	}
	return 0, x.catchUp(ctx, level, groups)
}

// wait returns once the replica has come to an entry, or with ErrNoReplica if it leaves.
func (g *group) wait(ctx context.Context, index uint64) error {
	if g.fsm.consumed() >= index {
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(g.ctx, func() { cancel(wire.ErrNoReplica) })()
	return g.fsm.wait(ctx, index, 0)
}

// catchUp brings groups here to where their leaders say that the level is reached.
// It asks each leading node once for all of its groups, and again for those of which
// it was none.
func (x *readIndex) catchUp(ctx context.Context, level Level, open []*group) error {
	for {
		byLeader := map[string][]*group{}
		for _, g := range open {
			leader, _ := g.raft.LeaderWithID()
			byLeader[string(leader)] = append(byLeader[string(leader)], g)
		}
		var mu sync.Mutex
		var left []*group
		eg, ectx := errgroup.WithContext(ctx)
		for leader, groups := range byLeader {
			eg.Go(func() error {
				indexes := x.ask(ectx, leader, groups, level)
				for i, g := range groups {
					if i >= len(indexes) || indexes[i] == 0 {
						mu.Lock()
						left = append(left, g)
						mu.Unlock()
					} else if err := g.wait(ectx, indexes[i]); err != nil {
						return err
					} else {
						g.recoverTo.Store(0)
					}
				}
				return nil
			})
		}
		if err := eg.Wait(); err != nil {
			return err
		}
		if open = left; len(open) == 0 {
			return nil
		}
		if peers.Pause(ctx) != nil {
			cause := context.Cause(ctx)
			if !errors.Is(cause, model.ErrUnavailable) {
				cause = fmt.Errorf("%w: %w", model.ErrUnavailable, cause)
			}
			return fmt.Errorf("%w; %s has no leader confirmed by a quorum", cause, open[0].name())
		}
	}
}

// Sync implements reads.Freshness.
func (x *readIndex) Sync(ctx context.Context, w *Wanted, replicas []reads.Replica) (time.Duration, error) {
	return x.sync(ctx, w, asGroups(replicas))
}

// CatchUp implements reads.Freshness.
func (x *readIndex) CatchUp(ctx context.Context, level Level, replicas []reads.Replica) error {
	return x.catchUp(ctx, level, asGroups(replicas))
}

// asGroups converts the replicas that localShards has returned.
func asGroups(replicas []reads.Replica) []*group {
	groups := make([]*group, len(replicas))
	for i, r := range replicas {
		groups[i] = r.(*group)
	}
	return groups
}
