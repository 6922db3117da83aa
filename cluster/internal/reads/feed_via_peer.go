package reads

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// Like reads, feeds come from a peer while a local replica cannot reach its leader and the peer's replica can. The
// node determines these shards once for all feeds:
//
//  1. Its own feeds of them come from the peer.
//  2. The feeds of them that it serves are closed, and their nodes reopen them elsewhere.

// feedRoutes determines the source of each shard's feeds.
type feedRoutes struct {
	svc    *Service
	shards atomic.Pointer[[]int] // the local shards whose feeds come from a peer
}

func newFeedRoutes(svc *Service) *feedRoutes {
	r := &feedRoutes{svc: svc}
	r.shards.Store(&[]int{})
	return r
}

// RouteFeeds periodically updates the shards whose feeds come from a peer, until the node closes.
func (svc *Service) RouteFeeds() {
	r := svc.feedRoutes
	tick := time.NewTicker(viaPeerEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-svc.ctx.Done():
			return
		}
		if found := r.findIndirect(); !slices.Equal(found, *r.shards.Load()) {
			svc.opts.Logger.Debug("cluster: routing feeds through peers because the shard leaders are unreachable", "shards", found)
			r.shards.Store(&found)
			svc.opts.Map.Raise() // wakes the feeds
		}
	}
}

// findIndirect returns the sorted shards whose feeds should come from a peer. A shard stays in the list while its
// leader is unreachable and another replica is reachable.
func (r *feedRoutes) findIndirect() []int {
	ctx, cancel := context.WithTimeout(r.svc.ctx, r.svc.opts.CommitTimeout) // a silent link fails sooner
	defer cancel()
	found := []int{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, g := range r.svc.opts.Locator.Readable() {
		if g.ID() == wire.MetaGroup || !g.OutOfContact(r.svc.opts.Now()) {
			continue
		}
		wg.Go(func() {
			if r.svc.FeedViaPeer(int(g.ID())) && r.connectedToReplica(g.ID()) || r.inContactElsewhere(ctx, g) {
				mu.Lock()
				defer mu.Unlock()
				found = append(found, int(g.ID()))
			}
		})
	}
	wg.Wait()
	slices.Sort(found)
	return found
}

// inContactElsewhere reports whether another node can catch up with a shard's leader, while this one cannot.
func (r *feedRoutes) inContactElsewhere(ctx context.Context, g Replica) bool {
	p := r.svc.NewRead(topology.Freshness{Level: topology.Leader})
	_, err := p.syncAt(ctx, []int{int(g.ID())})
	return err == nil && g.StaysOutOfContact()
}

// connectedToReplica reports whether this node is connected to another node that has a shard.
func (r *feedRoutes) connectedToReplica(shard uint64) bool {
	return slices.ContainsFunc(r.svc.opts.Map.Holders(shard), func(name string) bool { return name != r.svc.name && r.svc.opts.Peers.Link(name).Up() })
}

// FeedViaPeer reports whether the feeds of a local shard come from a peer. That ends as soon as the replica is in
// contact with its leader, because the next update may take seconds, and no other node may serve them.
func (svc *Service) FeedViaPeer(shard int) bool {
	if !slices.Contains(*svc.feedRoutes.shards.Load(), shard) {
		return false
	}
	return svc.anyOutOfContact([]int{shard})
}

// locate is locateShards for feeds.
func (r *feedRoutes) locate() (here, elsewhere []int) {
	here, elsewhere = r.svc.locateShards(r.svc.opts.Replicas.Len())
	here = slices.DeleteFunc(here, func(s int) bool {
		if !r.svc.FeedViaPeer(s) {
			return false
		}
		elsewhere = append(elsewhere, s)
		return true
	})
	return here, elsewhere
}

// serves reports whether this node can serve feeds of all the shards.
func (r *feedRoutes) serves(shards []int) bool {
	return r.svc.holdsAll(shards) && !slices.ContainsFunc(shards, r.svc.FeedViaPeer)
}
