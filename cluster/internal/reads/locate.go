package reads

import (
	"context"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

func (svc *Service) holdsAll(shards []int) bool {
	for _, s := range shards {
		if s >= svc.opts.Replicas.Len() || !svc.opts.Locator.Holds(s) {
			return false
		}
	}
	return true
}

// locateShards separates the first count shards into those with a local replica and the others.
func (svc *Service) locateShards(count int) (here, elsewhere []int) {
	for i := range count {
		if svc.opts.Locator.Holds(i) {
			here = append(here, i)
		} else {
			elsewhere = append(elsewhere, i)
		}
	}
	return here, elsewhere
}

// anyRecovering reports whether the local replica of any of the shards is recovering.
func (svc *Service) anyRecovering(shards []int) bool {
	return slices.ContainsFunc(shards, func(s int) bool {
		g := svc.opts.Locator.Replica(uint64(s))
		return g != nil && g.Recovering()
	})
}

// anyOutOfContact reports whether the local replica of any of the shards is missing or out of contact.
func (svc *Service) anyOutOfContact(shards []int) bool {
	now := svc.opts.Now()
	return slices.ContainsFunc(shards, func(s int) bool { g := svc.opts.Locator.Replica(uint64(s)); return g == nil || g.OutOfContact(now) })
}

// catchUpWithLeaders waits until the local replicas of the shards have caught up with their leaders.
func (svc *Service) catchUpWithLeaders(ctx context.Context, shards []int) error {
	var groups []Replica
	for _, s := range shards {
		if g := svc.opts.Locator.Replica(uint64(s)); g != nil {
			groups = append(groups, g)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AttemptWait)
	defer cancel()
	return svc.opts.Freshness.CatchUp(ctx, topology.Leader, groups)
}

// replicasFor returns the local replicas that can serve a read with a layout.
func (svc *Service) replicasFor(l model.Layout) []Replica {
	return slices.DeleteFunc(svc.opts.Locator.Readable(), func(g Replica) bool {
		return g.ID() != wire.MetaGroup && (int(g.ID()) >= l.Shards || svc.opts.Replicas.Shard(int(g.ID())).Behind(l))
	})
}

// stalest returns the maximum staleness of some replicas.
func (svc *Service) stalest(replicas []Replica) (age time.Duration) {
	for _, r := range replicas {
		age = max(age, r.Staleness(svc.opts.Now()))
	}
	return age
}
