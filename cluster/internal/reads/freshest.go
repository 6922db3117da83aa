package reads

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
)

// A Stale read without MaxStaleness accepts data of any age, so that it works without a quorum. It must
// still not use an outdated replica if a current one is reachable. A restarted replica, for example, lacks
// everything that was committed while it was down, and the leader can take seconds to resume replication.
//
//  1. If a remote replica is not current, the reading node compares the shard's replicas and uses the freshest.
//  2. It does the same if its own replica has not caught up with a leader since it started.
//  3. Such a replica also rejects reads from other nodes while a current one exists. This protects nodes
//     with an older version, which use the first replica that responds.

// isCurrent reports whether a staleness is that of a replica that keeps up with its leader.
func (svc *Service) isCurrent(age time.Duration) bool { return age <= svc.opts.LivenessTimeout }

// acceptsAnyAge reports whether the read sets no limit on staleness.
func (w *Wanted) acceptsAnyAge() bool { return w.Level == Stale && w.MaxStaleness == 0 }

// syncFreshest is SyncOn, but reassigns each shard that has a fresher replica than the node's. It does not
// consider the nodes in skip.
func (p *Read) syncFreshest(ctx context.Context, name string, shards []int, skip map[string]bool) (time.Duration, error) {
	age, err := p.SyncOn(ctx, name, shards)
	if err != nil || !p.wanted.acceptsAnyAge() || p.svc.isCurrent(age) {
		return age, err
	}
	return slices.Max(p.chooseFreshest(ctx, shards, age, skip)), nil
}

// chooseFreshest assigns each shard to its freshest remote replica, if the staleness of that is below limit.
// It returns the staleness for each shard, which is limit if the shard was not assigned.
func (p *Read) chooseFreshest(ctx context.Context, shards []int, limit time.Duration, skip map[string]bool) []time.Duration {
	ages := make([]time.Duration, len(shards))
	var wg sync.WaitGroup
	for i, s := range shards {
		wg.Go(func() {
			at, age := p.findFreshest(ctx, s, skip)
			if ages[i] = min(age, limit); age < limit {
				p.noteSynced(at, []int{s})
			}
		})
	}
	wg.Wait()
	return ages
}

// findFreshest queries the remote replicas of a shard concurrently, and returns the first that is current, or
// else the freshest. The staleness is NeverFresh if no reachable replica has caught up since it started.
func (p *Read) findFreshest(ctx context.Context, shard int, skip map[string]bool) (Source, time.Duration) {
	type replica struct {
		at  Source
		age time.Duration
	}
	svc := p.svc
	names := slices.DeleteFunc(slices.Clone(svc.opts.Map.Holders(uint64(shard))), func(name string) bool {
		if name == svc.name || skip[name] {
			return true
		}
		l := svc.opts.Peers.Link(name)
		return l.Up() && !l.Answers() || svc.opts.Liveness.Unresponsive(name)
	})
	// With a limit, a replica that has never caught up fails immediately instead of querying the others in turn.
	w := &Wanted{MaxStaleness: wire.NeverFresh - 1, Applied: p.wanted.Applied}
	replies := make(chan replica, len(names))
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, svc.opts.CommitTimeout)
	defer cancel()
	for _, name := range names {
		wg.Go(func() {
			at, age, err := p.callSync(ctx, name, w, []int{shard})
			if err != nil {
				age = wire.NeverFresh
			}
			replies <- replica{at, age}
		})
	}
	best := replica{age: wire.NeverFresh}
	for i := 0; i < len(names) && !svc.isCurrent(best.age); i++ {
		if r := <-replies; r.age < best.age {
			best = r
		}
	}
	return best.at, best.age
}

// bypassOutdated assigns to other nodes the shards whose local replicas have never caught up, where a remote
// replica has. It returns the remaining groups, and the maximum staleness of the replicas that it chose.
// Recovering replicas have stricter rules; see syncHereOrViaPeer.
func (p *Read) bypassOutdated(ctx context.Context, groups []Replica) (local []Replica, age time.Duration) {
	if !p.wanted.acceptsAnyAge() || p.wanted.Held {
		return groups, 0
	}
	var outdated []int
	for _, g := range groups {
		if g.ID() != wire.MetaGroup && g.NeverCaughtUp() && !g.Recovering() {
			outdated = append(outdated, int(g.ID()))
		}
	}
	if len(outdated) == 0 {
		return groups, 0
	}
	for i, remote := range p.chooseFreshest(ctx, outdated, wire.NeverFresh, nil) {
		if remote != wire.NeverFresh {
			delete(p.local, outdated[i])
			p.bypassed, age = append(p.bypassed, outdated[i]), max(age, remote)
		}
	}
	return slices.DeleteFunc(slices.Clone(groups), func(g Replica) bool { return p.local[int(g.ID())] == nil }), age
}

// assignUnsynced chooses the freshest replica of each shard that has none yet, in a Partial read that has
// given up the requested consistency.
func (p *Read) assignUnsynced(ctx context.Context, shards []int) {
	p.mu.Lock()
	if !p.mu.relaxed {
		p.mu.Unlock()
		return
	}
	shards = slices.DeleteFunc(slices.Clone(shards), func(s int) bool { return p.mu.at[s].Node != "" })
	p.mu.Unlock()
	p.chooseFreshest(ctx, shards, wire.NeverFresh, p.failedNodes())
}

// failedNodes returns the nodes that have failed during the read.
func (p *Read) failedNodes() map[string]bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.mu.failed)
}

// reassigned reports whether any of the shards is assigned to a node other than name.
func (p *Read) reassigned(name string, shards []int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(shards, func(s int) bool { return p.mu.at[s].Node != "" && p.mu.at[s].Node != name })
}

// currentElsewhere reports whether a local replica of the shards has never caught up, while another node has a
// current one. ctx is that of serveRead.
func (svc *Service) currentElsewhere(ctx context.Context, shards []int) bool {
	outdated := slices.DeleteFunc(slices.Clone(shards), func(s int) bool {
		g := svc.opts.Locator.Replica(uint64(s))
		return g == nil || !g.NeverCaughtUp()
	})
	p := &Read{svc: svc, layout: layoutOf(ctx)}
	return slices.ContainsFunc(p.chooseFreshest(ctx, outdated, wire.NeverFresh, nil), svc.isCurrent)
}
