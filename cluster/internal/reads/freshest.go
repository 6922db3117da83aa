package reads

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// A Stale read without MaxStaleness accepts data of any age, so that it works without a quorum. It must
// still not use an outdated replica if a current one is reachable. A restarted replica, for example, lacks
// everything that was committed while it was down, and one that cannot reach its leader receives nothing.
//
//  1. If the local or the chosen remote replica is not current, the reading node compares the shard's replicas
//     and uses the freshest.
//  2. If even that one is outdated, the result has a warning. A read that cannot report warnings requires a
//     current replica instead.

// electionGrace is how much longer than the liveness timeout a replica may lag before reads warn about it. No replica
// of a shard is current during an election, which is not worth a warning.
const electionGrace = 4 * time.Second

// isCurrent reports whether a staleness is that of a replica that keeps up with its leader.
func (svc *Service) isCurrent(age time.Duration) bool { return age <= svc.opts.LivenessTimeout }

// outdatedWarning returns the warning of a read that accepts any age and has used an outdated replica, or "".
func (p *Read) outdatedWarning() string {
	if p.age == nil || !p.wanted.AcceptsAnyAge() {
		return ""
	}
	const cause = "this node cannot reach a replica that is in contact with its leader"
	age := time.Duration(p.age.Load())
	switch {
	case age == topology.UnknownAge:
		return "the data may be outdated: " + cause
	case age > p.svc.opts.LivenessTimeout+electionGrace:
		return fmt.Sprintf("the data may be outdated by up to %s: %s", age.Truncate(time.Second)+time.Second, cause)
	}
	return ""
}

// syncFreshest is SyncOn, but reassigns each shard that has a fresher replica than the node's. It does not
// consider the nodes in skip.
func (p *Read) syncFreshest(ctx context.Context, name string, shards []int, skip map[string]bool) (time.Duration, error) {
	age, err := p.SyncOn(ctx, name, shards)
	if err != nil || !p.wanted.AcceptsAnyAge() || p.svc.isCurrent(age) {
		return age, err
	}
	return slices.Max(p.chooseFreshest(ctx, shards, slices.Repeat([]time.Duration{age}, len(shards)), skip)), nil
}

// chooseFreshest assigns each shard to its freshest remote replica, if the staleness of that is below the
// shard's limit. It returns the staleness for each shard, which is its limit if the shard was not assigned.
func (p *Read) chooseFreshest(ctx context.Context, shards []int, limits []time.Duration, skip map[string]bool) []time.Duration {
	ages := make([]time.Duration, len(shards))
	var wg sync.WaitGroup
	for i, s := range shards {
		wg.Go(func() {
			at, age := p.findFreshest(ctx, s, skip)
			ages[i] = min(age, limits[i])
			if age < limits[i] {
				p.noteSynced(at, []int{s})
			}
		})
	}
	wg.Wait()
	return ages
}

// noLimits returns the limits with which chooseFreshest accepts any replica that has caught up since it started.
func noLimits(shards []int) []time.Duration {
	return slices.Repeat([]time.Duration{wire.NeverFresh}, len(shards))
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
	// With a limit, a replica that has never caught up fails immediately.
	w := &topology.Freshness{MaxStaleness: wire.NeverFresh - 1, Applied: p.wanted.Applied}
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

// bypassOutdated assigns to other nodes the shards whose local replicas are not current, where a remote replica is
// fresher. It returns the remaining groups, and the maximum staleness of the replicas that it chose.
// Recovering replicas have stricter rules; see syncHereOrViaPeer.
//
// Outdated metadata is omitted from the groups, because it does not make the samples older. See reader.Metadata.
func (p *Read) bypassOutdated(ctx context.Context, groups []Replica) (local []Replica, age time.Duration) {
	if !p.wanted.AcceptsAnyAge() || p.wanted.Held || p.wanted.Metadata {
		return groups, 0
	}
	var outdated []Replica
	var shards []int
	var localAges []time.Duration
	now := p.svc.opts.Now()
	for _, g := range groups {
		staleness := g.Staleness(now)
		switch {
		case p.svc.isCurrent(staleness) || g.Recovering():
			local = append(local, g)
		case g.ID() != wire.MetaGroup:
			outdated = append(outdated, g)
			shards = append(shards, int(g.ID()))
			localAges = append(localAges, staleness)
		}
	}
	for i, freshest := range p.chooseFreshest(ctx, shards, localAges, nil) {
		if freshest == localAges[i] {
			local = append(local, outdated[i])
			continue
		}
		delete(p.local, shards[i])
		p.bypassed = append(p.bypassed, shards[i])
		age = max(age, freshest)
	}
	return local, age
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
	p.chooseFreshest(ctx, shards, noLimits(shards), p.failedNodes())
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
	return slices.ContainsFunc(p.chooseFreshest(ctx, outdated, noLimits(outdated), nil), svc.isCurrent)
}
