package reads

import (
	"context"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// A partition may separate a follower from its leader while both can reach a third node. The group remains
// available, but only the third node can reach the consistency that a read requires.
//
// If a local replica is out of contact with its leader, the read therefore syncs it and a remote replica
// concurrently, and uses whichever is ready first.

// behind reports whether a local replica needs its leader to reach the required consistency.
func (p *Read) behind(g Replica, now time.Time) bool {
	if slices.ContainsFunc(p.wanted.Applied, func(a model.ShardIndex) bool {
		return uint64(a.Shard) == g.ID() && g.Applied() < a.Index
	}) {
		return true
	}
	return g.Recovering() || p.wanted.Level != topology.Stale || p.wanted.MaxStaleness > 0 && g.Staleness(now) > p.wanted.MaxStaleness
}

// splitByContact separates the local replicas that can reach the required consistency from those whose shards may
// have to be read from a peer.
func (p *Read) splitByContact(groups []Replica) (inContact, isolated []Replica) {
	now := p.svc.opts.Now()
	viaPeer := func(g Replica) bool { return g.OutOfContact(now) && p.behind(g, now) }
	if p.wanted.Held {
		viaPeer = func(g Replica) bool { return p.svc.FeedViaPeer(int(g.ID())) }
	}
	for _, g := range groups {
		if viaPeer(g) {
			isolated = append(isolated, g)
		} else {
			inContact = append(inContact, g)
		}
	}
	return inContact, isolated
}

// syncLocal syncs local replicas that are in contact with their leaders. If one loses contact meanwhile, it fails
// with wire.ErrLeaderUnreachable.
func (p *Read) syncLocal(ctx context.Context, groups []Replica) (time.Duration, error) {
	if p.wanted.Held {
		return p.svc.opts.Freshness.Sync(ctx, &p.wanted, groups)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	check := time.AfterFunc(p.svc.opts.LivenessTimeout+p.svc.opts.Heartbeat, func() {
		if _, isolated := p.splitByContact(groups); len(isolated) > 0 {
			cancel(wire.ErrLeaderUnreachable)
		}
	})
	defer check.Stop()
	return p.svc.opts.Freshness.Sync(ctx, &p.wanted, groups)
}

// syncOutcome is the outcome of syncHereOrViaPeer.
type syncOutcome struct {
	age  time.Duration
	err  error
	from *Read // the read that has found other nodes, or nil if the local replicas are ready
}

// syncHereOrViaPeer syncs the local and the remote replicas of some shards concurrently, until one side succeeds.
// Both attempts have ended when it returns.
func (p *Read) syncHereOrViaPeer(ctx context.Context, groups []Replica) syncOutcome {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	shards := make([]int, len(groups))
	for i, g := range groups {
		shards[i] = int(g.ID())
	}
	ended := make(chan syncOutcome, 2)
	go func() {
		age, err := p.svc.opts.Freshness.Sync(ctx, &p.wanted, groups)
		ended <- syncOutcome{age, err, nil}
	}()
	go func() {
		q := p.strict()
		if slices.ContainsFunc(groups, Replica.Recovering) { // a stale peer may lack the same entries
			q.wanted.Level = max(q.wanted.Level, topology.Leader)
		}
		age, err := q.syncAt(ctx, shards)
		ended <- syncOutcome{age, err, q}
	}()
	first := <-ended
	if first.err == nil {
		cancel()
		<-ended
		return first
	}
	second := <-ended
	if second.err != nil && second.from != nil {
		return first // the error of the local replicas
	}
	return second
}

// adopt assigns some shards to the nodes that another read has found for them.
func (p *Read) adopt(from *Read, groups []Replica) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.at == nil {
		p.mu.at = map[int]Source{}
	}
	for _, g := range groups {
		delete(p.local, int(g.ID()))
		p.mu.at[int(g.ID())] = from.mu.at[int(g.ID())]
	}
}

// metaBehind reports whether the local metadata may be older than the read requires.
func (p *Read) metaBehind() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.local != nil && p.local[int(wire.MetaGroup)] == nil && !p.mu.relaxed
}

// withoutMeta removes the metadata from replicas that are out of contact. A read of shards does not need it, and it
// cannot be read from another node.
func (p *Read) withoutMeta(groups []Replica) []Replica {
	return slices.DeleteFunc(groups, func(g Replica) bool {
		if g.ID() != wire.MetaGroup {
			return false
		}
		delete(p.local, int(g.ID()))
		return true
	})
}
