package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard/model"
)

// A partition may cut the connection of two nodes while both have one to a third. Say that one of
// the two leads a group and the other follows. The group goes on, but the follower does not hear of
// it. It never comes to what a read wants, and the third node does.
//
// So a shard is read via a peer if the replica here has not heard its leader for some time. This
// node asks another one that holds the shard to come to what is wanted, as if it held nothing of
// it. Its own replica tries too. The read goes to whichever is there first.

// unheard tells whether a replica here has not heard its leader for long enough that
// another may have.
func (g *group) unheard(now time.Time) bool {
	return !g.leads() && g.staleness(now) > g.node.opts.livenessTimeout()
}

// behind tells whether a replica here is not what the read wants without a leader.
func (p *reading) behind(g *group, now time.Time) bool {
	if slices.ContainsFunc(p.wanted.Applied, func(a model.ShardIndex) bool {
		return uint64(a.Shard) == g.id && g.fsm.consumed() < a.Index
	}) {
		return true
	}
	return g.recovering() || p.wanted.Level != Stale || p.wanted.MaxStaleness > 0 && g.staleness(now) > p.wanted.MaxStaleness
}

// splitUnheard tells the groups here that can be brought to what is wanted from those that
// may be better read via a peer.
func (p *reading) splitUnheard(groups []*group) (heard, unheard []*group) {
	now := p.n.ageClock.Now()
	viaPeer := func(g *group) bool { return g.unheard(now) && p.behind(g, now) }
	if p.wanted.Held {
		viaPeer = func(g *group) bool { return p.n.feedRoutes.viaPeer(int(g.id)) }
	}
	for _, g := range groups {
		if viaPeer(g) {
			unheard = append(unheard, g)
		} else {
			heard = append(heard, g)
		}
	}
	return heard, unheard
}

// syncHeard is readIndex.sync for groups here whose leaders are heard. If one has fallen silent
// meanwhile it fails with ErrLeaderUnreachable, and is to be read via a peer.
func (p *reading) syncHeard(ctx context.Context, groups []*group) (time.Duration, error) {
	if p.wanted.Held {
		return p.n.readIndex.sync(ctx, &p.wanted, groups)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	check := time.AfterFunc(p.n.opts.livenessTimeout()+p.n.opts.Heartbeat, func() {
		if _, unheard := p.splitUnheard(groups); len(unheard) > 0 {
			cancel(wire.ErrLeaderUnreachable)
		}
	})
	defer check.Stop()
	return p.n.readIndex.sync(ctx, &p.wanted, groups)
}

// syncOutcome is the outcome of syncHereOrViaPeer.
type syncOutcome struct {
	age  time.Duration
	err  error
	from *reading // that found other nodes; nil: the replicas here came to what is wanted
}

// syncHereOrViaPeer brings the replicas here of some shards to what is wanted, or those of other
// nodes, whichever comes first. Both have ended when it returns.
func (p *reading) syncHereOrViaPeer(ctx context.Context, groups []*group) syncOutcome {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	shards := make([]int, len(groups))
	for i, g := range groups {
		shards[i] = int(g.id)
	}
	ended := make(chan syncOutcome, 2)
	go func() {
		age, err := p.n.readIndex.sync(ctx, &p.wanted, groups)
		ended <- syncOutcome{age, err, nil}
	}()
	go func() {
		q := p.strict()
		if slices.ContainsFunc(groups, (*group).recovering) { // a stale peer may lack the same entries
			q.wanted.Level = max(q.wanted.Level, Leader)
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
		return first // what became of the replicas here
	}
	return second
}

// takeOver makes the read go to the nodes that another one found for some shards.
func (p *reading) takeOver(from *reading, groups []*group) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.at == nil {
		p.mu.at = map[int]synced{}
	}
	for _, g := range groups {
		delete(p.here, int(g.id))
		p.mu.at[int(g.id)] = from.mu.at[int(g.id)]
	}
}

// metaBehind tells whether the metadata here may lack what the read wants.
func (p *reading) metaBehind() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.here != nil && p.here[int(metaStream)] == nil && !p.mu.lax
}

// withoutMeta drops the metadata from groups that are not heard: no read of shards needs
// it, and there is nobody who could be asked for it instead.
func (p *reading) withoutMeta(groups []*group) []*group {
	return slices.DeleteFunc(groups, func(g *group) bool {
		if g.id != wire.MetaGroup {
			return false
		}
		delete(p.here, int(g.id))
		return true
	})
}
